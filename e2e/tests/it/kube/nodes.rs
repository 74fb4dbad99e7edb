//! Single Nodes: listed through the hub, drained on their cluster, and hit by injected faults. Each cluster has one
//! with a kubelet.

use muster_e2e::kube::device_plugin::{COUNT, PRODUCT};
use muster_e2e::kube::{Handle, RACK};
use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::gpus::books;
use super::{LASTS, PATIENCE, TURN, World};
use crate::chaos::verbs::{fault as fault_of, json as shown};
use crate::console_routes::site::{User, column, entry};

pub(super) async fn all(world: &World) {
    nodes_are_seen_through_the_hub(world).await;
    a_drained_node_gives_its_job_away(world).await;
    a_node_is_drained_through_the_hub(world).await;
    a_node_that_is_killed_on_purpose_loses_no_job(world).await;
    pods_that_are_killed_on_purpose_start_again(world).await;
    a_failed_gpu_costs_its_pod_and_comes_back(world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_shows_cordons_and_drains_a_node() {
    let _alone = TURN.lock().await;
    let Some(world) = World::new().await else { return };
    let admin = User(world.federation.api());
    let here = runs(&world, "shown").await;
    let name = here.node();
    let page = admin.wait_for_job("team", "shown", "Running").await;
    assert_eq!(json!([page["clusters"][0], page["pods"][0]["node"]]), json!([here.name, name]));

    let _cordoned = world.at_end(here, &["uncordon", &name]);
    let member = format!("clusters/{}", here.name);
    for (action, status) in [("cordon", "Cordoned"), ("uncordon", "Ready")] {
        let offers = admin.view(&format!("actions?kind=Node&name={name}")).await;
        admin.send(&entry(&offers["actions"], "name", action)["request"]).await;
        admin.wait_for(&member, |member| entry(&member["nodeList"], "name", &name)["status"] == status).await;
        let audit = admin.view(&format!("audit?name={name}&last=1")).await;
        assert_eq!(audit["records"][0]["detail"], action, "{audit}");
    }
    let gpus = entry(&admin.view(&member).await["nodeList"], "name", &name)["gpus"].clone();
    assert_eq!(json!(gpus.as_array().map(Vec::len)), json!(COUNT));

    let view = format!("actions?kind=Node&name={name}");
    world.kubectl.ok("create clusterrole no-evictions --verb=get,list,patch --resource=nodes,pods").await;
    world.kubectl.ok("create clusterrolebinding no-evictions --clusterrole=no-evictions --user=warden").await;
    let warden = User::named(&world.federation, "warden").await;
    assert_eq!(column(&warden.view(&view).await["actions"], "name"), ["cordon"]);

    let offers = admin.view(&view).await;
    let drain = entry(&offers["actions"], "name", "drain");
    assert_eq!(column(&drain["affected"], "name"), ["shown"]);
    admin.send(&drain["request"]).await;
    admin.send(&drain["evictions"][0]).await;
    admin.wait_for(&view, |offers| column(&offers["actions"], "name") == ["uncordon", "quarantine"]).await;
    world.finish("shown").await;
    let pods = world.pods("shown").await;
    assert!(pods.len() == 1 && pods[0].0 != here.name, "one Pod, elsewhere: {pods:?}");
}

async fn nodes_are_seen_through_the_hub(world: &World) {
    let kubectl = &world.kubectl;
    let table = kubectl.ok("get nodes").await;
    for cluster in &world.clusters {
        let row = table.lines().find(|line| line.starts_with(&cluster.node())).expect("its Node");
        let cells = [" Ready ", " v1.", &*cluster.name, &format!("{COUNT} {PRODUCT}")];
        assert!(cells.iter().all(|cell| row.contains(cell)), "{table}");
    }
    let here = &world.clusters[0];
    let of_one = kubectl.ok(&format!("get nodes -l muster.sh/cluster={} -o name", here.name)).await;
    assert_eq!(of_one, format!("node/{}\n", here.node()));
    let told = kubectl.ok(&format!("describe node {}", here.node())).await;
    assert!(told.contains("nvidia.com/gpu:") && told.contains("Kubelet Version:"), "{told}");
    let mut watch = kubectl.start(&format!("get nodes -w -l muster.sh/cluster={}", here.name));
    watch.line_with(" Ready ").await;
    let cordoned = world.at_end(here, &["uncordon", &here.node()]);
    world.on(here, &["cordon", &here.node()]).await;
    watch.line_with("Ready,SchedulingDisabled").await;
    drop(cordoned);
    watch.line_with(" Ready ").await;
    drop(watch);
    let refused = kubectl.refused(&format!("label node {} a=b", here.node()), "").await;
    assert!(refused.contains("at their own cluster"), "{refused}");
    assert!(kubectl.refused("get node nowhere", "").await.contains("not found"));
}

async fn a_drained_node_gives_its_job_away(world: &World) {
    let kubectl = &world.kubectl;
    let here = runs(world, "handed-on").await;
    let node = here.node();
    // Other tests may have left Pods there whose agents are gone.
    let its_own = ["--force", "--ignore-daemonsets", "--pod-selector=job-name=handed-on", "--timeout=60s"];
    let cordoned = world.at_end(here, &["uncordon", &here.node()]);
    let drained = world.on(here, &[&["drain", &*node], &its_own[..]].concat()).await;
    let last = format!("node/{node} drained\n");
    assert!(drained.ends_with(&last), "it waits until the objects are gone: {drained}");
    world.finish("handed-on").await;
    let pods = world.pods("handed-on").await;
    assert!(pods.len() == 1 && pods[0].0 != here.name, "one Pod, elsewhere: {pods:?}");
    let events = kubectl.ok("events --for job/handed-on").await;
    assert!(events.contains("NodeClosed"), "{events}");
    drop(cordoned);
    whole_again(world, here).await;
}

async fn a_node_is_drained_through_the_hub(world: &World) {
    let kubectl = &world.kubectl;
    let here = runs(world, "led-out").await;
    let node = here.node();
    let cordoned = world.at_end(here, &["uncordon", &here.node()]);
    world
        .on(
            here,
            &["create", "pdb", "rest", "-n", "team", "--selector=job-name=led-out", "--min-available=1"],
        )
        .await;
    let counted = ["get", "pdb", "rest", "-n", "team", "-o", "jsonpath={.status.currentHealthy}"];
    until_within(PATIENCE, "the budget to be counted", || async {
        (world.on(here, &counted).await == "1").then_some(())
    })
    .await;
    let refused = kubectl.refused(&format!("drain {node} --timeout=2s"), "").await;
    assert!(refused.contains("disruption budget"), "{refused}");
    world.on(here, &["delete", "pdb", "rest", "-n", "team"]).await;
    let rack = format!("drain --selector muster.sh/cluster={},{RACK}=first --timeout=60s", here.name);
    let drained = kubectl.ok(&rack).await;
    assert!(drained.ends_with(&format!("node/{node} drained\n")), "{drained}");
    assert!(kubectl.ok("get nodes").await.contains("Ready,SchedulingDisabled"));
    world.finish("led-out").await;
    let job = kubectl.get("job/led-out").await;
    assert_eq!(job["status"]["failed"].as_u64().unwrap_or(0), 0, "{job:#}");
    let pods = world.pods("led-out").await;
    assert!(pods.len() == 1 && pods[0].0 != here.name, "one Pod, elsewhere: {pods:?}");
    kubectl.ok(&format!("uncordon {node}")).await;
    let spec = async || world.on(here, &["get", "node", &node, "-o", "jsonpath={.spec}"]).await;
    assert!(!spec().await.contains(r#""unschedulable":"#));
    until_within(PATIENCE, "the cluster to remove its taint", || async {
        (!spec().await.contains("unschedulable")).then_some(())
    })
    .await;
    drop(cordoned);
    whole_again(world, here).await;
}

async fn a_node_that_is_killed_on_purpose_loses_no_job(world: &World) {
    let here = runs(world, "bereft").await;
    let fault = strike(world, here, "node-kill", "60s").await;
    until_within(PATIENCE, "another attempt", || async { (world.runs("bereft").await == 2).then_some(()) })
        .await;
    world.finish("bereft").await;
    let pods = world.pods("bereft").await;
    assert!(pods.len() == 1 && pods[0].0 != here.name, "one Pod, elsewhere: {pods:?}");
    let at_cluster = world.on(here, &["get", "node", &here.node(), "-o", "jsonpath={.spec}"]).await;
    assert!(!at_cluster.contains("unschedulable"), "the Node itself is left alone: {at_cluster}");
    shown(&world.federation, &["chaos", "abort", &fault]);
    whole_again(world, here).await;
    until_within(PATIENCE, "the fault to be reverted", || async {
        (fault_of(&world.federation, &fault).await?["state"] == "reverted").then_some(())
    })
    .await;
}

async fn pods_that_are_killed_on_purpose_start_again(world: &World) {
    let here = runs(world, "hit").await;
    let fault = strike(world, here, "pod-kill", "5s").await;
    world.kubectl.ok("wait --for=jsonpath={.status.failed}=1 job/hit --timeout=90s").await;
    world.finish("hit").await;
    let job = world.kubectl.get("job/hit").await;
    assert_eq!(job["status"]["failed"], 1, "{job:#}");
    assert_eq!(world.runs("hit").await, 1, "one attempt");
    let fault = fault_of(&world.federation, &fault).await.expect("it is on record");
    assert_eq!(fault["state"], "reverted", "{fault:#}");
}

async fn a_failed_gpu_costs_its_pod_and_comes_back(world: &World) {
    let mut job = world.job("burnt", LASTS);
    job["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"]["nvidia.com/gpu"] = json!("1");
    let here = start(world, "burnt", job).await;
    let words = ["chaos", "gpu-failure", &here.name, "--node", &here.node(), "--for", "5m"];
    let fault = shown(&world.federation, &words);
    world.kubectl.ok("wait --for=jsonpath={.status.failed}=1 job/burnt --timeout=90s").await;
    until_within(PATIENCE, "one GPU less, and the cause in an Event", || async {
        let is_named = world.kubectl.ok("get events").await.contains("InjectedFault: killed by gpu-failure");
        (is_named && books(world, here).await["total"] == COUNT - 1).then_some(())
    })
    .await;
    shown(&world.federation, &["chaos", "abort", fault["id"].as_str().expect("an id")]);
    whole_again(world, here).await;
    world.finish("burnt").await;
}

/// Injects a fault at a cluster.
async fn strike(world: &World, cluster: &Handle, kind: &str, time: &str) -> String {
    let fault = shown(&world.federation, &["chaos", kind, &cluster.name, "--for", time]);
    fault["id"].as_str().expect("an id").to_owned()
}

/// Submits an unpinned job that runs until it is finished, and returns its cluster.
async fn runs<'a>(world: &'a World, name: &str) -> &'a Handle {
    start(world, name, world.job(name, LASTS)).await
}

async fn start<'a>(world: &'a World, name: &str, mut job: Value) -> &'a Handle {
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
    world.kubectl.ok_with("apply -f -", job).await;
    world.kubectl.ok(&format!("wait --for=jsonpath={{.status.ready}}=1 job/{name} --timeout=90s")).await;
    let pods: Vec<(String, Value)> = world.pods(name).await;
    let (here, _) = pods.first().expect("a pod");
    world.clusters.iter().find(|cluster| cluster.name == *here).expect("one of ours")
}

/// Waits until the hub counts all GPUs of the cluster's Node again.
pub(super) async fn whole_again(world: &World, cluster: &Handle) {
    until_within(PATIENCE, "the Node to be in the books again", || async {
        (books(world, cluster).await["total"] == COUNT).then_some(())
    })
    .await;
}
