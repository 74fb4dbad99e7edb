//! Questions to the leader's planner: where would these jobs go (`muster plan`), and why does this one wait (`muster why`).

mod failure;
mod progress;

use std::sync::Arc;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use muster_api::jobs::{self, ClusterReason, Explanation, PodProblem};
use muster_api::plan::{self, ClusterPlan, JobPlan, PlacementReview, PriceLine, Rejection};
use muster_api::{Verbatim, routes};
use muster_core::State;
use muster_forecast::estimate::Submission;
use muster_kubeapi::kinds::quantity::bytes_text;
use muster_kubeapi::kinds::{StoredKind, downgrade, duration_text};
use muster_kubeapi::status::Status;
use muster_kubeapi::validate::{FieldValidation, decode, identity, names};
use muster_kubeapi::{document, negotiate};
use muster_model::{
    AttemptState, DurationMs, Job, JobPhase, JobSpec, Key, Kind, Object, PartitionPolicy, PutMode, Spec,
    kinds,
};
use muster_placement::{ClusterReport, DeadlineOutlook, Hold, PlacementReport, Verdict};
use serde_json::{Map, Value};

use super::gpu_use::finding;
use super::{estimates, evidence, job_names, queues};
use crate::api::access::pod_security;
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, refusal};
use crate::api::objects::{admission, namespace_rules, policy_checks, queue_checks};
use crate::clock::now;
use crate::leading::{Explained, JobQuery};
use crate::members::ClaimResolver;

/// Maximum jobs per review; each is priced on every cluster.
const JOBS_MAX: usize = 1_000;

/// Handles POST of a Job or a List to plan without storing it.
///
/// # Errors
/// Any error of a create with the same body; 503 without a leader.
pub async fn review(call: &Call, namespace: &str, body: &Bytes) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, body).await {
        return answered;
    }
    let encoding = negotiate::content_type(call.header(&CONTENT_TYPE))?;
    let whole =
        document::parse(body, encoding, None).map_err(|error| Status::bad_request(error.to_string()))?;
    let (jobs, others) = jobs_of(whole.value)?;
    let mut reviewed = Vec::with_capacity(jobs.len());
    let mut warnings = Vec::new();
    for (index, mut job) in jobs.into_iter().enumerate() {
        if job["kind"] == admission::TRAIN_JOB {
            crate::api::objects::write::with_runtime(call, namespace, &mut job).await?;
        }
        queue_checks::prepare_new(call, namespace, &mut job).await?;
        let (key, spec) = Box::pin(read(call, namespace, job, index, &mut warnings)).await?;
        let report = explained(call, JobQuery::Planned(key.clone(), Arc::clone(&spec))).await?.report;
        reviewed.push((plan_of(&report), Submission { key, user: call.user.principal(), spec }));
    }
    estimates::in_plans(call, &mut reviewed).await;
    let jobs = reviewed.into_iter().map(|(plan, _)| Verbatim::new(plan)).collect();
    let response = respond::answer(&routes::REVIEW_PLACEMENT, &PlacementReview { jobs })?;
    let left_out = others.iter().map(|kind| {
        format!("a document of kind {kind} was left out: only these kinds are planned: {}", work_kinds())
    });
    warnings.extend(left_out);
    Ok(respond::with_warnings(response, &warnings))
}

