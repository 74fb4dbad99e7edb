//! Invariant checks, one promise per file, numbered as in the list of guarantees.
//!
//! ```text
//!  world --- committed entries, pods that start, answers to clients ---> Checks ---> found violations
//! ```
//!
//! Checks only observe; they change and decide nothing. The first violation ends the run.

mod burst_pools;
mod l01_service_returns;
mod l02_hub_gone;
mod l03_jobs_end;
mod l04_granted_again;
mod l05_spot_notices;
mod l07_replicas_level;
mod l08_chaos_heals;
mod ledger;
mod one_state;
mod registry;
mod restored;
mod s01_acknowledged_writes;
mod s02_no_double_submit;
mod s03_linearizable;
mod s04_one_live_attempt;
mod s05_fence_before_grant;
mod s06_stale_epochs;
mod s07_gpus_conserved;
mod s08_whole_gangs;
mod s09_quotas_hold;
mod s12_legal_transitions;
mod s13_same_bytes;
mod s14_raft;
mod s15_snapshots;
mod s17_audit_chain;
mod s18_revoked_rights;
mod s19_own_word;
mod s20_revoked_identities;
mod s21_allowed_places;
mod s22_sound_prices;
mod s23_faults_end;
mod s24_chaos_limits;
mod s25_indexes_complete_once;
mod s26_replicas_keep_serving;

#[cfg(test)]
mod registry_tests;
#[cfg(test)]
mod tests;

pub use burst_pools::{
    PoolMachine, check_machine_made, check_machine_removed, check_no_strays, check_pool_books,
};
pub use l01_service_returns::{LEADER_MS, SERVICE_MS, SPLIT_VOTE_MS};
pub use l02_hub_gone::{
    EndedAlone, FencedAlone, RanAlone, check_ended_alone, check_fenced_alone, check_ran_once,
};
pub use l03_jobs_end::{unfinished_jobs, unready_members};
pub use l04_granted_again::{GrantedAgain, check_granted_again};
pub use l05_spot_notices::{NoticedJob, check_noticed};
pub use l07_replicas_level::{LEVEL_MS, MAX_TERMS_AFTER_HEALING};
pub use l08_chaos_heals::CHAOS_MS;
pub use ledger::Ledger;
pub use one_state::StateChecks;
pub use registry::{Check, PROMISES, Promise, table as promise_table};
pub use s01_acknowledged_writes::AcknowledgedWrites;
pub use s02_no_double_submit::{Children, NoDoubleSubmit};
pub use s03_linearizable::{Cursor, Delivered, Linearizable, check_read};
pub use s04_one_live_attempt::check_one_live_attempt;
pub use s05_fence_before_grant::FenceBeforeGrant;
pub use s06_stale_epochs::StaleEpochs;
pub use s07_gpus_conserved::{GpusConserved, check_own_gpus};
pub use s08_whole_gangs::WholeGangs;
pub(crate) use s09_quotas_hold::check_quotas;
pub use s13_same_bytes::SameBytes;
pub use s14_raft::{Raft, RaftPosition};
pub use s15_snapshots::{Replay, RestoredSnapshot, check_replay, check_restored};
pub use s17_audit_chain::AuditChain;
pub use s18_revoked_rights::{RevokedRights, TENANT};
pub use s19_own_word::OwnWord;
pub use s20_revoked_identities::{RevokedIdentities, Speaker};
pub use s22_sound_prices::{OfferedPrice, OfferedPrices, SoundPrices, check_said};
pub use s23_faults_end::{FaultsEnd, Overdue};
pub use s24_chaos_limits::ChaosLimits;
pub use s25_indexes_complete_once::IndexesCompleteOnce;
pub use s26_replicas_keep_serving::check_serving;

use muster_core::State;
use muster_member_machine::PodId;
use muster_model::{Command, Event, Job, Key, Object, PartitionPolicy, Uid};

use s08_whole_gangs::check_share;
use s12_legal_transitions::check_transition;
use s21_allowed_places::{check_data_places, check_place, check_quarantine};

/// A promise that was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The promise's number or name.
    pub promise: String,
    /// A description of the violation.
    pub seen: String,
}

/// A pod whose processes run, by true time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LivePod {
    pub member: usize,
    pub id: PodId,
    /// The uid of the pod's job, or of its share.
    pub uid: Uid,
    /// The job and the index, if the pod belongs to a share of an Indexed job.
    pub work: Option<(Uid, u32)>,
    /// The policy under which the attempt was granted.
    pub policy: PartitionPolicy,
    /// Position of the pod's Node.
    pub node: u32,
    /// Positions of the pod's GPUs on that Node.
    pub gpus: Vec<u32>,
    /// The agent cannot know about the pod, because the folder that recorded it is gone.
    pub is_hidden: bool,
}

