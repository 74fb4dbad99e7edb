//! Compares Muster's JobSets with the upstream controller's.

use std::collections::BTreeMap;

use muster_e2e::bench::Endpoint;
use muster_e2e::kube::{Handle, job_set as controller};
use serde_json::{Map, Value, json};

use super::super::{IMAGE, World};
use super::{Twins, agree_on, assert_same, conditions, sides};
use crate::job_sets::job_set;

pub(super) async fn all(world: &World) {
    what_is_refused_is_refused_by_both(world).await;
    let starts_anew =
        [("driver", 1, "[ $RESTART = 1 ] || sleep 600"), ("workers", 2, "[ $RESTART = 1 ] || exit 3")];
    let gives_up = [("driver", 1, "sleep 600"), ("workers", 1, "exit 3")];
    tokio::join!(
        comes_to_the_same(world, "Completed", set("starts-anew", &starts_anew)),
        comes_to_the_same(world, "Failed", set("gives-up", &gives_up)),
    );
}

/// Returns a JobSet with a failure policy and a coordinator.
fn set(name: &str, jobs: &[(&str, u32, &str)]) -> Value {
    let mut set = job_set(name, IMAGE, jobs);
    for job in set["spec"]["replicatedJobs"].as_array_mut().expect("two") {
        job["template"]["metadata"] = json!({"labels": {"part": "job"}, "annotations": {"part": "job"}});
        job["template"]["spec"]["completions"] = json!(1);
        job["template"]["spec"]["template"]["metadata"] = json!({"labels": {"part": "pod"}});
    }
    set["spec"]["failurePolicy"] = json!({"maxRestarts": 1, "rules": [
        {"action": "RestartJobSetAndIgnoreMaxRestarts", "onJobFailureReasons": ["DeadlineExceeded"]},
    ]});
    set["spec"]["coordinator"] = json!({"replicatedJob": "driver", "jobIndex": 0, "podIndex": 0});
    set
}

async fn comes_to_the_same(world: &World, end: &str, document: Value) {
    let path = controller::path("team");
    let twins = Twins { world, document, path: &path };
    let [ours, theirs] = twins.end(end).await;
    let looks = async |set: Value, cluster: &Handle| {
        let pods = match end {
            "Completed" => pods(&cluster.api(), twins.name()).await,
            _ => Value::Null,
        };
        json!({"spec": set["spec"], "status": told(&set["status"]), "pods": pods})
    };
    let [here, there] = sides(world);
    assert_same(&looks(ours, here).await, &looks(theirs, there).await);
    twins.delete().await;
}

/// Normalizes a status: sorted, without times and hub-only conditions. Drops job counts after a failure, because
/// upstream reports them as of the failure and the hub as the jobs ended.
fn told(status: &Value) -> Value {
    let mut status = status.clone();
    status["conditions"] = conditions(&status);
    let jobs = status["replicatedJobsStatus"].as_array_mut().expect("there are two");
    jobs.sort_by_key(|job| job["name"].to_string());
    if status["terminalState"] == "Failed" {
        status["replicatedJobsStatus"] = Value::Null;
    }
    status
}

/// Returns the identifying fields of the last restart's Pods, by host name.
async fn pods(api: &Endpoint, name: &str) -> Value {
    let selector =
        format!("jobset.sigs.k8s.io/jobset-name%3D{name}%2Cjobset.sigs.k8s.io/restart-attempt%3D1");
    let list = api.get(&format!("/api/v1/namespaces/team/pods?labelSelector={selector}")).await;
    let list = list.expect("Pods are listed");
    assert_eq!(list["items"].as_array().map(Vec::len), Some(3), "{name}");
    let of_job = |marks: &Value| -> Map<String, Value> {
        let marks = marks.as_object().cloned().unwrap_or_default();
        let counts = |name: &str| !name.starts_with("muster.sh/") && !name.ends_with("-uid");
        marks.into_iter().filter(|(name, _)| counts(name)).collect()
    };
    let looks = |pod: &Value| {
        let (meta, spec) = (&pod["metadata"], &pod["spec"]);
        let name = meta["name"].as_str().and_then(|name| name.rsplit_once('-')).expect("a name").0.to_owned();
        let looks = json!({
            "name": name, "labels": of_job(&meta["labels"]), "annotations": of_job(&meta["annotations"]),
            "subdomain": spec["subdomain"], "restartPolicy": spec["restartPolicy"],
        });
        (spec["hostname"].to_string(), looks)
    };
    json!(list["items"].as_array().expect("a list").iter().map(looks).collect::<BTreeMap<_, _>>())
}

async fn what_is_refused_is_refused_by_both(world: &World) {
    let changes: [(&str, Value); 11] = [
        ("/metadata/name", json!("a-name-that-is-much-too-long-for-the-pods-of-its-jobs")),
        ("/spec/replicatedJobs/0/name", json!("Driver")),
        ("/spec/replicatedJobs/0/groupName", json!("-")),
        ("/spec/replicatedJobs/0/dependsOn", json!([{"name": "workers", "status": "Ready"}])),
        ("/spec/replicatedJobs/1/dependsOn", json!([{"name": "driver", "status": "Ready"}])),
        ("/spec/replicatedJobs/1/dependsOn", json!([{"name": "driver", "status": "Late"}])),
        ("/spec/successPolicy", json!({"operator": "All", "targetReplicatedJobs": ["nobody"]})),
        ("/spec/failurePolicy/rules/0/action", json!("Ignore")),
        ("/spec/failurePolicy/rules/0/name", json!("7")),
        ("/spec/coordinator/jobIndex", json!(1)),
        ("/spec/network", json!({"subdomain": "Twin"})),
    ];
    agree_on(
        world,
        &controller::path("team"),
        &set("any", &[("driver", 1, "true"), ("workers", 2, "true")]),
        &changes,
    )
    .await;
}
