//! Game days: faults by plan against the real federation, with a schedule, probes, limits, a verdict and a report.
//!
//! ```text
//!  spec --resolved against the fleet--> FaultPlan (hash) --approved by hash--> run: steps, probes, timeline --> verdict
//! ```

use std::sync::Arc;

use crate::{DocumentHash, DurationMs, FaultKind, FaultTarget, MemberName, Principal, Selector, TimeMs, Uid};

/// A game day's spec and status.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GameDay {
    /// The desired configuration.
    pub spec: Arc<GameDaySpec>,
    /// The approval and the runs.
    pub status: GameDayStatus,
}

/// The spec of a `GameDay` object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct GameDaySpec {
    /// The schedule for automatic runs, if any.
    pub schedule: Option<GameDaySchedule>,
    /// Whether the schedule is suspended.
    pub suspend: bool,
    /// Whether a scheduled run only reports its plan.
    pub dry_run: bool,
    /// The seed for choosing targets. The same seed and fleet give the same targets.
    pub seed: u64,
    /// The faults to inject.
    pub faults: Vec<GameDayFault>,
    /// The probes that must pass throughout a run.
    pub probes: Vec<ProbeKind>,
    /// The limits that a run must not exceed.
    pub limits: GameDayLimits,
}

/// A game day's schedule, validated by the API layer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GameDaySchedule {
    /// A five-field cron expression.
    pub cron: Arc<str>,
    /// An IANA time zone.
    pub zone: Arc<str>,
}

/// One fault of a game day, before its targets are known.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GameDayFault {
    /// The kind of fault.
    pub kind: FaultKind,
    /// The delay from the start of the run.
    pub after: DurationMs,
    /// The fault's duration.
    pub ttl: DurationMs,
    /// How many targets are drawn.
    pub count: u32,
    /// The candidate targets.
    pub targets: TargetChoice,
}

/// The targets that may be drawn.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TargetChoice {
    /// Members that the selector selects; of these names only, if there are any.
    Members {
        /// A selector on member labels.
        selector: Selector,
        /// The allowed members; empty allows all.
        names: Vec<MemberName>,
    },
    /// Replicas of the hub; of these names only, if there are any.
    Replicas {
        /// The allowed replicas; empty allows all.
        names: Vec<Arc<str>>,
    },
}

/// A condition that must hold while a game day runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProbeKind {
    /// No job disappears unless it was deleted.
    NoLostJob,
    /// No job runs twice.
    NoDoubleRun,
    /// A job can be submitted.
    SubmitWorks,
}

/// The limits that a game day must not exceed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct GameDayLimits {
    /// Members under a fault at one time.
    pub members: u32,
    /// Replicas under a fault at one time.
    pub replicas: u32,
    /// GPUs of members under a fault at one time; absent: not limited.
    pub gpus: Option<u64>,
    /// Maximum time from the start of a run to the end of its last fault.
    pub duration: DurationMs,
}

/// A game day's faults with their targets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FaultPlan {
    /// The steps, ordered by start time.
    pub steps: Vec<FaultStep>,
}

/// One step of a fault plan.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FaultStep {
    /// The kind of fault.
    pub kind: FaultKind,
    /// The target member or replica.
    pub target: FaultTarget,
    /// The member's uid, which excludes a later member of the same name; 0 for a replica.
    pub target_uid: Uid,
    /// The delay from the start of the run.
    pub after: DurationMs,
    /// The fault's duration.
    pub ttl: DurationMs,
}

/// The status of a game day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct GameDayStatus {
    /// The plan that may run by schedule.
    pub approval: Option<Approval>,
    /// How often it was run.
    pub runs: u32,
    /// The run under way.
    pub run: Option<Box<GameDayRun>>,
    /// The last run that ended.
    pub last: Option<Box<GameDayRun>>,
    /// The last scheduled run that was skipped.
    pub skipped: Option<SkippedRun>,
}

/// The approval of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Approval {
    /// Hash of the plan.
    pub plan: DocumentHash,
    /// The approving principal.
    pub by: Principal,
    /// When the approval expires.
    pub expires: TimeMs,
}

/// A scheduled run that was skipped.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SkippedRun {
    /// The scheduled time.
    pub at: TimeMs,
    /// The reason for skipping the run.
    pub reason: Arc<str>,
}

