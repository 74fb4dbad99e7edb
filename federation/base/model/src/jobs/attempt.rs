//! An attempt: one run of a job on one member, under one epoch. `Run` in the API.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{
    Assignment, Checkpoint, ChildProgress, CostMeter, DurationMs, Epoch, FinishReason, Incarnation, Key,
    MicroUsd, PlacementSpec, PodClaim, RentedGpus, Resources, SavedProgress, Silence, StopReason, TimeMs,
    Uid, UseTotals,
};

/// An attempt that may be alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The attempt's fencing token.
    pub epoch: Epoch,
    /// The member, Nodes, price and policy.
    pub assignment: Assignment,
    /// When it was granted.
    pub granted_at: TimeMs,
    /// The job's checkpoint settings at the grant, so that all pods use one path even if the `Placement` changes.
    pub checkpoint: Option<Arc<Checkpoint>>,
    /// The agent's incarnation that it was granted to: only that one may run it and report on it. `None` only if the
    /// member had none, then it is the first that reports.
    pub incarnation: Option<Incarnation>,
    /// The attempt's lifecycle state.
    pub state: AttemptState,
    /// The reason why pods are not running, if the member reported one.
    pub waiting: Option<Box<Waiting>>,
    /// Claims that the member wants replaced: their Nodes are closed, or a pod has just failed there.
    pub closed: Vec<PodClaim>,
    /// Set while the hub does not know its state. Apply copies it from the member, so that watches of the job see it.
    pub silence: Option<Silence>,
    /// The attempt's prices, once they have changed.
    pub meter: Option<Box<CostMeter>>,
    /// The attempt's GPUs that burst pools rent. They are recorded because the labels of a lost Node vanish with it.
    pub rented: Vec<RentedGpus>,
    /// Set for a job with a checkpoint folder, whose checkpoints the hub sees.
    pub progress: Option<SavedProgress>,
    /// The number of its reported failures that the hub has recorded.
    pub recorded_faults: u32,
    /// Those of its Nodes that are quarantined. Apply copies them from the member, so that the agent is told.
    pub quarantined: Vec<u32>,
    /// Set once its programs have succeeded, and it only stores their files. Its assignment then requests nothing.
    pub freed: Option<Box<Freed>>,
}

/// The resources that an attempt gave back before its end (decision 0168).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Freed {
    /// When its last program ended.
    pub at: TimeMs,
    /// The requests of its assignment until then.
    pub requests: Vec<Resources>,
}

impl Attempt {
    /// Creates an attempt that was just granted.
    pub fn new(epoch: Epoch, assignment: Assignment, granted_at: TimeMs) -> Attempt {
        Attempt {
            epoch,
            assignment,
            granted_at,
            checkpoint: None,
            incarnation: None,
            state: AttemptState::Granted,
            waiting: None,
            closed: Vec::new(),
            silence: None,
            meter: None,
            rented: Vec::new(),
            progress: None,
            recorded_faults: 0,
            quarantined: Vec::new(),
            freed: None,
        }
    }

    /// Returns the request of one pod of each pod set, as it was granted.
    pub fn granted_requests(&self) -> &[Resources] {
        self.freed.as_ref().map_or(&self.assignment.requests, |freed| &freed.requests)
    }

    /// Returns `at`, or the time at which it freed its GPUs if that was earlier.
    pub fn held_until(&self, at: TimeMs) -> TimeMs {
        self.freed.as_ref().map_or(at, |freed| freed.at.min(at))
    }

    /// Returns the current hourly price. The assignment keeps the price of the placement.
    pub fn hourly(&self) -> MicroUsd {
        self.meter.as_ref().map_or(self.assignment.hourly, |meter| meter.rate().hourly)
    }

    /// Returns the cost of compute from the reported start up to `at`.
    pub fn compute_cost(&self, at: TimeMs) -> MicroUsd {
        let Some(start) = self.state.started() else { return MicroUsd(0) };
        match &self.meter {
            Some(meter) => meter.cost(start, at),
            None => self.assignment.hourly.for_duration(at.since(start)),
        }
    }

