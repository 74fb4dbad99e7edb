//! Questions to the leader's planner: where would these jobs go (`muster plan`), and why does this one wait (`muster why`).

mod progress;

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use muster_core::State;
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
use serde_json::{Map, Value, json};

use super::{evidence, queues};
use crate::api::http::call::Call;
use crate::api::http::query::Query;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, refusal};
use crate::api::objects::{admission, queue_checks};
use crate::clock::now;
use crate::leading::{Explained, JobQuery};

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
    for (index, mut job) in jobs.into_iter().enumerate() {
        if job["kind"] == admission::TRAIN_JOB {
            crate::api::objects::write::with_runtime(call, namespace, &mut job).await?;
        }
        queue_checks::prepare_new(call, namespace, &mut job).await?;
        let (key, spec) = read(call, namespace, job, index)?;
        reviewed.push(plan_of(&explained(call, JobQuery::Planned(key, spec)).await?.report));
    }
    let response = respond::json(StatusCode::OK, &json!({ "jobs": reviewed }));
    let left_out = others.iter().map(|kind| {
        format!("a document of kind {kind} was left out: only these kinds are planned: {}", work_kinds())
    });
    Ok(respond::with_warnings(response, &left_out.collect::<Vec<_>>()))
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
    let key = named(call, &state, namespace, name);
    let object = state.load(&key);
    let Some((object, job)) = object.as_deref().and_then(|object| Some((object, object.job()?))) else {
        return Err(refusal::of_apply(&muster_model::Rejection::NotFound(key)));
    };
    let attempt = state.main_attempt(object).map(|attempt| {
        json!({"cluster": attempt.assignment.member.as_str(), "epoch": attempt.epoch.0.to_string()})
    });
    let mut value = json!({
        "job": format!("{namespace}/{name}"),
        "phase": phase(job),
        "summary": data_on_its_way(&state, object).unwrap_or_else(|| summary(job)),
        "attempt": attempt,
        "reasons": [],
        "pods": pods_of(call, &key, job),
        "smallestFix": null,
        "position": null,
        "cost": progress::cost(&state, object).to_string(),
        "clusters": progress::clusters(job),
        "limit": null,
        "queue": queues::stored_standing(&state, object).as_ref().map(queues::standing),
        "evicted": object.workload().and_then(|workload| Some(&*workload.evicted.as_ref()?.message)),
        "warning": crate::pricing::cap_warning(&state, &key),
    });
    let is_running =
        job.spread.as_ref().is_some_and(|spread| spread.result.is_none()) && job.phase == JobPhase::Active;
    if is_running {
        let PlacementReport { split, queue, .. } =
            explained(call, JobQuery::Stored(key.clone())).await?.report;
        if let Some(queue) = queue.filter(|_| job.wanted_shares() > 0 && job.reservation().is_none()) {
            value["queue"] = queues::standing(&queue);
        }
        value["limit"] = json!(split.and_then(|split| split.limit).map(|limit| limit.to_string()));
    }
    if let Some(silence) = crate::api::objects::lost::about_job(&state, object) {
        if state.attempts_of(object).any(|(_, attempt)| state.silence_of(attempt).is_none()) {
            value["warning"] = json!(silence);
        } else {
            (value["phase"], value["summary"], value["pods"]) = (json!("Unknown"), json!(silence), json!([]));
        }
    } else if job.phase == JobPhase::Queued && job.reservation().is_none() {
        add_wait(&mut value, &explained(call, JobQuery::Stored(key)).await?);
    }
    Ok(respond::json(StatusCode::OK, &value))
}

/// Adds the planner's reasons to the answer about a queued job.
fn add_wait(value: &mut Value, Explained { report, position }: &Explained) {
    let reasons = report.reasons();
    value["reasons"] = reasons
        .map(|(cluster, reason)| json!({"cluster": cluster.as_str(), "reason": reason.to_string()}))
        .collect();
    value["summary"] = json!(report.summary());
    value["queue"] = json!(report.queue.as_ref().map(queues::standing));
    value["smallestFix"] = json!(report.smallest_fix());
    // An unplaceable job gets no queue position.
    value["position"] = json!(position.filter(|_| report.verdict != Verdict::Never));
}

/// The job of this name: of the kind in `?kind=`, else of the first work kind that has one.
pub fn named(call: &Call, state: &State, namespace: &str, name: &str) -> Key {
    if let Some(kind) = Query::of(call).get("kind").and_then(work_kind) {
        return Key::new(kind, namespace, name);
    }
    let mut keys = kinds::WORK.iter().map(|(kind, ..)| Key::new(kind, namespace, name));
    keys.find(|key| state.load(key).is_some()).unwrap_or_else(|| Key::job(namespace, name))
}

