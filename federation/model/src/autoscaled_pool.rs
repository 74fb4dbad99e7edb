//! Burst pools whose Nodes come from a member's own autoscaler (decision 0131). Each intent is one Node.

use crate::{BurstPool, BurstPoolSpec, Intent, IntentPhase, NodeShape};

/// The module of such a pool. No Terraform runs for it.
pub const AUTOSCALER_MODULE: &str = "autoscaler";

impl BurstPoolSpec {
    /// Whether an autoscaler makes the Nodes.
    pub fn is_autoscaled(&self) -> bool {
        *self.module == *AUTOSCALER_MODULE
    }

    /// Returns a pool of which one member has this many of the Nodes.
    #[must_use]
    pub fn with_nodes(&self, nodes: u32) -> BurstPoolSpec {
        let shapes = self.shapes.iter().map(|shape| NodeShape { nodes, ..shape.clone() });
        BurstPoolSpec { shapes: shapes.collect(), ..self.clone() }
    }
}

impl BurstPool {
    /// Returns the intents that take each step together with this one, itself included. An autoscaler's Nodes arrive as a
    /// whole, and leave one by one.
    pub fn batch_of<'a>(&'a self, intent: &'a Intent) -> impl Iterator<Item = &'a Intent> {
        let is_joint = self.spec.is_autoscaled()
            && (intent.phase.is_coming() || intent.phase == IntentPhase::Destroying)
            && !crate::mutant!(ordered_nodes_open_singly);
        let course = |it: &Intent| (it.requested_at, it.phase, it.since, it.failure.is_some());
        self.active()
            .filter(move |other| other.id == intent.id || (is_joint && course(other) == course(intent)))
    }
}
