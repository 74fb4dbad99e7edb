//! Drains a cluster while a disruption budget protects a job's pods, until a deadline.

use std::process::Output;

use muster_e2e::kube::Handle;
use muster_e2e::local::{muster_exe, until_within};
use serde_json::{Value, json};
use tokio::process::Command;

use super::nodes::whole_again;
use super::{PATIENCE, World};

/// Runs the Job `moved` with two pods on one cluster, under a budget that allows one eviction. Returns that cluster.
async fn two_pods_under_a_budget(world: &World, is_gang: bool) -> &Handle {
    let kubectl = &world.kubectl;
    let mut job = world.job("moved", "echo began; sleep 600");
    (job["spec"]["parallelism"], job["spec"]["completions"]) = (json!(2), json!(2));
    job["metadata"]["annotations"]["muster.sh/gang"] = json!(is_gang.to_string());
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
    kubectl.ok_with("apply -f -", job).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=2 job/moved --timeout=90s").await;
    let pods = world.pods("moved").await;
    let (here, _) = pods.first().expect("a pod");
    let cluster = world.clusters.iter().find(|cluster| cluster.name == *here).expect("one of ours");
    let budget = ["create", "pdb", "stay", "-n", "team", "--selector=job-name=moved", "--min-available=1"];
    world.on(cluster, &budget).await;
    let counted = ["get", "pdb", "stay", "-n", "team", "-o", "jsonpath={.status.disruptionsAllowed}"];
    until_within(PATIENCE, "the budget to be counted", || async {
        (world.on(cluster, &counted).await == "1").then_some(())
    })
    .await;
    cluster
}

pub(super) async fn independent_pods_leave_as_far_as_their_budget_allows(world: &World) {
    let cluster = two_pods_under_a_budget(world, false).await;
    assert!(drain(world, &["drain", &cluster.name]).await.status.success());
    until_within(PATIENCE, "one pod to move and the other to say why it stays", || async {
        let has_moved = world.pods("moved").await.iter().any(|(there, _)| *there != cluster.name);
        let shown = world.kubectl.get("pods -l job-name=moved").await.to_string();
        (has_moved && shown.contains("budget stay lets 0 of its 1 pods go")).then_some(())
    })
    .await;
    assert!(drain(world, &["undrain", &cluster.name]).await.status.success());
    world.on(cluster, &["delete", "pdb", "stay", "-n", "team"]).await;
    world.kubectl.ok("delete job moved --timeout=60s").await;
}

pub(super) async fn a_drain_waits_for_disruption_budgets(world: &World) {
    // The budget blocks a gang, because it moves as a whole.
    let cluster = two_pods_under_a_budget(world, true).await;
    let (kubectl, here, pods) = (&world.kubectl, &cluster.name, world.pods("moved").await);
    let refused = drain(world, &["drain", here, "--wait", "--timeout", "12s"]).await;
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(1), "{said}");
    assert!(said.contains("budget stay lets 1 of its 2 pods go"), "{said}");
    assert!(said.contains(&format!("muster cluster drain {here} --deadline")), "{said}");
    let events = kubectl.ok("events --for job/moved").await;
    assert!(events.contains("MoveHeldBack"), "{events}");
    assert_eq!(uids(&world.pods("moved").await), uids(&pods), "the same Pods, none touched");
    assert_eq!(world.runs("moved").await, 1, "one attempt");

    // An undrain restores the previous state, and the next drain checks the budget again.
    assert!(drain(world, &["undrain", here]).await.status.success());
    until_within(PATIENCE, "nobody to hold it back", || async {
        let pods = kubectl.get("pods -l job-name=moved").await;
        (!pods.to_string().contains("budget stay")).then_some(())
    })
    .await;

    let drained = drain(world, &["drain", here, "--wait", "--timeout", "90s", "--deadline", "7s"]).await;
    let said = String::from_utf8_lossy(&drained.stdout).into_owned();
    assert!(said.ends_with(&format!("cluster.muster.sh/{here} is empty\n")), "{said}");
    kubectl.ok("wait --for=jsonpath={.status.ready}=2 job/moved --timeout=90s").await;
    assert_eq!(world.runs("moved").await, 2, "one more attempt");
    // A later Node drain does not wait for the Pods that moved, although the job is still running.
    let opened = world.at_end(cluster, &["uncordon", &cluster.node()]);
    let its_own = ["--force", "--ignore-daemonsets", "--pod-selector=job-name=moved", "--timeout=60s"];
    let emptied = world.on(cluster, &[&["drain", &*cluster.node()], &its_own[..]].concat()).await;
    assert!(emptied.ends_with(&format!("node/{} drained\n", cluster.node())), "{emptied}");
    let pods = world.pods("moved").await;
    assert!(pods.len() == 2 && pods.iter().all(|(there, _)| there != here), "{pods:?}");
    drop(opened);
    assert!(drain(world, &["undrain", here]).await.status.success());
    whole_again(world, cluster).await;
    world.on(cluster, &["delete", "pdb", "stay", "-n", "team"]).await;
    kubectl.ok("delete job moved --timeout=60s").await;
    super::life::gone(world, "moved").await;
}

async fn drain(world: &World, words: &[&str]) -> Output {
    let mut command = Command::new(muster_exe());
    command.arg("cluster").args(words).arg("--kubeconfig").arg(world.federation.dir.join("kubeconfig"));
    command.output().await.expect("it runs")
}

fn uids(pods: &[(String, Value)]) -> Vec<Value> {
    pods.iter().map(|(_, pod)| pod["metadata"]["uid"].clone()).collect()
}
