//! Logs of all ranks, and of Pods that their cluster has no log of any more.

use muster_e2e::local::{Frozen, muster_exe, until_within};
use serde_json::json;
use tokio::process::Command;

use super::{PATIENCE, World};

pub(super) async fn all(world: &World) {
    tokio::join!(all_ranks_are_shown(world), a_silent_pod_has_an_empty_log(world));
}

async fn a_silent_pod_has_an_empty_log(world: &World) {
    let kubectl = &world.kubectl;
    kubectl.ok_with("apply -f -", world.job("silent", "true")).await;
    kubectl.ok("wait --for=condition=complete job/silent --timeout=90s").await;
    assert_eq!(kubectl.ok("logs job/silent").await, "");
    kubectl.ok("delete job silent --timeout=60s").await;
}

async fn all_ranks_are_shown(world: &World) {
    let kubectl = &world.kubectl;
    let mut job = world.job("ranks", "echo first of $MUSTER_RANK; echo second of $MUSTER_RANK");
    job["spec"]["completionMode"] = json!("Indexed");
    job["spec"]["completions"] = json!(3);
    job["spec"]["parallelism"] = json!(3);
    kubectl.ok_with("apply -f -", &job).await;
    kubectl.ok("wait --for=condition=complete job/ranks --timeout=90s").await;
    let rank = |rank| format!("[rank {rank}] first of {rank}\n[rank {rank}] second of {rank}\n");
    assert_eq!(muster_logs(world, "job/ranks").await, [rank(0), rank(1), rank(2)].concat());
    kubectl.ok("delete job ranks --timeout=60s").await;
}

async fn muster_logs(world: &World, what: &str) -> String {
    let mut command = Command::new(muster_exe());
    command.arg("logs").arg("--kubeconfig").arg(world.federation.dir.join("kubeconfig"));
    command.args(["-n", &world.kubectl.namespace, "--all-ranks", what]);
    let said = command.output().await.expect("it runs");
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));
    String::from_utf8(said.stdout).expect("UTF-8")
}

/// The agent is frozen until the log is gone, so it always loses the race with the kubelet.
pub(super) async fn the_last_lines_of_a_deleted_pod_are_kept(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[1]);
    let script = "trap 'echo last words; exit 1' TERM; echo first words; while :; do sleep 0.1; done";
    let mut job = world.job_on("going", script, cluster);
    job["spec"]["backoffLimit"] = json!(0);
    kubectl.ok_with("apply -f -", job).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/going --timeout=90s").await;
    let pods = kubectl.get("pods -l job-name=going").await;
    let pod = pods["items"][0]["metadata"]["name"].as_str().expect("a name").to_owned();
    until_within(PATIENCE, "the first line", || async {
        kubectl.ok(&format!("logs {pod}")).await.contains("first words").then_some(())
    })
    .await;
    let agent = Frozen::freeze(&world.federation, &cluster.name);
    world.on(cluster, &["delete", "pod", "-n", "team", &pod, "--wait=false"]).await;
    until_within(PATIENCE, "the cluster to have removed the log", || async {
        let said = world.on(cluster, &["logs", "-n", "team", &pod]).await;
        (!said.contains("words")).then_some(())
    })
    .await;
    agent.thaw();
    kubectl.ok("wait --for=condition=failed job/going --timeout=90s").await;
    assert_eq!(kubectl.ok(&format!("logs {pod}")).await, "first words\nlast words\n");
    assert_eq!(kubectl.ok(&format!("logs {pod} --tail=1")).await, "last words\n");
    kubectl.ok("delete job going --timeout=60s").await;
    let gone = kubectl.refused(&format!("logs {pod}"), "").await;
    assert!(gone.contains(&format!("pods \"{pod}\" not found")), "{gone}");
}
