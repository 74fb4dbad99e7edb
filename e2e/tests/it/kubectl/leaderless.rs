//! A leader that freezes during a write causes no client error.

use muster_e2e::local::{Federation, Frozen, Options};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};

use super::run::Kubectl;

const JOBS: usize = 100;

#[tokio::test(flavor = "multi_thread")]
async fn a_write_outlives_the_leader_that_it_was_sent_to() {
    let Some([kubectl]) = tools::or_skip([Tool::Kubectl134]) else { return };
    // The leader must not change before it is frozen, and its successor must come within a write's wait for one.
    let args = vec!["--election-timeout-ms=1000".to_owned()];
    let federation = Federation::start(&Options { args, ..Options::default() });
    let kubectl = Kubectl::new(kubectl, &federation, "default");
    let leader = federation.leader().await;
    let follower = federation.names("controller").into_iter().find(|name| *name != leader);
    let context = follower.expect("there are three").replace("controller", "muster");
    let name = |n: usize| format!("written-{n}");
    let jobs: Vec<Value> = (0..JOBS).map(|n| kubectl.held_job(&name(n))).collect();
    let file = federation.dir.join("jobs.json");
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": jobs}).to_string())
        .expect("room");

    // A follower forwards the jobs to the leader one by one, so one is in flight when the leader freezes.
    let mut creating =
        kubectl.start(&format!("--context {context} create --save-config -f {}", file.display()));
    creating.line_with(&format!("{} created", name(JOBS / 10))).await;
    let frozen = Frozen::freeze(&federation, &leader);
    creating.line_with(&format!("{} created", name(JOBS - 1))).await;
    assert_eq!(creating.end().await, Some(0));
    frozen.thaw();
    let looked = "checking its outcome key=jobs.batch/default/written-";
    assert!(federation.logs().contains(looked), "nothing was on its way to the leader that stood still");

    let frozen = Frozen::freeze(&federation, &federation.leader().await);
    let mut job = kubectl.job(&name(0), "true");
    job["metadata"]["labels"]["team"] = "speech".into();
    let applied = kubectl.ok_with("apply -f -", &job).await;
    assert!(applied.contains("job.batch/written-0 configured"), "{applied}");
    frozen.thaw();
    kubectl.ok("wait --for=condition=complete job/written-0 --timeout=30s").await;
    assert_eq!(kubectl.get("job written-0").await["status"]["succeeded"], 1);
}