/// Handles GET of the explanation of a stored job's state.
///
/// # Errors
/// 404, 503 without a leader.
pub async fn why(call: &Call, namespace: &str, name: &str) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, &Bytes::new()).await {
        return answered;
    }
    let state = call.newest().await?;
    let key = job_names::named(call, &state, namespace, name)?;
    let object = state.load(&key);
    let Some((object, job)) = object.as_deref().and_then(|object| Some((object, object.job()?))) else {
        return Err(refusal::of_apply(&muster_model::Rejection::NotFound(key)));
    };
    let mut answer = stored_facts(call, &state, object, job);
    let is_running =
        job.spread.as_ref().is_some_and(|spread| spread.result.is_none()) && job.phase == JobPhase::Active;
    if is_running {
        let PlacementReport { split, queue, .. } =
            explained(call, JobQuery::Stored(key.clone())).await?.report;
        if let Some(queue) = queue.filter(|_| job.wanted_shares() > 0 && job.reservation().is_none()) {
            answer.queue = Some(queues::standing(&queue));
        }
        answer.limit = split.and_then(|split| split.limit).map(|limit| limit.to_string());
    }
    if let Some(silence) = crate::api::objects::lost::about_job(&state, object) {
        if state.attempts_of(object).any(|(_, attempt)| state.silence_of(attempt).is_none()) {
            answer.warning = Some(silence);
        } else {
            answer.phase = "Unknown".to_owned();
            answer.summary = silence;
            answer.pods.clear();
        }
    } else if job.phase == JobPhase::Queued && job.reservation().is_none() {
        add_wait(&mut answer, &explained(call, JobQuery::Stored(key.clone())).await?);
    }
    answer.estimate = estimates::of_job(call, object, &answer).await;
    if answer.warning.is_none() {
        answer.warning = job_names::ambiguity(call, &state, &key)?;
    }
    respond::answer(&routes::EXPLAIN_JOB, &answer)
}

/// Explains a job as far as that needs no question to the planner.
fn stored_facts(call: &Call, state: &State, object: &Object, job: &Job) -> Explanation {
    let key = &object.key;
    let attempt = state.main_attempt(object).map(|attempt| jobs::Attempt {
        cluster: attempt.assignment.member.to_string(),
        epoch: attempt.epoch.0.to_string(),
    });
    let pods = pods_of(call, key, job);
    Explanation {
        job: format!("{}/{}", key.namespace, key.name),
        kind: key.work().unwrap_or_default().1.to_owned(),
        phase: phase(job).to_owned(),
        summary: data_on_its_way(state, object).unwrap_or_else(|| summary(job, &pods)),
        attempt,
        pods,
        cost: progress::cost(state, object).to_string(),
        clusters: progress::clusters(job),
        queue: queues::stored_standing(state, object).as_ref().map(queues::standing),
        evicted: object.workload().and_then(|workload| Some(workload.evicted.as_ref()?.message.to_string())),
        warning: muster_model::MissingOutputs::message(&job.missing_outputs)
            .or_else(|| crate::pricing::cap_warning(state, key)),
        game_day: super::game_day_reports::about_job(state, object),
        idle: finding::about(key, job, &call.api.hub.gpu_use(), now()),
        ..Explanation::default()
    }
}

/// Adds the planner's reasons to the answer about a queued job.
fn add_wait(answer: &mut Explanation, Explained { report, position }: &Explained) {
    for (cluster, reason) in report.reasons() {
        answer.reasons.push(ClusterReason { cluster: cluster.to_string(), reason: reason.to_string() });
    }
    answer.summary = report.summary();
    answer.queue = report.queue.as_ref().map(queues::standing);
    answer.smallest_fix = report.smallest_fix();
    // An unplaceable job gets no queue position.
    if report.verdict != Verdict::Never {
        answer.position = *position;
    }
}

/// Returns the reasons why a job's pods wait or failed; empty once the job has completed.
fn pods_of(call: &Call, key: &Key, job: &Job) -> Vec<PodProblem> {
    if matches!(&job.phase, JobPhase::Finished(finish) if finish.failure.is_none()) {
        return Vec::new();
    }
    let (_, mirrors) = call.api.mirrors.list(Some(&key.namespace));
    let own: Vec<_> = mirrors.filter(|mirror| mirror.pod.job == *key).collect();
    let lines = evidence::lines(own.iter().map(|mirror| (&mirror.member, &mirror.pod)));
    let problem = |line: evidence::PodFinding| PodProblem {
        cluster: line.member.to_string(),
        layer: line.layer.word().to_owned(),
        evidence: line.evidence,
        pod: line.pod,
        pods: line.pods,
    };
    lines.into_iter().map(problem).collect()
}

