//! Questions to the leader's planner: where would these jobs go (`muster plan`), and why does this one wait (`muster why`).

use std::sync::Arc;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use muster_admission::{Base, ClaimResolver, Tracking, Write, job_of_workload, metadata};
use muster_api::jobs::Explanation;
use muster_api::plan::PlacementReview;
use muster_api::{Verbatim, routes};
use muster_core::State;
use muster_forecast::estimate::Submission;
use muster_kubeapi::access::Action;
use muster_kubeapi::kinds::inference_service::{self, Storage};
use muster_kubeapi::kinds::{StoredKind, render};
use muster_kubeapi::status::Status;
use muster_kubeapi::validate::{FieldValidation, decode, identity, names};
use muster_kubeapi::{document, negotiate};
use muster_model::{Answer, Command, Entry, JobSpec, Key, Kind, Object, Put, Spec, kinds};
use muster_views::Viewer;
use muster_views::plan::plan_of;
use muster_views::why::{self, Observed};
use serde_json::Value;

use super::planned_chain::PlannedChain;
use super::{estimates, job_names, viewer};
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, refusal};
use crate::api::objects::admission::{self, Allowed};
use crate::clock::now;
use crate::leading::{Explained, JobQuery};
use crate::random::random_uid;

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
    let viewer = viewer(call, namespace);
    let mut chained = PlannedChain::new(call.api.hub.stale());
    for (index, job) in jobs.into_iter().enumerate() {
        let kind = job["kind"].as_str().and_then(planned_kind).unwrap_or(kinds::JOB);
        let mut allowed = Box::pin(admit(call, namespace, kind, job, index)).await?;
        if let Some(replica) = replica_of(&call.api.hub.stale(), &allowed.put) {
            warnings.append(&mut allowed.violations);
            allowed.put = Box::pin(admit(call, namespace, kinds::POD, replica, index)).await?.put;
        }
        warnings.extend(allowed.violations);
        let document = allowed.put.document.clone();
        let (key, spec) = resolved(&call.api.hub.stale(), allowed.put.clone())?;
        let (spec, inputs) = chained.link(allowed.put, spec)?;
        let query = JobQuery::Planned(key.clone(), Arc::clone(&spec), inputs);
        let report = explained(call, query, &viewer).await?.report;
        let plan = plan_of(&call.api.hub.stale(), &report, &document, now());
        reviewed.push((plan, Submission { key, user: call.user.principal(), spec, document }));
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
    let mut key = job_names::named(call, &state, namespace, name)?;
    if let Some(workload) = job_names::workload(&state, &key) {
        match job_of_workload(&state, &workload) {
            Some(job) => key = job.key.clone(),
            None => return respond::answer(&routes::EXPLAIN_JOB, &why::origin::of_workload(&workload)),
        }
    }
    let missing = || refusal::of_apply(&muster_model::Rejection::NotFound(key.clone()));
    let object = state.load(&key).ok_or_else(missing)?;
    let mut answer = explanation(call, &state, &object).await?.ok_or_else(missing)?;
    if answer.warning.is_none() {
        answer.warning = job_names::ambiguity(call, &state, &key)?;
    }
    respond::answer(&routes::EXPLAIN_JOB, &answer)
}

/// Explains a stored object to the request's user, at the leader. `None` if it is no job.
///
/// # Errors
/// 503 if the leader has changed.
pub async fn explanation(call: &Call, state: &State, object: &Object) -> Result<Option<Explanation>, Status> {
    let key = &object.key;
    let viewer = viewer(call, &key.namespace);
    let mut planned = None;
    if object.job().is_some_and(|job| why::needs_report(state, object, job)) {
        planned = Some(explained(call, JobQuery::Stored(key.clone()), &viewer).await?);
    }
    let (_, mirrors) = call.api.mirrors.list(Some(&key.namespace));
    let mirrors: Vec<_> = mirrors.filter(|mirror| mirror.pod.job == *key).collect();
    let pods = mirrors.iter().map(|mirror| (&mirror.member, &mirror.pod)).collect();
    let read_logs = Action {
        subresource: "log".to_owned(),
        ..Action::new("get", muster_model::kinds::POD).within(&key.namespace)
    };
    let shows_logs = crate::api::access::authz::has(call, &read_logs);
    let observed = Observed { pods, shows_logs, gpu_use: &call.api.hub.gpu_use(), now: now() };
    let planned = planned.as_ref().map(|explained| (&explained.report, explained.position));
    let Some(mut answer) = why::explain(state, object, &observed, planned, &viewer) else { return Ok(None) };
    answer.estimate = estimates::of_job(call, object, &answer).await;
    Ok(Some(answer))
}

