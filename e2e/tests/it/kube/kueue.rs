//! Kueue on a member cluster: Muster's pods wait for admission like all others, and the wait is reported.

use muster_e2e::kube::kueue;
use muster_e2e::local::{muster_exe, until_within};
use serde_json::json;

use super::layers::{job, told};
use super::{PATIENCE, World};
use crate::kubectl::run::Kubectl;

/// The quota fits one of the two jobs. Kueue runs without its webhook here, so the template has the fields that it
/// would add.
pub(super) async fn all(world: &World) {
    let api = world.clusters[0].api();
    let folder = tempfile::tempdir().expect("a folder");
    let running = kueue::start(&world.clusters[0], &["pod"], folder.path()).await.expect("Kueue starts");
    let quota = json!({"namespaceSelector": {}, "resourceGroups": [{
        "coveredResources": ["cpu", "memory"],
        "flavors": [{"name": "one", "resources": [
            {"name": "cpu", "nominalQuota": "150m"}, {"name": "memory", "nominalQuota": "1Gi"},
        ]}],
    }]});
    kueue::queue(&api, "one", "team", quota).await.expect("a queue");
    for name in ["admitted", "held"] {
        let mut job = job(world, name, "sleep 600");
        let template = &mut job["spec"]["template"];
        template["metadata"]["labels"] =
            json!({"kueue.x-k8s.io/queue-name": "one", "kueue.x-k8s.io/managed": "true"});
        template["spec"]["schedulingGates"] = json!([{"name": "kueue.x-k8s.io/admission"}]);
        world.kubectl.ok_with("apply -f -", job).await;
        if name == "admitted" {
            world.kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/admitted --timeout=55s").await;
        }
    }
    told(world, "held", "quota", "the cluster has not admitted it yet: kueue.x-k8s.io/admission").await;
    world.kubectl.ok("delete job admitted --timeout=55s").await;
    world.kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/held --timeout=55s").await;
    an_eviction_by_kueue_is_no_failure(world).await;
    world.kubectl.ok("delete job held --timeout=55s").await;
    the_queues_can_be_imported(world).await;
    drop(running);
}

async fn the_queues_can_be_imported(world: &World) {
    let cluster = Kubectl::of(muster_exe(), world.clusters[0].file("kubeconfig"), "");
    let context = world.on(&world.clusters[0], &["config", "current-context"]).await;
    let objects = cluster.ok(&format!("import kueue --context {context}")).await;
    assert!(objects.contains("nominalQuota: 150m"), "{objects}");
    let applied = world.kubectl.ok_with("apply --dry-run=server -f -", objects).await;
    for kind in ["resourceflavor", "clusterqueue", "localqueue"] {
        assert!(applied.contains(&format!("{kind}.kueue.x-k8s.io/one created")), "{applied}");
    }
}

/// Kueue evicts the workloads of a stopped queue in the same way as preempted ones. The job has `backoffLimit: 0`.
async fn an_eviction_by_kueue_is_no_failure(world: &World) {
    let set_policy = |policy: &'static str| async move {
        let patch = json!({"spec": {"stopPolicy": policy}}).to_string();
        world
            .on(
                &world.clusters[0],
                &["patch", "clusterqueues.kueue.x-k8s.io", "one", "--type=merge", "-p", &patch],
            )
            .await;
    };
    set_policy("HoldAndDrain").await;
    until_within(PATIENCE, "the eviction to be reported", || async {
        world.kubectl.ok("events --for job/held").await.contains("PreemptionByQueue").then_some(())
    })
    .await;
    world.kubectl.ok("wait --for=condition=PodsReady=false job/held --timeout=55s").await;
    set_policy("None").await;
    world.kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/held --timeout=55s").await;
    assert_eq!(world.kubectl.get("job held").await["status"]["failed"].as_u64().unwrap_or(0), 0);
}
