//! S9 for single jobs: an attempt stays in its queue, obeys its stops, and is charged for exactly the pods that it can still run.

use muster_core::State;
use muster_model::{Assignment, Command, Completion, Job, Key, Object, Spec, StopPolicy};

use crate::invariants::{JobChange, Violation, note};

/// Returns how many pods a whole Job in a queue can still run at a time, and at least one. `None` for other jobs.
pub(in crate::invariants) fn runnable_pods(job: &Job) -> Option<u32> {
    let rules = &job.spec.rules;
    if job.workload.is_none() || rules.child_jobs.is_some() || rules.gang_restart || rules.share_of.is_some()
    {
        return None;
    }
    let Completion { parallelism, completions, .. } = job.spec.completion;
    let left = match completions {
        Some(_) => job.unfinished().len(),
        None if job.pods.succeeded > 0 => 0,
        None => parallelism,
    };
    Some(left.min(parallelism).max(1))
}

/// Returns the thousandths of GPUs in an assignment's charge, if it has GPUs.
pub(super) fn charged_gpus(assignment: &Assignment) -> Option<u64> {
    let gpus = assignment.charge.as_ref()?.amounts().filter(|amount| amount.resource.ends_with("/gpu"));
    gpus.map(|amount| amount.units).reduce(|sum, units| sum + units)
}

/// Checks that a running job is charged for all pods that it may start, and after a report for no others than those and the live ones.
pub(super) fn check_charge(
    command: &Command,
    change: JobChange<'_>,
    state: &State,
    found: &mut Vec<Violation>,
) {
    // An entry may change a job several times, and only its last version counts.
    let Some(job) = state.get(change.key).map(|object| &**object).and_then(Object::job) else { return };
    let Some(attempt) = job.attempt.as_ref().filter(|attempt| !attempt.is_stopping()) else { return };
    let Some((runnable, charged)) = runnable_pods(job).zip(charged_gpus(&attempt.assignment)) else { return };
    let gpus = |pods: u32| {
        u64::from(pods.min(attempt.assignment.pods_of(0))) * attempt.assignment.requests[0].gpu_milli
    };
    if charged < gpus(runnable) {
        note(found, "S9", format!("{} may run {runnable} pods, and holds {charged} milli-GPUs", change.key));
    }
    let is_reported = matches!(command, Command::ReportAttempts { .. })
        && attempt.state.started().is_some()
        && change.old_job().map(|old| old.pods) != change.new_job().map(|new| new.pods);
    let pods = runnable.max(job.pods.active + job.pods.terminating);
    if is_reported && charged != gpus(pods) {
        note(
            found,
            "S9",
            format!("{} needs quota for {pods} pods, and holds {charged} milli-GPUs", change.key),
        );
    }
}

/// Checks that a job with live attempts keeps its queue. They would otherwise escape its limits and its stops.
pub(super) fn check_queue(change: JobChange<'_>, found: &mut Vec<Violation>) {
    let Some((old, new)) = change.old_job().zip(change.new_job()) else { return };
    let [from, to] = [old, new].map(|job| job.workload.as_ref().map(|workload| &workload.queue));
    if old.is_live() && from != to {
        note(found, "S9", format!("{} went from queue {from:?} to {to:?} while it ran", change.key));
    }
}

/// Checks after a change of a queue or a Workload that all attempts of drained and deactivated jobs are being stopped.
pub(super) fn check_drains(command: &Command, state: &State, found: &mut Vec<Violation>) {
    let changes_queue = matches!(command, Command::Put(put) if matches!(put.spec, Spec::Quota(_)));
    if !changes_queue && !matches!(command, Command::SetActive(_)) {
        return;
    }
    for job in state.live_jobs() {
        let runs_on = state.attempts_of(job).any(|(_, attempt)| !attempt.is_stopping());
        if runs_on && stop_of(state, job) == StopPolicy::HoldAndDrain {
            note(
                found,
                "S9",
                format!("{} runs on, although it is deactivated or its queue is drained", job.key),
            );
        }
    }
}

/// Returns the strictest stop that applies to a job or share. A deactivation acts like a drain.
pub(super) fn stop_of(state: &State, holder: &Object) -> StopPolicy {
    let Some(workload) = state.get(&holder.job_key()).and_then(|job| job.workload()) else {
        return StopPolicy::None;
    };
    let key = Key::local_queue(&holder.key.namespace, &workload.queue);
    let stops = [
        state.quotas().local_queue(&key).map(|queue| queue.stop),
        state.quotas().queue_behind(&key).map(|queue| queue.spec.stop),
        workload.deactivated.as_ref().map(|_| StopPolicy::HoldAndDrain),
    ];
    let strictest =
        [StopPolicy::HoldAndDrain, StopPolicy::Hold].into_iter().find(|stop| stops.contains(&Some(*stop)));
    strictest.unwrap_or(StopPolicy::None)
}
