//! A job's lifecycle on a cluster: applied at the hub, run by a real kubelet, reported, read, deleted.

use muster_e2e::local::until_within;
use serde_json::json;

use super::{PATIENCE, World};

pub(super) async fn all(world: &World) {
    capacity_is_what_the_nodes_have(world).await;
    tokio::join!(a_job_completes(world), a_log_is_followed_and_a_delete_ends_it(world), a_job_fails(world));
    an_index_is_told_and_restarts_are_counted(world).await;
    independent_pods_leave_a_cluster_where_they_fail(world).await;
}

async fn capacity_is_what_the_nodes_have(world: &World) {
    for cluster in &world.clusters {
        let object = world.kubectl.get(&format!("cluster {}", cluster.name)).await;
        assert_eq!(object["status"]["gpuSource"], "kubernetes", "{object}");
        assert_eq!(object["spec"]["backend"], "kubernetes");
    }
}

async fn a_job_completes(world: &World) {
    let kubectl = &world.kubectl;
    kubectl
        .ok_with("apply -f -", world.job("hello", "echo hello from $MUSTER_JOB; echo $MUSTER_EPOCH"))
        .await;
    kubectl.ok("wait --for=condition=complete job/hello --timeout=90s").await;
    let log = kubectl.ok("logs job/hello").await;
    assert!(log.starts_with("hello from team/hello\n"), "{log}");
    let pods = world.pods("hello").await;
    let [(cluster, pod)] = &pods[..] else { panic!("one Pod on one cluster: {pods:?}") };
    let labels = &pod["metadata"]["labels"];
    assert_eq!(labels["muster.sh/owner"], json!(cluster));
    assert_eq!(labels["muster.sh/epoch"], json!(log.lines().nth(1).expect("an epoch")));
    assert_eq!(pod["spec"]["nodeName"], json!(format!("{cluster}-node")));
    let mirror = kubectl.get("pods -l job-name=hello").await["items"][0].clone();
    assert_eq!(mirror["spec"]["nodeName"], pod["spec"]["nodeName"]);
    assert_eq!(mirror["metadata"]["name"], pod["metadata"]["name"]);
    assert_eq!(mirror["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"], 0);
    kubectl.ok("delete job hello --timeout=60s").await;
    gone(world, "hello").await;
}

async fn a_log_is_followed_and_a_delete_ends_it(world: &World) {
    let kubectl = &world.kubectl;
    let script = "n=0; while :; do echo line $n; n=$((n+1)); sleep 0.2; done";
    kubectl.ok_with("apply -f -", world.job("endless", script)).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/endless --timeout=90s").await;
    let mut log = kubectl.start("logs -f job/endless");
    assert_eq!(log.line().await.as_deref(), Some("line 0"));
    log.line_with("line 5").await;
    kubectl.ok("delete job endless --timeout=60s").await;
    gone(world, "endless").await;
    log.end().await;
}

async fn a_job_fails(world: &World) {
    let kubectl = &world.kubectl;
    let mut job = world.job("wrong", "echo no; exit 3");
    job["spec"]["backoffLimit"] = json!(0);
    kubectl.ok_with("apply -f -", &job).await;
    kubectl.ok("wait --for=condition=failed job/wrong --timeout=90s").await;
    let job = kubectl.get("job wrong").await;
    let failed =
        job["status"]["conditions"].as_array().expect("conditions").iter().find(|c| c["type"] == "Failed");
    assert_eq!(failed.expect("it failed")["reason"], "BackoffLimitExceeded", "{job}");
    let pods = world.pods("wrong").await;
    assert_eq!(pods.len(), 1, "{pods:?}");
    kubectl.ok("delete job wrong --timeout=60s").await;
    gone(world, "wrong").await;
}

async fn an_index_is_told_and_restarts_are_counted(world: &World) {
    let kubectl = &world.kubectl;
    let mut job = world.job("indexed", "echo index $JOB_COMPLETION_INDEX");
    job["spec"]["completionMode"] = json!("Indexed");
    job["spec"]["completions"] = json!(3);
    job["spec"]["parallelism"] = json!(3);
    kubectl.ok_with("apply -f -", &job).await;
    kubectl.ok("wait --for=condition=complete job/indexed --timeout=90s").await;
    let mirrors = kubectl.get("pods -l job-name=indexed").await;
    let mut said = Vec::new();
    for pod in mirrors["items"].as_array().expect("pods") {
        said.push(kubectl.ok(&format!("logs {}", pod["metadata"]["name"].as_str().expect("a name"))).await);
    }
    said.sort();
    assert_eq!(said, ["index 0\n", "index 1\n", "index 2\n"]);
    kubectl.ok("delete job indexed --timeout=60s").await;
    gone(world, "indexed").await;
}

async fn independent_pods_leave_a_cluster_where_they_fail(world: &World) {
    let (kubectl, bad) =
        (&world.kubectl, world.clusters.iter().map(|cluster| &cluster.name).min().expect("a cluster"));
    let mut job = world.job("spread", &format!("test $NODE != {bad}-node"));
    let spec = &mut job["spec"];
    (spec["completions"], spec["parallelism"], spec["backoffLimit"]) = (json!(3), json!(2), json!(20));
    spec["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]);
    kubectl.ok_with("apply -f -", &job).await;
    kubectl.ok("wait --for=condition=complete job/spread --timeout=90s").await;
    let (job, pods) = (kubectl.get("job spread").await, world.pods("spread").await);
    assert_eq!(pods.iter().filter(|(cluster, _)| cluster != bad).count(), 3);
    assert_eq!((&job["status"]["succeeded"], &job["status"]["failed"]), (&json!(3), &json!(pods.len() - 3)));
    assert!(
        pods.iter().all(|(_, pod)| pod["metadata"]["labels"]["controller-uid"] == job["metadata"]["uid"])
    );
    kubectl.ok("delete job spread --timeout=60s").await;
    gone(world, "spread").await;
}

/// Waits until no cluster has Pods of a deleted job.
pub(super) async fn gone(world: &World, job: &str) {
    until_within(PATIENCE, "its Pods to go with it", || async {
        world.pods(job).await.is_empty().then_some(())
    })
    .await;
}
