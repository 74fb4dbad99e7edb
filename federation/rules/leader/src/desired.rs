//! A member's desired attempts: derived from the state and compared with those already sent.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    Attempt, AttemptState, CHECK_NAMESPACE, DesiredAttempt, DurationMs, Epoch, FaultCounts, Job, JobSpec,
    Key, Object, PodClaim, PodCounts, StopCause, StopReason, TimeMs, kinds,
};

/// The attempts already sent to a session.
#[derive(Clone, Debug, Default)]
pub struct SentAttempts(BTreeMap<Epoch, SentAttempt>);

/// The mutable fields of an attempt, as last sent.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SentAttempt {
    spec: Arc<JobSpec>,
    body: Arc<str>,
    claims: Vec<PodClaim>,
    quarantined: Vec<u32>,
    stop: Option<StopReason>,
    is_overdue: bool,
    is_stopped_by_queue: bool,
    grace: DurationMs,
}

impl SentAttempts {
    /// Returns the desired attempt if it is new or changed. `is_overdue`: the drain deadline has passed, so evictions
    /// may not be delayed.
    pub fn tell(&mut self, object: &Object, is_overdue: bool, now: TimeMs) -> Option<Arc<DesiredAttempt>> {
        let job = object.job()?;
        let attempt = job.attempt.as_deref()?;
        let new = SentAttempt {
            spec: Arc::clone(&job.spec),
            body: Arc::clone(&object.document.body),
            claims: attempt.assignment.claims.clone(),
            quarantined: attempt.quarantined.clone(),
            stop: stop_of(attempt),
            is_overdue: is_overdue && stop_of(attempt) == Some(StopReason::Evicted),
            is_stopped_by_queue: is_stopped_by_queue(object, job),
            grace: grace_of(object, job),
        };
        if self.0.get(&attempt.epoch) == Some(&new) {
            return None;
        }
        let is_overdue = new.is_overdue;
        self.0.insert(attempt.epoch, new);
        Some(Arc::new(DesiredAttempt { is_overdue, ..desired(object, job, attempt, now) }))
    }

    /// Forgets a finished attempt. Returns whether the member must be notified.
    pub fn forget(&mut self, epoch: Epoch) -> bool {
        self.0.remove(&epoch).is_some()
    }
}

/// Builds the attempt to send to the member. Counts from earlier attempts are exact until the member's first report;
/// after that it uses its own.
fn desired(object: &Object, job: &Job, attempt: &Attempt, now: TimeMs) -> DesiredAttempt {
    let (key, mut spec) = (object.job_key(), Arc::clone(&job.spec));
    // A gang of variable size is an ordinary gang to its member.
    if let Some(size) = spec.size_in(&attempt.assignment) {
        spec = Arc::new(spec.sized(size));
    }
    for toleration in job.charge().into_iter().flat_map(|charge| &charge.tolerations) {
        Arc::make_mut(&mut spec).tolerations.push(toleration.clone());
    }
    let left = |deadline: DurationMs| {
        let active = job.start_time.map_or(DurationMs(0), |start| now.since(start));
        DurationMs(deadline.0.saturating_sub(active.0))
    };
    DesiredAttempt {
        job: key.clone(),
        uid: object.meta.uid,
        epoch: attempt.epoch,
        spec,
        body: body_of(object, &key).into(),
        claims: attempt.assignment.claims.clone(),
        quarantined: attempt.quarantined.clone(),
        gpu_model: attempt.assignment.gpu_model.clone(),
        requests: attempt.granted_requests().to_vec(),
        policy: attempt.assignment.policy,
        stop: stop_of(attempt),
        is_overdue: false,
        is_stopped_by_queue: is_stopped_by_queue(object, job),
        grace: grace_of(object, job),
        before: PodCounts { active: 0, ready: 0, terminating: 0, ..job.pods },
        completed_indexes: Arc::clone(&job.completed_indexes),
        index_failures: job.index_failures.clone(),
        children: job.children.clone(),
        faults: faults_of(&key, job),
        active_deadline_left: job.spec.active_deadline.map(left),
        checkpoint: attempt.checkpoint.clone(),
        data: attempt.assignment.data.iter().map(|need| need.data.clone()).collect(),
        direct_data: attempt.assignment.data.iter().filter_map(muster_model::DataNeed::direct).collect(),
    }
}

/// Returns the job's document for the member. A Pod is sent as the template of a Job, so that members need not know the kind.
fn body_of(object: &Object, job: &Key) -> String {
    let uid = object.job_uid().to_string();
    let body = object.document.body_text(&job.name, &uid);
    if !job.is(kinds::POD) {
        return body;
    }
    let metadata = object.document.metadata_text(&job.name, &uid);
    format!(r#""spec":{{"template":{{"metadata":{{{metadata}}},{body}}}}}"#)
}

/// A Pod never starts again, and a health check must fail on broken hardware, so neither has a free fault left.
fn faults_of(key: &Key, job: &Job) -> FaultCounts {
    if key.is(kinds::POD) || *key.namespace == *CHECK_NAMESPACE {
        return FaultCounts {
            hardware: FaultCounts::FREE_HARDWARE_FAULTS,
            hangs: FaultCounts::FATAL_HANG - 1,
        };
    }
    job.fault_counts()
}

fn stop_of(attempt: &Attempt) -> Option<StopReason> {
    match attempt.state {
        AttemptState::Granted | AttemptState::Accepted | AttemptState::Running { .. } => None,
        AttemptState::Stopping { reason, .. } => Some(reason),
    }
}

/// A Pod that a user created is never excused, because its failure rule keeps it from running twice.
fn is_stopped_by_queue(object: &Object, job: &Job) -> bool {
    job.stop_cause() == Some(StopCause::Preempted) && !object.key.is(kinds::POD)
}

/// Returns the deletion's grace period if the job is being deleted, else the spec's.
fn grace_of(object: &Object, job: &Job) -> DurationMs {
    object.meta.deletion.map_or(job.spec.grace, |deletion| DurationMs(deletion.grace_s.saturating_mul(1000)))
}
