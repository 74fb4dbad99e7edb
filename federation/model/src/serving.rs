//! The facts that set a Deployment's replica apart from other jobs.

use std::sync::Arc;

use crate::SpotUse;

/// Marks a job as one replica of a Deployment. The planner does not move it: its reconciler starts a replacement first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Serving {
    /// The Deployment's name, in the job's namespace.
    pub deployment: Arc<str>,
    /// Replaces the `spot` of the job's Placement.
    pub spot: Option<SpotUse>,
}

impl Serving {
    /// The label of a replica that names its Deployment.
    pub const DEPLOYMENT_LABEL: &str = "muster.sh/deployment";

    /// Whether the replica is kept apart from the other spot replicas of its Deployment.
    pub fn is_spread(&self) -> bool {
        self.spot == Some(SpotUse::Require)
    }
}
