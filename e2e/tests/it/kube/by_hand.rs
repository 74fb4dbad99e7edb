//! Administrators drain Nodes and delete Pods at the cluster itself, with and without the agent.

use muster_e2e::kube::Handle;
use muster_e2e::kube::device_plugin::{COUNT, RESOURCE};
use muster_e2e::local::until_within;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::layers::{job, told};
use super::{LASTS, PATIENCE, World};

/// Exits with 0 on SIGTERM, as a trainer does after its checkpoint.
const CHECKPOINTS: &str = "trap 'exit 0' TERM; sleep 600 & wait";

pub(super) async fn all(world: &World) {
    let cluster = &world.clusters[0];
    tokio::join!(a_pod_deleted_by_force_frees_its_gpus(world, cluster), a_sidecar_does_not_decide(world));
    a_drain_needs_no_agent(world, cluster).await;
    world.kubectl.ok("delete jobs --all --timeout=55s").await;
}

async fn a_pod_deleted_by_force_frees_its_gpus(world: &World, cluster: &Handle) {
    let with_all_gpus = |mut job: Value| {
        job["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"] = json!({RESOURCE: COUNT});
        job
    };
    let pod = owned_pod(world, cluster, with_all_gpus(job(world, "stuck", "sleep 600"))).await;
    delete_by_force(world, cluster, &pod).await;
    world.kubectl.ok("wait --for=condition=failed job/stuck --timeout=55s").await;
    told(world, "stuck", "deletion", "removed from the cluster").await;
    world.kubectl.ok_with("apply -f -", with_all_gpus(job(world, "after-stuck", "true"))).await;
    world.kubectl.ok("wait --for=condition=complete job/after-stuck --timeout=55s").await;
}

async fn a_sidecar_does_not_decide(world: &World) {
    let mut job = job(world, "with-sidecar", "exit 3");
    job["spec"]["template"]["spec"]["initContainers"] = json!([{"name": "proxy", "image": super::IMAGE, "command": ["sleep", "600"], "restartPolicy": "Always"}]);
    world.kubectl.ok_with("apply -f -", job).await;
    world.kubectl.ok("wait --for=condition=failed job/with-sidecar --timeout=55s").await;
    told(world, "with-sidecar", "program", "exit code 3").await;
}

async fn a_drain_needs_no_agent(world: &World, cluster: &Handle) {
    let start = |name, script| owned_pod(world, cluster, job(world, name, script));
    let (finished, interrupted, forced) =
        tokio::join!(start("finished", LASTS), start("interrupted", CHECKPOINTS), start("forced", LASTS));
    assert!(world.federation.signal(&cluster.name, Signal::SIGSTOP));
    delete_by_force(world, cluster, &forced).await;
    let pod = format!("pod/{}", name(&finished));
    world.on(cluster, &["exec", "-n", "team", &pod, "--", "touch", "/tmp/over"]).await;
    world.on(cluster, &["wait", "-n", "team", &pod, "--for=jsonpath={.status.phase}=Succeeded"]).await;

    let opened = world.at_end(cluster, &["uncordon", &cluster.node()]);
    let ours = "--pod-selector=job-name in (finished,interrupted,after-stuck)";
    let said = world.on(cluster, &["drain", &cluster.node(), ours, "--timeout=60s"]).await;
    assert!(world.federation.signal(&cluster.name, Signal::SIGKILL));
    assert!(said.ends_with(" drained\n"), "{said}");
    drop(opened);

    // With `backoffLimit: 0` the first pod decides each job.
    world.kubectl.ok("wait --for=condition=complete job/finished --timeout=55s").await;
    world.kubectl.ok("wait --for=condition=failed job/interrupted job/forced --timeout=55s").await;
    assert_eq!(world.pods("finished").await, [], "completed work does not run again");
    let owners = [finished, interrupted, forced].map(|pod| pod["metadata"]["ownerReferences"][0].clone());
    until_within(PATIENCE, "the owner Jobs to go", || async {
        let jobs = world.on(cluster, &["get", "jobs", "-n", "team", "-o", "name"]).await;
        owners.iter().all(|owner| !jobs.contains(owner["name"].as_str().expect("a name"))).then_some(())
    })
    .await;
}

/// Applies a job, and waits until its Pod runs and has only the finalizer of its owner.
async fn owned_pod(world: &World, cluster: &Handle, job: Value) -> Value {
    world.kubectl.ok_with("apply -f -", &job).await;
    until_within(PATIENCE, "a running Pod with an owner", || async {
        let pod = world.pods_on(cluster, name(&job)).await.pop()?;
        let is_owned = pod["metadata"]["finalizers"] == json!(["batch.kubernetes.io/job-tracking"]);
        (is_owned && pod["status"]["phase"] == "Running").then_some(pod)
    })
    .await
}

async fn delete_by_force(world: &World, cluster: &Handle, pod: &Value) {
    let patch = r#"{"metadata":{"finalizers":null}}"#;
    world.on(cluster, &["patch", "pod", "-n", "team", name(pod), "--type=merge", "-p", patch]).await;
    world.on(cluster, &["delete", "pod", "-n", "team", name(pod), "--force", "--grace-period=0"]).await;
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().expect("a name")
}
