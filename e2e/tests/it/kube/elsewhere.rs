//! Jobs move when their cluster cannot run them: an exhausted quota, or a deleted Node.

use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::capacity::add_tainted;
use super::{PATIENCE, World};
use crate::kubectl::run::Kubectl;

/// A cluster has a minute to get a job to run.
const A_MINUTE_AND_MORE: std::time::Duration = std::time::Duration::from_secs(150);

pub(super) async fn all(world: &World) {
    tokio::join!(
        a_job_that_can_have_no_fence_runs_without(world),
        a_job_leaves_a_cluster_whose_quota_is_used_up(world),
        a_job_survives_a_node_that_is_deleted(world)
    );
}

/// These members have no fence address for sidecars to query.
async fn a_job_that_can_have_no_fence_runs_without(world: &World) {
    let mut job = world.job("unfenced", "echo done");
    let placement = json!({"partitionPolicy": "Fence"}).to_string();
    job["metadata"]["annotations"] = json!({"muster.sh/placement-spec": placement});
    world.kubectl.ok_with("apply -f -", job).await;
    world.kubectl.ok("wait --for=condition=complete job/unfenced --timeout=90s").await;
    let job = world.kubectl.get("job unfenced").await;
    let conditions = job["status"]["conditions"].as_array().expect("conditions");
    let placed = conditions.iter().find(|condition| condition["type"] == "Placed").expect("it was placed");
    let message = placed["message"].as_str().unwrap_or_default();
    assert!(
        message.contains("under partitionPolicy Keep, since no cluster that may run it can fence"),
        "{message}"
    );
    world.kubectl.ok("delete job unfenced --timeout=50s").await;
}

async fn a_job_leaves_a_cluster_whose_quota_is_used_up(world: &World) {
    let kubectl = Kubectl::new(world.exe.clone(), &world.federation, "crowded");
    kubectl.ok("create namespace crowded").await;
    for cluster in &world.clusters {
        world.on(cluster, &["create", "namespace", "crowded"]).await;
        world.forbid_pods(cluster, "crowded").await;
    }
    let mut job = world.job("roams", "echo done");
    job["metadata"]["namespace"] = json!("crowded");
    kubectl.ok_with("apply -f -", job).await;
    let runs = async || {
        let runs = kubectl.get("runs").await["items"].as_array().cloned().unwrap_or_default();
        runs.iter().map(|run| run["spec"]["cluster"].clone()).collect::<Vec<Value>>()
    };
    let tried = until_within(A_MINUTE_AND_MORE, "the other cluster to be tried", || async {
        Some(runs().await).filter(|runs| runs.len() == 2)
    })
    .await;
    assert_ne!(tried[0], tried[1]);
    let events = kubectl.ok("events --for job/roams").await;
    assert!(events.contains("does not get it to run") && events.contains("exceeded quota"), "{events}");
    for cluster in &world.clusters {
        world.on(cluster, &["delete", "quota", "none", "-n", "crowded"]).await;
    }
    kubectl.ok("wait --for=condition=complete job/roams --timeout=55s").await;
    assert_eq!(runs().await.len(), 2, "it ran where it was");
    kubectl.ok("delete job roams --timeout=55s").await;
}

/// Uses Nodes without kubelets, as if their machines had gone down with the job.
async fn a_job_survives_a_node_that_is_deleted(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[0]);
    let mut job = world.job_on("bereft", "true", cluster);
    let pod = &mut job["spec"]["template"]["spec"];
    pod["nodeSelector"] = json!({"example.com/machine": "frail"});
    pod["tolerations"] = json!([{"key": "example.com/frail", "operator": "Exists"}]);
    pod["terminationGracePeriodSeconds"] = json!(1);
    let is_on = |node: &'static str| async move {
        let pods = world.pods_on(cluster, "bereft").await;
        pods.iter().any(|pod| pod["spec"]["nodeName"] == node).then_some(())
    };
    // The taint keeps the jobs of concurrent steps away from these Nodes.
    let add = async |name: &str| {
        let taints = json!([{"key": "example.com/frail", "effect": "NoSchedule"}]);
        add_tainted(cluster, name, json!({"example.com/machine": "frail"}), json!({}), taints).await;
    };
    add("frail-1").await;
    kubectl.ok_with("apply -f -", job).await;
    until_within(PATIENCE, "its Node to have it", || is_on("frail-1")).await;
    world.on(cluster, &["delete", "node", "frail-1"]).await;
    until_within(A_MINUTE_AND_MORE, "its Pod to have ended", || async {
        world.pods_on(cluster, "bereft").await.is_empty().then_some(())
    })
    .await;
    // Add the Node only now: without heartbeats it becomes unschedulable after 50 s.
    add("frail-2").await;
    let gone = world.at_end(cluster, &["delete", "node", "frail-2"]);
    until_within(PATIENCE, "another Node to have it", || is_on("frail-2")).await;
    drop(gone);
    kubectl.ok("delete job bereft --timeout=59s").await;
}
