//! Explains the state of a stored job, for `muster why` and the console.

mod checkpoints;
mod dependencies;
mod evidence;
mod failure;
pub mod origin;
pub(crate) mod progress;

use muster_api::jobs::{self, ClusterReason, Explanation, PodProblem};
use muster_api::words;
use muster_core::State;
use muster_kubeapi::kinds::quantity::bytes_text;
use muster_kubeapi::manifests::indexes::Indexes;
use muster_model::{AttemptState, Job, JobPhase, Key, Object};
use muster_model::{FleetUse, MemberName, TimeMs};
use muster_placement::{Hold, PlacementReport, Verdict};
use muster_proto::federation::PodMirror;
use muster_reconcile::provenance::head_of;

use crate::gpu_use::finding;
use crate::{Viewer, game_days, prices, queues, silence};

/// The members' reports on a job, which only the leader has.
pub struct Observed<'a> {
    pub pods: Vec<(&'a MemberName, &'a PodMirror)>,
    pub gpu_use: &'a FleetUse,
    /// Whether the user may read the job's logs.
    pub shows_logs: bool,
    pub now: TimeMs,
}

/// Whether [`explain`] needs the planner's report on a job.
pub fn needs_report(state: &State, object: &Object, job: &Job) -> bool {
    is_spreading(job) || (waits(job) && silence::about_job(state, object, TimeMs(0)).is_none())
}

/// Explains a job. `planned` has the planner's report and the job's position in the queue, if it [`needs_report`].
pub fn explain(
    state: &State,
    object: &Object,
    observed: &Observed<'_>,
    planned: Option<(&PlacementReport, Option<u64>)>,
    viewer: &Viewer,
) -> Option<Explanation> {
    let job = object.job()?;
    let mut answer = stored_facts(state, object, job, observed, viewer);
    if let Some((report, _)) = planned.filter(|_| is_spreading(job)) {
        if let Some(queue) =
            report.queue.as_ref().filter(|_| job.wanted_shares() > 0 && job.reservation().is_none())
        {
            answer.queue = Some(queues::standing(queue));
        }
        answer.limit = report.split.as_ref().and_then(|split| split.limit.as_ref()).map(ToString::to_string);
    }
    if let Some(silence) = silence::about_job(state, object, observed.now) {
        if state.attempts_of(object).any(|(_, attempt)| state.silence_of(attempt).is_none()) {
            answer.warning = Some(silence);
        } else {
            answer.phase = words::JobPhase::Unknown;
            answer.summary = silence;
            answer.pods.clear();
        }
    } else if let Some((report, position)) = planned.filter(|_| waits(job)) {
        add_wait(&mut answer, report, position);
        answer.smallest_fix = crate::plan::smallest_fix(state, report, &object.document);
    }
    Some(answer)
}

fn is_spreading(job: &Job) -> bool {
    job.phase == JobPhase::Active && job.spread.as_ref().is_some_and(|spread| spread.result.is_none())
}

fn is_failed_gang(job: &Job) -> bool {
    let has_ranks = job.spec.completion.gang().is_some_and(|ranks| ranks > 1) && job.spread.is_none();
    phase(job) == words::JobPhase::Failed && (has_ranks || job.spec.rules.child_jobs.is_some())
}

fn waits(job: &Job) -> bool {
    job.phase == JobPhase::Queued && job.reservation().is_none()
}

/// Explains a job as far as that needs no question to the planner.
fn stored_facts(
    state: &State,
    object: &Object,
    job: &Job,
    observed: &Observed<'_>,
    viewer: &Viewer,
) -> Explanation {
    let now = observed.now;
    let key = &object.key;
    let attempt = state.main_attempt(object).map(|attempt| jobs::Attempt {
        cluster: attempt.assignment.member.to_string(),
        epoch: attempt.epoch.0.to_string(),
    });
    let pods = problems(job, &observed.pods);
    Explanation {
        job: format!("{}/{}", key.namespace, key.name),
        kind: key.work().unwrap_or_default().1.to_owned(),
        phase: phase(job),
        summary: data_on_its_way(state, object)
            .or_else(|| dependencies::summary(state, object))
            .unwrap_or_else(|| summary(object, job, &pods)),
        attempt,
        pods,
        cost: progress::cost(state, object, now).to_string(),
        clusters: progress::clusters(job, now),
        queue: queues::stored_standing(state, object, viewer),
        evicted: object.workload().and_then(|workload| Some(workload.evicted.as_ref()?.message.to_string())),
        warning: muster_model::MissingOutputs::message(&job.missing_outputs)
            .or_else(|| evidence::crash_loop(&observed.pods))
            .or_else(|| prices::cap_warning(state, key)),
        game_day: game_days::reports::about_job(state, object),
        idle: finding::about(key, job, observed.gpu_use, now),
        checkpoints: checkpoints::status(job, now),
        hardware_faults: Some(job.fault_counts().hardware).filter(|count| *count > 0),
        last_hang: last_hang(job, observed.shows_logs),
        first_failure: if is_failed_gang(job) { evidence::first_failure(&observed.pods) } else { None },
        origin: origin::of_job(state, object),
        ..Explanation::default()
    }
}

