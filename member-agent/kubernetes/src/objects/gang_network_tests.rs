use expect_test::{Expect, expect};
use muster_backend::Gang;

use super::*;
use crate::fake_cluster;

const EFA: &str = "vpc.amazonaws.com/efa";

fn node(resource: &str, count: u32) -> NodeView {
    let offered = json!({"nvidia.com/gpu": "8", resource: count.to_string()});
    let node = json!({"metadata": {"name": "n"}, "status": {"capacity": offered, "allocatable": offered}});
    NodeView::of(&serde_json::from_value(node).unwrap())
}

fn pod(size: u32, gpus: usize) -> PodSpec {
    let mut pod = fake_cluster::pod();
    pod.template = json!({"spec": {"containers": [{"name": "main"}]}});
    pod.gang = Some(Gang { rank: 0, size, hosts: Vec::new(), ports: Vec::new(), addresses: Vec::new() });
    pod.identity.gpus = (0..gpus).map(|gpu| gpu.to_string()).collect();
    pod
}

fn network() -> GangNetwork {
    let entry = json!({
        "resources": {EFA: 4}, "annotations": {"networks": "fast"}, "env": {"FI_PROVIDER": "efa"},
        "lockedMemory": true, "hostNetwork": true,
    });
    serde_json::from_value(entry).unwrap()
}

fn check(mut pod: PodSpec, node: &NodeView, want: &Expect) {
    let warnings = network().give(&mut pod, node).unwrap();
    want.assert_eq(&[vec![pod.template.to_string()], warnings].concat().join("\n"));
}

#[test]
fn a_pod_on_a_whole_node_gets_everything() {
    check(
        pod(2, 8),
        &node(EFA, 4),
        &expect![[r#"
        {"metadata":{"annotations":{"networks":"fast"}},"spec":{"containers":[{"env":[{"name":"FI_PROVIDER","value":"efa"}],"name":"main","resources":{"limits":{"vpc.amazonaws.com/efa":"4"}},"securityContext":{"capabilities":{"add":["IPC_LOCK"]}}}],"dnsPolicy":"ClusterFirstWithHostNet","hostNetwork":true}}
        PyTorch may not find its peers in the host's network; name their interface in gangNetwork.env.GLOO_SOCKET_IFNAME"#]],
    );
}

#[test]
fn a_pod_on_part_of_a_node_gets_its_share_and_its_own_network() {
    check(
        pod(2, 4),
        &node(EFA, 4),
        &expect![[r#"
        {"metadata":{"annotations":{"networks":"fast"}},"spec":{"containers":[{"env":[{"name":"FI_PROVIDER","value":"efa"}],"name":"main","resources":{"limits":{"vpc.amazonaws.com/efa":"2"}},"securityContext":{"capabilities":{"add":["IPC_LOCK"]}}}]}}
        the pod stays out of the host's network, because it takes only 4 of its Node's 8 GPUs"#]],
    );
    check(
        pod(2, 1),
        &node(EFA, 4),
        &expect![[r#"
        {"spec":{"containers":[{"name":"main"}]}}
        the pod gets no vpc.amazonaws.com/efa, so the gang may talk over TCP: its Node has 4 for 8 GPUs; give each pod more GPUs"#]],
    );
    // Shared devices suffice for every pod.
    check(
        pod(2, 1),
        &node(EFA, 63),
        &expect![[r#"
        {"metadata":{"annotations":{"networks":"fast"}},"spec":{"containers":[{"env":[{"name":"FI_PROVIDER","value":"efa"}],"name":"main","resources":{"limits":{"vpc.amazonaws.com/efa":"4"}},"securityContext":{"capabilities":{"add":["IPC_LOCK"]}}}]}}
        the pod stays out of the host's network, because it takes only 1 of its Node's 8 GPUs"#]],
    );
}

#[test]
fn single_pods_and_nodes_without_the_device_get_nothing() {
    check(pod(1, 8), &node(EFA, 4), &expect![[r#"{"spec":{"containers":[{"name":"main"}]}}"#]]);
    check(pod(2, 0), &node(EFA, 4), &expect![[r#"{"spec":{"containers":[{"name":"main"}]}}"#]]);
    check(
        pod(2, 8),
        &node("example.com/other", 4),
        &expect![[r#"
        {"spec":{"containers":[{"name":"main"}]}}
        the pod's Node offers no vpc.amazonaws.com/efa, so the gang may talk over TCP"#]],
    );
}

#[test]
fn the_templates_own_values_stay() {
    let mut own = pod(2, 8);
    own.template = json!({"metadata": {"annotations": {"networks": "own"}}, "spec": {"dnsPolicy": "None", "containers": [{
        "env": [{"name": "FI_PROVIDER", "value": "tcp"}], "resources": {"limits": {EFA: 1}},
        "securityContext": {"capabilities": {"add": [IPC_LOCK]}},
    }]}});
    check(
        own,
        &node(EFA, 4),
        &expect![[r#"
        {"metadata":{"annotations":{"networks":"own"}},"spec":{"containers":[{"env":[{"name":"FI_PROVIDER","value":"tcp"}],"resources":{"limits":{"vpc.amazonaws.com/efa":1}},"securityContext":{"capabilities":{"add":["IPC_LOCK"]}}}],"dnsPolicy":"None","hostNetwork":true}}
        PyTorch may not find its peers in the host's network; name their interface in gangNetwork.env.GLOO_SOCKET_IFNAME"#]],
    );
}

#[test]
fn only_network_devices_are_proposed() {
    let nodes = [node(EFA, 4), node(EFA, 32), node("rdma/ib", 63), node("example.com/fuse", 9)];
    let line = "gangNetwork: {resources: {rdma/ib: 1, vpc.amazonaws.com/efa: 32}, lockedMemory: true}";
    assert_eq!(GangNetwork::proposal(nodes.iter().flat_map(devices)).unwrap(), line);
    assert_eq!(GangNetwork::proposal(devices(&nodes[3])), None);
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_gives_a_part_the_whole_network_is_caught() {
    let test = a_pod_on_part_of_a_node_gets_its_share_and_its_own_network as fn();
    muster_model::mutants::assert_each_is_caught(&[("parts_of_nodes_get_the_whole_network", test)]);
}
