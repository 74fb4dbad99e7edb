//! Capacity accounting: GPU slices and shares are distinct from whole GPUs, and unschedulable Nodes count as zero.
//!
//! The Nodes have no kubelet, so nothing starts on them.

use http::Method;
use muster_e2e::bench::JSON;
use muster_e2e::kube::Handle;
use muster_e2e::kube::device_plugin::{COUNT, PRODUCT, RESOURCE};
use muster_e2e::local::{muster_exe, until_within};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;

use super::gpus::capacity;
use super::{PATIENCE, World};

const SLICE: &str = "nvidia.com/mig-1g.10gb";

pub(super) async fn all(world: &World) {
    let cluster = &world.clusters[1];
    let shared = format!("{PRODUCT}-SHARED");
    add(cluster, "slices", json!({}), json!({SLICE: "7", "rdma/hca": "4"})).await;
    let labels = json!({"nvidia.com/gpu.product": PRODUCT, "nvidia.com/gpu.replicas": "4"});
    add(cluster, "shared", labels, json!({RESOURCE: "32"})).await;
    counted(world, cluster, &[(PRODUCT, COUNT), (&shared, 32), (SLICE, 7)]).await;
    assert_eq!(chosen(world, cluster, SLICE, 7, None).await, (json!(cluster.name), json!(SLICE)));
    assert_eq!(
        chosen(world, cluster, RESOURCE, 1, Some(&shared)).await,
        (json!(cluster.name), json!(shared))
    );
    // A shared GPU would be cheaper to give up, but the job requested a whole one.
    assert_eq!(chosen(world, cluster, RESOURCE, 1, None).await, (json!(cluster.name), json!(PRODUCT)));
    // Resources that the hub does not count must still exist on the Node.
    assert_eq!(chosen(world, cluster, "rdma/hca", 4, None).await.0, json!(cluster.name));
    assert_eq!(chosen(world, cluster, "rdma/hca", 5, None).await.0, Value::Null);
    chosen_by_labels(world, cluster).await;
    no_more_pods_than_a_kubelet_takes(world, cluster).await;
    world.on(cluster, &["cordon", "slices"]).await;
    counted(world, cluster, &[(PRODUCT, COUNT), (&shared, 32), (SLICE, 0)]).await;
    let pressed =
        json!({"status": {"conditions": [{"type": "MemoryPressure", "status": "True"}]}}).to_string();
    world.on(cluster, &["patch", "node", "shared", "--subresource=status", "-p", &pressed]).await;
    counted(world, cluster, &[(PRODUCT, COUNT), (&shared, 0), (SLICE, 0)]).await;
    world.on(cluster, &["uncordon", "slices"]).await;
    counted(world, cluster, &[(PRODUCT, COUNT), (&shared, 0), (SLICE, 7)]).await;
    world.on(cluster, &["delete", "node", "slices", "shared"]).await;
    counted(world, cluster, &[(PRODUCT, COUNT)]).await;
}

/// Placement respects the Nodes' labels and taints, and reports when no Node matches.
async fn chosen_by_labels(world: &World, cluster: &Handle) {
    let on = async |key: &str, operator: &str, value: &str, tolerations: Value| {
        let expression = json!({"key": key, "operator": operator, "values": [value]});
        let term = json!({"nodeSelectorTerms": [{"matchExpressions": [expression]}]});
        let mut job = world.job_on("planned", "true", cluster);
        let pod = &mut job["spec"]["template"]["spec"];
        pod["affinity"] = json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": term}});
        pod["tolerations"] = tolerations;
        let plan = plan(world, &job).await;
        let clusters = plan["clusters"].as_array().cloned().unwrap_or_default();
        let here = clusters.into_iter().find(|one| one["name"] == *cluster.name).unwrap_or_default();
        (plan["chosen"].clone(), here["rejected"]["reason"].as_str().unwrap_or_default().to_owned())
    };
    world.on(cluster, &["label", "node", "shared", "rack=r7", "nvidia.com/gpu.memory=81559"]).await;
    until_within(PATIENCE, "the hub to know the label", || async {
        (on("rack", "In", "r7", json!([])).await.0 == *cluster.name).then_some(())
    })
    .await;
    assert_eq!(on("nvidia.com/gpu.memory", "Gt", "80000", json!([])).await.0, *cluster.name);
    let (chosen, reason) = on("rack", "In", "r8", json!([])).await;
    assert_eq!(chosen, Value::Null);
    assert!(reason.contains("no Node of it has labels that match nodeSelector rack=r8"), "{reason}");
    world.on(cluster, &["taint", "node", "shared", "team=ml:NoSchedule"]).await;
    let why = "its Nodes that would do have taint team=ml:NoSchedule, which the job does not tolerate";
    until_within(PATIENCE, "the hub to know the taint", || async {
        (on("rack", "In", "r7", json!([])).await.1 == why).then_some(())
    })
    .await;
    let tolerates = json!([{"key": "team", "operator": "Equal", "value": "ml"}]);
    assert_eq!(on("rack", "In", "r7", tolerates).await.0, *cluster.name);
    world.on(cluster, &["taint", "node", "shared", "team-"]).await;
}