async fn explained(call: &Call, query: JobQuery) -> Result<Explained, Status> {
    let changed = || refusal::unavailable("the leader has just changed, or the job has just gone; try again");
    call.api.leader.explain(query).await.ok_or_else(changed)
}

/// Lists the work kinds, for messages.
fn work_kinds() -> String {
    kinds::WORK.map(|(.., kind)| kind).join(", ")
}

fn jobs_of(value: Value) -> Result<(Vec<Value>, Vec<String>), Status> {
    let kind = |value: &Value| value.get("kind").and_then(Value::as_str).unwrap_or_default().to_owned();
    let items = match value {
        Value::Object(mut map) if map.contains_key("items") => match map.remove("items") {
            Some(Value::Array(items)) => items,
            _ => return Err(Status::bad_request("items: must be a list of documents")),
        },
        value => vec![value],
    };
    let (jobs, others): (Vec<Value>, Vec<Value>) =
        items.into_iter().partition(|item| work_kind(&kind(item)).is_some());
    if jobs.is_empty() {
        let missing =
            format!("the body holds nothing of kind {}; give one, or a List with some", work_kinds());
        return Err(Status::bad_request(missing));
    }
    if jobs.len() > JOBS_MAX {
        return Err(Status::bad_request(format!("items: at most {JOBS_MAX} jobs are reviewed at a time")));
    }
    Ok((jobs, others.iter().map(kind).collect()))
}

/// Maps an object's `kind` to the model's work kind.
fn work_kind(word: &str) -> Option<&'static str> {
    kinds::WORK.iter().find(|(.., kind)| *kind == word).map(|(kind, ..)| *kind)
}

async fn read(
    call: &Call,
    namespace: &str,
    mut job: Value,
    index: usize,
    warnings: &mut Vec<String>,
) -> Result<(Key, Arc<JobSpec>), Status> {
    let name = job["kind"].as_str().and_then(work_kind).unwrap_or(kinds::JOB);
    let kind = StoredKind::of(&Kind::new(name)).ok_or_else(Status::path_not_found)?;
    let encoded = job.to_string();
    job =
        decode(&kind.resource, encoded.as_bytes(), document::Encoding::Json, FieldValidation::Ignore)?.object;
    identity(&mut job, Some(namespace), None)?;
    admission::take_system_fields(&mut job);
    let prefix = job.pointer("/metadata/generateName").and_then(Value::as_str).map(str::to_owned);
    if let (Some(prefix), "") = (prefix, admission::name_of(&job)) {
        let name = names::generated(&prefix, u64::try_from(index).unwrap_or_default());
        admission::meta_of(&mut job).unwrap_or(&mut Map::new()).insert("name".to_owned(), name.into());
    }
    let key = Key::new(name, namespace, admission::name_of(&job));
    let state = call.api.hub.stale();
    namespace_rules::set_defaults(&state, kind, namespace, &mut job);
    let (uid, mut admitted) = admission::admit_new(kind, job, None)?;
    namespace_rules::check(&state, kind, &mut admitted, &key, None)?;
    let mut put = admitted.put(key, PutMode::Create { uid }, call.user.principal(), None);
    downgrade(&mut put, state.feature_level());
    pod_security::check_plan(call, &put)?;
    warnings.extend(policy_checks::check_plan(call, kind, &put, uid).await?);
    if let Spec::Job(spec) = &mut put.spec {
        state.pin_models(namespace, spec).map_err(|rejection| refusal::of_apply(&rejection))?;
    }
    match put.spec {
        Spec::Job(spec) if spec.constraints.device_claims.is_empty() => Ok((put.key, spec)),
        Spec::Job(spec) => {
            let resolved = ClaimResolver::new(&call.api.hub.stale()).resolve(namespace, &spec);
            Ok((put.key, Arc::new(resolved)))
        }
        _ => Err(Status::internal("the document did not yield a job")),
    }
}

