//! A spot notice on a Node: `muster agent notices` taints it, and the job moves although a disruption budget protects it.

use muster_e2e::local::{muster_exe, until_within};
use tokio::process::Command;

use super::{LASTS, PATIENCE, World};
use crate::spot::Service;

pub(super) async fn a_job_leaves_a_node_under_notice(world: &World) {
    let kubectl = &world.kubectl;
    kubectl.ok_with("apply -f -", world.job("noticed", LASTS)).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/noticed --timeout=90s").await;
    let (here, _) = world.pods("noticed").await.remove(0);
    let cluster = world.clusters.iter().find(|cluster| cluster.name == here).expect("one of ours");
    world
        .on(
            cluster,
            &["create", "pdb", "noticed", "-n", "team", "--selector=job-name=noticed", "--min-available=1"],
        )
        .await;
    let _budget = world.at_end(cluster, &["delete", "pdb", "noticed", "-n", "team"]);
    let (node, mut service) = (cluster.node(), Service::local("gcp").await);
    let _taints =
        world.at_end(cluster, &["patch", "node", &node, "--type=merge", "-p", r#"{"spec":{"taints":null}}"#]);
    let mut watcher = Command::new(muster_exe());
    watcher.args(["agent", "notices", "--cloud", "gcp", "--node", &node, "--metadata-url", &service.url]);
    let _watcher = watcher
        .arg("--kubeconfig")
        .arg(cluster.file("kubeconfig"))
        .kill_on_drop(true)
        .spawn()
        .expect("it starts");

    service.announce(true);
    until_within(PATIENCE, "the job to run on another cluster", || async {
        let pods = world.pods("noticed").await;
        pods.iter().any(|(there, pod)| *there != here && pod["status"]["phase"] == "Running").then_some(())
    })
    .await;
    assert!(
        kubectl.ok("events --for job/noticed").await.contains("Spot notice (taint muster.sh/spot-notice)")
    );

    service.announce(false);
    until_within(PATIENCE, "the withdrawn notice to leave the hub", || async {
        kubectl.get(&format!("clusters.muster.sh {here}")).await["status"]["notices"].is_null().then_some(())
    })
    .await;
    world.finish("noticed").await;
    assert_eq!(world.runs("noticed").await, 2);
}
