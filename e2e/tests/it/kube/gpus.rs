//! GPUs that a device plugin advertises to real kubelets: counted, allocated to containers, and removed from the hub's
//! capacity when they fail.

use std::io::Write;
use std::time::{Duration, Instant};

use muster_e2e::kube::Handle;
use muster_e2e::kube::device_plugin::{ALLOCATED, COUNT, OTHER_RESOURCE, PRODUCT, RESOURCE, id};
use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::{PATIENCE, World};

/// Time limit for the hub to stop counting a failed GPU.
const DEADLINE: Duration = Duration::from_secs(3);
/// Number of measurements.
const ROUNDS: u32 = 5;

pub(super) async fn all(world: &World) {
    a_job_gets_the_gpus_that_it_asks_for(world).await;
    a_gpu_that_fails_leaves_the_books(world).await;
    gpus_without_their_plugin_leave_the_books(world).await;
}

async fn a_job_gets_the_gpus_that_it_asks_for(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[1]);
    assert_eq!(
        books(world, cluster).await,
        json!({"model": PRODUCT, "total": COUNT, "free": COUNT,
        "shapes": [{"gpus": COUNT, "nodes": 1}]})
    );
    // Reserve the Node for GPU pods, as many clusters do.
    let taint = format!("{RESOURCE}=present:NoSchedule");
    world.on(cluster, &["taint", "node", &cluster.node(), &taint]).await;
    let tainted = world.at_end(cluster, &["taint", "node", &cluster.node(), &format!("{taint}-")]);
    let script = format!("echo ${ALLOCATED}; until test -e /tmp/over; do sleep 0.1; done; exit 3");
    let mut job = world.job_on("two-gpus", &script, cluster);
    job["spec"]["backoffLimit"] = json!(0);
    let pod = &mut job["spec"]["template"]["spec"];
    pod["nodeSelector"] = json!({"nvidia.com/gpu.product": PRODUCT});
    pod["containers"][0]["resources"]["limits"] = json!({RESOURCE: "2"});
    kubectl.ok_with("apply -f -", job).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/two-gpus --timeout=90s").await;
    drop(tainted);
    let said = kubectl.ok("logs job/two-gpus").await;
    let mut given: Vec<&str> = said.trim().split(',').collect();
    given.sort_unstable();
    given.dedup();
    assert_eq!(given.len(), 2, "{said}");
    assert!(given.iter().all(|given| (0..COUNT).any(|number| *given == id(number))), "{said}");
    assert_eq!(books(world, cluster).await["free"], COUNT - 2);
    // Fail a GPU that the job holds: the job keeps its GPUs, and no other job gets the broken one.
    let held = (0..COUNT).find(|number| id(*number) == given[0]).expect("one of them");
    cluster.fail_gpus(&[held]);
    until_free(world, cluster, COUNT - 3).await;
    cluster.fail_gpus(&[]);
    until_free(world, cluster, COUNT - 2).await;
    kubectl.ok("exec job/two-gpus -- touch /tmp/over").await;
    until_within(PATIENCE, "a second pod, since a hardware fault costs no retry", || async {
        (kubectl.ok("get pods -l job-name=two-gpus -o name").await.lines().count() == 2).then_some(())
    })
    .await;
    kubectl.ok("delete job two-gpus --timeout=60s").await;
    until_free(world, cluster, COUNT).await;
}

async fn until_free(world: &World, cluster: &Handle, gpus: u32) {
    until_within(PATIENCE, &format!("{gpus} GPUs to be free"), || async {
        (books(world, cluster).await["free"] == gpus).then_some(())
    })
    .await;
}

async fn a_gpu_that_fails_leaves_the_books(world: &World) {
    let cluster = &world.clusters[0];
    for round in 0..ROUNDS {
        let failed = Instant::now();
        cluster.fail_gpus(&[round]);
        let (told, counted) = seen(world, cluster, COUNT - 1, failed).await;
        report(&format!("GPU failed: Node {told:?}, hub {counted:?}"));
        assert!(counted <= DEADLINE, "a GPU that failed was counted for {counted:?}");
        let healed = Instant::now();
        cluster.fail_gpus(&[]);
        let (told, counted) = seen(world, cluster, COUNT, healed).await;
        report(&format!("GPU well:   Node {told:?}, hub {counted:?}"));
    }
}

/// Without the plugin, the health of its GPUs is unknown.
async fn gpus_without_their_plugin_leave_the_books(world: &World) {
    let cluster = &world.clusters[0];
    let died = Instant::now();
    let down = cluster.hold("device-plugin");
    let (told, counted) = seen(world, cluster, 0, died).await;
    report(&format!("plugin died: Node {told:?}, hub {counted:?}"));
    assert!(counted <= DEADLINE, "GPUs without a plugin were counted for {counted:?}");
    drop(down);
    seen(world, cluster, COUNT, Instant::now()).await;
}

/// Returns the times from `since` until the Node and the hub each report `gpus` GPUs.
async fn seen(world: &World, cluster: &Handle, gpus: u32, since: Instant) -> (Duration, Duration) {
    let (api, path) = (cluster.api(), format!("/api/v1/nodes/{}", cluster.node()));
    let node = until_within(PATIENCE, "the kubelet to tell", || async {
        let node = api.get(&path).await.ok()?;
        (node["status"]["allocatable"][RESOURCE] == json!(gpus.to_string())).then(|| since.elapsed())
    });
    let hub = until_within(PATIENCE, "the hub to count", || async {
        (books(world, cluster).await["total"] == gpus).then(|| since.elapsed())
    });
    tokio::join!(node, hub)
}

/// Returns the hub's view of a cluster's GPU capacity.
pub(super) async fn books(world: &World, cluster: &Handle) -> Value {
    capacity(world, cluster).await.into_iter().next().unwrap_or_default()
}

/// Returns the hub's capacity entries for all device models, except those of a second Node.
pub(super) async fn capacity(world: &World, cluster: &Handle) -> Vec<Value> {
    let path = format!("/apis/muster.sh/v1alpha1/clusters/{}", cluster.name);
    let object = world.federation.get(&path).await.expect("a member");
    let all = object["status"]["capacity"].as_array().cloned().unwrap_or_default();
    all.into_iter().filter(|one| one["model"] != OTHER_RESOURCE).collect()
}

/// Prints a measurement, bypassing the test's output capture.
fn report(line: &str) {
    writeln!(std::io::stderr(), "{line}").expect("stderr");
}
