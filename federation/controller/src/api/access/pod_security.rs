//! Applies a namespace's Pod Security labels to the jobs that are written to it, and checks the labels themselves.

use std::collections::{BTreeMap, BTreeSet};

use muster_core::State;
use muster_kubeapi::access::Action;
use muster_kubeapi::kinds::{inference_service, labels, render};
use muster_kubeapi::path::Request;
use muster_kubeapi::pod_security::{Policy, Standard, label_errors};
use muster_kubeapi::status::Status;
use muster_model::{AuditVerb, Document, JobSpec, Key, Kind, Object, Put, Spec, kinds, mutant};
use serde_json::Value;

use super::authz;
use crate::api::http::call::Call;

/// The pod templates of Deployments, CronJobs and LeaderWorkerSets, which become jobs without passing the API.
const OWNERS_TEMPLATES: [&str; 4] = [
    "/spec/template",
    "/spec/jobTemplate/spec/template",
    "/spec/leaderWorkerTemplate/leaderTemplate",
    "/spec/leaderWorkerTemplate/workerTemplate",
];
/// The most jobs that are checked when a namespace gets another level.
const EXISTING_MAX: usize = 1_000;
/// The most characters of a violation in an audit record.
const AUDIT_MAX_CHARS: usize = 2_000;

/// Checks a write and returns its warnings. `old` is the stored object of an update.
///
/// # Errors
/// 403 with the violations of a job, or 422 for a Namespace's invalid label.
pub async fn check(
    call: &Call,
    request: &Request,
    put: &Put,
    old: Option<&Object>,
) -> Result<Vec<String>, Status> {
    if put.key.is(kinds::NAMESPACE) {
        return check_labels(call, request, put, old);
    }
    if put.key.work().is_none() && request.resource.quirks.job_template.is_none() {
        return Ok(Vec::new());
    }
    let Some(policy) = policy_of(call, &put.key.namespace) else { return Ok(Vec::new()) };
    let new = templates(&put.key, &put.document, job_spec(put));
    // A job from before the label can still be suspended, resized and cleaned up.
    if old.is_some_and(|old| is_harmless_change(&policy, &stored_templates(old), &new)) {
        return Ok(Vec::new());
    }
    if let Some(violation) = new.iter().find_map(|template| policy.audit.warning(template))
        && !request.options.dry_run
    {
        let verb = if old.is_some() { AuditVerb::Update } else { AuditVerb::Create };
        let detail: String = violation.chars().take(AUDIT_MAX_CHARS).collect();
        Box::pin(call.record(verb, &put.key.namespace, &put.key.name, &detail)).await?;
    }
    if let Some(reason) = new.iter().find_map(|template| policy.enforce.refusal(template))
        && !mutant!(pod_security_not_enforced)
    {
        // This replica may not have seen a weaker label yet. The request is then decided again.
        call.newest().await?;
        return Err(authz::deny(call, &Action::of_request(request).named(&put.key.name), &reason));
    }
    let warnings: BTreeSet<String> =
        new.iter().filter_map(|template| policy.warn.warning(template)).collect();
    Ok(Vec::from_iter(warnings))
}

/// Refuses to plan a job that could not be created.
///
/// # Errors
/// 403 with the violations.
pub fn check_plan(call: &Call, put: &Put) -> Result<(), Status> {
    let Some(policy) = policy_of(call, &put.key.namespace) else { return Ok(()) };
    let templates = templates(&put.key, &put.document, job_spec(put));
    match templates.iter().find_map(|template| policy.enforce.refusal(template)) {
        Some(reason) => {
            Err(Action::new("create", put.key.kind.as_str()).named(&put.key.name).forbidden(&reason))
        }
        None => Ok(()),
    }
}

/// Returns `None` if the namespace allows everything. Apply confirms that this replica's copy was current, which saves
/// each create a round trip to the leader.
fn policy_of(call: &Call, namespace: &str) -> Option<Policy> {
    let key = Key::namespace(namespace);
    let state = call.api.hub.stale();
    let Some(object) = state.get(&key) else {
        call.rely_on_absence(key);
        return None;
    };
    call.rely_on([key]);
    let policy = Policy::of(&labels(object));
    (!policy.allows_everything()).then_some(policy)
}

