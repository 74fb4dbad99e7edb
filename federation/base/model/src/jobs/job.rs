//! A job's lifecycle.
//!
//! ```text
//!            suspend                 plan              report             report
//!  Suspended <-----> Queued ------------------> Active --------> ... ----------> Finished
//!      ^                ^   \-> Reserved ------>  |  granted at the end of the old attempt
//!      +----------------+------ stopped, fenced, lost
//! ```

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{
    Added, Attempt, AttemptState, Charge, ChildProgress, DurationMs, Finish, FinishReason, IdleState,
    IndexFailures, IndexSet, JobSpec, MemberName, MissingOutputs, PodCounts, Reservation, Revision, Spread,
    StopCause, TimeMs, Workload,
};

/// A job: spec and status.
#[derive(Clone, Debug, PartialEq, Eq)]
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
    /// Of an Indexed job: completed indexes as `0-3,7`. Empty while the job is spread; see [`Job::completed`].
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
    /// The shares of a job with independent pods, from its first grant on.
    pub spread: Option<Box<Spread>>,
    /// The value of its priority class when it was submitted or relabelled.
    pub priority: i32,
    /// The job's state in its queue, if it has one.
    pub workload: Option<Box<Workload>>,
    /// The run time that the checkpoints of ended attempts hold. Set only for jobs with a deadline, once an attempt has ended.
    pub saved_work: Option<DurationMs>,
    /// The decisions about its idle GPUs, if there are any.
    pub idle: Option<Box<IdleState>>,
    /// The revision that created the job. It orders jobs that entered the queue in the same millisecond.
    pub arrival: Added<Revision>,
    /// The outputs that members could not store. A job with such a record is deleted only on request.
    pub missing_outputs: Vec<MissingOutputs>,
    /// The measured checkpoints and the lost work of a job with a checkpoint folder.
    pub checkpoints: Option<Arc<crate::CheckpointRecord>>,
    /// Its crashes, hardware faults and hangs, once it has had one.
    pub faults: Option<Arc<crate::JobFaults>>,
    /// The digests of its images that members have reported, oldest first.
    pub images: Added<Vec<crate::ImageDigest>>,
}

