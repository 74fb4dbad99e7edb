//! Compares Muster's LeaderWorkerSets with the upstream controller's.

use std::collections::BTreeMap;

use muster_e2e::bench::Endpoint;
use muster_e2e::kube::{Handle, leader_worker_set as controller};
use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::super::kinds::{pod, say};
use super::super::{PATIENCE, World, held_to};
use super::{TIME_LIMIT, Twins, agree_on, assert_same, conditions, environment, sides};

const NAME: &str = "leaderworkerset.sigs.k8s.io/name";

pub(super) async fn all(world: &World) {
    let (folder, [here, there]) = (tempfile::tempdir().expect("a folder"), sides(world));
    let running = controller::start(there, "team", folder.path()).await.expect("it starts");
    what_is_refused_is_refused_by_both(world).await;
    let path = controller::path("team");
    let twins = Twins { world, document: serving(), path: &path };
    let [ours, theirs] = twins.end("Available").await;
    let looks = async |mut set: Value, cluster: &Handle| {
        // Upstream has `{}` for omitted fields, because its webhook decodes them into a struct.
        for template in ["leaderTemplate", "workerTemplate"] {
            set["spec"]["leaderWorkerTemplate"][template].take();
        }
        let status = &set["status"];
        let counts =
            ["replicas", "readyReplicas", "updatedReplicas", "hpaPodSelector"].map(|name| &status[name]);
        let pods = pods(&cluster.api()).await;
        json!({"spec": set["spec"], "conditions": conditions(status), "counts": counts, "pods": pods})
    };
    assert_same(&looks(ours, here).await, &looks(theirs, there).await);
    a_change_replaces_all_groups_of_both(&twins).await;
    twins.delete().await;
    a_cluster_that_has_it_runs_groups_of_the_hub(world, there).await;
    controller::stop(running, there).await.expect("it ends");
}

/// A new group is created before an old one is deleted.
async fn a_change_replaces_all_groups_of_both(twins: &Twins<'_>) {
    let world = twins.world;
    let change = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"metadata": {"labels": {"version": "2"}}}}}});
    let (change, [here, there]) = (change.to_string(), sides(world));
    let patch = ["patch", "lws", "twin", "--type=merge", "-p", &change];
    let changed = world.kubectl.run(&patch, "").await;
    assert_eq!(changed.code, Some(0), "{}", changed.err);
    let said = world.on(there, &[&patch[..], &["-n", "team"]].concat()).await;
    assert!(said.ends_with(" patched\n"), "{said}");
    for cluster in [here, there] {
        let path = format!("/api/v1/namespaces/team/pods?labelSelector={NAME}%3Dtwin%2Cversion%3D2");
        until_within(TIME_LIMIT, &format!("the groups on {} to be replaced", cluster.name), || async {
            let workers = cluster.api().get(&path).await.ok()?["items"].as_array()?.len();
            (workers == 4).then_some(())
        })
        .await;
    }
    let counts = ["replicas", "readyReplicas", "updatedReplicas"];
    twins.wait_for(|status| counts.iter().all(|count| status[count] == 2)).await;
}

/// Two groups whose workers find their leaders.
fn serving() -> Value {
    let worker = say("$LWS_WORKER_INDEX", "$LWS_LEADER_ADDRESS", "9000");
    json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet", "metadata": {"name": "twin"},
        "spec": {"replicas": 2, "rolloutStrategy": rolling(&json!({"maxUnavailable": 0, "maxSurge": 1})), "leaderWorkerTemplate": {
            "size": 3,
            "leaderTemplate": pod("main", "export -p; while nc -l -p 9000; do :; done"),
            "workerTemplate": pod("main", &format!("export -p; {worker}; while sleep 0.2; do :; done")),
        }},
    })
}

/// Returns the Pods' labels and environment, by group and index. The leader's address differs in Muster; the workers
/// check it by connecting.
async fn pods(api: &Endpoint) -> Value {
    let path = format!("/api/v1/namespaces/team/pods?labelSelector={NAME}%3Dtwin");
    let list = api.get(&path).await.expect("Pods are listed");
    let mut found = BTreeMap::new();
    for pod in list["items"].as_array().expect("a list") {
        let labels = pod["metadata"]["labels"].as_object().expect("there are some");
        let theirs = |(name, _): &(&String, &Value)| {
            let name = name.strip_prefix("leaderworkerset.sigs.k8s.io/").unwrap_or("");
            ["name", "group-index", "worker-index"].contains(&name)
        };
        let labels: BTreeMap<_, _> = labels.iter().filter(theirs).collect();
        let read = until_within(PATIENCE, "a pod to say what it reads", || async {
            let read = environment(api, pod, &["LWS_GROUP_SIZE", "LWS_WORKER_INDEX"]).await;
            (read.len() == 2).then_some(read)
        })
        .await;
        found.insert(json!(labels).to_string(), json!({"labels": labels, "environment": read}));
    }
    assert_eq!(found.len(), 6, "{found:?}");
    json!(found)
}

/// The upstream webhook rejects Pods that look like its own but that it did not create.
async fn a_cluster_that_has_it_runs_groups_of_the_hub(world: &World, cluster: &Handle) {
    world.kubectl.ok_with("apply -f -", held_to(cluster, serving())).await;
    world.kubectl.ok("wait --for=condition=available lws/twin --timeout=90s").await;
    world.kubectl.ok("delete lws twin --timeout=60s").await;
}

async fn what_is_refused_is_refused_by_both(world: &World) {
    let changes: [(&str, Value); 15] = [
        ("/metadata/name", json!("7-days")),
        ("/metadata/name", json!("a.b")),
        ("/spec/replicas", json!(-1)),
        ("/spec/startupPolicy", json!("Late")),
        ("/spec/networkConfig", json!({"subdomainPolicy": "None"})),
        ("/spec/leaderWorkerTemplate/size", json!(0)),
        ("/spec/leaderWorkerTemplate/restartPolicy", json!("Always")),
        ("/spec/leaderWorkerTemplate/workerTemplate", Value::Null),
        ("/spec/rolloutStrategy", json!({"type": "Recreate"})),
        ("/spec/rolloutStrategy", rolling(&json!({"partition": -1}))),
        ("/spec/rolloutStrategy", rolling(&json!({"maxUnavailable": "150%"}))),
        ("/spec/rolloutStrategy", rolling(&json!({"maxUnavailable": "some"}))),
        ("/spec/rolloutStrategy", rolling(&json!({"maxUnavailable": 0}))),
        ("/spec/rolloutStrategy", rolling(&json!({"maxUnavailable": 0, "maxSurge": 1}))),
        ("/spec/rolloutStrategy", rolling(&json!({"maxSurge": -1}))),
    ];
    agree_on(world, &controller::path("team"), &serving(), &changes).await;
}

fn rolling(how: &Value) -> Value {
    json!({"type": "RollingUpdate", "rollingUpdateConfiguration": how})
}
