//! The slots of a job with a checkpoint folder, and the checkpoints that its prices assume.

use crate::{Checkpoint, CheckpointDir, CheckpointLayout, CheckpointRecord, IndexSet, JobSpec};

impl JobSpec {
    /// Returns the settings of the job's checkpoint folder, if it has one.
    pub fn checkpoint_dir(&self) -> Option<&CheckpointDir> {
        self.rules.files.as_ref()?.checkpoint.as_ref()
    }

    /// Returns the slot of the pod with this index.
    pub fn checkpoint_slot(&self, index: Option<u32>) -> u32 {
        let index = if self.shares_checkpoints() { 0 } else { index.unwrap_or(0) };
        let originals = self.original_indexes();
        originals.iter().nth(index as usize).unwrap_or(index)
    }

    /// Returns all slots of the job.
    pub fn checkpoint_slots(&self) -> IndexSet {
        let originals = self.original_indexes();
        if !originals.is_empty() {
            return originals;
        }
        IndexSet::all(if self.shares_checkpoints() { 1 } else { self.completion.completions.unwrap_or(1) })
    }

    /// Whether all pods write one checkpoint together.
    pub fn shares_checkpoints(&self) -> bool {
        self.checkpoint_layout() == CheckpointLayout::Shared
    }

    /// Returns the checkpoints that prices assume: the measured ones of a checkpoint folder, or else the declared ones.
    pub fn expected_checkpoints(
        &self,
        declared: Option<&Checkpoint>,
        record: Option<&CheckpointRecord>,
    ) -> Option<Checkpoint> {
        if !self.has_checkpoint_folder() {
            return declared.cloned();
        }
        if record.is_some_and(|record| record.problem.is_some()) {
            return None;
        }
        let mut expected = CheckpointDir::settings(declared);
        if let Some(last) = record.and_then(|record| record.last.as_ref()) {
            // Only an attempt's first and last checkpoints come sooner than the interval.
            expected.interval = expected.interval.max(last.gap);
            expected.size_bytes = last.bytes;
            expected.location.clone_from(&last.place);
        }
        Some(expected)
    }

    fn original_indexes(&self) -> IndexSet {
        IndexSet::parse(self.checkpoint_dir().map_or("", |dir| &dir.original_indexes), u32::MAX)
    }
}
