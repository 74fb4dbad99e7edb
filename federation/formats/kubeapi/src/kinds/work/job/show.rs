//! Renders a job's `status` as Kubernetes' job controller does, plus Muster's placement conditions.

use std::borrow::Cow;

use muster_model::{Finish, Job, JobPhase, MemberShares, MissingOutputs, Object, TimeMs};

use crate::kinds::fields::json::Fields;
use crate::kinds::kueue::dispatch;
use crate::kinds::kueue::workload::pending;
use crate::kinds::stored::kind::Live;
use crate::kinds::stored::render::{Condition, condition, show_field};

/// Muster's condition for whether the job has been placed.
const PLACED: &str = "Placed";
/// This condition is only shown while it is false for a reason that will not resolve itself.
const PODS_READY: &str = "PodsReady";
/// The conditions of a completed job.
const COMPLETE: [&str; 2] = ["SuccessCriteriaMet", "Complete"];

/// Appends the job's `status` field.
pub(super) fn show(object: &Object, _: &Live<'_>, out: &mut String) {
    let mut fields = Fields::open(show_field(out, "status"));
    let Some(job) = object.job() else { return fields.close() };
    fields.list("conditions", conditions(object, job), |out, one| one.push(out));
    if let Some(start) = dispatch::start_time(object, job) {
        fields.time("startTime", start);
    }
    if let JobPhase::Finished(finish) = &job.phase
        && finish.failure.is_none()
    {
        fields.time("completionTime", finish.at);
    }
    let pods = &job.pods;
    for (name, count) in [("active", pods.active), ("succeeded", pods.succeeded), ("failed", pods.failed)] {
        if count > 0 {
            fields.literal(name, &count);
        }
    }
    fields.literal("terminating", &pods.terminating);
    fields.filled("completedIndexes", &job.completed().to_string());
    if job.spec.rules.backoff_limit_per_index.is_some() {
        fields.text("failedIndexes", &job.index_failures.failed);
    }
    fields.literal("uncountedTerminatedPods", &"{}");
    fields.literal("ready", &pods.ready);
    fields.close();
}

/// A condition with a borrowed or owned message.
pub(crate) struct Told<'a> {
    pub(crate) kind: &'static str,
    pub(crate) holds: bool,
    pub(crate) since: TimeMs,
    pub(crate) reason: &'a str,
    pub(crate) message: Cow<'a, str>,
}

impl<'a> Told<'a> {
    /// Creates a condition with status `True`.
    pub(crate) fn holding(kind: &'static str, since: TimeMs, reason: &'a str, message: String) -> Told<'a> {
        Told { kind, holds: true, since, reason, message: message.into() }
    }

    /// Appends the condition as JSON.
    pub(crate) fn push(&self, out: &mut String) {
        let status = if self.holds { "True" } else { "False" };
        let told = Condition {
            kind: self.kind,
            status,
            since: self.since,
            reason: self.reason,
            message: &self.message,
        };
        condition(out, &told);
    }
}

fn conditions<'a>(object: &'a Object, job: &'a Job) -> Vec<Told<'a>> {
    match &job.phase {
        JobPhase::Finished(finish) => {
            let after = (!finish.member.as_str().is_empty()).then(|| standing(object, job));
            finished(job, finish).into_iter().chain(after.into_iter().flatten()).collect()
        }
        JobPhase::Suspended if job.spec.suspend => [suspended(object, job)]
            .into_iter()
            .chain(out_of_contact(object, job))
            .chain(missing_outputs(job))
            .collect(),
        JobPhase::Suspended | JobPhase::Queued | JobPhase::Reserved(_) | JobPhase::Active => {
            let result = job.spread.as_ref().and_then(|spread| spread.result.as_ref());
            let decided = result.and_then(|finish| finished(job, finish).into_iter().next());
            resumed(job).into_iter().chain(decided).chain(standing(object, job)).collect()
        }
    }
}

/// Returns both terminal conditions at once. Kubernetes sets the first when the outcome is decided, and the second when
/// no pod is left.
fn finished<'a>(job: &'a Job, finish: &'a Finish) -> Vec<Told<'a>> {
    let (kinds, reason, message): (_, _, Cow<'a, str>) = match (&finish.failure, success_rule(job)) {
        (Some(why), _) => (["FailureTarget", "Failed"], &*why.reason, (&*why.message).into()),
        (None, Some(rule)) => (COMPLETE, "SuccessPolicy", format!("Matched rules at index {rule}").into()),
        (None, None) => (COMPLETE, "CompletionsReached", "Reached expected number of succeeded pods".into()),
    };
    let told = |kind| Told { kind, holds: true, since: finish.at, reason, message: message.clone() };
    kinds.map(told).into()
}

/// The rule of the success policy that the job's completed indexes meet.
fn success_rule(job: &Job) -> Option<usize> {
    let all = job.spec.completion.completions?;
    if job.spec.rules.on_success.is_empty() {
        return None;
    }
    job.spec.rules.success(&job.completed().below(all), all)
}

fn suspended<'a>(object: &Object, job: &Job) -> Told<'a> {
    let since = job.suspension_changed.unwrap_or(object.meta.created);
    Told { kind: "Suspended", holds: true, since, reason: "JobSuspended", message: "Job suspended".into() }
}

