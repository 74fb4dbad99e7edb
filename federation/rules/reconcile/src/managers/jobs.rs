//! Keeps an admitted Workload and its job in step.

use muster_core::State;
use muster_kubeapi::kinds::dispatch::{self, Stage};
use muster_kubeapi::kinds::{hand_back_after, keep_container_defaults, render};
use muster_model::{Command, DurationMs, Job, JobPhase, Key, Object, Put, TimeMs, annotation, kinds, mutant};
use serde_json::{Value, json};

use super::facts::{EVICTED_BY_MANAGER, Facts};
use super::status;
use crate::writes::{delete, replace, stored_kind};

/// The time for which a job waits for its first place, unless its namespace names one.
pub const HAND_BACK_AFTER: DurationMs = DurationMs::from_secs(15 * 60);
/// The least time between a job's creation and the end of its Workload. Kueue 0.17 copies no status to a job that it has
/// not resumed yet, and never looks again once the Workload is finished.
pub const SHORTEST_RUN: DurationMs = DurationMs::from_secs(5);

/// The next step for an admitted Workload.
pub enum Next {
    Nothing,
    Write(Box<Command>),
    /// The job has waited too long, unless the planner is about to start it.
    HandBack,
}

impl Next {
    fn write(command: Command) -> Next {
        Next::Write(Box::new(command))
    }
}

/// Decides on a Workload that is neither pending nor finished. The error is a refusal to change its job.
pub fn follow(facts: &Facts, object: Option<&Object>, state: &State, now: TimeMs) -> Result<Next, String> {
    let workload = &facts.workload;
    let Some((object, job)) = object.and_then(|object| Some((object, object.job()?))) else {
        return Ok(eviction(facts, now).map_or(Next::Nothing, Next::write));
    };
    if let JobPhase::Finished(end) = &job.phase {
        let is_early = now.since(object.meta.created) < SHORTEST_RUN;
        return Ok(if is_early { Next::Nothing } else { Next::write(status::finish(workload, end, now)) });
    }
    if facts.stage == Stage::Admitted && !facts.has_had_job {
        return Ok(Next::write(status::note_job(workload, object, now)));
    }
    if object.meta.deletion.is_some() {
        return Ok(Next::Nothing);
    }
    if facts.stop_request.is_some() || facts.stage == Stage::Evicted || dispatch::is_handed_back(object) {
        return stop(facts, object, job, state, now);
    }
    if is_overdue(object, job, state, now) {
        return Ok(Next::HandBack);
    }
    let class = job.spec.constraints.queueing.as_ref().and_then(|request| request.workload_class.as_deref());
    let Some(wanted) = facts.class.as_deref().filter(|wanted| Some(*wanted) != class) else {
        return Ok(Next::Nothing);
    };
    let relabelled = edit(object, state, |job| job["metadata"]["labels"][dispatch::CLASS] = json!(wanted))?;
    Ok(Next::write(Command::Put(Box::new(relabelled))))
}

/// Stops the job, and reports the eviction only after its pods have ended. The manager waits for that report before it
/// sends the job to another worker, so the job never runs in two places.
fn stop(facts: &Facts, object: &Object, job: &Job, state: &State, now: TimeMs) -> Result<Next, String> {
    if !dispatch::is_handed_back(object) {
        return suspension(object, state).map(Next::write);
    }
    if job.is_live() && !mutant!(evicted_before_pods_end) {
        return Ok(Next::Nothing);
    }
    Ok(eviction(facts, now).map_or(Next::Nothing, Next::write))
}

/// Returns the eviction that is still to be reported for a Workload whose job is stopped or gone.
fn eviction(facts: &Facts, now: TimeMs) -> Option<Command> {
    let workload = &facts.workload;
    if let Some(message) = &facts.stop_request {
        return (!facts.is_evicted_by_manager)
            .then(|| status::evict(workload, EVICTED_BY_MANAGER, message, now));
    }
    let is_unreported = facts.stage == Stage::Admitted && facts.has_had_job;
    is_unreported
        .then(|| status::evict(workload, "JobEnded", "Its job was deleted or given up at the hub", now))
}

/// Whether a job has never had a place, and has waited longer than its namespace allows. One that lost its place to a
/// preemption or a failure stays, because its checkpoints are here. So does a Pod, which its manager would delete.
fn is_overdue(object: &Object, job: &Job, state: &State, now: TimeMs) -> bool {
    let has_had_place = has_started(job) && !mutant!(moved_jobs_are_handed_back);
    if has_had_place || job.is_live() || job.reservation().is_some() || object.key.is(kinds::POD) {
        return false;
    }
    now.since(object.meta.created) >= patience(&object.key, state)
}

pub fn has_started(job: &Job) -> bool {
    job.attempts > 0 || job.spread.is_some() || job.is_finished()
}

fn patience(job: &Key, state: &State) -> DurationMs {
    let namespace = state.get(&Key::namespace(&job.namespace));
    namespace.and_then(|namespace| hand_back_after(namespace)).unwrap_or(HAND_BACK_AFTER)
}

/// Returns the commands that give a waiting job back, in their order. The suspension fails if the job has started since
/// this state, and the eviction is then not proposed.
pub fn hand_back(
    workload: &Object,
    job: &Object,
    reason: &str,
    state: &State,
    now: TimeMs,
) -> Result<Vec<Command>, String> {
    let message = format!("Its job did not start within {}: {reason}", patience(&job.key, state).short());
    Ok(vec![suspension(job, state)?, status::evict(workload, "WaitedTooLong", &message, now)])
}

/// A Pod cannot be suspended, so it is deleted, as Kueue does.
fn suspension(object: &Object, state: &State) -> Result<Command, String> {
    if object.key.is(kinds::POD) {
        return Ok(delete(object));
    }
    let resource = &stored_kind(&object.key).resource;
    let put = edit(object, state, |job| dispatch::hand_back(resource, job))?;
    Ok(Command::Put(Box::new(put)))
}

/// Gives a LeaderWorkerSet one group for each admitted Workload. `None` if it has them.
pub fn resize(set: &Object, groups: u64, state: &State) -> Option<Result<Command, String>> {
    if render::body(set)["spec"]["replicas"] == groups || set.meta.deletion.is_some() {
        return None;
    }
    let put = edit(set, state, |set| set["spec"]["replicas"] = json!(groups));
    Some(put.map(|put| Command::Put(Box::new(put))))
}

/// Frees a finished job from its manager, which has asked to delete it. Its logs and outputs stay until its TTL ends.
///
/// # Errors
/// Admission's first refusal.
pub fn leave(object: &Object, state: &State) -> Result<Put, String> {
    edit(object, state, |job| {
        job["metadata"]["ownerReferences"] = json!([]);
        job["metadata"]["annotations"][annotation::LEFT_BY_MANAGER] = json!(object.meta.uid.to_string());
    })
}

fn edit(object: &Object, state: &State, change: impl FnOnce(&mut Value)) -> Result<Put, String> {
    let kind = stored_kind(&object.key);
    let mut job = render::value(kind, object);
    change(&mut job);
    keep_container_defaults(&kind.resource, &mut job, object);
    replace(object, job, state)
}
