//! The fleet from which fault targets are drawn.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{MemberName, NodeLabels, Requirement, Uid};

/// The hub and its members as they are now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fleet {
    /// Members that have joined.
    pub members: BTreeMap<MemberName, FleetMember>,
    /// Names of the voting replicas.
    pub replicas: Vec<Arc<str>>,
    /// The name of the leading replica.
    pub leader: Arc<str>,
}

/// A member that a fault may target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FleetMember {
    /// The uid of the member's object.
    pub uid: Uid,
    /// Labels that target selectors match.
    pub labels: BTreeMap<Arc<str>, Arc<str>>,
    /// Whether the member is in contact with the hub.
    pub is_ready: bool,
    /// Number of GPUs.
    pub gpus: u64,
    /// Whether it is a Kubernetes cluster.
    pub is_cluster: bool,
    /// The names of its Nodes by position. That of a removed Node is empty.
    pub nodes: Vec<Arc<str>>,
    /// The labels of its Nodes. For any other key, they have the member's label.
    pub node_labels: NodeLabels,
}

impl FleetMember {
    /// Returns the names of the Nodes that meet all requirements, in order.
    pub(crate) fn nodes_with(&self, requirements: &[Requirement]) -> BTreeSet<Arc<str>> {
        let count = self.nodes.len() as u32;
        let mut positions: BTreeSet<u32> = (0..count).collect();
        for requirement in requirements {
            let key = requirement.key();
            if self.node_labels.has_key(key) {
                positions = &positions & &self.node_labels.satisfying(key, requirement, count);
            } else if !requirement.allows(self.labels.get(key).map(|value| &**value)) {
                positions.clear();
            }
        }
        let names = positions.into_iter().map(|position| &self.nodes[position as usize]);
        names.filter(|name| !name.is_empty()).cloned().collect()
    }
}

impl Fleet {
    /// Returns how many replicas may be down without loss of quorum.
    pub fn spare_replicas(&self) -> usize {
        self.replicas.len().saturating_sub(1) / 2
    }
}
