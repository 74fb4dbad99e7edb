//! An attempt as the member knows it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{
    AttemptOutcome, AttemptReport, DesiredAttempt, FinishReason, IndexSet, PartitionPolicy, PodClaim,
    PodCounts, ReportedState, TimeMs, Waiting, mutant,
};

use crate::KILL_BUDGET_MS;
use crate::children::ChildFailure;
use crate::clock::Clock;
use crate::index_tally::IndexTally;
use crate::pod::{EndReason, Pod, PodState, PodStop};

/// One attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Attempt {
    /// What the hub asked for last.
    pub(crate) desired: Arc<DesiredAttempt>,
    /// When it came first.
    pub(crate) received: Clock,
    /// Its fence deadline.
    pub(crate) fence: Fence,
    /// How far it is.
    pub(crate) phase: Phase,
    /// Its pods by serial, dead ones included.
    pub(crate) pods: BTreeMap<u32, Pod>,
    /// Those that are not known dead. What every tick asks is answered from here and from `ends`, because tens of thousands of
    /// pods may have ended.
    pub(crate) live: BTreeSet<u32>,
    /// The others, in short.
    pub(crate) ends: Ends,
    /// What the hub thinks of it.
    pub(crate) standing: Standing,
    /// Of an Indexed job: completed indexes, those of earlier attempts included.
    pub(crate) completed: IndexSet,
    /// Of a job with a backoff limit per index: failures by index, those of earlier attempts included.
    pub(crate) indexes: IndexTally,
    /// How often all child jobs started anew as far as that counts, in earlier attempts too.
    pub(crate) counted_restarts: u32,
    /// Child jobs that failed without the end of a pod, in the order in which that was seen.
    pub(crate) child_failures: Vec<ChildFailure>,
    /// Why the job fails by a rule about one of its pods.
    pub(crate) job_failure: Option<FinishReason>,
    /// Of a gang: how often it started anew. Pods of earlier generations are stopped and count for nothing.
    pub(crate) generation: u32,
    /// Failures since the last success, and when the last one was seen: the base of the back-off.
    pub(crate) failures_in_row: u32,
    /// When the last failure was seen.
    pub(crate) last_failure: Option<Clock>,
    /// The report that the hub took last.
    pub(crate) taken: Option<AttemptReport>,
    /// The report as it stands; none before it was looked at.
    pub(crate) report: Option<AttemptReport>,
    /// Whether it was running when the machine went down; whatever ran is dead.
    pub(crate) outlived_boot: bool,
    /// When it was asked last whether something new can be started here.
    pub(crate) asked_to_accept: Option<Clock>,
    /// It can: the hub is told that the attempt is here.
    pub(crate) may_accept: bool,
    /// When it was asked last whether the attempt may be moved.
    pub(crate) asked_to_move: Option<Clock>,
    /// Nobody here holds it back any more.
    pub(crate) may_move: bool,
    /// Since when pods of it wait for Nodes that take none.
    pub(crate) shut_out: Option<Clock>,
    /// Places that they wait for in vain, as the hub is told.
    pub(crate) closed: Vec<PodClaim>,
    /// The reason to report while a pod of an earlier attempt keeps its next pod from starting.
    pub(crate) blocked: Option<Waiting>,
    /// Whether the job is gone, so that the pods may go once they are dead.
    pub(crate) forget: bool,
}

/// How the dead pods of an attempt ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ends {
    /// Those that count as completions.
    pub(crate) succeeded: u32,
    /// Those that count towards the limits.
    pub(crate) failed: u32,
    /// The lowest serial for each reason.
    pub(crate) first: BTreeMap<EndReason, u32>,
}

/// What the deadline of an attempt counts from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fence {
    /// The attempt has none.
    Never,
    /// Only the shims of its running pods know: they were renewed by an earlier life. Nothing of it is started until the
    /// hub renewed it.
    Held,
    /// The sending of an acknowledged heartbeat.
    From(Clock),
}

/// What the hub thinks of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It is in the desired set under which pods are started now.
    Wanted,
    /// Not heard of since the lease passed or the agent started: goes on, starts nothing.
    Unconfirmed,
    /// Over for the hub.
    Gone,
}

/// How far an attempt is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Runs by the job's rules.
    Active,
    /// How it ends is decided; pods are being stopped.
    Ending(Ending),
    /// Every pod is dead.
    Ended(Ended),
}

/// A decided end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// How.
    pub outcome: AttemptOutcome,
    /// The exit code of the pod that decided it.
    pub exit_code: Option<i32>,
    /// What its pods are told.
    pub stop: PodStop,
    /// Grace for them.
    pub grace_ms: u64,
}

/// An end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// How.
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
            standing: Standing::Unconfirmed,
            failures_in_row: 0,
            last_failure: None,
            taken: None,
            report: None,
            outlived_boot: false,
            asked_to_accept: None,
            may_accept: false,
            asked_to_move: None,
            may_move: false,
            shut_out: None,
            closed: Vec::new(),
            blocked: None,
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

    pub(crate) fn ended(&self) -> Option<&Ended> {
        match &self.phase {
            Phase::Ended(ended) => Some(ended),
            Phase::Active | Phase::Ending(_) => None,
        }
    }

    /// Whether the hub committed that it is here: said by this life of the agent, or by the one that started its first pod.
    pub(crate) fn is_accepted(&self) -> bool {
        self.taken.is_some() || !self.pods.is_empty() || mutant!(started_before_accepted)
    }

    /// Whether there is anything to say of it. Of one that cannot be started here now nothing is said, so that the hub can take it
    /// back.
    pub(crate) fn has_word(&self) -> bool {
        self.may_accept || !self.pods.is_empty() || !self.is_active() || mutant!(accepted_by_a_silent_cluster)
    }

    /// Whether the hub committed its end.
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

    /// Whether its fence deadline demands its end at `now`.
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

    /// Whether the backend told of one of its pods, or it has ended.
    pub(crate) fn is_known_to_run(&self) -> bool {
        self.ended().is_some() || self.pods.values().any(|pod| pod.state != PodState::Starting)
    }

    /// When its first pod started; the decision to start it stands in until the backend tells.
    fn since(&self) -> Option<TimeMs> {
        let started = |pod: &Pod| match &pod.state {
            PodState::Running { since } => Some(*since),
            PodState::Ended(end) => end.started,
            PodState::Starting | PodState::Unknown { .. } => Some(pod.created.time()),
        };
        self.pods.values().find_map(started)
    }

    /// What is to be said of it.
    pub(crate) fn make_report(&self) -> AttemptReport {
        let blocked = || self.blocked.clone().filter(|_| self.is_active());
        let waiting = self.live_pods().find_map(|pod| pod.waiting.clone()).or_else(blocked).map(Box::new);
        // What only waits does not run, nor when it has just ceased to wait.
        let waits = waiting.is_some() || self.taken.as_ref().is_some_and(|taken| taken.waiting.is_some());
        let state = match &self.phase {
            Phase::Ended(ended) => ReportedState::Ended {
                outcome: ended.outcome.clone(),
                exit_code: ended.exit_code,
                at: ended.at,
            },
            Phase::Active | Phase::Ending(_) => match self.since() {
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
        }
    }

    /// The message and reason of a pod that ended so, if one did.
    pub(crate) fn first_end(&self, reason: EndReason) -> Option<&Pod> {
        self.ends.first.get(&reason).and_then(|serial| self.pods.get(serial))
    }
}
