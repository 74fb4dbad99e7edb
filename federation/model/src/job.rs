//! A job's lifecycle.
//!
//! ```text
//!            suspend                 plan              report             report
//!  Suspended <-----> Queued ------------------> Active --------> ... ----------> Finished
//!      ^                ^   \-> Reserved ------>  |  granted at the end of the old attempt
//!      +----------------+------ stopped, fenced, lost
//! ```

use std::sync::Arc;

use crate::{
    Assignment, Attempt, ChildProgress, FinishReason, IndexFailures, JobSpec, MemberName, PodCounts, TimeMs,
};

/// A job: spec and status.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Job {
    /// The job's spec, shared by jobs of one template.
    pub spec: Arc<JobSpec>,
    /// The current phase.
    pub phase: JobPhase,
    /// The attempt that may be alive: granted, running, stopping. A member may still run its pods.
    pub attempt: Option<Box<Attempt>>,
    /// When it was first granted since it was last resumed; `status.startTime`.
    pub start_time: Option<TimeMs>,
    /// Pod counts of the current attempt, plus the counted pods of earlier ones.
    pub pods: PodCounts,
    /// Of an Indexed job: completed indexes as `0-3,7`.
    pub completed_indexes: Arc<str>,
    /// Of an Indexed job with a backoff limit per index: failures.
    pub index_failures: IndexFailures,
    /// The progress of child jobs, if any.
    pub children: ChildProgress,
    /// Attempts granted so far.
    pub attempts: u32,
    /// When it entered the queue last.
    pub queued_at: TimeMs,
    /// When `spec.suspend` last changed; `None` if it never was set.
    pub suspension_changed: Option<TimeMs>,
}

impl Job {
    /// A job that was just created.
    pub fn new(spec: &Arc<JobSpec>, now: TimeMs) -> Job {
        let held = spec.is_held();
        let mut job = Job {
            spec: Arc::clone(spec),
            phase: if held { JobPhase::Suspended } else { JobPhase::Queued },
            attempt: None,
            start_time: None,
            pods: PodCounts::default(),
            completed_indexes: "".into(),
            index_failures: IndexFailures::default(),
            children: ChildProgress::default(),
            attempts: 0,
            queued_at: now,
            suspension_changed: spec.suspend.then_some(now),
        };
        job.complete_if_empty(now);
        job
    }

    /// Completes a queued job that needs zero completions, without placing it.
    pub fn complete_if_empty(&mut self, now: TimeMs) {
        if self.phase != JobPhase::Queued || self.is_live() || self.spec.completion.completions != Some(0) {
            return;
        }
        self.start_time.get_or_insert(now);
        self.phase = JobPhase::Finished(Finish {
            at: now,
            failure: None,
            member: MemberName::new(""),
            because: "".into(),
            granted_at: now,
        });
    }

    /// Whether a member may be running pods of it.
    pub fn is_live(&self) -> bool {
        self.attempt.is_some()
    }

    /// Whether it has ended for good.
    pub fn is_finished(&self) -> bool {
        matches!(self.phase, JobPhase::Finished(_))
    }
}

/// The lifecycle phase of a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum JobPhase {
    /// Held by `spec.suspend`, or by a parallelism of 0.
    Suspended,
    /// Waits for a place.
    Queued,
    /// Has a place that it gets once the attempts in the way have ended.
    Reserved(Box<Reservation>),
    /// Has a grant; see [`Job::attempt`].
    Active,
    /// Completed or failed; terminal.
    Finished(Finish),
}

/// A place held for a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reservation {
    /// The reserved assignment.
    pub assignment: Assignment,
    /// When it lapses.
    pub expires: TimeMs,
    /// Whether its claims are already taken from the member's Nodes; if not, they are taken when it is granted.
    pub held: bool,
}

/// How a job ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Finish {
    /// The finish time.
    pub at: TimeMs,
    /// The failure reason; `None` if the job completed.
    pub failure: Option<FinishReason>,
    /// The member of the last attempt; empty if there was none.
    pub member: MemberName,
    /// A one-sentence explanation of the last placement.
    pub because: Arc<str>,
    /// When that attempt was granted.
    pub granted_at: TimeMs,
}