/// All checks of one run, with their state.
#[derive(Debug, Default)]
pub struct Checks {
    /// The violations found so far.
    pub found: Vec<Violation>,
    /// S1: no acknowledged write is lost.
    pub acknowledged: AcknowledgedWrites,
    /// S2: no phantom job or double submit.
    pub submits: NoDoubleSubmit,
    /// S2: reconcilers start nothing twice.
    pub children: Children,
    /// S3: linearizability per object.
    pub histories: Linearizable,
    /// S5: an attempt ends before the next is granted.
    pub fences: FenceBeforeGrant,
    /// S6: stale epochs are refused.
    pub epochs: StaleEpochs,
    /// S7: GPUs are conserved.
    pub gpus: GpusConserved,
    /// S8: gangs are placed whole.
    pub gangs: WholeGangs,
    /// S13: the same log gives the same state.
    pub same_bytes: SameBytes,
    /// S14: raft's safety properties.
    pub raft: Raft,
    /// S17: the audit chain has no gaps.
    pub audit: AuditChain,
    /// S19: members report on and run only their own attempts.
    pub own_word: OwnWord,
    /// S18: revoked rights have no effect.
    pub rights: RevokedRights,
    /// S20: revoked identities cannot write.
    pub revoked: RevokedIdentities,
    /// S22: bad prices are refused.
    pub prices: SoundPrices,
    /// S23: injected faults end on time.
    pub faults_end: FaultsEnd,
    /// S24: chaos stays within its limits.
    pub chaos_limits: ChaosLimits,
    /// S25: each index completes once.
    pub indexes: IndexesCompleteOnce,
    /// Every ended attempt is booked once, at the prices of its run.
    pub ledger: Ledger,
    /// Invariants of a single state.
    pub state: StateChecks,
}

/// An entry that was applied for the first time.
#[derive(Clone, Copy, Debug)]
pub struct AppliedEntry<'a> {
    /// The entry's log index.
    pub index: u64,
    pub command: &'a Command,
    /// The events that apply emitted.
    pub events: &'a [Event],
    /// The state after the entry.
    pub after: &'a State,
    /// Pods that run, if the entry ended or granted an attempt.
    pub live: &'a [LivePod],
}

impl Checks {
    /// Runs the per-entry checks. The cost is proportional to the entry's changes.
    pub fn applied(&mut self, entry: &AppliedEntry<'_>) {
        let AppliedEntry { index, command, events, after, live } = *entry;
        let found = &mut self.found;
        // Check real effects before bookkeeping, because only the first violation is reported.
        for change in events.iter().filter_map(job_change) {
            self.fences.changed(change, live, found);
            if change.is_share() {
                check_share(change, after, found);
            } else if change.has_owner() {
                self.children.changed(change, after, found);
            } else {
                self.submits.changed(change, found);
                self.acknowledged.changed(change, after.time(), found);
            }
            self.epochs.changed(change, after, found);
            self.gangs.changed(change, found);
            self.own_word.changed(command, change, found);
            check_place(change, after, found);
            check_quarantine(command, change, after, found);
            check_transition(change, found);
        }
        check_data_places(events, after, found);
        self.indexes.after(command, events, after, found);
        self.gangs.after(command, after, found);
        check_quotas(command, events, after, found);
        self.histories.after(events, found);
        self.gpus.after(events, after, found);
        self.audit.after(command, events, after, found);
        self.prices.after(command, after, found);
        self.chaos_limits.after(events, after, found);
        self.ledger.after(command, events, after, found);
        self.state.after(index, after, found);
    }

    /// Checks a pod that starts, or resumes with its host, against all running pods.
    pub fn runs(&mut self, pod: &LivePod, live: &[LivePod], is_new: bool) {
        check_one_live_attempt(pod, live, &mut self.found);
        if is_new {
            check_own_gpus(pod, live, &mut self.found);
            self.fences.started(pod, &mut self.found);
            self.epochs.started(pod, &mut self.found);
            self.indexes.started(pod, &mut self.found);
        }
    }

    /// Notes a violation.
    pub fn fail(&mut self, promise: &str, seen: String) {
        note(&mut self.found, promise, seen);
    }
}

pub(crate) fn note(found: &mut Vec<Violation>, promise: &str, seen: String) {
    found.push(Violation { promise: promise.to_owned(), seen });
}

/// Extracts the job change from an event, if it has one.
pub(crate) fn job_change(event: &Event) -> Option<JobChange<'_>> {
    let Event::Changed { key, old, new, .. } = event else { return None };
    let old = old.as_deref().filter(|object| object.job().is_some());
    let new = new.as_deref().filter(|object| object.job().is_some());
    (old.is_some() || new.is_some()).then_some(JobChange { key, old, new })
}

/// A job before and after a change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JobChange<'a> {
    pub(crate) key: &'a Key,
    pub(crate) old: Option<&'a Object>,
    pub(crate) new: Option<&'a Object>,
}

/// Whether an entry ended or granted an attempt.
pub(crate) fn moves_attempts(event: &Event) -> bool {
    let epoch = |job: Option<&Job>| job?.attempt.as_ref().map(|attempt| attempt.epoch);
    job_change(event).is_some_and(|change| epoch(change.old_job()) != epoch(change.new_job()))
}

impl JobChange<'_> {
    pub(crate) fn old_job(&self) -> Option<&Job> {
        self.old.and_then(Object::job)
    }

    pub(crate) fn new_job(&self) -> Option<&Job> {
        self.new.and_then(Object::job)
    }

    pub(crate) fn is_share(&self) -> bool {
        self.new.or(self.old).is_some_and(Object::is_share)
    }

    /// Whether the job is the child of a CronJob or a LeaderWorkerSet.
    fn has_owner(&self) -> bool {
        self.new.or(self.old).is_some_and(|job| !job.meta.owners.is_empty())
    }

    /// Whether the job has a live attempt after the change.
    pub(crate) fn has_attempt(&self) -> bool {
        self.new_job().is_some_and(Job::is_live)
    }
}
