//! A game day over two real clusters while jobs run there: the one is cut off from the hub, the agent of the other is killed, and
//! the first is drained.

use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::{LASTS, PATIENCE, World};
use crate::game_days::operator::{Operator, assert_verdict};

pub(super) async fn jobs_live_through_it(world: &World) {
    let kubectl = &world.kubectl;
    let mut moved = world.job("moved-on", LASTS);
    moved["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
    kubectl.ok_with("apply -f -", moved).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/moved-on --timeout=90s").await;
    let (here, _) = world.pods("moved-on").await.remove(0);
    let other = world.clusters.iter().find(|cluster| cluster.name != here).expect("there are two");
    kubectl.ok_with("apply -f -", world.job_on("stays", LASTS, other)).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/stays --timeout=90s").await;

    let members = |name: &str| json!({"members": {"names": [name]}});
    // A step that is committed late also ends late, and an overlap would exceed the limit of one member.
    let faults = json!([
        {"kind": "partition", "for": "12s", "targets": members(&here)},
        {"kind": "kill", "after": "15s", "for": "3s", "targets": members(&other.name)},
        {"kind": "drain", "after": "21s", "for": "15s", "targets": members(&here)},
    ]);
    begin(world, "clusters", &faults, 1).await;
    // Submit an unpinned job during the game day.
    kubectl.ok_with("apply -f -", world.job("meanwhile", "echo done")).await;
    passed(world, "clusters", 3).await;
    kubectl.ok("wait --for=condition=complete job/meanwhile --timeout=90s").await;
    for (job, attempts) in [("moved-on", 2), ("stays", 1)] {
        world.finish(job).await;
        assert_eq!(world.runs(job).await, attempts, "{job}");
    }
    // The first member chosen may already have been cut off; that attempt was then taken back without running.
    assert_eq!(world.pods("meanwhile").await.len(), 1);
    let there = |(cluster, pod): &(String, Value)| pod["status"]["phase"] == "Succeeded" && *cluster != here;
    assert!(world.pods("moved-on").await.iter().any(there), "it ended on the other cluster");
    kubectl.ok("delete job moved-on stays meanwhile --timeout=60s").await;
}

/// Injects Node and Pod faults on both clusters at once. The affected pods restart on the same cluster.
pub(super) async fn nodes_and_pods_are_struck(world: &World) {
    let kubectl = &world.kubectl;
    let jobs = ["evicted", "killed"];
    for (name, cluster) in jobs.iter().zip(&world.clusters) {
        let mut job = world.job_on(name, LASTS, cluster);
        job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
        kubectl.ok_with("apply -f -", job).await;
    }
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/evicted job/killed --timeout=90s").await;
    let step = |kind: &str, cluster: usize| {
        let names = [&world.clusters[cluster].name];
        // The time includes the commits before the strike, and ends before a job leaves its closed Node after 10 s.
        json!({"kind": kind, "for": "5s", "targets": {"members": {"names": names}}})
    };
    begin(world, "nodes", &json!([step("node-drain", 0), step("pod-kill", 1)]), 2).await;
    passed(world, "nodes", 2).await;
    until_within(PATIENCE, "the drain to be reported", || async {
        kubectl.ok("events --for job/evicted").await.contains("DrainByHub").then_some(())
    })
    .await;
    kubectl.ok("wait --for=jsonpath={.status.failed}=1 job/killed --timeout=90s").await;
    for (name, failed) in jobs.into_iter().zip([0, 1]) {
        world.finish(name).await;
        let job = kubectl.get(&format!("job {name}")).await;
        assert_eq!(job["status"]["failed"].as_u64().unwrap_or(0), failed, "{name}");
        assert_eq!(world.runs(name).await, 1, "{name}: one attempt");
    }
    kubectl.ok("delete job evicted killed --timeout=60s").await;
}

/// Makes a game day, and runs it as it was planned.
async fn begin(world: &World, name: &str, faults: &Value, members: u32) {
    let spec = json!({"faults": faults, "limits": {"members": members, "replicas": 1, "duration": "2m"}});
    Operator::new(&world.federation, "team").start(name, spec).await;
}

/// Waits for the game day to end and asserts that it passed.
async fn passed(world: &World, name: &str, steps: usize) {
    let report = Operator::new(&world.federation, "team").report(name).await;
    assert_verdict(&report, "Passed");
    assert_eq!(report["steps"].as_array().map(Vec::len), Some(steps), "{report:#}");
}