/// Returns the reasons why a job's pods wait or failed; empty once the job has completed.
fn pods_of(call: &Call, key: &Key, job: &Job) -> Vec<Value> {
    if matches!(&job.phase, JobPhase::Finished(finish) if finish.failure.is_none()) {
        return Vec::new();
    }
    let (_, mirrors) = call.api.mirrors.list(Some(&key.namespace));
    let own: Vec<_> = mirrors.filter(|mirror| mirror.pod.job == *key).collect();
    let lines = evidence::lines(own.iter().map(|mirror| (&mirror.member, &mirror.pod)));
    let value = |line: &evidence::PodFinding| {
        json!({"cluster": line.member.as_str(), "layer": line.layer.word(), "evidence": line.evidence,
            "pod": line.pod, "pods": line.pods})
    };
    lines.iter().map(value).collect()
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

fn read(call: &Call, namespace: &str, mut job: Value, index: usize) -> Result<(Key, Arc<JobSpec>), Status> {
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
        admission::meta_of(&mut job).unwrap_or(&mut Map::new()).insert("name".to_owned(), json!(name));
    }
    let key = Key::new(name, namespace, admission::name_of(&job));
    let (uid, admitted) = admission::admit_new(kind, job)?;
    let mut put = admitted.put(key, PutMode::Create { uid }, call.user.principal(), None);
    downgrade(&mut put, call.api.hub.stale().feature_level());
    match put.spec {
        Spec::Job(spec) => Ok((put.key, spec)),
        _ => Err(Status::internal("the document did not yield a job")),
    }
}

/// One job of `muster plan -o json`.
fn plan_of(report: &PlacementReport) -> Value {
    let clusters: Vec<Value> = report.clusters.iter().map(cluster).collect();
    json!({
        "job": format!("{}/{}", report.job.namespace, report.job.name),
        "verdict": report.verdict.as_str(),
        "summary": report.summary(),
        "chosen": report.chosen.as_ref().map(|name| name.as_str()),
        "revision": report.revision.0.to_string(),
        "clusters": clusters,
        "queue": report.queue.as_ref().map(queues::standing),
        "smallestFix": report.smallest_fix(),
        "split": report.split.as_ref().map(progress::split),
        "deadline": report.deadline.as_ref().map(deadline),
    })
}

fn deadline(outlook: &DeadlineOutlook) -> Value {
    let [expected, on_spot, without_spot] = [outlook.expected, outlook.on_spot, outlook.without_spot]
        .map(|price| price.map(|price| price.to_string()));
    json!({
        "at": outlook.deadline.to_string(),
        "feasible": outlook.spare.is_some(),
        "spare": outlook.spare.map(DurationMs::short),
        "expectedPrice": expected,
        "priceOnSpot": on_spot,
        "priceWithoutSpot": without_spot,
        "summary": outlook.to_string(),
    })
}

fn cluster(report: &ClusterReport) -> Value {
    let mut out = json!({"name": report.name.as_str(), "feasible": report.is_feasible()});
    if let Some(model) = &report.gpu_model {
        out["gpuModel"] = json!(model.to_string());
    }
    if let Some(policy) = report.policy {
        out["partitionPolicy"] = json!(policy.partition.word());
        if policy.partition == PartitionPolicy::Fence {
            out["fenceAfter"] = json!(duration_text(policy.fence_after));
        }
    }
    if let Some(quote) = &report.quote {
        let lines = quote.lines.iter().map(|line| {
            json!({"kind": line.kind.word(), "amount": line.amount.to_string(), "basis": line.basis.text(now())})
        });
        out["total"] = json!(quote.total.to_string());
        out["lines"] = lines.collect();
    }
    if let Some(rejected) = &report.rejected {
        out["rejected"] = json!({"reason": rejected.to_string(), "fix": rejected.fix()});
    }
    out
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
            transfer.source
        ))
    })
}

/// Summarizes a job that is not waiting for placement.
fn summary(job: &Job) -> String {
    let attempt = job.attempt.as_ref();
    match (&job.phase, attempt) {
        (JobPhase::Finished(finish), _) => match &finish.failure {
            Some(failure) => format!("failed at {}: {}: {}", finish.at, failure.reason, failure.message),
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
