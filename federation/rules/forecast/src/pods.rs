//! Models a job's pods, and the reports that a member would send about them.

use std::sync::Arc;

use muster_core::State;
use muster_model::{
    AttemptOutcome, AttemptReport, Command, Completion, DurationMs, IndexSet, JobSpec, Object, PodCounts,
    PodSet, ReportedState, Resources,
};

/// Returns a job whose pods start together and divide `total` among them. Several pods get whole GPUs.
pub fn gang(pods: u32, total: Resources) -> JobSpec {
    let count = pods.max(1);
    let parts = u64::from(count);
    let request = Resources {
        gpu_milli: if count == 1 { total.gpu_milli } else { total.gpu_milli.div_ceil(parts * 1000) * 1000 },
        cpu_milli: total.cpu_milli / parts,
        memory_bytes: total.memory_bytes / parts,
    };
    JobSpec {
        pod_sets: vec![PodSet { name: "main".into(), count, request }],
        completion: Completion { parallelism: count, completions: Some(count), indexed: false },
        ..JobSpec::default()
    }
}

/// Returns how many pods run one after the other when a job has its full parallelism.
pub fn waves(spec: &JobSpec) -> u64 {
    let Completion { parallelism, completions, .. } = spec.completion;
    completions.unwrap_or(1).div_ceil(parallelism.max(1)).max(1).into()
}

/// Returns the run time that the checkpoints of a job's ended attempts hold, as far as the state tells.
pub(crate) fn saved_work(state: &State, object: &Object) -> DurationMs {
    let Some(job) = object.job().filter(|job| job.spread.is_none()) else { return DurationMs(0) };
    let in_queue = || Some(state.checkpoint_of(object)?.saved(job.workload.as_ref()?.run_time));
    job.saved_work.or_else(in_queue).unwrap_or_default()
}

/// Returns the report that a member would send on the attempt of a job or share.
pub(crate) fn report(holder: &Object, state: ReportedState) -> Option<Command> {
    let job = holder.job()?;
    let attempt = holder.attempt()?;
    let claimed = attempt.assignment.claims.iter().map(|claim| claim.pods).sum();
    let mut pods = PodCounts { active: 0, ready: 0, ..job.pods };
    let mut completed_indexes = Arc::clone(&job.completed_indexes);
    match state {
        ReportedState::Running { .. } => pods = PodCounts { active: claimed, ready: claimed, ..pods },
        ReportedState::Ended { outcome: AttemptOutcome::Succeeded, .. } => {
            pods.succeeded = job.spec.completion.completions.unwrap_or(claimed);
            if job.spec.completion.indexed {
                completed_indexes = IndexSet::all(pods.succeeded).to_string().into();
            }
        }
        ReportedState::Ended { .. } | ReportedState::Accepted => {}
    }
    let report = AttemptReport {
        job: holder.job_key(),
        uid: holder.meta.uid,
        epoch: attempt.epoch,
        state,
        pods,
        completed_indexes,
        index_failures: job.index_failures.clone(),
        children: job.children.clone(),
        waiting: None,
        closed: Vec::new(),
        gpu_use: None,
        faults: None,
        freed_at: None,
    };
    let member = attempt.assignment.member.clone();
    Some(Command::ReportAttempts { member, incarnation: attempt.incarnation.clone()?, reports: vec![report] })
}
