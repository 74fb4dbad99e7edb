//! LeaderWorkerSets on real processes: groups find their leader, scale, restart when a pod exits, and are replaced one
//! by one.

use muster_e2e::local::{Federation, Options, until};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};

use crate::kubectl::run::Kubectl;

/// Timeout flag for `kubectl wait`.
const PATIENCE: &str = "--timeout=90s";

#[tokio::test(flavor = "multi_thread")]
async fn groups_serve_until_they_are_scaled_down() {
    let Some([kubectl]) = tools::or_skip([Tool::Kubectl134]) else { return };
    let federation = Federation::start(&Options::steady());
    let kubectl = Kubectl::new(kubectl, &federation, "serving");
    kubectl.ok("create namespace serving").await;
    let board = tempfile::tempdir().expect("a folder");
    let failing = board.path().join("fail");
    let script = format!(
        "echo $LWS_WORKER_INDEX of $LWS_GROUP_SIZE, leader at $LWS_LEADER_ADDRESS; getent hosts $LWS_LEADER_ADDRESS; \
         until rm {} 2>/dev/null; do sleep 0.1; done; exit 1",
        failing.display()
    );
    kubectl.ok_with("apply -f -", serving(&script)).await;
    kubectl.ok(&format!("wait --for=condition=available lws/serve {PATIENCE}")).await;
    let worker = "jobset.sigs.k8s.io/jobset-name=serve-0,jobset.sigs.k8s.io/replicatedjob-name=worker";
    let logs = format!("logs -l {worker}");
    let log = until("the worker to find its leader", || async {
        Some(kubectl.ok(&logs).await).filter(|log| log.contains("127.0.0.1"))
    })
    .await;
    assert!(log.contains("1 of 2, leader at serve-0-leader-0-0.serve-0"), "{log}");

    let scaled = kubectl.ok("scale lws/serve --replicas=2").await;
    assert_eq!(scaled, "leaderworkerset.leaderworkerset.x-k8s.io/serve scaled\n");
    kubectl.ok(&format!("wait --for=jsonpath={{.status.readyReplicas}}=2 lws/serve {PATIENCE}")).await;
    let table = kubectl.ok("get lws").await;
    let row: Vec<&str> = table.lines().nth(1).expect("a row").split_whitespace().collect();
    assert_eq!(row[..4], ["serve", "2", "2", "2"], "{table}");

    // A pod's exit restarts only its own group.
    std::fs::write(&failing, "").expect("written");
    until("one group to start anew", || async {
        let groups = kubectl.get("jobsets").await["items"].take();
        let restarts = groups.as_array()?.iter().filter_map(|set| set["status"]["restarts"].as_u64());
        (restarts.sum::<u64>() == 1).then_some(())
    })
    .await;
    kubectl.ok(&format!("wait --for=condition=available lws/serve {PATIENCE}")).await;

    kubectl.ok_with("apply -f -", serving("echo newer; while :; do sleep 0.1; done")).await;
    kubectl.ok(&format!("wait --for=jsonpath={{.status.replicas}}=1 lws/serve {PATIENCE}")).await;
    kubectl.ok(&format!("wait --for=condition=available lws/serve {PATIENCE}")).await;
    until("only the newer worker's log", || async {
        (kubectl.run_line(&logs).await.out == "newer\n").then_some(())
    })
    .await;
    kubectl.ok("delete lws serve --timeout=60s").await;
    kubectl.ok(&format!("wait --for=delete jobset/serve-0 {PATIENCE}")).await;
}

/// Returns a set with one leader and one worker that run `script`.
fn serving(script: &str) -> Value {
    let container = json!({"name": "main", "image": "any", "command": ["sh", "-c", script]});
    let pod = json!({"spec": {"terminationGracePeriodSeconds": 1, "containers": [container]}});
    json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet", "metadata": {"name": "serve"},
        "spec": {"replicas": 1, "leaderWorkerTemplate": {"size": 2, "workerTemplate": pod}},
    })
}
