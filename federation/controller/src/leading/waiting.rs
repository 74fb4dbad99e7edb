//! The part of the queue that one user may see.

use muster_kubeapi::access::Visibility;
use muster_leader::Leader;
use muster_model::Key;

use crate::clock::monotonic;

/// Maximum queue positions that are searched for a user's jobs, because the search delays the leader.
const SEARCHED_MAX: usize = 100_000;

/// The waiting jobs, in queue order.
#[derive(Clone, Debug, Default)]
pub struct Waiting {
    /// How many jobs wait.
    pub total: u64,
    /// The jobs at the head of the queue.
    pub first: Vec<WaitingJob>,
}

/// A job that waits.
#[derive(Clone, Debug)]
pub struct WaitingJob {
    pub key: Key,
    /// The 1-based queue position.
    pub position: u64,
    pub reason: String,
}

impl Waiting {
    /// Explains the first `limit` visible jobs. Positions count all jobs.
    pub(super) fn of(leader: &Leader, limit: usize, visible: &Visibility) -> Waiting {
        let shown =
            || leader.waiting_in_order().take(SEARCHED_MAX).zip(1..).filter(|(key, _)| visible.shows(key));
        let first = shown().take(limit).filter_map(|(key, position)| {
            let reason = leader.explain_stored(key, monotonic())?.summary();
            Some(WaitingJob { key: key.clone(), position, reason })
        });
        let total = if visible.shows_everything() { leader.waiting() } else { shown().count() };
        Waiting { total: total as u64, first: first.collect() }
    }
}
