//! Members.

use muster_model::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::words::*;

pub fn cluster_spec() -> Of<ClusterSpec> {
    each!(ClusterSpec {
        location: location(),
        price_class: one_of![PriceClass::OnPrem, PriceClass::OnDemand, PriceClass::Spot],
        backend: one_of![Backend::Process, Backend::Simulated, Backend::Kubernetes, Backend::Slurm],
        labels: proptest::collection::btree_map(text(), text(), 0..4),
        taints: vec(taint(), 0..3),
        unschedulable: any::<bool>(),
        transfer_bytes_per_second: proptest::option::of(any::<u64>()),
    })
}

pub fn cluster() -> Of<Cluster> {
    let drift = each!(ClockDrift { since: time(), ppm: any::<i64>() });
    // More fields than a tuple of strategies holds.
    let contact = (option::of(time()), time(), readiness(), option::of(incarnation()), text());
    let has = (nodes(), any::<bool>(), gpu_source(), any::<bool>(), text());
    let groups = vec(text().prop_map(MemberName), 0..3).prop_map(OpenGroups);
    let stands = ((any::<bool>(), groups), texts(), option::of(drift), option::of(time()), node_labels());
    let deadlines = vec(each!(DrainDeadline { owner: text(), at: time() }), 0..3).prop_map(DrainDeadlines);
    let trouble = option::of(each!(ToldTrouble { since: time(), message: text() })).prop_map(Trouble);
    let troubles = (
        trouble,
        text().prop_map(DataRefusal),
        notices(),
        super::trees::file_support(),
        any::<u64>().prop_map(muster_model::Capabilities),
    );
    let status = (
        contact,
        has,
        stands,
        deadlines,
        troubles,
        any::<u32>(),
        text(),
        super::health::hardware(),
        super::health::records(),
    )
        .prop_map(
            |(contact, has, stands, deadlines, troubles, agent_level, game_day, hardware, health)| {
                let (trouble, data_refusal, notices, file_support, capabilities) = troubles;
                let (joined_at, certificates_from, ready, incarnation, agent_version) = contact;
                let (nodes, overcommitted, gpu_source, can_fence, fence_refusal) = has;
                let ((draining, open_groups), drains, clock_drift, awaited, node_labels) = stands;
                ClusterStatus {
                    joined_at,
                    certificates_from,
                    ready,
                    incarnation,
                    nodes,
                    overcommitted,
                    agent_version,
                    agent_level: AgentLevel(agent_level),
                    gpu_source,
                    can_fence,
                    fence_refusal,
                    draining,
                    open_groups,
                    drains,
                    clock_drift,
                    awaited: Awaited(awaited),
                    node_labels,
                    drain_deadlines: deadlines,
                    trouble,
                    data_refusal,
                    file_support,
                    capabilities: Added(capabilities),
                    notices,
                    game_day: Added(game_day),
                    hardware,
                    health: Added(health),
                }
            },
        );
    each!(Cluster { spec: cluster_spec(), status: status })
}

pub fn readiness() -> Of<Readiness> {
    prop_oneof![
        Just(Readiness::Unknown),
        time().prop_map(|since| Readiness::Ready { since }),
        time().prop_map(|since| Readiness::Lapsed { since }),
    ]
    .boxed()
}

pub fn incarnation() -> Of<Incarnation> {
    each!(Incarnation { folder: any::<u128>(), boot: any::<u128>() })
}

pub fn gpu_source() -> Of<GpuSource> {
    one_of![GpuSource::Nvml, GpuSource::Simulated, GpuSource::Kubernetes, GpuSource::Slurm]
}

pub fn node_shape() -> Of<NodeShape> {
    each!(NodeShape {
        gpu_model: option::of(gpu_model()),
        allocatable: resources(),
        nodes: any::<u32>(),
        pods: pod_room(),
    })
}

fn pod_room() -> Of<PodRoom> {
    option::of(any::<u32>()).prop_map(PodRoom).boxed()
}

pub fn node_labels() -> Of<NodeLabels> {
    let label = each!(NodeLabel { key: text(), value: text(), nodes: text() });
    vec(label, 0..3).prop_map(|labels| NodeLabels(std::sync::Arc::new(labels))).boxed()
}

/// Generates Nodes with valid shape indexes.
pub fn nodes() -> Of<Nodes> {
    let free = |shapes: Vec<NodeShape>| {
        let shape = 0..shapes.len().max(1) as u16;
        let count = if shapes.is_empty() { 0..1 } else { 0..4 };
        let node = each!(NodeFree { shape: shape, free: resources(), pods: pod_room() });
        vec(node, count).prop_map(move |free| Nodes { shapes: shapes.clone(), free })
    };
    vec(node_shape(), 0..3).prop_flat_map(free).boxed()
}

pub fn notices() -> Of<Notices> {
    let notice = each!(Notice {
        node: any::<u32>(),
        is_final: any::<bool>(),
        until: option::of(time()),
        cause: text()
    });
    vec(notice, 0..3).prop_map(Notices).boxed()
}

pub fn interruptions() -> Of<Interruptions> {
    each!(Interruptions {
        location: location(),
        gpu_model: gpu_model(),
        notices_milli: any::<u64>(),
        exposure: duration(),
        as_of: time(),
    })
}
