//! Triggers snapshots and compacts the log once they are written.

use super::snapshot_job::{SnapshotJob, SnapshotWritten};
use super::{Driver, Effects, Event};
use crate::config::CompactionPolicy;
use crate::log_store::LogStore;
use crate::snapshot::{SnapshotMeta, SnapshotStore};
use crate::state_machine::StateMachine;

/// The memory that an entry takes beside its command: the raft library's record, and the header of the shared bytes.
/// Many commands are hardly larger.
const ENTRY_BYTES: usize = 160;

/// Counts the entries and bytes applied since the last snapshot.
pub(super) struct Compaction {
    policy: CompactionPolicy,
    bytes: u64,
    entries: u64,
    running: bool,
}

impl Compaction {
    pub(super) fn new(policy: &CompactionPolicy) -> Self {
        Self { policy: policy.clone(), bytes: 0, entries: 0, running: false }
    }

    pub(super) fn applied(&mut self, bytes: usize) {
        self.entries += 1;
        self.bytes += (ENTRY_BYTES + bytes) as u64;
    }

    pub(super) fn installed(&mut self) {
        (self.bytes, self.entries) = (0, 0);
    }

    fn due(&self, last_size_bytes: u64) -> bool {
        let if_small = self.policy.small_snapshot_after_bytes.max(last_size_bytes.saturating_mul(4));
        let bytes = self.policy.snapshot_after_bytes.max(last_size_bytes).min(if_small);
        // A fixed number of entries would make each write pay more as the state grows.
        let growth = (bytes / self.policy.snapshot_after_bytes.max(1)).max(1);
        self.bytes >= bytes || self.entries >= self.policy.snapshot_after_entries.saturating_mul(growth)
    }
}

impl<L: LogStore, M: StateMachine> Driver<L, M> {
    /// Freezes the state and creates a snapshot job if one is due.
    pub(super) fn consider_snapshot(&mut self, effects: &mut Effects<L, M>) {
        let last_size = self.replica.snapshot_meta().content.map_or(0, |content| content.size_bytes);
        let due = self.compaction.due(last_size) || self.replica.wants_snapshot();
        if !due || self.compaction.running || effects.snapshot_job.is_some() {
            return;
        }
        let Some(term) = self.replica.term_at(self.applied) else { return };
        self.compaction.running = true;
        (self.compaction.bytes, self.compaction.entries) = (0, 0);
        effects.snapshot_job = Some(SnapshotJob {
            snapshots: self.snapshots.clone(),
            frozen: self.machine.freeze(),
            index: self.applied,
            term,
            membership: self.replica.membership(),
        });
    }

    /// Records the snapshot of a finished job and compacts the log.
    pub(super) fn take_snapshot(&mut self, written: SnapshotWritten, effects: &mut Effects<L, M>) {
        self.compaction.running = false;
        let SnapshotWritten { index, term, membership, content } = written;
        match content {
            Ok(content) => {
                let meta = SnapshotMeta { index, term, membership, content: Some(content) };
                let policy = &self.compaction.policy;
                let cut = self.replica.cut_behind(index, policy.keep_entries, policy.keep_bytes);
                self.replica.snapshot_recorded(meta, cut);
                effects.events.push(Event::SnapshotRecorded { index, size_bytes: content.size_bytes });
            }
            Err(error) => effects.events.push(Event::SnapshotFailed { reason: error.to_string() }),
        }
    }

    /// Removes old snapshot content once the current record is durable, except content that is being sent.
    pub(super) fn drop_old_snapshots(&mut self, effects: &mut Effects<L, M>) {
        let present = self.replica.snapshot_meta().content;
        if self.kept == present {
            return;
        }
        self.kept = present;
        let keep: Vec<_> = present.iter().map(|content| content.hash).chain(self.transfer.in_use()).collect();
        if let Err(error) = self.snapshots.retain(&keep) {
            effects.events.push(Event::SnapshotFailed { reason: error.to_string() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_between_snapshots_grows_with_the_state() {
        for (state_mib, log_mib) in [(0, 1), (1, 4), (5, 20), (20, 32), (400, 400)] {
            let mut compaction = Compaction::new(&CompactionPolicy::default());
            compaction.applied((log_mib << 20) - ENTRY_BYTES - 1);
            assert!(!compaction.due(state_mib << 20), "a state of {state_mib} MiB");
            compaction.applied(0);
            assert!(compaction.due(state_mib << 20), "a state of {state_mib} MiB");
        }
    }
}