/// The Node's limit of ten pods applies however little they request.
async fn no_more_pods_than_a_kubelet_takes(world: &World, cluster: &Handle) {
    let chosen = async |pods: u32| {
        let mut job = world.job_on("planned", "true", cluster);
        (job["spec"]["parallelism"], job["spec"]["completions"]) = (json!(pods), json!(pods));
        job["metadata"]["annotations"]["muster.sh/gang"] = json!("true");
        let pod = &mut job["spec"]["template"]["spec"];
        pod["nodeSelector"] = json!({"rack": "r7"});
        pod["containers"][0]["resources"] = json!({"requests": {"cpu": "1m"}});
        plan(world, &job).await["chosen"].clone()
    };
    until_within(PATIENCE, "the hub to know how many pods the Node takes", || async {
        (chosen(11).await.is_null() && chosen(10).await == *cluster.name).then_some(())
    })
    .await;
}

/// Creates a Node object that is marked ready.
pub(super) async fn add(cluster: &Handle, name: &str, labels: Value, has: Value) {
    add_tainted(cluster, name, labels, has, json!([])).await;
}

pub(super) async fn add_tainted(cluster: &Handle, name: &str, labels: Value, mut has: Value, taints: Value) {
    for (resource, amount) in [("cpu", "16"), ("memory", "64Gi"), ("pods", "10")] {
        has[resource] = json!(amount);
    }
    let node = json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}, "spec": {"taints": taints},
        "status": {"capacity": has, "allocatable": has, "conditions": [{"type": "Ready", "status": "True"}]},
    });
    let reply = cluster.api().once(Method::POST, "/api/v1/nodes", JSON, node.to_string().into()).await;
    assert!(reply.as_ref().is_ok_and(|reply| reply.status.is_success()), "{reply:?}");
}

/// Waits until the hub counts these devices, by model.
pub(super) async fn counted(world: &World, cluster: &Handle, want: &[(&str, u32)]) {
    let want: Vec<Value> = want.iter().map(|(model, total)| json!([model, total])).collect();
    until_within(PATIENCE, &format!("the hub to count {want:?}"), || async {
        let has = capacity(world, cluster).await;
        let has: Vec<Value> = has.iter().map(|one| json!([one["model"], one["total"]])).collect();
        (has == want).then_some(())
    })
    .await;
}

/// Returns the cluster and GPU model that `muster plan` picks for this device request.
async fn chosen(
    world: &World,
    cluster: &Handle,
    device: &str,
    count: u32,
    product: Option<&str>,
) -> (Value, Value) {
    let mut job = world.job_on("planned", "true", cluster);
    let pod = &mut job["spec"]["template"]["spec"];
    pod["containers"][0]["resources"]["limits"] = json!({device: count.to_string()});
    if let Some(product) = product {
        pod["nodeSelector"] = json!({"nvidia.com/gpu.product": product});
    }
    let plan = plan(world, &job).await;
    let place =
        plan["clusters"].as_array().and_then(|list| list.iter().find(|one| one["name"] == plan["chosen"]));
    (plan["chosen"].clone(), place.map(|place| place["gpuModel"].clone()).unwrap_or_default())
}

/// Returns the output of `muster plan` for a job.
async fn plan(world: &World, job: &Value) -> Value {
    let mut command = Command::new(muster_exe());
    command.arg("plan").arg("--kubeconfig").arg(world.federation.dir.join("kubeconfig"));
    command.args(["-n", &world.kubectl.namespace, "-o", "json", "-f", "-"]);
    command.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    child.stdin.take().expect("piped").write_all(job.to_string().as_bytes()).await.expect("taken");
    let said = child.wait_with_output().await.expect("it ends");
    let plan: Value = serde_json::from_slice(&said.stdout).expect("JSON");
    plan["jobs"][0].clone()
}