async fn explained(call: &Call, query: JobQuery, viewer: &Viewer) -> Result<Explained, Status> {
    let changed = || refusal::unavailable("the leader has just changed, or the job has just gone; try again");
    call.api.leader.explain(query, viewer).await.ok_or_else(changed)
}

/// Lists the kinds that can be planned, for messages.
fn work_kinds() -> String {
    Vec::from_iter(planned_kinds().map(|(_, word)| word)).join(", ")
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
        items.into_iter().partition(|item| planned_kind(&kind(item)).is_some());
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

/// Maps an object's `kind` to the model's kind, if it can be planned.
fn planned_kind(word: &str) -> Option<&'static str> {
    planned_kinds().find(|(_, kind)| *kind == word).map(|(kind, _)| kind)
}

fn planned_kinds() -> impl Iterator<Item = (&'static str, &'static str)> {
    let servers = [(kinds::DEPLOYMENT, "Deployment"), (kinds::INFERENCE_SERVICE, "InferenceService")];
    kinds::WORK.into_iter().map(|(kind, _, word)| (kind, word)).chain(servers)
}

/// Returns one replica of a Deployment or an InferenceService, under its owner's name; `None` for a job.
fn replica_of(state: &State, put: &Put) -> Option<Value> {
    let kind = StoredKind::of(&put.key.kind)?;
    let child_jobs = kind.resource.quirks.child_jobs?;
    let name = &*put.key.name;
    let uid = random_uid().to_string();
    let mut owner = render::tree(&put.document.body_text(name, &uid));
    owner["metadata"] = render::tree(&put.document.metadata_text(name, &uid));
    owner["metadata"]["name"] = name.into();
    owner["metadata"]["uid"] = uid.into();
    let mut pod = match inference_service::storage(&owner) {
        // A version that is not registered yet has no size to price.
        Some(Storage::Model(used)) => {
            inference_service::replica(&owner, state.pinned(&put.key.namespace, &used).ok().as_ref())
        }
        _ => child_jobs(&owner).pop()?.manifest,
    };
    pod["metadata"]["name"] = name.into();
    pod["metadata"].as_object_mut()?.retain(|_, value| !value.is_null());
    Some(pod)
}

/// Admits a job like the dry run of its create. `index` is its position in the body.
pub(super) async fn admit(
    call: &Call,
    namespace: &str,
    kind_name: &'static str,
    job: Value,
    index: usize,
) -> Result<Allowed, Status> {
    let kind = StoredKind::of(&Kind::new(kind_name)).ok_or_else(Status::path_not_found)?;
    let encoded = job.to_string();
    let mut object =
        decode(&kind.resource, encoded.as_bytes(), document::Encoding::Json, FieldValidation::Ignore)?.object;
    identity(&mut object, Some(namespace), None)?;
    metadata::take_system_fields(&mut object);
    if let Some(prefix) = object["metadata"]["generateName"].as_str()
        && metadata::name_of(&object).is_empty()
    {
        object["metadata"]["name"] = names::generated(prefix, index as u64).into();
    }
    let key = Key::new(kind_name, namespace, metadata::name_of(&object));
    let base = Base::New { uid: random_uid(), idempotency: None };
    let write = Write { kind, key, object, base, tracking: Tracking::None };
    admission::create(call, Action::new("create", kind_name).within(namespace), write, true).await
}

/// Returns a job as the planner would get it from apply and the leader.
fn resolved(state: &State, put: Put) -> Result<(Key, Arc<JobSpec>), Status> {
    let Spec::Job(mut spec) = put.spec.clone() else {
        return Err(Status::internal("the document did not yield a job"));
    };
    let key = put.key.clone();
    state.pin_models(&key.namespace, &mut spec).map_err(|rejection| refusal::of_apply(&rejection))?;
    // The planner reports apply's refusals for a queue itself. A taken name or a missing namespace prevents no plan.
    if state.quotas().resource_quotas().has_any(&key.namespace) {
        let entry = Entry { time: now(), command: Command::Put(Box::new(put)) };
        if let Answer::Rejected(rejection @ muster_model::Rejection::OverQuota(..)) =
            state.clone().apply(&entry).answer
        {
            return Err(refusal::of_apply(&rejection));
        }
    }
    if !spec.constraints.device_claims.is_empty() {
        spec = Arc::new(ClaimResolver::new(state).resolve(&key.namespace, &spec));
    }
    Ok((key, spec))
}