/// Whether an update keeps the images and the violations as they were.
fn is_harmless_change(policy: &Policy, old: &[Value], new: &[Value]) -> bool {
    let essence = |template: &Value| {
        let lists = ["initContainers", "containers", "ephemeralContainers"];
        let containers = lists.into_iter().filter_map(|list| template["spec"][list].as_array()).flatten();
        let images: Vec<Value> = containers.map(|container| container["image"].clone()).collect();
        (images, [policy.enforce, policy.audit, policy.warn].map(|standard| standard.refusal(template)))
    };
    old.iter().map(essence).eq(new.iter().map(essence))
}

fn job_spec(put: &Put) -> Option<&JobSpec> {
    match &put.spec {
        Spec::Job(spec) => Some(spec.as_ref()),
        _ => None,
    }
}

fn stored_templates(object: &Object) -> Vec<Value> {
    templates(&object.key, &object.document, object.job().map(|job| job.spec.as_ref()))
}

/// Returns the templates from which members make the pods of a job, or of an owner's jobs.
fn templates(key: &Key, document: &Document, job: Option<&JobSpec>) -> Vec<Value> {
    let mut body = render::tree(&document.body_text(&key.name, ""));
    if key.is(kinds::POD) {
        body["metadata"] = render::tree(&document.metadata_text(&key.name, ""));
        return vec![body];
    }
    if key.is(kinds::INFERENCE_SERVICE) {
        return vec![inference_service::pod_template(&body, None)];
    }
    let places = match job {
        Some(job) => job.templates(),
        None => OWNERS_TEMPLATES.to_vec(),
    };
    places.into_iter().filter_map(|place| body.pointer(place).cloned()).collect()
}

fn check_labels(
    call: &Call,
    request: &Request,
    put: &Put,
    old: Option<&Object>,
) -> Result<Vec<String>, Status> {
    let mut metadata = render::tree(&put.document.metadata_text(&put.key.name, ""));
    let new: BTreeMap<String, String> = serde_json::from_value(metadata["labels"].take()).unwrap_or_default();
    let before = old.map(labels).unwrap_or_default();
    let errors = label_errors(&new);
    // A stored invalid label must not block other changes.
    if !errors.is_empty() && errors != label_errors(&before) {
        return Err(Status::invalid(request.resource, &put.key.name, &errors));
    }
    let enforce = Policy::of(&new).enforce;
    if enforce == Policy::of(&before).enforce {
        return Ok(Vec::new());
    }
    Ok(existing_violations(&call.api.hub.stale(), &put.key.name, enforce))
}

/// Warns about the unfinished jobs that violate a namespace's new standard.
fn existing_violations(state: &State, namespace: &str, enforce: Standard) -> Vec<String> {
    let work = kinds::WORK.map(|(kind, ..)| Kind::new(kind));
    let jobs = work.iter().flat_map(|kind| state.list(kind, Some(namespace), None));
    let mut unfinished = jobs.filter(|object| object.job().is_some_and(|job| !job.is_finished()));
    let mut warnings = Vec::new();
    for object in unfinished.by_ref().take(EXISTING_MAX) {
        if let Some(reasons) = stored_templates(object).iter().find_map(|template| enforce.reasons(template))
        {
            warnings.push(format!("{}: {reasons}", object.key.name));
        }
    }
    if !warnings.is_empty() {
        let head = format!(
            "existing pods in namespace {namespace:?} violate the new PodSecurity enforce level \"{enforce}\""
        );
        warnings.insert(0, head);
    }
    if unfinished.next().is_some() {
        warnings.insert(
            0,
            format!(
                "new PodSecurity enforce level only checked against the first {EXISTING_MAX} existing jobs"
            ),
        );
    }
    warnings
}
