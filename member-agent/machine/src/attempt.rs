//! An attempt as the member knows it.

pub(crate) mod children;
pub(crate) mod completion;
pub(crate) mod faults;
mod peers;
mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{
    AttemptOutcome, AttemptReport, DesiredAttempt, FinishReason, IndexSet, PartitionPolicy, PodClaim,
    PodCounts, ReportedState, TimeMs, Waiting, mutant,
};

use self::children::ChildFailure;
use crate::KILL_BUDGET_MS;
use crate::clock::Clock;
use crate::index_tally::{IndexTally, Retry};
use crate::pod::{EndReason, Pod, PodState, PodStop};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attempt {
    /// The latest desired state from the hub.
    pub(crate) desired: Arc<DesiredAttempt>,
    /// When the attempt was first received.
    pub(crate) received: Clock,
    /// The base of the fence deadline.
    pub(crate) fence: Fence,
    pub(crate) phase: Phase,
    /// Pods by serial, including dead ones.
    pub(crate) pods: BTreeMap<u32, Pod>,
    /// Serials of pods not known to be dead. Per-tick queries use this set and `ends`, because tens of thousands of
    /// pods may have ended.
    pub(crate) live: BTreeSet<u32>,
    /// Summary of the dead pods.
    pub(crate) ends: Ends,
    /// Whether the hub still wants the attempt.
    pub(crate) confirmation: Confirmation,
    /// Completed indexes of an Indexed job, including those of earlier attempts.
    pub(crate) completed: IndexSet,
    /// Failures by index under a per-index backoff limit, including those of earlier attempts.
    pub(crate) indexes: IndexTally,
    /// Restarts of all child jobs that count towards the limit, including those of earlier attempts.
    pub(crate) counted_restarts: u32,
    /// Child job failures that no pod end caused, in the order observed.
    pub(crate) child_failures: Vec<ChildFailure>,
    /// The failure reason, if a rule about one of the pods fails the job.
    pub(crate) job_failure: Option<FinishReason>,
    /// Number of gang restarts. Pods of earlier generations are stopped and not counted.
    pub(crate) generation: u32,
    /// The back-off since the last success.
    pub(crate) retry: Option<Retry>,
    /// The last report that the hub committed.
    pub(crate) taken: Option<AttemptReport>,
    /// The current report; `None` until there is something to report.
    pub(crate) report: Option<AttemptReport>,
    /// Whether the attempt was running when the host went down, which killed its pods.
    pub(crate) outlived_boot: bool,
    /// When `AskToAccept` was last issued.
    pub(crate) asked_to_accept: Option<Clock>,
    /// The backend can start pods, so the attempt is reported as accepted.
    pub(crate) may_accept: bool,
    /// When `AskToMove` was last issued.
    pub(crate) asked_to_move: Option<Clock>,
    /// Nothing on this member blocks the move any more.
    pub(crate) may_move: bool,
    /// Since when pods have been waiting for Nodes that accept no pods.
    pub(crate) shut_out: Option<Clock>,
    /// Claims on closed Nodes that pods are waiting for, as reported to the hub.
    pub(crate) closed: Vec<PodClaim>,
    /// Whether the hub has replaced claims, so that a pod may have started on a place that is gone.
    pub(crate) has_exchanged: bool,
    pub(crate) faults: faults::Faults,
    /// The reason to report while a pod of an earlier attempt keeps its next pod from starting.
    pub(crate) blocked: Option<Waiting>,
    /// When its last program ended, once it has promised to start no further pod.
    pub(crate) freed_at: Option<TimeMs>,
    /// Whether the job was deleted, so its pods can be removed once they are dead.
    pub(crate) forget: bool,
}

/// How the dead pods of an attempt ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ends {
    /// Pods that count as completions.
    pub(crate) succeeded: u32,
    /// Failed pods that count towards the limits.
    pub(crate) failed: u32,
    /// The lowest serial for each reason.
    pub(crate) first: BTreeMap<EndReason, u32>,
}

/// The base of an attempt's fence deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fence {
    /// The attempt has no deadline.
    Never,
    /// Only the shims of the running pods know the deadline, which was renewed before the agent restarted. No pod
    /// starts until the hub renews it.
    Held,
    /// The send time of an acknowledged heartbeat.
    From(Clock),
}

/// Whether the hub still wants an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// The attempt is in the current desired set.
    Wanted,
    /// Not confirmed since the lease expired or the agent started: pods keep running, but none start.
    Unconfirmed,
    /// The hub considers the attempt over.
    Gone,
}

