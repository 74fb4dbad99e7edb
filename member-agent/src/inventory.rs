//! The member's capacity, from its entry in the members file or from NVML and the kernel.

use muster_model::{
    CapacityChange, ClusterSpec, GpuSource, Incarnation, Location, MemberName, NodeShape, Resources,
};

use crate::backend::kubernetes::ClusterNodes;
use crate::gpus::MachineGpus;

/// One entry of a members file, read by the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberEntry {
    /// How the member describes itself when it joins.
    pub spec: ClusterSpec,
    /// Whether location and price class were left unset, so that values inferred from the Nodes override `spec`.
    pub asks_nodes: bool,
    /// The declared Nodes by shape. If empty, this machine is detected.
    pub nodes: Vec<NodeShape>,
    /// The limit for fetched datasets and working folders.
    pub cache_bytes: Option<u64>,
    /// Replaces the detected name of the file system with the datasets.
    pub shared_disk: Option<String>,
    /// Whether pods run only on the CPUs near their GPUs.
    pub pins_cpus: bool,
}

/// A member without an entry: on premises, in a site of its own name.
pub(crate) fn default_spec(name: &str) -> ClusterSpec {
    ClusterSpec::new(Location::region("onprem", name))
}

/// Returns the member's capacity: from its cluster's Nodes, else from the Nodes declared in its entry, whose GPUs are
/// labelled as simulated, else from this machine and `gpus`. `fence_refusal` is the reason if fence deadlines are not
/// enforced.
pub(crate) fn capacity(
    member: &MemberName,
    incarnation: Incarnation,
    entry: Option<&MemberEntry>,
    cluster: Option<ClusterNodes>,
    gpus: &MachineGpus,
    fence_refusal: Option<String>,
) -> CapacityChange {
    let declared = entry.map(|entry| entry.nodes.clone()).filter(|nodes| !nodes.is_empty());
    let plain = |shapes| ClusterNodes { shapes, ..ClusterNodes::default() };
    let (ClusterNodes { shapes, labels: node_labels, notices, hardware }, gpu_source) =
        match (cluster, declared) {
            (Some(nodes), _) => (nodes, GpuSource::Kubernetes),
            (None, Some(nodes)) => (plain(nodes), GpuSource::Simulated),
            (None, None) => (plain(vec![this_machine(gpus)]), GpuSource::Nvml),
        };
    CapacityChange {
        member: member.clone(),
        incarnation,
        shapes,
        agent_version: env!("CARGO_PKG_VERSION").into(),
        agent_level: muster_model::level::FEATURE_LEVEL,
        gpu_source,
        can_fence: fence_refusal.is_none(),
        fence_refusal: fence_refusal.unwrap_or_default().into(),
        node_labels,
        trouble: "".into(),
        data_refusal: "".into(),
        capabilities: muster_model::Added::default(),
        file_support: muster_model::FileSupport::default(),
        notices,
        hardware: muster_model::Added(hardware),
    }
}

fn this_machine(gpus: &MachineGpus) -> NodeShape {
    let cpus = std::thread::available_parallelism().map_or(1, |cpus| cpus.get() as u64);
    NodeShape {
        gpu_model: gpus.model(),
        allocatable: Resources {
            gpu_milli: gpus.count() * 1000,
            cpu_milli: cpus * 1000,
            memory_bytes: memory_bytes().unwrap_or(0),
        },
        nodes: 1,
        pods: muster_model::PodRoom::default(),
    }
}

fn memory_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_without_an_entry_is_one_node_as_it_is_found() {
        let incarnation = Incarnation { folder: 1, boot: 2 };
        let found = capacity(&MemberName::new("m"), incarnation, None, None, &MachineGpus::default(), None);
        assert_eq!(found.shapes.len(), 1);
        assert!(found.shapes[0].allocatable.cpu_milli >= 1000);
        assert!(found.shapes[0].allocatable.memory_bytes > 1 << 20);
    }
}