/// One run of a game day. Once ended, it serves as the report.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GameDayRun {
    /// The run's number, from 1.
    pub number: u32,
    /// When it began.
    pub started: TimeMs,
    /// The approving principal.
    pub by: Principal,
    /// The seed used to choose targets.
    pub seed: u64,
    /// The faults to inject.
    pub plan: Arc<FaultPlan>,
    /// The plan's hash.
    pub hash: DocumentHash,
    /// The progress of each step.
    pub steps: Vec<StepState>,
    /// The results of each probe.
    pub probes: Vec<ProbeState>,
    /// The run's events, oldest first.
    pub timeline: Vec<TimelineEntry>,
    /// The current phase.
    pub phase: GameDayPhase,
}

/// The progress of one step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct StepState {
    /// The fault's name, once it was admitted.
    pub fault: Option<Arc<str>>,
    /// When the fault became active.
    pub active: Option<TimeMs>,
    /// When the fault ends at the latest.
    pub expires: Option<TimeMs>,
    /// When the fault ended.
    pub reverted: Option<TimeMs>,
}

/// The accumulated results of one probe.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProbeState {
    /// The kind of probe.
    pub kind: ProbeKind,
    /// Samples so far.
    pub samples: u32,
    /// The number of failed samples.
    pub failures: u32,
    /// The time of the last sample.
    pub at: TimeMs,
    /// Whether the last sample passed.
    pub holds: bool,
}

/// One sample of one probe.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProbeSample {
    /// The kind of probe.
    pub kind: ProbeKind,
    /// Whether the sample passed.
    pub holds: bool,
    /// The observation, if the sample failed.
    pub seen: Arc<str>,
}

/// Something that happened in a run.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TimelineEntry {
    /// The time of the event.
    pub at: TimeMs,
    /// A one-sentence description.
    pub what: Arc<str>,
}

/// The lifecycle phase of a run.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum GameDayPhase {
    /// Steps begin when their time comes.
    Running,
    /// No more steps start, and open faults are being reverted.
    Stopping(Ruling),
    /// The run and all its faults have ended.
    Ended {
        /// The end time.
        at: TimeMs,
        /// The verdict and its reason.
        ruling: Ruling,
    },
}

/// A run's verdict and its reason.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ruling {
    /// The run's outcome.
    pub verdict: Verdict,
    /// The reason for the verdict.
    pub reason: Arc<str>,
}

/// The outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Verdict {
    /// All required conditions held.
    Passed,
    /// A required condition was violated.
    Failed,
    /// The run was aborted.
    Aborted,
}

/// Begin a run of a game day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartGameDay {
    /// The game day's name.
    pub day: Arc<str>,
    /// The game day's uid.
    pub uid: Uid,
    /// The current plan.
    pub plan: FaultPlan,
    /// The plan's hash.
    pub hash: DocumentHash,
    /// The approved hash. If absent, the stored approval is used.
    pub approved: Option<DocumentHash>,
    /// The requesting principal.
    pub principal: Principal,
}

/// Record the probe samples of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeGameDay {
    /// The game day's name.
    pub day: Arc<str>,
    /// The run's number.
    pub run: u32,
    /// One sample per probe.
    pub samples: Vec<ProbeSample>,
}

/// Stop a run with this ruling: start no more steps and revert open faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopGameDay {
    /// The game day's name.
    pub day: Arc<str>,
    /// The run's number. If absent, the current run.
    pub run: Option<u32>,
    /// The verdict and its reason.
    pub ruling: Ruling,
    /// The requesting principal.
    pub principal: Principal,
}

/// Agree that a plan of a game day may run by schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApproveGameDay {
    /// The game day's name.
    pub day: Arc<str>,
    /// The approval to store.
    pub approval: Approval,
}

/// Record that a scheduled run was skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkipGameDay {
    /// The game day's name.
    pub day: Arc<str>,
    /// The scheduled time and the reason.
    pub skipped: SkippedRun,
}

impl GameDayRun {
    /// Maximum number of timeline entries; later ones are dropped.
    pub const TIMELINE_MAX: usize = 200;

    /// Adds to the timeline.
    pub fn tell(&mut self, at: TimeMs, what: impl Into<Arc<str>>) {
        if self.timeline.len() < Self::TIMELINE_MAX {
            self.timeline.push(TimelineEntry { at, what: what.into() });
        }
    }

    /// Whether every step began and is over.
    pub fn is_done(&self) -> bool {
        self.steps.iter().all(|step| step.reverted.is_some())
    }

    /// Whether a step is open.
    pub fn has_open_faults(&self) -> bool {
        self.steps.iter().any(|step| step.fault.is_some() && step.reverted.is_none())
    }
}
