//! One Job on several members, with real processes.

use std::collections::BTreeSet;

use muster_e2e::local::{Federation, Options, job, until};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};

use super::{indexed, reasons};
use crate::kubectl::run::Kubectl;

#[tokio::test(flavor = "multi_thread")]
async fn one_job_runs_on_several_members() {
    let Some([kubectl]) = tools::or_skip([Tool::Kubectl134]) else { return };
    let federation = Federation::start(&Options::steady());
    let kubectl = Kubectl::new(kubectl, &federation, "default");
    a_job_above_the_fleet_runs_each_index_once(&kubectl, &federation).await;
    tokio::join!(a_failed_index_runs_on_another_member(&kubectl, &federation), failures_add_up(&kubectl));
}

async fn why(federation: &Federation, job: &str) -> Option<Value> {
    federation.get(&format!("/muster/v1/namespaces/default/jobs/{job}/why")).await
}

async fn a_job_above_the_fleet_runs_each_index_once(kubectl: &Kubectl, federation: &Federation) {
    let (ran, go) = (federation.dir.join("ran"), federation.dir.join("go"));
    let script = format!(
        "echo $JOB_COMPLETION_INDEX | tee -a {}; until [ -e {} ]; do sleep 0.5; done",
        ran.display(),
        go.display()
    );
    kubectl.ok_with("apply -f -", &indexed(job("wide", &script, 4), 40, &json!({"parallelism": 30}))).await;
    let full = until("all 96 GPUs in use", || async {
        let active = kubectl.get("job wide").await["status"]["active"].clone();
        why(federation, "wide").await.filter(|_| active == 24)
    })
    .await;
    assert_eq!(full["limit"], "no suitable cluster has room for another pod");
    assert_eq!(full["clusters"].as_array().unwrap().len(), 4);

    std::fs::write(go, "").unwrap();
    kubectl.ok("wait --for=condition=complete job/wide --timeout=90s").await;
    let ran = std::fs::read_to_string(ran).unwrap();
    assert_eq!((ran.lines().count(), BTreeSet::from_iter(ran.lines()).len()), (40, 40));
    let done = kubectl.get("job wide").await;
    assert_eq!(done["status"]["completedIndexes"], "0-39");
    let own =
        format!("pods -l batch.kubernetes.io/controller-uid={}", done["metadata"]["uid"].as_str().unwrap());
    let pods = || async { kubectl.get(&own).await["items"].as_array().cloned().unwrap() };
    let all = until("all pods", || async { Some(pods().await).filter(|all| all.len() == 40) }).await;
    assert_eq!(kubectl.ok(&format!("logs {}", all[0]["metadata"]["name"].as_str().unwrap())).await, "0\n");

    kubectl.ok("delete job wide").await;
    until("its pods to go", || async { pods().await.is_empty().then_some(()) }).await;
}

async fn a_failed_index_runs_on_another_member(kubectl: &Kubectl, federation: &Federation) {
    // Index 1 fails on the first member that runs it, however often it is tried there.
    let first = federation.dir.join("first").display().to_string();
    let script = format!(
        "[ $JOB_COMPLETION_INDEX = 1 ] || exit 0; echo ${{NODE%-*}} >> {first}; [ `head -1 {first}` != ${{NODE%-*}} ] || exit 3"
    );
    let spec = json!({"parallelism": 2, "backoffLimitPerIndex": 1});
    let mut picky = indexed(job("picky", &script, 1), 3, &spec);
    picky["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]);
    kubectl.ok_with("apply -f -", &picky).await;
    kubectl.ok("wait --for=condition=complete job/picky --timeout=90s").await;
    let clusters = until("an explanation", || why(federation, "picky")).await["clusters"].to_string();
    assert!(clusters.contains("index 1 failed by program: exit code 3"), "{clusters}");
}

async fn failures_add_up(kubectl: &Kubectl) {
    let mut broken = job("broken", "exit 1", 1);
    (broken["spec"]["completions"], broken["spec"]["backoffLimit"]) = (json!(9), json!(2));
    kubectl.ok_with("apply -f -", &broken).await;
    kubectl.ok("wait --for=condition=failed job/broken --timeout=90s").await;
    assert_eq!(reasons(kubectl, "broken").await["Failed"], "BackoffLimitExceeded");
    assert_eq!(kubectl.get("job broken").await["status"]["failed"], 3);
}
