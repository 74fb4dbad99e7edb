//! Kueue on a member cluster: Muster's pods wait for admission like all others, and the wait is reported.

use muster_e2e::kube::kueue;
use muster_e2e::local::until_within;
use serde_json::json;

use super::layers::{job, told};
use super::{PATIENCE, World};
use crate::manual::block;
use crate::terminal::Terminal;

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
    let api = world.clusters[0].api();
    kueue::make(&api, "Cohort", None, "one", json!({"parentName": "all"})).await.expect("a cohort");
    let class = json!({"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": "WorkloadPriorityClass", "metadata": {"name": "one"}, "value": 7});
    api.post("/apis/kueue.x-k8s.io/v1beta2/workloadpriorityclasses", &class).await.expect("a class");
    let settings =
        "waitForPodsReady: {timeout: 7m, recoveryTimeout: 1m}\nleaderElection: {leaderElect: true}";
    let settings = json!({"metadata": {"name": "kueue-manager-config"}, "data": {"controller_manager_config.yaml": settings}});
    api.post("/api/v1/namespaces/kueue-system/configmaps", &settings).await.expect("settings");

    let shell = Terminal::new(&world.federation).await.expect("kubectl is there");
    let both = format!("admin:{}", world.clusters[0].file("kubeconfig").display());
    let import =
        block("docs/operate/queues.md", "muster import kueue", &[("gpu-oregon", &world.clusters[0].name)]);
    let applied = shell.ok(&both, &import, "").await;
    for setting in ["nominalQuota: 150m", "parentName: all", "value: 7", "timeout: 7m"] {
        shell.ok("admin", "cat queues.yaml", setting).await;
    }
    let notes: Vec<&str> = applied.lines().filter(|line| line.starts_with("not imported")).collect();
    assert_eq!(notes, ["not imported: the manager's setting waitForPodsReady.recoveryTimeout"]);
    for kind in ["resourceflavor", "clusterqueue", "localqueue", "cohort", "workloadpriorityclass"] {
        assert!(applied.contains(&format!("{kind}.kueue.x-k8s.io/one created")), "{applied}");
    }
    assert!(applied.contains("schedulingpolicy.muster.sh/default created"), "{applied}");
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
