//! A job's spec and lifecycle.
//!
//! ```text
//!            suspend                 plan              report             report
//!  Suspended <-----> Queued ------------------> Active --------> ... ----------> Finished
//!      ^                ^   \-> Reserved ------>  |  granted at the end of the old attempt
//!      +----------------+------ stopped, fenced, lost
//! ```

use std::sync::Arc;

use crate::{
    Assignment, Attempt, ChildProgress, Constraints, DurationMs, GpuModel, IndexFailures, JobRules,
    MemberName, PartitionPolicy, PlacementChoice, PlacementSpec, PodCounts, Resources, Selector, Taint,
    TimeMs, Toleration, is_device, mutant,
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

/// Why a job failed, with Kubernetes' reason and a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FinishReason {
    /// `BackoffLimitExceeded`, `DeadlineExceeded`, `InvalidTemplate`, ...
    pub reason: Arc<str>,
    /// A one-sentence message.
    pub message: Arc<str>,
}

/// A job's requirements, parsed from its document by the API layer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JobSpec {
    /// Groups of identical pods; a `batch/v1 Job` has one.
    pub pod_sets: Vec<PodSet>,
    /// The completion settings.
    pub completion: Completion,
    /// Pod failures after which the job fails.
    pub backoff_limit: u32,
    /// How long it may be active, from `start_time`.
    pub active_deadline: Option<DurationMs>,
    /// How long it is kept after it finished; absent: until it is deleted.
    pub ttl_after_finished: Option<DurationMs>,
    /// How long its pods get between SIGTERM and SIGKILL.
    pub grace: DurationMs,
    /// Whether the job is suspended.
    pub suspend: bool,
    /// The job's placement options.
    pub placement: PlacementChoice,
    /// Taints it tolerates.
    pub tolerations: Vec<Toleration>,
    /// Requirements on the Nodes of all pods. [`Constraints::affinities`] has those of single pod sets.
    pub node_selector: Selector,
    /// GPU model that `nodeSelector` asks for (`nvidia.com/gpu.product`).
    pub gpu_model: Option<GpuModel>,
    /// The rules for pod failures and successes.
    pub rules: JobRules,
    /// Rules that limit where its pods can run.
    pub constraints: Constraints,
}

/// `count` concurrent pods with identical requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodSet {
    /// The set's name within the job; `main` for a `batch/v1 Job`.
    pub name: Arc<str>,
    /// The number of concurrent pods: `min(parallelism, completions)`.
    pub count: u32,
    /// The request of one pod.
    pub request: Resources,
}

/// When a job is complete, by the rules of `batch/v1 Job`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Completion {
    /// Pods at a time.
    pub parallelism: u32,
    /// Successes needed; absent: any success completes the job (a work queue).
    pub completions: Option<u32>,
    /// Whether each completion has an index of its own.
    pub indexed: bool,
}

impl Completion {
    /// How many pods run together as a gang, each with a rank of its own: those of an Indexed job that starts all at once.
    pub fn gang(&self) -> Option<u32> {
        self.completions.filter(|all| self.indexed && *all == self.parallelism && *all > 0)
    }
}

impl JobSpec {
    /// Whether the job waits for a spec change: it is suspended, managed by another controller, or needs completions
    /// but has parallelism 0.
    pub fn is_held(&self) -> bool {
        let is_left_alone = self.rules.managed_by.is_some() && !mutant!(managed_by_ignored);
        self.suspend
            || is_left_alone
            || (self.completion.parallelism == 0 && self.completion.completions != Some(0))
    }

    /// Whether the pods tolerate this taint. Jobs that request devices implicitly tolerate taints named after a device.
    pub fn tolerates(&self, taint: &Taint) -> bool {
        let needs_devices = || self.pod_sets.iter().any(|set| set.request.gpu_milli > 0);
        self.tolerations.iter().any(|toleration| toleration.tolerates(taint))
            || (is_device(&taint.key) && needs_devices())
    }

    /// Expected duration unless `Placement` says otherwise: the active deadline if it is below one hour, else one hour.
    pub fn default_duration(&self) -> DurationMs {
        self.active_deadline.filter(|d| *d < DurationMs::HOUR).unwrap_or(DurationMs::HOUR)
    }

    /// The inline options, if the job carries them.
    pub fn inline_placement(&self) -> Option<&PlacementSpec> {
        match &self.placement {
            PlacementChoice::Inline(spec) => Some(spec),
            PlacementChoice::Default | PlacementChoice::Named(_) => None,
        }
    }

    /// Returns the total request of all concurrent pods.
    pub fn total_request(&self) -> Resources {
        self.pod_sets
            .iter()
            .fold(Resources::default(), |sum, set| sum.plus(&set.request.times(u64::from(set.count))))
    }
}

/// The policy an attempt was granted under, kept in the grant so that a later change of the `Placement` cannot shorten
/// or lengthen a deadline that a member already counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GrantPolicy {
    /// The policy for loss of contact with the member.
    pub partition: PartitionPolicy,
    /// Under `Fence`, the time without contact after which the attempt ends.
    pub fence_after: DurationMs,
}
