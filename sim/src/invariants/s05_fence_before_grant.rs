//! S5: an attempt is stopped or fenced before the hub may start the next.
//!
//! Once an entry ends an attempt, no pod of it runs, and none starts. A pod is never asked for after its deadline. A
//! deadline that passed is final: the member starts nothing of that epoch again, and no acknowledgement names a grant whose
//! lapse was proposed.

use std::collections::{BTreeMap, BTreeSet};

use muster_member_machine::Record;
use muster_model::{AttemptOutcome, Epoch, Job, Key, PartitionPolicy};

use super::{JobChange, LivePod, Violation, note};

/// Attempts that are over for the hub.
#[derive(Debug, Default)]
pub struct FenceBeforeGrant {
    over: BTreeMap<Epoch, Key>,
    /// Fenced, as a member's journal has it.
    fenced: BTreeSet<Epoch>,
    /// The attempts that a member has written to its journal.
    journaled: BTreeSet<Epoch>,
}

impl FenceBeforeGrant {
    /// Checks that no pod is running of an attempt that this change ended.
    pub(crate) fn changed(&mut self, change: JobChange<'_>, live: &[LivePod], found: &mut Vec<Violation>) {
        let attempt = |job: Option<&Job>| job.and_then(|job| job.attempt.clone());
        let (Some(old), new) = (attempt(change.old_job()), attempt(change.new_job())) else { return };
        let duplicates = old.assignment.policy.partition == PartitionPolicy::DuplicateOk;
        if new.is_some_and(|new| new.epoch == old.epoch) || duplicates {
            return;
        }
        self.over.insert(old.epoch, change.key.clone());
        if let Some(pod) = live.iter().find(|pod| pod.id.epoch == old.epoch) {
            let seen = format!(
                "{} epoch {:x} is over for the hub while its pod {} runs on member {}",
                change.key, old.epoch.0, pod.id.serial, pod.member
            );
            note(found, "S5", seen);
        }
    }

    /// Checks that a starting pod's attempt is not over.
    pub fn started(&self, pod: &LivePod, found: &mut Vec<Violation>) {
        if let Some(job) = self.over.get(&pod.id.epoch) {
            let seen =
                format!("{job} epoch {:x} starts on member {} after its end", pod.id.epoch.0, pod.member);
            note(found, "S5", seen);
        }
    }

    /// Notes the new or fenced epoch of a member's journal record, if it has one.
    pub fn recorded(&mut self, record: &Record) {
        if let Record::Attempt(attempt) = record {
            self.journaled.insert(attempt.desired.epoch);
        }
        if let Record::Ending { epoch, ending } = record
            && ending.outcome == AttemptOutcome::Fenced
        {
            self.fenced.insert(*epoch);
        }
    }

    /// Checks that a member starts no pod of an epoch that it fenced.
    pub fn asked_for(&self, member: usize, epoch: Epoch, found: &mut Vec<Violation>) {
        if self.fenced.contains(&epoch) {
            note(found, "S5", format!("member {member} starts epoch {:x} again, which it fenced", epoch.0));
        }
    }

    /// Checks that an acknowledgement renews no epoch whose lapse the leader has proposed.
    pub fn acknowledged(lapsed: &BTreeSet<Epoch>, named: &[Epoch], found: &mut Vec<Violation>) {
        if let Some(epoch) = named.iter().find(|epoch| lapsed.contains(epoch)) {
            note(
                found,
                "S5",
                format!("an acknowledgement renews epoch {:x}, whose lapse was proposed", epoch.0),
            );
        }
    }

    /// Whether a member can tell that an order is stale. An agent that died before it wrote the order down cannot.
    pub fn must_be_refused(&self, epoch: Epoch) -> bool {
        self.over.contains_key(&epoch) && self.journaled.contains(&epoch)
    }
}
