//! ResourceClaimTemplates of the hub on a real cluster, whose own scheduler allocates the devices.

use std::time::Duration;

use muster_e2e::kube::Handle;
use muster_e2e::kube::device_plugin::{COUNT, PRODUCT};
use muster_e2e::local::{muster_exe, until_within};
use serde_json::{Value, json};

use super::capacity::{add, counted};
use super::gpus::{books, capacity};
use super::{Kubectl, PATIENCE, World};

/// The driver and the class of the simulated GPUs.
const DRIVER: &str = "gpu.muster.sh";
const MODEL: &str = "NVIDIA-H200";
/// It has no kubelet, so its Pods get their devices and are bound, but never start.
const NODE: &str = "claimed";
const CLASS_LIMIT: &str = "gpu.muster.sh.deviceclass.resource.k8s.io/devices";

pub(super) async fn simulated_gpus_are_counted(world: &World) {
    let cluster = &world.clusters[0];
    add(cluster, NODE, json!({"kubernetes.io/hostname": NODE}), json!({})).await;
    publish_gpus(world, cluster).await;
    let _published = world
        .at_end(cluster, &["delete", "resourceslice/simulated", "deviceclass/gpu.muster.sh", "node/claimed"]);
    let steps = async {
        counted(world, cluster, &[(PRODUCT, COUNT), (MODEL, 8)]).await;
        claims_take_capacity_and_quota(world, cluster).await;
        waiting_jobs_say_why(world, cluster).await;
        remove_jobs(world, cluster).await;
    };
    tokio::select! {
        () = steps => {}
        () = keep_node_ready(world, cluster) => {}
    }
}

async fn claims_take_capacity_and_quota(world: &World, cluster: &Handle) {
    let kubectl = &world.kubectl;
    let muster = Kubectl::new(muster_exe(), &world.federation, "");
    muster.ok("queue create claims --gpus 4 -n team").await;
    kubectl.ok(&format!("create quota team --hard=requests.nvidia.com/gpu=7,{CLASS_LIMIT}=8")).await;
    kubectl.ok_with("apply -f -", template("large", DRIVER, 2, &memory_above("40Gi"))).await;

    let planned = muster.ok_with("plan -n team -f -", queued(job(world, cluster, "planned", "large"))).await;
    assert!(planned.contains(MODEL) && planned.contains("2 x $"), "{planned}");
    for name in ["first", "second"] {
        kubectl.ok_with("apply -f -", queued(job(world, cluster, name, "large"))).await;
    }
    wait_for_devices(world, cluster, 4).await;
    let used = json!({"requests.nvidia.com/gpu": "4", CLASS_LIMIT: "4"});
    assert_eq!(kubectl.get("quota team").await["status"]["used"], used);
}

async fn waiting_jobs_say_why(world: &World, cluster: &Handle) {
    let kubectl = &world.kubectl;
    let muster = Kubectl::new(muster_exe(), &world.federation, "");
    let waiting = [
        (queued(job(world, cluster, "third", "large")), "held by team/"),
        (
            job(world, cluster, "too-many", "four"),
            "exceeded quota: team, requested: requests.nvidia.com/gpu=4",
        ),
        (job(world, cluster, "too-large", "huge"), "selectors of ResourceClaimTemplate huge"),
        (job(world, cluster, "no-class", "foreign"), "selectors of ResourceClaimTemplate foreign"),
        (
            job(world, cluster, "no-template", "missing"),
            "ResourceClaimTemplate missing does not exist at the hub",
        ),
    ];
    let mut items = vec![
        template("four", DRIVER, 4, "true"),
        template("huge", DRIVER, 1, &memory_above("80Gi")),
        template("foreign", "gpu.example.com", 1, "true"),
    ];
    items.extend(waiting.iter().map(|(job, _)| job.clone()));
    kubectl.ok_with("apply -f -", json!({"apiVersion": "v1", "kind": "List", "items": items})).await;
    for (job, reason) in &waiting {
        let line = format!("why -n team {}", job["metadata"]["name"].as_str().expect("a name"));
        until_within(PATIENCE, reason, || async {
            let said = muster.run_line(&line).await.out;
            eprintln!("{said}");
            said.contains(reason).then_some(())
        })
        .await;
    }
    let gpus = &capacity(world, cluster).await[1];
    assert_eq!([&gpus["total"], &gpus["free"]], [8, 4], "each claim is counted once");
}

/// Only a kubelet would confirm the end of the Pods, so they are deleted by force.
async fn remove_jobs(world: &World, cluster: &Handle) {
    // Until its owner Job has adopted a Pod, the agent's finalizer holds it for that confirmation, even against force.
    until_within(PATIENCE, "owner Jobs to adopt both Pods", || async {
        let finalizers = "jsonpath={.items[*].metadata.finalizers[*]}";
        let said = world.on(cluster, &["get", "pods", "-n", "team", "-o", finalizers]).await;
        said.split_whitespace().eq(["batch.kubernetes.io/job-tracking"; 2]).then_some(())
    })
    .await;
    world.kubectl.ok("delete jobs --all --wait=false").await;
    until_within(PATIENCE, "the Pods and their claims to go", || async {
        world.on(cluster, &["delete", "pods", "--all", "-n", "team", "--force", "--wait=false"]).await;
        let kinds = "pods,resourceclaims,resourceclaimtemplates";
        let columns = "custom-columns=:.kind,:.metadata.name,:.metadata.finalizers";
        let left = world.on(cluster, &["get", kinds, "-n", "team", "--no-headers", "-o", columns]).await;
        eprintln!("{left}");
        left.is_empty().then_some(())
    })
    .await;
}

