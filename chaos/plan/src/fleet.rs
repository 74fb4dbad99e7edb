//! The fleet from which fault targets are drawn.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{MemberName, Uid};

/// The hub and its members as they are now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fleet {
    /// Members that have joined.
    pub members: BTreeMap<MemberName, FleetMember>,
    /// Names of the voting replicas.
    pub replicas: Vec<Arc<str>>,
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
}

impl Fleet {
    /// Returns how many replicas may be down without loss of quorum.
    pub fn spare_replicas(&self) -> usize {
        self.replicas.len().saturating_sub(1) / 2
    }
}