fn last_hang(job: &Job, shows_logs: bool) -> Option<jobs::Hang> {
    let hang = job.faults.as_ref()?.last_hang.as_ref()?;
    let pods = hang.ranks.iter().map(|rank| jobs::HungPod {
        name: rank.pod.to_string(),
        node: rank.node.to_string(),
        gpu_percent: rank.gpu_percent,
        last_lines: shows_logs.then(|| rank.last_lines.to_string()),
    });
    Some(jobs::Hang { time: hang.at.to_string(), count: job.fault_counts().hangs, pods: pods.collect() })
}

/// Adds the planner's reasons to the answer about a queued job.
fn add_wait(answer: &mut Explanation, report: &PlacementReport, position: Option<u64>) {
    for (cluster, reason) in report.reasons() {
        answer.reasons.push(ClusterReason { cluster: cluster.to_string(), reason: reason.to_string() });
    }
    answer.summary = report.summary();
    answer.queue = report.queue.as_ref().map(queues::standing);
    // An unplaceable job gets no queue position.
    if report.verdict != Verdict::Never {
        answer.position = position;
    }
}

/// Returns the reasons why a job's pods wait or failed; empty once the job has completed.
fn problems(job: &Job, pods: &[(&MemberName, &PodMirror)]) -> Vec<PodProblem> {
    if matches!(&job.phase, JobPhase::Finished(finish) if finish.failure.is_none()) {
        return Vec::new();
    }
    let lines = evidence::lines(pods.iter().copied());
    let problem = |line: evidence::PodFinding| PodProblem {
        cluster: line.member.to_string(),
        layer: line.layer.word().to_owned(),
        evidence: line.evidence,
        pod: line.pod,
        pods: line.pods,
    };
    lines.into_iter().map(problem).collect()
}

fn phase(job: &Job) -> words::JobPhase {
    match (&job.phase, job.attempt.as_ref().map(|attempt| attempt.state)) {
        (JobPhase::Suspended, None) if job.is_live() => words::JobPhase::Stopping,
        (JobPhase::Suspended, None) if job.spec.rules.managed_by.is_some() => words::JobPhase::External,
        (JobPhase::Suspended, None) if job.spec.only_waits() => words::JobPhase::Waiting,
        (JobPhase::Suspended, None) => words::JobPhase::Suspended,
        (JobPhase::Queued, None) => words::JobPhase::Queued,
        (JobPhase::Reserved(_), None) => words::JobPhase::Reserved,
        (JobPhase::Finished(finish), _) if finish.failure.is_some() => words::JobPhase::Failed,
        (JobPhase::Finished(_), _) => words::JobPhase::Complete,
        (_, Some(AttemptState::Granted | AttemptState::Accepted)) => words::JobPhase::Granted,
        (_, Some(AttemptState::Running { .. })) => words::JobPhase::Running,
        (_, Some(AttemptState::Stopping { .. })) => words::JobPhase::Stopping,
        (JobPhase::Active, None) => words::JobPhase::Running,
    }
}

/// Describes the first dataset transfer that a placed job is waiting for.
fn data_on_its_way(state: &State, job: &Object) -> Option<String> {
    let attempt = state.main_attempt(job).filter(|attempt| attempt.state.is_to_begin())?;
    let member = &attempt.assignment.member;
    attempt.assignment.data.iter().find_map(|need| {
        let key = Key::transfer(&job.key.namespace, &need.data.dataset, member.as_str());
        let transfer = state.get(&key)?.transfer().filter(|one| one.is_open() && one.data == need.data)?;
        Some(format!(
            "starts on {member} when dataset {} {} is there: {} of {} still to come from {}",
            need.data.dataset,
            need.data.version,
            bytes_text(transfer.progress.missing_bytes),
            bytes_text(transfer.bytes),
            transfer.origin()
        ))
    })
}

/// Summarizes a job that is not waiting for placement.
fn summary(object: &Object, job: &Job, pods: &[PodProblem]) -> String {
    let attempt = job.attempt.as_ref();
    match (&job.phase, attempt) {
        (JobPhase::Finished(finish), _) => match &finish.failure {
            // The innermost layer comes last. Pods that were evicted or lost earlier are rarely the cause.
            Some(reason) => {
                failure::summary(job, &Indexes::of(&head_of(object)), reason, finish.at, pods.last())
            }
            None => format!("completed at {}", finish.at),
        },
        (_, Some(attempt)) => {
            let place = &attempt.assignment;
            match attempt.state {
                AttemptState::Granted | AttemptState::Accepted => {
                    let reason = attempt.waiting.as_ref().map_or(&place.because, |waiting| &waiting.message);
                    format!("starts on {}: {reason}", place.member)
                }
                AttemptState::Running { .. } if attempt.freed.is_some() => {
                    format!(
                        "its program has succeeded and its GPUs are free; {} is storing its files",
                        place.member
                    )
                }
                AttemptState::Running { since } => {
                    format!("runs on {} since {since}: {}", place.member, place.because)
                }
                AttemptState::Stopping { since, .. } => {
                    let next = job
                        .reservation()
                        .map(|next| format!("; then it starts on {}", next.assignment.member));
                    format!("is being stopped on {} since {since}{}", place.member, next.unwrap_or_default())
                }
            }
        }
        (JobPhase::Reserved(reservation), None) => {
            format!(
                "has a place on {} once the attempts in the way have ended",
                reservation.assignment.member
            )
        }
        (JobPhase::Suspended, None) => Hold::of(&job.spec).map(|hold| hold.to_string()).unwrap_or_default(),
        (JobPhase::Active, None) => progress::summary(job),
        (JobPhase::Queued, None) => "is about to be placed".to_owned(),
    }
}