/// The lifecycle phase of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Runs by the job's rules.
    Active,
    /// The outcome is decided; pods are being stopped.
    Ending(Ending),
    /// Every pod is dead.
    Ended(Ended),
}

/// The decided outcome of an attempt whose pods are being stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    pub outcome: AttemptOutcome,
    /// The exit code of the pod that decided it.
    pub exit_code: Option<i32>,
    /// The stop reason for the attempt's pods.
    pub stop: PodStop,
    /// The pods' grace period.
    pub grace_ms: u64,
}

/// The final result of an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    pub outcome: AttemptOutcome,
    /// The exit code of the pod that decided it.
    pub exit_code: Option<i32>,
    /// When the last pod was known dead.
    pub at: TimeMs,
}

impl Attempt {
    pub(crate) fn new(desired: Arc<DesiredAttempt>, received: Clock, fence_base: Option<Clock>) -> Attempt {
        let limit = desired.spec.completion.completions.unwrap_or(0);
        let fence = match (desired.policy.partition, fence_base) {
            (PartitionPolicy::Fence, Some(base)) => Fence::From(base),
            (PartitionPolicy::Fence, None) => Fence::Held,
            (PartitionPolicy::Keep | PartitionPolicy::DuplicateOk, _) => Fence::Never,
        };
        Attempt {
            completed: IndexSet::parse(&desired.completed_indexes, limit),
            indexes: match mutant!(failures_forgotten_by_a_move) {
                true => IndexTally::default(),
                false => IndexTally::parse(&desired.index_failures, limit),
            },
            counted_restarts: match mutant!(restarts_forgotten_by_a_move) {
                true => 0,
                false => desired.children.counted_restarts,
            },
            child_failures: Vec::new(),
            job_failure: None,
            generation: 0,
            desired,
            received,
            fence,
            phase: Phase::Active,
            pods: BTreeMap::new(),
            live: BTreeSet::new(),
            ends: Ends::default(),
            confirmation: Confirmation::Unconfirmed,
            retry: None,
            taken: None,
            report: None,
            outlived_boot: false,
            asked_to_accept: None,
            may_accept: false,
            asked_to_move: None,
            may_move: false,
            shut_out: None,
            closed: Vec::new(),
            has_exchanged: false,
            faults: faults::Faults::default(),
            blocked: None,
            freed_at: None,
            forget: false,
        }
    }

    pub(crate) fn live_pods(&self) -> impl Iterator<Item = &Pod> {
        self.live.iter().filter_map(|serial| self.pods.get(serial))
    }

    pub(crate) fn add_pod(&mut self, pod: Pod) {
        self.live.insert(pod.serial);
        self.pods.insert(pod.serial, pod);
    }

    pub(crate) fn is_live(&self) -> bool {
        self.live_pods().next().is_some()
    }

    pub(crate) fn is_active(&self) -> bool {
        self.phase == Phase::Active
    }

    /// Returns the end that awaits pods that need each other, if they are all being stopped from outside.
    pub(crate) fn gang_stop(&self) -> Option<EndReason> {
        let Phase::Ending(ending) = &self.phase else { return None };
        if !self.is_gang() || mutant!(stopped_ranks_fail) {
            return None;
        }
        match ending.outcome {
            AttemptOutcome::Stopped => Some(EndReason::Stopped),
            AttemptOutcome::Fenced => Some(EndReason::Fenced),
            AttemptOutcome::Succeeded | AttemptOutcome::Failed(_) | AttemptOutcome::Lost => None,
        }
    }

    pub(crate) fn ended(&self) -> Option<&Ended> {
        match &self.phase {
            Phase::Ended(ended) => Some(ended),
            Phase::Active | Phase::Ending(_) => None,
        }
    }

    /// Whether the hub committed the acceptance, sent by this agent process or by the one that started the first pod.
    pub(crate) fn is_accepted(&self) -> bool {
        self.taken.is_some() || !self.pods.is_empty() || mutant!(started_before_accepted)
    }

    /// Whether there is anything to report. An attempt that cannot start here yet is not reported, so that the hub can
    /// withdraw it.
    pub(crate) fn has_report(&self) -> bool {
        self.may_accept || !self.pods.is_empty() || !self.is_active() || mutant!(accepted_by_a_silent_cluster)
    }

