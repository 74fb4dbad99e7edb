//! The columns of the table of jobs. Filters, orders and rows read them here, so that the three agree.

use std::cell::RefCell;
use std::collections::BTreeMap;

use muster_api::job_table::JobRow;
use muster_api::words::JobState;
use muster_core::{Bill, GpuStates, State};
use muster_kubeapi::kinds::job_state;
use muster_model::{DurationMs, FleetUse, Job, JobPhase, Key, MicroUsd, Object, PendingReason, TimeMs};

use crate::counts::{gpus, job_ref};

/// The words of [`state_of`], the most active first.
pub const STATES: [&str; 12] = JobState::KNOWN;

/// Reads the columns that need more than the job.
pub struct Columns<'a> {
    state: &'a State,
    fleet: &'a FleetUse,
    pub(super) now: TimeMs,
    /// The ClusterQueues found so far, by namespace and LocalQueue.
    queues: RefCell<BTreeMap<(&'a str, &'a str), &'a str>>,
}

impl<'a> Columns<'a> {
    pub fn new(state: &'a State, fleet: &'a FleetUse, now: TimeMs) -> Columns<'a> {
        Columns { state, fleet, now, queues: RefCell::default() }
    }

    pub fn row(&self, object: &'a Object) -> Option<JobRow> {
        let job = object.job()?;
        let name = job_ref(&object.key);
        let finished = if let JobPhase::Finished(finish) = &job.phase { Some(finish.at) } else { None };
        Some(JobRow {
            id: format!("{}/{}/{}", name.kind, name.namespace, name.name),
            job: name,
            state: state_of(object, job).into(),
            reason: reason(job).to_owned(),
            user: user(object).to_owned(),
            queue: self.queue(object).to_owned(),
            priority: job.priority,
            clusters: clusters(job).map(str::to_owned).collect(),
            gpus: gpus(job.spec.total_request().gpu_milli),
            use_percent: self.gpu_states(object).percent(),
            idle_due_at: job.idle_warning().map(|warning| warning.due.to_string()),
            succeeded: job.pods.succeeded,
            completions: job.spec.completion.completions,
            hourly: self.hourly(object).to_string(),
            cost: self.cost(object).to_string(),
            created_at: object.meta.created.to_string(),
            started_at: job.start_time.map(|time| time.to_string()),
            finished_at: finished.map(|time| time.to_string()),
        })
    }

    /// Returns the ClusterQueue that admitted the job, or else the one behind its LocalQueue.
    pub fn queue(&self, object: &'a Object) -> &'a str {
        if let Some(charge) = object.job().and_then(Job::charge) {
            return &charge.cluster_queue;
        }
        let Some(workload) = object.workload() else { return "" };
        let state = self.state;
        let behind = || -> &'a str {
            let local = Key::local_queue(&object.key.namespace, &workload.queue);
            state.quotas().queue_behind(&local).map_or("", |queue| &**queue.name)
        };
        let mut queues = self.queues.borrow_mut();
        let found: &mut &'a str =
            queues.entry((&*object.key.namespace, &*workload.queue)).or_insert_with(behind);
        found
    }

    pub fn gpu_states(&self, object: &Object) -> GpuStates {
        let mut states = GpuStates::default();
        for (_, attempt) in self.state.attempts_of(object) {
            states += GpuStates::of(attempt, self.fleet);
        }
        states
    }

    pub fn hourly(&self, object: &Object) -> MicroUsd {
        self.state.attempts_of(object).map(|(_, attempt)| attempt.hourly()).sum()
    }

    /// Returns the cost so far, as `muster why` shows it.
    pub fn cost(&self, object: &Object) -> MicroUsd {
        // Most jobs of a large table have never run, and need no search for Runs.
        if object.job().is_none_or(|job| !has_run(job)) {
            return MicroUsd(0);
        }
        let open = self.state.attempts_of(object).map(|(_, attempt)| Bill::of(attempt, self.now).total());
        open.sum::<MicroUsd>() + self.state.booked_cost(object)
    }
}

/// Returns the state that kubectl shows. A deactivated job counts as suspended, because it does not wait for its turn.
pub fn state_of(object: &Object, job: &Job) -> &'static str {
    match job_state(object, job) {
        "Queued" if is_deactivated(job) => "Suspended",
        state => state,
    }
}

/// Returns the time from a job's start to its end, or to now. It uses whole seconds, as the times of a row do.
pub fn duration(job: &Job, now: TimeMs) -> DurationMs {
    let end = if let JobPhase::Finished(finish) = &job.phase { finish.at } else { now };
    let start = job.start_time.unwrap_or(end);
    DurationMs::from_secs((end.0 / 1000).saturating_sub(start.0 / 1000))
}

pub fn is_deactivated(job: &Job) -> bool {
    job.workload.as_ref().is_some_and(|workload| workload.deactivated.is_some())
}

/// Whether a job may have Runs.
pub fn has_run(job: &Job) -> bool {
    job.attempts > 0 || job.spread.is_some() || job.is_live()
}

/// Whether a job has failed, lacks outputs, is idle, or cannot start.
pub fn has_trouble(job: &Job) -> bool {
    if !job.missing_outputs.is_empty() {
        return true;
    }
    if let JobPhase::Finished(finish) = &job.phase {
        return finish.failure.is_some();
    }
    let has_waiting_pods = job.attempt.as_ref().is_some_and(|attempt| attempt.waiting.is_some());
    has_waiting_pods || job.idle_warning().is_some() || lasting_obstacle(job).is_some()
}

/// Returns why a job waits, if only a change of its spec or of its queue can help.
pub fn lasting_obstacle(job: &Job) -> Option<&str> {
    let pending = job.workload.as_ref()?.pending.as_ref()?;
    let is_lasting = matches!(
        pending.reason,
        PendingReason::ExceedsMaxQuota | PendingReason::NoMatchingFlavor | PendingReason::Misconfigured
    );
    is_lasting.then_some(&*pending.message)
}

pub fn user(object: &Object) -> &str {
    object.meta.creator.0.as_ref().map_or("", |user| user.as_str())
}

/// Returns the members on which a job runs, has a place, or last ran.
pub fn clusters(job: &Job) -> impl Iterator<Item = &str> {
    let whole = match (&job.attempt, &job.phase) {
        _ if job.spread.is_some() => "",
        (Some(attempt), _) => attempt.assignment.member.as_str(),
        (None, JobPhase::Reserved(reservation)) => reservation.assignment.member.as_str(),
        (None, JobPhase::Finished(finish)) => finish.member.as_str(),
        (None, _) => "",
    };
    let spread = job.spread.iter().flat_map(|spread| spread.shown_members());
    spread.map(|shares| shares.member.as_str()).chain((!whole.is_empty()).then_some(whole))
}

/// Returns one word. Messages stay out of the table, because they can name other teams' jobs.
pub fn reason(job: &Job) -> &str {
    if let JobPhase::Finished(finish) = &job.phase {
        return finish.failure.as_ref().map_or("", |failure| &*failure.reason);
    }
    if let Some(attempt) = &job.attempt {
        let waiting = attempt.waiting.as_ref().map(|waiting| &*waiting.reason);
        return attempt
            .silence
            .as_ref()
            .map(|silence| silence.cause.reason())
            .or(waiting)
            .unwrap_or_default();
    }
    if job.idle.as_ref().is_some_and(|idle| idle.is_suspended) {
        return "Idle";
    }
    if is_deactivated(job) {
        return "Deactivated";
    }
    let pending = job.workload.as_ref().and_then(|workload| workload.pending.as_ref());
    pending.map_or("", |pending| pending.reason.word())
}
