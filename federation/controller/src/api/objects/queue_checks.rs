//! The part of a write's admission that depends on the hub's queues.

use muster_kubeapi::kinds::{
    Admitted, StoredKind, admit, ignored_minimum, preview, queue_name, render, resume_for_queue,
};
use muster_kubeapi::status::Status;
use muster_model::{Key, Kind, Object, Rejection, Uid};
use muster_quota::Quotas;
use serde_json::{Value, json};

use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::clock::now;

/// Resumes a new job that was suspended for its queue.
///
/// # Errors
/// 503 without a leader.
pub async fn prepare_new(call: &Call, namespace: &str, job: &mut Value) -> Result<(), Status> {
    let Some(kind) = job["kind"].as_str().and_then(StoredKind::named) else { return Ok(()) };
    if job.pointer(kind.resource.quirks.suspend_pointer) != Some(&Value::Bool(true)) {
        return Ok(());
    }
    // A plan passes documents that were not checked yet.
    if !job["metadata"].is_object()
        || job["metadata"].get("annotations").is_some_and(|it| !it.is_object() && !it.is_null())
    {
        return Ok(());
    }
    let mut state = call.api.hub.stale();
    // The first queue may have been created a moment ago, at another replica.
    if queue_name(job).is_some() && !state.quotas().has_queues() {
        state = call.newest().await?.into();
    }
    if state.quotas().queue_for(namespace, queue_name(job)).is_some() {
        resume_for_queue(&kind.resource, job, None);
    }
    Ok(())
}

/// Refuses a new object whose jobs the hub would refuse. A stored one only gets a warning, so that it can still be changed.
///
/// # Errors
/// 422 with the job's refusal, or 503 without a leader.
pub async fn check_template(
    call: &Call,
    kind: &StoredKind,
    admitted: &Admitted,
    key: &Key,
    uid: Uid,
) -> Result<(), Status> {
    if kind.resource.quirks.job_template.is_none() {
        return Ok(());
    }
    let state = call.newest().await?;
    let owner = preview(admitted, key.clone(), None, uid, now());
    match job_of_template(state.quotas(), &owner) {
        Some(Err(rejection)) => Err(refusal::of_apply(&rejection)),
        Some(Ok(_)) | None => Ok(()),
    }
}

/// Returns the warnings about the queue settings of a stored job, or of the jobs that an object will create.
pub fn warnings(quotas: &Quotas, object: &Object) -> Vec<String> {
    let of_job = |job: &Object| queue_warning(quotas, job).into_iter().chain(ignored_minimum(job)).collect();
    match job_of_template(quotas, object) {
        None => of_job(object),
        Some(Ok(job)) => of_job(&job),
        Some(Err(rejection)) => vec![format!("its jobs will be refused: {rejection}")],
    }
}

/// Returns a job of the object's template as the hub would store it now. `None` if the object creates no jobs.
fn job_of_template(quotas: &Quotas, owner: &Object) -> Option<Result<Object, Rejection>> {
    let kind = StoredKind::of(&owner.key.kind)?;
    let template = kind.resource.quirks.job_template?;
    let mut manifest = (template.manifest)(&render::value(kind, owner));
    manifest["metadata"]["uid"] = json!(owner.meta.uid.to_string());
    let key = Key::new(template.kind, &owner.key.namespace, manifest["metadata"]["name"].as_str()?);
    // The owner's own validation reports the errors that do not depend on the hub's state.
    let admitted = admit(StoredKind::of(&Kind::new(template.kind))?, manifest, None).ok()?;
    let mut object = preview(&admitted, key, None, owner.meta.uid, owner.meta.created);
    let muster_model::Status::Job(job) = &mut object.status else { return None };
    Some(match (quotas.enroll(&owner.key.namespace, job), template.field) {
        (Ok(()), _) => Ok(object),
        (Err(rejection), Some(field)) => {
            Err(Rejection::Invalid { field, reason: rejection.to_string().into() })
        }
        (Err(rejection), None) => Err(rejection),
    })
}

/// Warns if a job's queue or class has no effect, or if its queue admits no jobs.
fn queue_warning(quotas: &Quotas, object: &Object) -> Option<String> {
    if let Some(workload) = object.workload() {
        let closed = quotas.open_queue(&Key::local_queue(&object.key.namespace, &workload.queue)).err()?;
        return Some(format!("{}; {}", closed.message, closed.fix));
    }
    let spec = &object.job()?.spec;
    let request = spec.constraints.queueing.as_ref().filter(|_| spec.rules.managed_by.is_none())?;
    if let Some(queue) = &request.queue {
        let effect = if spec.suspend {
            "nothing resumes this suspended job; set suspend to false"
        } else {
            "the job runs without quota"
        };
        return Some(format!(
            "queue {queue} has no effect, because the hub had no queues when the job was submitted: {effect}"
        ));
    }
    let class = request
        .workload_class
        .as_ref()
        .or(request.pod_class.as_ref())
        .filter(|_| quotas.ignores_classes())?;
    Some(format!("priority class {class} does not order jobs at the hub, which has no priority classes"))
}
