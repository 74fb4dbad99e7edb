//! The hub's view of checkpoints. It never reads their store, so it assumes that programs keep to their interval.

use std::sync::Arc;

use muster_model::{Attempt, Checkpoint, Job, Key, Location, Object, TimeMs, level};

use super::Step;
use crate::ledger::Bill;

impl Step<'_> {
    /// Returns the checkpoint settings for a new attempt of this job.
    pub(super) fn checkpoint_for(&self, job: &Object) -> Option<Arc<Checkpoint>> {
        let is_stored = self.state.feature_level >= level::CHECKPOINTS;
        self.state.checkpoint_of(job).filter(|_| is_stored).cloned().map(Arc::new)
    }

    /// Returns the region of a job's attempt if it is the first to write checkpoints of a known size.
    pub(super) fn first_checkpoint_region(&self, job: &Object) -> Option<Arc<Location>> {
        let is_first = |it: &&Job| it.spec.constraints.checkpointed_in.is_none() && !job.is_share();
        let attempt = job.job().filter(is_first)?.attempt.as_deref()?;
        attempt.checkpoint.as_ref().filter(|checkpoint| checkpoint.size_bytes > 0)?;
        let member = self.state.get(&Key::cluster(attempt.assignment.member.as_str()))?;
        Some(Arc::new(Location { zone: None, ..member.cluster()?.spec.location.clone() }))
    }
}

/// Returns the GPU-milliseconds that an attempt saved in checkpoints before `end`. A silent member is assumed to save nothing.
pub(super) fn saved_gpu_ms(attempt: &Attempt, end: TimeMs) -> u64 {
    let (Some(checkpoint), Some(start)) = (&attempt.checkpoint, attempt.state.started()) else { return 0 };
    let heard_until = attempt.silence.map_or(end, |silence| silence.since.min(end));
    Bill::of(attempt, start.plus(checkpoint.saved(heard_until.since(start)))).gpu_ms
}