    /// Returns the time of its last checkpoint before `at`, or else of its start. A silent member is assumed to save nothing.
    pub fn saved_until(&self, at: TimeMs) -> Option<TimeMs> {
        let start = self.state.started()?;
        if let Some(progress) = self.progress {
            return Some(progress.until.min(at).max(start));
        }
        let Some(checkpoint) = &self.checkpoint else { return Some(start) };
        let heard_until = self.silence.as_ref().map_or(at, |silence| silence.since.min(at));
        Some(start.plus(checkpoint.saved(heard_until.since(start))))
    }

    /// Returns the run time that its stored checkpoints hold, if the hub sees them.
    pub fn stored_work(&self) -> Option<DurationMs> {
        let progress = self.progress?;
        let covered = self.state.started().map_or(DurationMs(0), |start| progress.until.since(start));
        Some(DurationMs(covered.0.saturating_sub(progress.lost.0)))
    }

    /// Whether the hub has asked the member to end the attempt.
    pub fn is_stopping(&self) -> bool {
        matches!(self.state, AttemptState::Stopping { .. })
    }
}

impl PlacementSpec {
    /// Returns the work that an attempt's checkpoints hold at `at`. Of checkpoints that the hub does not see,
    /// only whole intervals count, because a job may not save its work when it is signalled.
    pub fn saved_by(&self, attempt: &Attempt, at: TimeMs) -> DurationMs {
        if let Some(stored) = attempt.stored_work() {
            return stored;
        }
        let Some((checkpoint, started)) = self.checkpoint.as_ref().zip(attempt.state.started()) else {
            return DurationMs(0);
        };
        let stopped = if let AttemptState::Stopping { since, .. } = attempt.state { since } else { at };
        let last_seen = attempt.silence.as_ref().map_or(at, |silence| silence.since);
        let worked =
            at.min(stopped).min(last_seen).since(started.max(attempt.granted_at.plus(self.restart())));
        DurationMs(worked.0 - worked.0 % checkpoint.interval.0.max(1))
    }
}

/// Skips unset fields, so that state digests of older versions stay valid.
impl Hash for Attempt {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Attempt {
            epoch,
            assignment,
            granted_at,
            checkpoint,
            incarnation,
            state,
            waiting,
            closed,
            silence,
            meter,
            rented,
            progress,
            recorded_faults,
            quarantined,
            freed,
        } = self;
        (epoch, assignment, granted_at, incarnation, state).hash(hasher);
        if let Some(checkpoint) = checkpoint {
            checkpoint.hash(hasher);
        }
        if let Some(waiting) = waiting {
            waiting.hash(hasher);
        }
        if !closed.is_empty() {
            closed.hash(hasher);
        }
        if let Some(silence) = silence {
            silence.hash(hasher);
        }
        if meter.is_some() || !rented.is_empty() {
            (meter, rented).hash(hasher);
        }
        if let Some(progress) = progress {
            progress.hash(hasher);
        }
        if *recorded_faults > 0 || !quarantined.is_empty() {
            (recorded_faults, quarantined).hash(hasher);
        }
        if let Some(freed) = freed {
            freed.hash(hasher);
        }
    }
}

/// The reason why pods are not running, taken from the first waiting pod.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Waiting {
    /// A one-word reason from the kubelet, scheduler or API server, such as `ErrImagePull`.
    pub reason: Arc<str>,
    /// The layer at fault, and the evidence.
    pub message: Arc<str>,
    /// The start of the wait, by the member's clock.
    pub since: TimeMs,
}

/// An attempt's lifecycle state. Add new variants last: the state digest depends on their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AttemptState {
    /// Granted but not yet accepted by the member, so no pod runs.
    Granted,
    /// The member is running the attempt.
    Running {
        /// When its first pod started.
        since: TimeMs,
    },
    /// The hub asked the member to end it.
    Stopping {
        /// The reason for the stop.
        reason: StopReason,
        /// When the stop was requested.
        since: TimeMs,
        /// The start time, if the attempt was reported as running.
        started: Option<TimeMs>,
    },
    /// The member accepted the attempt and may have started it.
    Accepted,
}

