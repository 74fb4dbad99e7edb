//! A member's hardware and its failures, Node by Node.
//!
//! Positions are stable: a lost Node remains with zero capacity, and a failed GPU leaves a gap in the numbering.

use std::collections::{BTreeMap, BTreeSet};

use muster_model::{GpuModel, NodeShape, NodeSignal, Resources};

/// Nodes of a member.
pub const NODES: u32 = 3;
/// GPUs of a Node.
pub const GPUS: u32 = 8;
/// GPUs of a member that may be broken at once.
const MOST_GPUS: usize = 4;

/// A member's broken GPUs and Nodes, keyed by the fault that broke them.
#[derive(Clone, Debug, Default)]
pub struct Hardware {
    gpus: BTreeMap<usize, (u32, u32)>,
    nodes: BTreeMap<usize, u32>,
    /// What the driver reports about the broken GPUs.
    pub(crate) signals: BTreeMap<usize, NodeSignal>,
}

impl Hardware {
    /// Breaks a GPU. Returns false if the limit of broken GPUs is reached.
    pub(crate) fn break_gpu(&mut self, fault: usize, node: u32, gpu: u32) -> bool {
        let may = self.gpus.len() < MOST_GPUS;
        if may {
            self.gpus.insert(fault, (node, gpu));
        }
        may
    }

    /// Removes a Node. Returns false if one is already lost.
    pub(crate) fn lose_node(&mut self, fault: usize, node: u32) -> bool {
        let may = self.nodes.is_empty();
        if may {
            self.nodes.insert(fault, node);
        }
        may
    }

    /// Repairs the hardware that this fault broke.
    pub(crate) fn repair(&mut self, fault: usize) {
        self.gpus.remove(&fault);
        self.nodes.remove(&fault);
        self.signals.remove(&fault);
    }

    /// Broken GPUs by Node and number.
    pub(crate) fn failed_gpus(&self) -> BTreeSet<(u32, u32)> {
        self.gpus.values().copied().collect()
    }

    /// Returns the Node shapes, with all GPUs of the remaining Nodes.
    pub(crate) fn shapes(&self) -> Vec<NodeShape> {
        let Some(gone) = self.nodes.values().next() else { return vec![shape(NODES)] };
        (0..NODES).map(|node| if node == *gone { nothing() } else { shape(1) }).collect()
    }
}

fn shape(nodes: u32) -> NodeShape {
    let gpu_milli = 1_000 * u64::from(GPUS);
    let allocatable = Resources { gpu_milli, cpu_milli: 96_000, memory_bytes: 1 << 40 };
    NodeShape {
        gpu_model: Some(GpuModel::new("A100")),
        allocatable,
        nodes,
        pods: muster_model::PodRoom::default(),
    }
}

fn nothing() -> NodeShape {
    NodeShape {
        gpu_model: None,
        allocatable: Resources::default(),
        nodes: 1,
        pods: muster_model::PodRoom::default(),
    }
}