/// Sends the Node's heartbeats, so that the cluster does not give it up during a slow test. Never returns.
async fn keep_node_ready(world: &World, cluster: &Handle) {
    let mut beats = tokio::time::interval(Duration::from_secs(4));
    for second in (0..60).cycle() {
        beats.tick().await;
        // The cluster looks only for a change of this time.
        let time = format!("2026-01-01T00:00:{second:02}Z");
        let ready = json!({"type": "Ready", "status": "True", "lastHeartbeatTime": time});
        let patch = json!({"status": {"conditions": [ready]}}).to_string();
        world.on(cluster, &["patch", "node", NODE, "--subresource=status", "-p", &patch]).await;
    }
}

/// Needs a class of two devices that a kubelet plugin prepares.
pub(super) async fn a_template_travels_with_its_job(world: &World, cluster: &Handle, class: &str) {
    let kubectl = &world.kubectl;
    kubectl.ok_with("apply -f -", template("both", class, 2, "true")).await;
    kubectl.ok_with("apply -f -", job(world, cluster, "travels", "both")).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/travels --timeout=55s").await;
    assert_eq!(devices_held(world, cluster).await, 2);
    assert_eq!(books(world, cluster).await["free"], 0);
    kubectl.ok("delete job/travels resourceclaimtemplate/both --timeout=55s").await;
    until_within(PATIENCE, "the copy to go", || async {
        world
            .on(cluster, &["get", "resourceclaimtemplates", "-n", "team", "-o", "name"])
            .await
            .is_empty()
            .then_some(())
    })
    .await;
}

async fn publish_gpus(world: &World, cluster: &Handle) {
    let gpu = |number: u32| {
        let attributes =
            json!({"productName": {"string": MODEL.replace('-', " ")}, "index": {"int": number}});
        json!({"name": format!("gpu-{number}"), "attributes": attributes, "capacity": {"memory": {"value": "80Gi"}}})
    };
    let pool = json!({"name": "simulated", "generation": 1, "resourceSliceCount": 1});
    let slice = json!({
        "apiVersion": "resource.k8s.io/v1", "kind": "ResourceSlice", "metadata": {"name": "simulated"},
        "spec": {"driver": DRIVER, "nodeName": NODE, "pool": pool, "devices": (0..8).map(gpu).collect::<Vec<_>>()},
    });
    apply(world, cluster, &slice).await;
    let class = json!({
        "apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": {"name": DRIVER},
        "spec": {"selectors": [{"cel": {"expression": format!("device.driver == '{DRIVER}'")}}]},
    });
    apply(world, cluster, &class).await;
}

fn memory_above(amount: &str) -> String {
    format!("device.capacity['{DRIVER}'].memory.isGreaterThan(quantity('{amount}'))")
}

fn queued(mut job: Value) -> Value {
    job["metadata"]["labels"] = json!({"kueue.x-k8s.io/queue-name": "claims"});
    job
}

fn template(name: &str, class: &str, count: u32, selector: &str) -> Value {
    let exactly =
        json!({"deviceClassName": class, "count": count, "selectors": [{"cel": {"expression": selector}}]});
    json!({
        "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate", "metadata": {"name": name},
        "spec": {"spec": {"devices": {"requests": [{"name": "gpus", "exactly": exactly}]}}},
    })
}

fn job(world: &World, cluster: &Handle, name: &str, template: &str) -> Value {
    let mut job = world.job_on(name, "sleep 600", cluster);
    let pod = &mut job["spec"]["template"]["spec"];
    pod["resourceClaims"] = json!([{"name": "gpus", "resourceClaimTemplateName": template}]);
    pod["containers"][0]["resources"]["claims"] = json!([{"name": "gpus"}]);
    pod["terminationGracePeriodSeconds"] = json!(1);
    job
}

async fn wait_for_devices(world: &World, cluster: &Handle, want: usize) {
    until_within(PATIENCE, &format!("claims to hold {want} devices"), || async {
        (devices_held(world, cluster).await == want).then_some(())
    })
    .await;
}

pub(super) async fn apply(world: &World, cluster: &Handle, object: &Value) {
    let file = world.federation.dir.join("object.json");
    std::fs::write(&file, object.to_string()).expect("written");
    let said = world.on(cluster, &["apply", "-f", &file.display().to_string()]).await;
    assert!(!said.is_empty(), "it is refused: {object}");
}

/// Devices that claims of the namespace hold, as the cluster's scheduler gave them.
pub(super) async fn devices_held(world: &World, cluster: &Handle) -> usize {
    until_within(PATIENCE, "the claims", || async {
        let said = world.on(cluster, &["get", "resourceclaims", "-n", "team", "-o", "json"]).await;
        serde_json::from_str::<Value>(&said).ok()
    })
    .await["items"]
        .as_array()
        .expect("a list")
        .iter()
        .filter_map(|claim| claim["status"]["allocation"]["devices"]["results"].as_array())
        .map(Vec::len)
        .sum()
}