/// Skips empty newer fields, so that state digests of older versions stay valid.
impl Hash for Job {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Job {
            spec,
            phase,
            attempt,
            start_time,
            pods,
            completed_indexes,
            index_failures,
            children,
            attempts,
            queued_at,
            suspension_changed,
            spread,
            priority,
            workload,
            saved_work,
            idle,
            arrival,
            missing_outputs,
            checkpoints,
            faults,
            images,
        } = self;
        (spec, phase, attempt, start_time, pods, completed_indexes, index_failures, children).hash(state);
        (attempts, queued_at, suspension_changed).hash(state);
        if let Some(spread) = spread {
            spread.hash(state);
        }
        if *priority != 0 || workload.is_some() {
            (priority, workload).hash(state);
        }
        if let Some(saved_work) = saved_work {
            saved_work.hash(state);
        }
        if let Some(idle) = idle {
            idle.hash(state);
        }
        arrival.hash(state);
        if !missing_outputs.is_empty() {
            missing_outputs.hash(state);
        }
        if let Some(checkpoints) = checkpoints {
            checkpoints.hash(state);
        }
        if let Some(faults) = faults {
            faults.hash(state);
        }
        images.hash(state);
    }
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
            spread: None,
            priority: 0,
            workload: None,
            saved_work: None,
            idle: None,
            arrival: Added::default(),
            missing_outputs: Vec::new(),
            checkpoints: None,
            faults: None,
            images: Added::default(),
        };
        job.complete_if_empty(now);
        job
    }

    /// Completes a queued job that needs zero completions, without placing it.
    pub fn complete_if_empty(&mut self, now: TimeMs) {
        if self.phase != JobPhase::Queued || self.is_live() || self.spec.completion.completions != Some(0) {
            return;
        }
        self.finish_unplaced(None, now);
    }

    /// Finishes a job whose controller has written a terminal status.
    pub fn finish_if_written(&mut self, now: TimeMs) {
        let written = self.spec.rules.written.as_ref().filter(|written| written.is_finished);
        if let Some(written) = written.filter(|_| !self.is_finished() && !self.is_live()) {
            self.finish_unplaced(written.failure.clone(), now);
        }
    }

    /// Ends a job that has no attempt.
    pub fn finish_unplaced(&mut self, failure: Option<FinishReason>, now: TimeMs) {
        self.start_time.get_or_insert(now);
        self.phase = JobPhase::Finished(Box::new(Finish {
            at: now,
            failure,
            member: MemberName::new(""),
            because: "".into(),
            granted_at: now,
        }));
    }

    /// Whether a member may be running pods of it.
    pub fn is_live(&self) -> bool {
        self.attempt.is_some() || self.spread.as_ref().is_some_and(|spread| spread.shares > 0)
    }

    /// Returns the completed indexes.
    pub fn completed(&self) -> IndexSet {
        let mut all = self.spread.as_ref().map(|spread| spread.completed.indexes()).unwrap_or_default();
        all.add(&IndexSet::parse(&self.completed_indexes, u32::MAX));
        all
    }

    /// Returns the indexes that have neither completed nor failed for good. For a job without indexes only their number
    /// matters.
    pub fn unfinished(&self) -> IndexSet {
        let all = self.spec.completion.completions.unwrap_or(0);
        if !self.spec.completion.indexed {
            return IndexSet::all(all.saturating_sub(self.pods.succeeded));
        }
        let open = IndexSet::all(all).without(&self.completed());
        open.without(&IndexSet::parse(&self.index_failures.failed, all))
    }

    /// Returns how many more pods a job with independent pods could start now.
    pub fn wanted_shares(&self) -> u32 {
        let parallelism = self.spec.completion.parallelism;
        match &self.spread {
            _ if !matches!(self.phase, JobPhase::Queued | JobPhase::Active) => 0,
            // A job that was stopped with no work left needs one more plan to finish.
            None => parallelism.min(self.unfinished().len().max(1)),
            Some(spread) if spread.result.is_some() || spread.adopted > 0 => 0,
            Some(spread) => {
                parallelism.saturating_sub(spread.shares).min(spread.fresh() + spread.due().count() as u32)
            }
        }
    }

    /// Returns how many pods of a set the job needs at a time. That is fewer than its spec says for a gang of variable size,
    /// and for a job in a queue that has little work left.
    pub fn needed_pods(&self, set: usize) -> u32 {
        if let Some(size) = self.needed_size().filter(|_| set + 1 == self.spec.pod_sets.len()) {
            return size;
        }
        let count = self.spec.pod_sets.get(set).map_or(0, |set| set.count);
        let reclaimable = self.workload.as_ref().and_then(|workload| workload.reclaimable_pods.get(set));
        count.saturating_sub(reclaimable.copied().unwrap_or(0))
    }

    /// Returns the size that a gang of variable size runs with, or else its smallest.
    fn needed_size(&self) -> Option<u32> {
        let sizes = self.spec.rules.sizes?;
        let running = self.attempt.as_ref().and_then(|attempt| self.spec.size_in(&attempt.assignment));
        Some(running.unwrap_or(sizes.min))
    }

    /// Returns the hardware faults and hangs so far.
    pub fn fault_counts(&self) -> crate::FaultCounts {
        self.faults.as_ref().map(|faults| faults.counts).unwrap_or_default()
    }

    /// Returns the spec with only the needed pods, for which the next attempt asks.
    pub fn remaining_spec(&self) -> Arc<JobSpec> {
        if let Some(size) = self.needed_size() {
            return Arc::new(self.spec.sized(size));
        }
        let mut spec = Arc::clone(&self.spec);
        if self.workload.as_ref().is_some_and(|workload| !workload.reclaimable_pods.is_empty()) {
            for (number, set) in Arc::make_mut(&mut spec).pod_sets.iter_mut().enumerate() {
                set.count = self.needed_pods(number);
            }
        }
        spec
    }

    /// Returns for how many pods of a set the attempt needs quota.
    pub fn held_pods(&self, set: usize) -> u32 {
        let claimed = self.attempt.as_ref().map_or(0, |attempt| attempt.assignment.pods_of(set));
        // More pods than needed are alive only in a work queue or after a resize. Child jobs know neither.
        let live = match self.spec.rules.child_jobs {
            Some(_) => 0,
            None => self.pods.active.saturating_add(self.pods.terminating),
        };
        self.needed_pods(set).max(live).min(claimed)
    }

    /// Returns the time at which `activeDeadlineSeconds` passes.
    pub fn deadline(&self) -> Option<TimeMs> {
        Some(self.start_time?.plus(self.spec.active_deadline?))
    }

    /// Returns the place that is held for the job, or for more of its pods.
    pub fn reservation(&self) -> Option<&Reservation> {
        match &self.phase {
            JobPhase::Reserved(reservation) => Some(reservation),
            JobPhase::Queued | JobPhase::Active => self.workload.as_ref()?.reserved_pods.as_deref(),
            JobPhase::Suspended | JobPhase::Finished(_) => None,
        }
    }

    /// Returns the quota that the job's attempt holds.
    pub fn charge(&self) -> Option<&Charge> {
        self.attempt.as_ref()?.assignment.charge.as_deref()
    }

    /// Returns why the hub is stopping the attempt of this job or share.
    pub fn stop_cause(&self) -> Option<StopCause> {
        let AttemptState::Stopping { reason, .. } = self.attempt.as_ref()?.state else { return None };
        let is_released = self.charge().is_some_and(|charge| charge.is_released);
        // A whole job also releases its quota to itself when it moves. Only an eviction by its queue is recorded.
        let is_recorded = self.workload.as_ref().is_some_and(|workload| workload.evicted.is_some());
        let is_by_queue = is_released && (is_recorded || self.spec.rules.share_of.is_some());
        Some(StopCause::of_order(reason, is_by_queue))
    }

    /// Returns the time that orders the job among those of equal priority.
    pub fn queue_time(&self) -> TimeMs {
        self.workload.as_ref().map_or(self.queued_at, |workload| workload.since)
    }

    /// Returns the warning about its idle GPUs that is in force.
    pub fn idle_warning(&self) -> Option<&crate::IdleWarning> {
        self.idle.as_ref()?.warning.as_ref()
    }

    /// Whether it has ended for good.
    pub fn is_finished(&self) -> bool {
        matches!(self.phase, JobPhase::Finished(_))
    }
}

/// The lifecycle phase of a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum JobPhase {
    /// Held by `spec.suspend`, by a parallelism of 0, or by a dependency.
    Suspended,
    /// Waits for a place.
    Queued,
    /// Has a place that it gets once the attempts in the way have ended.
    Reserved(Box<Reservation>),
    /// Has a grant, or shares; see [`Job::attempt`] and [`Job::spread`].
    Active,
    /// Completed or failed; terminal.
    Finished(Box<Finish>),
}