    /// Whether the hub committed the attempt's end.
    pub(crate) fn end_taken(&self) -> bool {
        self.ended().is_some() && self.report.is_some() && self.report == self.taken
    }

    /// Milliseconds after the base at which SIGTERM is due, so that grace and kill fit before the deadline.
    pub(crate) fn terminate_after_ms(&self) -> u64 {
        self.kill_after_ms().saturating_sub(self.desired.spec.grace.0)
    }

    /// Milliseconds after the base at which SIGKILL is due.
    pub(crate) fn kill_after_ms(&self) -> u64 {
        self.desired.policy.fence_after.0.saturating_sub(KILL_BUDGET_MS)
    }

    /// Whether the fence deadline requires the attempt to end at `now`.
    pub(crate) fn fence_due(&self, now: Clock) -> bool {
        match self.fence {
            Fence::Never | Fence::Held => false,
            Fence::From(base) => now.since(base) >= self.terminate_after_ms(),
        }
    }

    /// Pods of the attempt by state, those that earlier attempts finished included.
    pub(crate) fn counts(&self) -> PodCounts {
        let count = |pick: fn(&Pod) -> bool| self.live_pods().filter(|pod| pick(pod)).count() as u32;
        let before = self.desired.before;
        let succeeded = match self.desired.spec.completion.indexed {
            true => self.completed_indexes().len(),
            false => before.succeeded.saturating_add(self.ends.succeeded),
        };
        PodCounts {
            active: count(|pod| pod.stop.is_none()),
            ready: count(|pod| pod.is_ready && pod.stop.is_none()),
            succeeded,
            failed: before.failed.saturating_add(self.ends.failed),
            terminating: count(|pod| pod.stop.is_some()),
        }
    }

    /// Completed indexes that the job still has.
    pub(crate) fn completed_indexes(&self) -> IndexSet {
        self.completed.below(self.desired.spec.completion.completions.unwrap_or(0))
    }

    /// Whether the backend has reported one of the pods, or the attempt has ended.
    pub(crate) fn is_known_to_run(&self) -> bool {
        self.ended().is_some() || self.pods.values().any(|pod| pod.state != PodState::Starting)
    }

    /// Returns the first pod's start time, or the time of the decision to start it until the backend reports one.
    /// In a member's own queue, that decision starts nothing.
    fn since(&self, is_queued: bool) -> Option<TimeMs> {
        let started = |pod: &Pod| match &pod.state {
            PodState::Running { since } => Some(*since),
            PodState::Ended(end) => end.started,
            PodState::Starting | PodState::Unknown { .. } if is_queued => {
                if mutant!(queued_time_is_booked) {
                    return Some(pod.created.time());
                }
                None
            }
            PodState::Starting | PodState::Unknown { .. } => Some(pod.created.time()),
        };
        self.pods.values().find_map(started)
    }

    /// Builds the attempt's report for the hub.
    pub(crate) fn make_report(&self, is_queued: bool) -> AttemptReport {
        let blocked = || self.blocked.clone().filter(|_| self.is_active());
        let waiting = self.live_pods().find_map(|pod| pod.waiting.clone()).or_else(blocked).map(Box::new);
        // An attempt that is only waiting, or has just stopped waiting, is not reported as running.
        let waits = waiting.is_some() || self.taken.as_ref().is_some_and(|taken| taken.waiting.is_some());
        let state = match &self.phase {
            Phase::Ended(ended) => ReportedState::Ended {
                outcome: ended.outcome.clone(),
                exit_code: ended.exit_code,
                at: ended.at,
            },
            Phase::Active | Phase::Ending(_) => match self.since(is_queued) {
                Some(since) if !waits || self.is_known_to_run() => ReportedState::Running { since },
                _ => ReportedState::Accepted,
            },
        };
        AttemptReport {
            job: self.desired.job.clone(),
            uid: self.desired.uid,
            epoch: self.desired.epoch,
            state,
            pods: self.counts(),
            completed_indexes: self.completed_indexes().to_string().into(),
            index_failures: self.indexes.report(),
            children: self.child_progress(),
            waiting,
            closed: self.closed.clone(),
            gpu_use: None,
            faults: self.reported_faults(),
            freed_at: self.freed_at.filter(|_| self.ended().is_none()),
        }
    }

    /// Returns the pod with the lowest serial that ended for `reason`.
    pub(crate) fn first_end(&self, reason: EndReason) -> Option<&Pod> {
        self.ends.first.get(&reason).and_then(|serial| self.pods.get(serial))
    }
}