/// Returns `Suspended=False`, which stays on every job that was resumed.
fn resumed<'a>(job: &Job) -> Option<Told<'a>> {
    job.suspension_changed.map(|since| Told {
        kind: "Suspended",
        holds: false,
        since,
        reason: "JobResumed",
        message: "Job resumed".into(),
    })
}

/// Returns Muster's own conditions: the job's placement, anything that keeps its pods from running, and missing outputs.
pub(crate) fn standing<'a>(object: &Object, job: &'a Job) -> impl Iterator<Item = Told<'a>> + use<'a> {
    let troubles = [waiting(job), out_of_contact(object, job), missing_outputs(job)];
    [placed(job)].into_iter().chain(queued(job)).chain(troubles.into_iter().flatten())
}

/// Returns the `OutputsStored` condition, which is only shown while it is false.
pub(crate) fn missing_outputs<'a>(job: &Job) -> Option<Told<'a>> {
    let records = &job.missing_outputs;
    Some(Told {
        kind: MissingOutputs::CONDITION,
        holds: false,
        since: records.first()?.since,
        reason: MissingOutputs::reason(records),
        message: MissingOutputs::message(records)?.into(),
    })
}

/// Returns the conditions of a job that waits in a queue: the reason, and its last eviction.
fn queued(job: &Job) -> Vec<Told<'_>> {
    let Some(workload) =
        job.workload.as_ref().filter(|_| matches!(job.phase, JobPhase::Queued | JobPhase::Reserved(_)))
    else {
        return Vec::new();
    };
    let (reason, message) = pending(job, workload);
    let waits = Told {
        kind: "QuotaReserved",
        holds: false,
        since: job.queued_at,
        reason: reason.word(),
        message: message.into(),
    };
    workload
        .evicted
        .iter()
        .map(|it| Told::holding("Evicted", it.at, &it.reason, it.message.to_string()))
        .chain([waits])
        .collect()
}

/// Returns the `InContact` condition while the job's state is unknown.
fn out_of_contact<'a>(object: &Object, job: &Job) -> Option<Told<'a>> {
    let (silence, message) = match job.attempt.as_deref() {
        Some(attempt) => {
            attempt.silence.as_ref().map(|silence| (silence, silence.of_job(&object.key, attempt, None)))?
        }
        None => members(job).find_map(|one| {
            one.silence.as_ref().map(|silence| (silence, silence.of_member(&one.member, None)))
        })?,
    };
    let message = message.into();
    Some(Told {
        kind: "InContact",
        holds: false,
        since: silence.since,
        reason: silence.cause.reason(),
        message,
    })
}

fn waiting(job: &Job) -> Option<Told<'_>> {
    let waiting = job
        .attempt
        .iter()
        .map(|attempt| &attempt.waiting)
        .chain(members(job).map(|one| &one.waiting))
        .flatten()
        .next()?;
    let (since, reason, message) = (waiting.since, &*waiting.reason, Cow::from(&*waiting.message));
    Some(Told { kind: PODS_READY, holds: false, since, reason, message })
}

/// Returns the `Placed` condition: whether the job is placed, and where.
fn placed(job: &Job) -> Told<'_> {
    let told = |holds, since, reason, message| Told { kind: PLACED, holds, since, reason, message };
    if let Some(attempt) = job.attempt.as_deref().filter(|_| job.phase == JobPhase::Active) {
        let place = &attempt.assignment;
        let message = format!("on {}{}", place.member, because(&place.because));
        return told(true, attempt.granted_at, "Placed", message.into());
    }
    if let Some(spread) = job.spread.as_ref().filter(|_| job.phase == JobPhase::Active || job.is_finished()) {
        let why = if let [only] = spread.members.as_slice() { &*only.because } else { "" };
        let message = format!("on {}{}", spread.clusters(), because(why));
        return told(true, job.start_time.unwrap_or(job.queued_at), "Placed", message.into());
    }
    match &job.phase {
        JobPhase::Finished(finish) => {
            let message = format!("on {}{}", finish.member, because(&finish.because));
            told(true, finish.granted_at, "Placed", message.into())
        }
        JobPhase::Reserved(held) => {
            let place = &held.assignment;
            let message = format!(
                "has a place on {}{}, and gets it when the attempts in the way have ended",
                place.member,
                because(&place.because)
            );
            told(false, job.queued_at, "Reserved", message.into())
        }
        JobPhase::Suspended if job.spec.is_waiting() => {
            told(false, job.queued_at, "Waiting", job.spec.wait_phrase().unwrap_or_default().into())
        }
        JobPhase::Suspended => {
            let message = "wants no pods: spec.parallelism is 0";
            told(false, job.queued_at, "NoParallelism", message.into())
        }
        _ => told(false, job.queued_at, "Queued", "waits for a place; `muster why` says for what".into()),
    }
}

fn members(job: &Job) -> impl Iterator<Item = &MemberShares> {
    job.spread.iter().flat_map(|spread| spread.shown_members())
}

fn because(because: &str) -> String {
    if because.is_empty() { String::new() } else { format!(" because {because}") }
}
