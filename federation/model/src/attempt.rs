//! An attempt: one run of a job on one member, under one epoch. `Run` in the API.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{
    Assignment, ChildProgress, Epoch, FinishReason, Incarnation, Key, PodClaim, Silence, TimeMs, Uid,
};

/// An attempt that may be alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// Its fencing number.
    pub epoch: Epoch,
    /// Where, which Nodes, at what price, under what policy.
    pub assignment: Assignment,
    /// When it was granted.
    pub granted_at: TimeMs,
    /// The agent's incarnation that it was granted to: only that one may run it and report on it. `None` only if the
    /// member had none, then it is the first that reports.
    pub incarnation: Option<Incarnation>,
    /// How far it is.
    pub state: AttemptState,
    /// What keeps pods of it from running, if its member told of something.
    pub waiting: Option<Box<Waiting>>,
    /// Of its places, those that no pod can take: their Nodes are closed, as its member told.
    pub closed: Vec<PodClaim>,
    /// Set while the hub does not know its state. Apply copies it from the member, so that watches of the job see it.
    pub silence: Option<Silence>,
}

/// What was not told is hashed as before members told of it.
impl Hash for Attempt {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Attempt { epoch, assignment, granted_at, incarnation, state, waiting, closed, silence } = self;
        (epoch, assignment, granted_at, incarnation, state).hash(hasher);
        if let Some(waiting) = waiting {
            waiting.hash(hasher);
        }
        if !closed.is_empty() {
            closed.hash(hasher);
        }
        if let Some(silence) = silence {
            silence.hash(hasher);
        }
    }
}

/// What keeps pods from running: the first of them says it for all.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Waiting {
    /// One word, as kubelets, schedulers and API servers say it: `ErrImagePull`.
    pub reason: Arc<str>,
    /// The layer that is at fault, and what says so.
    pub message: Arc<str>,
    /// Since when, by the member's clock.
    pub since: TimeMs,
}

/// How far an attempt is. What is new comes last: the digest of a state counts the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AttemptState {
    /// Granted; the member has not said that it has it, so that nothing of it runs.
    Granted,
    /// The member runs it since then.
    Running {
        /// When its first pod started.
        since: TimeMs,
    },
    /// The hub asked the member to end it.
    Stopping {
        /// Why.
        reason: StopReason,
        /// When it was asked for.
        since: TimeMs,
        /// Whether it had been reported as running.
        started: Option<TimeMs>,
    },
    /// The member has it, and may have started it.
    Accepted,
}

impl AttemptState {
    /// Whether it goes on, and no pod of it was reported yet.
    pub fn is_to_begin(&self) -> bool {
        matches!(self, AttemptState::Granted | AttemptState::Accepted)
    }

    /// Since when it was reported as running, if it was.
    pub fn started(&self) -> Option<TimeMs> {
        match self {
            AttemptState::Granted | AttemptState::Accepted => None,
            AttemptState::Running { since } => Some(*since),
            AttemptState::Stopping { started, .. } => *started,
        }
    }
}

/// Why the hub ends an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StopReason {
    /// The job is being deleted.
    Deleted,
    /// The job was suspended.
    Suspended,
    /// The planner moves or preempts it.
    Evicted,
}

/// Pods of a job by state, as `JobStatus` counts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodCounts {
    /// Not finished.
    pub active: u32,
    /// Started and ready.
    pub ready: u32,
    /// Completed.
    pub succeeded: u32,
    /// Failed; stopped ones and those that a rule of the job passes over do not count.
    pub failed: u32,
    /// Being stopped, and not yet known dead.
    pub terminating: u32,
}

/// Failures of an Indexed job with a backoff limit per index.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct IndexFailures {
    /// Indexes that failed for good, as `0-3,7`.
    pub failed: Arc<str>,
    /// Of the others, those with failures that count, by how many: `1:0-3,7;2:5`.
    pub counts: Arc<str>,
}

impl Default for IndexFailures {
    fn default() -> IndexFailures {
        IndexFailures { failed: "".into(), counts: "".into() }
    }
}

/// What a member says of one attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AttemptReport {
    /// The job.
    pub job: Key,
    /// The job's uid: a job of the same name may have been made anew.
    pub uid: Uid,
    /// The epoch it runs under.
    pub epoch: Epoch,
    /// What it says.
    pub state: ReportedState,
    /// Pods of the attempt and those that earlier attempts left behind.
    pub pods: PodCounts,
    /// Of an Indexed job: completed indexes.
    pub completed_indexes: Arc<str>,
    /// Of an Indexed job with a backoff limit per index: failures.
    pub index_failures: IndexFailures,
    /// Of a job with child jobs: how they stand.
    pub children: ChildProgress,
    /// What keeps pods of it from running.
    pub waiting: Option<Box<Waiting>>,
    /// Of its places, those that pods wait for in vain: their Nodes are closed. While others of its pods run, the hub gives it
    /// others for them.
    pub closed: Vec<PodClaim>,
}

/// A grant as its member holds it: enough for a hub that does not know of it to take it over.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HeldAttempt {
    /// The job.
    pub job: Key,
    /// The job's uid.
    pub uid: Uid,
    /// The epoch.
    pub epoch: Epoch,
    /// The place, as far as the member knows it: not at what price, nor why there.
    pub assignment: Assignment,
}

/// What a member says of an attempt's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReportedState {
    /// Its pods run.
    Running {
        /// When the first started.
        since: TimeMs,
    },
    /// No process of it is alive, and none will be.
    Ended {
        /// How it ended.
        outcome: AttemptOutcome,
        /// The exit code of the pod that decided it.
        exit_code: Option<i32>,
        /// When, by the member's clock.
        at: TimeMs,
    },
    /// The member has it, and starts nothing of it before the hub took this.
    Accepted,
}

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AttemptOutcome {
    /// All completions are there.
    Succeeded,
    /// It failed by the job's own rules; the job fails.
    Failed(FinishReason),
    /// It was stopped: by the hub, or because the member went down in good order. The job runs again.
    Stopped,
    /// Its fence deadline passed on the member. The job runs again.
    Fenced,
    /// The member never had it or lost it without knowing how it ended, and knows that nothing of it is alive.
    Lost,
}
