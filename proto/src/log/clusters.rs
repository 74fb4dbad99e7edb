//! Members.

use std::sync::Arc;

use muster_model::{
    AgentLevel, Awaited, Backend, ClockDrift, Cluster, ClusterSpec, ClusterStatus, DataRefusal,
    DrainDeadline, DrainDeadlines, GpuSource, Incarnation, Interruptions, NodeFree, NodeLabel, NodeLabels,
    NodeShape, Nodes, Notice, Notices, PodRoom, PriceClass, Readiness, TimeMs, ToldTrouble, Trouble,
};

use super::FieldError;
use super::durable::{Durable, value};
use super::pb::{self, readiness};

durable_enums! {
    PriceClass { OnPrem, OnDemand, Spot }
    Backend { Process, Simulated, Kubernetes, Slurm }
    GpuSource { Nvml, Simulated, Kubernetes, Slurm }
}

durable_newtypes!(
    AgentLevel(u32),
    Awaited(Option<TimeMs>),
    NodeLabels(Arc<Vec<NodeLabel>>),
    DrainDeadlines(Vec<DrainDeadline>),
    Trouble(Option<ToldTrouble>),
    DataRefusal(Arc<str>),
    Notices(Vec<Notice>),
    PodRoom(Option<u32>),
);

durable_structs! {
    Cluster => Cluster { spec: spec required, status: status required }
    ClusterSpec => ClusterSpec {
        location: location required,
        price_class: price_class,
        backend: backend,
        labels: labels,
        taints: taints,
        unschedulable: unschedulable,
        transfer_bytes_per_second: transfer_bytes_per_second,
    }
    ClusterStatus => ClusterStatus {
        joined_at: joined_at_ms,
        certificates_from: certificates_from_ms,
        ready: ready required,
        incarnation: incarnation,
        nodes: nodes required,
        overcommitted: overcommitted,
        agent_version: agent_version,
        agent_level: agent_level,
        gpu_source: gpu_source,
        can_fence: can_fence,
        fence_refusal: fence_refusal,
        draining: draining,
        open_groups: open_groups,
        drains: drains,
        clock_drift: clock_drift,
        awaited: awaited_ms,
        node_labels: node_labels,
        drain_deadlines: drain_deadlines,
        trouble: trouble,
        data_refusal: data_refusal,
        file_support: file_support,
        capabilities: capabilities,
        notices: notices,
        game_day: game_day,
        hardware: hardware,
        health: health,
    }
    Notice => Notice { node: node, is_final: is_final, until: until_ms, cause: cause }
    Interruptions => Interruptions {
        location: location required,
        gpu_model: gpu_model,
        notices_milli: notices_milli,
        exposure: exposure_ms,
        as_of: as_of_ms,
    }
    DrainDeadline => DrainDeadline { owner: owner, at: at_ms }
    ToldTrouble => ToldTrouble { since: since_ms, message: message }
    ClockDrift => ClockDrift { since: since_ms, ppm: ppm }
    Incarnation => Incarnation { folder: folder, boot: boot }
    NodeShape => NodeShape { gpu_model: gpu_model, allocatable: allocatable required, nodes: nodes, pods: pods }
    NodeFree => NodeFree { shape: shape, free: free required, pods: pods }
    NodeLabel => NodeLabel { key: key, value: value, nodes: nodes }
}

impl Durable for Nodes {
    type Form = pb::Nodes;

    fn form(&self) -> pb::Nodes {
        pb::Nodes { shapes: self.shapes.form(), free: self.free.form() }
    }

    /// Validates the shape indexes, because users of `Nodes` rely on them.
    fn read(form: pb::Nodes) -> Result<Nodes, FieldError> {
        let nodes = Nodes { shapes: value("shapes", form.shapes)?, free: value("free", form.free)? };
        match nodes.free.iter().position(|node| usize::from(node.shape) >= nodes.shapes.len()) {
            None => Ok(nodes),
            Some(i) => {
                let problem =
                    format!("is {}, and there are {} shapes", nodes.free[i].shape, nodes.shapes.len());
                Err(FieldError::new(problem).inside(&format!("free[{i}].shape")))
            }
        }
    }
}

impl Durable for Readiness {
    type Form = pb::Readiness;

    fn form(&self) -> pb::Readiness {
        let since = |at: &TimeMs| readiness::Since { since_ms: at.0 };
        let state = match self {
            Readiness::Unknown => readiness::State::Unknown(readiness::Unknown {}),
            Readiness::Ready { since: at } => readiness::State::Ready(since(at)),
            Readiness::Lapsed { since: at } => readiness::State::Lapsed(since(at)),
        };
        pb::Readiness { state: Some(state) }
    }

    fn read(form: pb::Readiness) -> Result<Readiness, FieldError> {
        match form.state.ok_or_else(|| FieldError::missing("state"))? {
            readiness::State::Unknown(readiness::Unknown {}) => Ok(Readiness::Unknown),
            readiness::State::Ready(ready) => Ok(Readiness::Ready { since: TimeMs(ready.since_ms) }),
            readiness::State::Lapsed(lapsed) => Ok(Readiness::Lapsed { since: TimeMs(lapsed.since_ms) }),
        }
    }
}