impl AttemptState {
    /// Whether the attempt is granted or accepted, but not yet reported as running.
    pub fn is_to_begin(&self) -> bool {
        matches!(self, AttemptState::Granted | AttemptState::Accepted)
    }

    /// Returns the reported start time, if any.
    pub fn started(&self) -> Option<TimeMs> {
        match self {
            AttemptState::Granted | AttemptState::Accepted => None,
            AttemptState::Running { since } => Some(*since),
            AttemptState::Stopping { started, .. } => *started,
        }
    }
}

/// Pods of a job by state, as `JobStatus` counts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodCounts {
    /// Pods that have not finished.
    pub active: u32,
    /// Started and ready.
    pub ready: u32,
    /// Pods that completed successfully.
    pub succeeded: u32,
    /// Failed pods, excluding stopped ones and those that a failure rule ignores.
    pub failed: u32,
    /// Being stopped, and not yet known dead.
    pub terminating: u32,
}

/// Failures of an Indexed job with a backoff limit per index.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct IndexFailures {
    /// Indexes that failed for good, as `0-3,7`.
    pub failed: Arc<str>,
    /// The other indexes with counted failures, grouped by count: `1:0-3,7;2:5`.
    pub counts: Arc<str>,
}

/// A member's report on one attempt.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AttemptReport {
    /// The job's key.
    pub job: Key,
    /// The job's uid, since a job can be recreated under the same name.
    pub uid: Uid,
    /// The epoch it runs under.
    pub epoch: Epoch,
    /// The attempt's state on the member.
    pub state: ReportedState,
    /// Pods of the attempt and those that earlier attempts left behind.
    pub pods: PodCounts,
    /// Of an Indexed job: completed indexes.
    pub completed_indexes: Arc<str>,
    /// Of an Indexed job with a backoff limit per index: failures.
    pub index_failures: IndexFailures,
    /// The progress of child jobs, if any.
    pub children: ChildProgress,
    /// The reason why pods are not running.
    pub waiting: Option<Box<Waiting>>,
    /// Claims of waiting pods whose Nodes are closed, or on which a pod has just failed. The hub replaces them if it can.
    pub closed: Vec<PodClaim>,
    /// The use of its GPUs. Only the report of its end has it.
    pub gpu_use: Option<Box<UseTotals>>,
    /// The failures that its Nodes may have caused.
    pub faults: Option<Arc<crate::AttemptFaults>>,
    /// When its last program ended, if it will start no further pod and only stores files.
    pub freed_at: Option<TimeMs>,
}

/// A grant as its member holds it: enough for a hub that does not know of it to take it over.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HeldAttempt {
    /// The job's key.
    pub job: Key,
    /// The job's uid.
    pub uid: Uid,
    /// The attempt's epoch.
    pub epoch: Epoch,
    /// The assignment as the member knows it, without price or explanation.
    pub assignment: Assignment,
}

/// An attempt's state as reported by its member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReportedState {
    /// The attempt's pods are running.
    Running {
        /// When the first pod started.
        since: TimeMs,
    },
    /// No process of it is alive, and none will be.
    Ended {
        /// How it ended.
        outcome: AttemptOutcome,
        /// The exit code of the pod that decided it.
        exit_code: Option<i32>,
        /// The end time, by the member's clock.
        at: TimeMs,
    },
    /// The member received the attempt, and starts nothing until the hub has accepted this report.
    Accepted,
}

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AttemptOutcome {
    /// All required completions were reached.
    Succeeded,
    /// It failed by the job's own rules; the job fails.
    Failed(FinishReason),
    /// Stopped by the hub or by a graceful shutdown of the member. The job runs again.
    Stopped,
    /// Its fence deadline passed on the member. The job runs again.
    Fenced,
    /// The member never had it or lost it without knowing how it ended, and knows that nothing of it is alive.
    Lost,
}
