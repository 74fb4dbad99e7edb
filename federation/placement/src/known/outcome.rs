//! The result of a planning cycle, which the view takes in.

use std::sync::Arc;

use muster_model::{JobSpec, Key, MemberName, Plan, TimeMs};

use super::reservations::NodeReservation;
use crate::queue::order::{ClassId, Position};

/// The result of a planning cycle.
#[derive(Clone, Debug, Default)]
pub struct PlacementPlan {
    /// To be committed. Empty if no job found a place.
    pub plan: Plan,
    /// Unplaced jobs, one per class; [`crate::explain`] gives the reason. A placed job's reason is in its assignment.
    pub unplaced: Vec<(Key, Arc<JobSpec>)>,
    /// Classes that found no place.
    pub(crate) settled: Vec<ClassId>,
    /// Classes that no member could ever hold.
    pub(crate) unplaceable: Vec<ClassId>,
    /// The cycle's changes to reservations.
    pub(crate) reserved: ReservationChanges,
    /// Jobs that were examined for replacing claims on closed Nodes.
    pub(crate) exchanged: Vec<Key>,
    /// The time of the cycle. `stuck` lists the stuck jobs examined then, each with the member it leaves, if any.
    pub(crate) at: TimeMs,
    pub(crate) stuck: Vec<(Key, Option<MemberName>)>,
    /// The position at which the next cycle continues, if this one reached a limit.
    pub(crate) resume: Option<Position>,
}

/// A cycle's changes to reservations.
#[derive(Clone, Debug, Default)]
pub struct ReservationChanges {
    /// All long-waiting jobs up to this position were considered.
    pub considered: Option<Position>,
    /// The new reservation of each affected member; `None` releases it.
    pub changes: Vec<(MemberName, Option<Arc<NodeReservation>>)>,
}