/// One job of `muster plan -o json`.
fn plan_of(report: &PlacementReport) -> JobPlan {
    JobPlan {
        job: format!("{}/{}", report.job.namespace, report.job.name),
        verdict: report.verdict.as_str().to_owned(),
        summary: report.summary(),
        chosen: report.chosen.as_ref().map(ToString::to_string),
        revision: report.revision.0.to_string(),
        clusters: report.clusters.iter().map(cluster).collect(),
        queue: report.queue.as_ref().map(queues::standing),
        smallest_fix: report.smallest_fix(),
        split: report.split.as_ref().map(progress::split),
        deadline: report.deadline.as_ref().map(deadline),
        ..JobPlan::default()
    }
}

fn deadline(outlook: &DeadlineOutlook) -> plan::DeadlineOutlook {
    plan::DeadlineOutlook {
        at: outlook.deadline.to_string(),
        feasible: outlook.spare.is_some(),
        spare: outlook.spare.map(DurationMs::short),
        expected_price: outlook.expected.map(|price| price.to_string()),
        price_on_spot: outlook.on_spot.map(|price| price.to_string()),
        price_without_spot: outlook.without_spot.map(|price| price.to_string()),
        summary: outlook.to_string(),
    }
}

fn cluster(report: &ClusterReport) -> ClusterPlan {
    let fence = report.policy.filter(|policy| policy.partition == PartitionPolicy::Fence);
    let lines = report.quote.as_ref().map(|quote| {
        quote.lines.iter().map(|line| PriceLine {
            kind: line.kind.word().to_owned(),
            amount: line.amount.to_string(),
            basis: line.basis.text(now()),
        })
    });
    let rejected = report.rejected.as_ref();
    ClusterPlan {
        name: report.name.to_string(),
        feasible: report.is_feasible(),
        gpu_model: report.gpu_model.as_ref().map(ToString::to_string),
        partition_policy: report.policy.map(|policy| policy.partition.word().to_owned()),
        fence_after: fence.map(|policy| duration_text(policy.fence_after)),
        total: report.quote.as_ref().map(|quote| quote.total.to_string()),
        lines: lines.map(Iterator::collect),
        rejected: rejected.map(|rejected| Rejection { reason: rejected.to_string(), fix: rejected.fix() }),
    }
}

fn phase(job: &Job) -> &'static str {
    match (&job.phase, job.attempt.as_ref().map(|attempt| attempt.state)) {
        (JobPhase::Suspended, None) if job.is_live() => "Stopping",
        (JobPhase::Suspended, None) if job.spec.rules.managed_by.is_some() => "External",
        (JobPhase::Suspended, None) => "Suspended",
        (JobPhase::Queued, None) => "Queued",
        (JobPhase::Reserved(_), None) => "Reserved",
        (JobPhase::Finished(finish), _) if finish.failure.is_some() => "Failed",
        (JobPhase::Finished(_), _) => "Complete",
        (_, Some(AttemptState::Granted | AttemptState::Accepted)) => "Granted",
        (_, Some(AttemptState::Running { .. })) => "Running",
        (_, Some(AttemptState::Stopping { .. })) => "Stopping",
        (JobPhase::Active, None) => "Running",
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
fn summary(job: &Job, pods: &[PodProblem]) -> String {
    let attempt = job.attempt.as_ref();
    match (&job.phase, attempt) {
        (JobPhase::Finished(finish), _) => match &finish.failure {
            // The innermost layer comes last. Pods that were evicted or lost earlier are rarely the cause.
            Some(reason) => failure::summary(job, reason, finish.at, pods.last()),
            None => format!("completed at {}", finish.at),
        },
        (_, Some(attempt)) => {
            let place = &attempt.assignment;
            match attempt.state {
                AttemptState::Granted | AttemptState::Accepted => {
                    let reason = attempt.waiting.as_ref().map_or(&place.because, |waiting| &waiting.message);
                    format!("starts on {}: {reason}", place.member)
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
