//! Writes of Workloads. In the view of a job, only `spec.active` can change. A stored Workload belongs to its MultiKueue
//! manager, which writes its spec and asks for stops; the hub writes the rest of its status.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use muster_admission::metadata;
use muster_kubeapi::access::Action;
use muster_kubeapi::document::{self, Encoding};
use muster_kubeapi::field::FieldError;
use muster_kubeapi::kinds::dispatch::{self, STOP_REQUEST};
use muster_kubeapi::kinds::{render, workload_of};
use muster_kubeapi::negotiate::Endpoint;
use muster_kubeapi::patch::{self, PatchKind};
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Verb;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Answer, Command, Key, Kind, Object, SetActive, kinds};
use muster_reconcile::managers::with_stop_request;
use serde_json::{Value, json};

use super::reply::{self, Reply};
use super::{apply, change, delete, lookup, write};
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered, Wanted};
use crate::api::items::item::Item;
use crate::clock::now;

/// The most stored Workloads of one namespace. The leader looks at each several times a second.
const STORED_MAX: usize = 10_000;

/// Creates, changes or deletes a Workload.
///
/// # Errors
/// Those of other objects, 403 for a change of another user's Workload, and 405 for the deletion or status of a view.
pub async fn write(call: &Call, request: &Request, body: &Bytes) -> Answered {
    if request.verb == Verb::Create {
        let complete = |workload: &mut Value| complete(call, request, workload);
        return reply::to(call, request, write::create(call, request, body, complete)).await;
    }
    let old = lookup::find(&call.newest().await?, request)?;
    let is_view = old.job().is_some();
    if is_view && (request.verb == Verb::Delete || request.subresource.is_some()) {
        let why =
            format!("Workload {} shows a job of the hub; change or delete the job instead", old.key.name);
        return Err(Status::new(Reason::MethodNotAllowed, why));
    }
    if is_view {
        return set_active(call, request, body, old).await;
    }
    if request.verb == Verb::Delete {
        return delete::one(call, request, body).await;
    }
    if !dispatch::belongs_to(&old, &call.user.principal()) {
        let why = "its MultiKueue manager would undo any change; stop or change the job in that cluster";
        return Err(refusal::forbidden(request.resource, &old.key.name, why));
    }
    match request.verb {
        _ if request.subresource.is_some() => {
            reply::to(call, request, ask_for_stop(call, request, body)).await
        }
        Verb::Update => reply::to(call, request, write::update(call, request, body)).await,
        _ if apply::is_asked(call, request) => {
            let complete = |workload: &mut Value| complete(call, request, workload);
            reply::to(call, request, apply::apply(call, request, body, complete)).await
        }
        _ => reply::to(call, request, write::patch(call, request, body)).await,
    }
}

/// Gives a new Workload an empty status, and checks that its namespace has room.
fn complete(call: &Call, request: &Request, workload: &mut Value) -> Result<(), Status> {
    workload["status"] = json!({});
    let state = call.api.hub.stale();
    let mut stored = state.list(&Kind::new(kinds::WORKLOAD), request.namespace.as_deref(), None);
    if stored.nth(STORED_MAX - 1).is_none() {
        return Ok(());
    }
    let why = format!(
        "the namespace has {STORED_MAX} Workloads of managers; lower the quota of the manager's queue"
    );
    Err(refusal::forbidden(request.resource, metadata::name_of(workload), &why))
}

/// Stores the stop request in a manager's write of the status. The manager also sends back the hub's own conditions.
async fn ask_for_stop(call: &Call, request: &Request, body: &Bytes) -> Result<Reply, Status> {
    write::retried(call, request, true, |old, shown| {
        let mut sent = sent(call, request, body, shown)?;
        let status = sent["status"].take();
        change::check_given(request, &metadata::take_system_fields(&mut sent), old)?;
        with_stop_request(shown, &status, now()).ok_or_else(|| {
            let rule =
                format!("the hub sets the status; a manager may only add the condition {STOP_REQUEST}");
            Status::invalid(request.resource, &old.key.name, &[FieldError::forbidden("status", rule)])
        })
    })
    .await
}

/// Returns the Workload that a PUT or PATCH describes.
fn sent(call: &Call, request: &Request, body: &Bytes, shown: &Value) -> Result<Value, Status> {
    if request.verb == Verb::Update {
        return Ok(write::decoded(call, request, body)?.object);
    }
    let validation = request.options.field_validation;
    match write::patch_kind(call, request)? {
        PatchKind::Apply if request.subresource.is_some() => {
            let parsed = document::parse(body, Encoding::Yaml, None).map(|parsed| parsed.value);
            let object = parsed.ok().filter(Value::is_object);
            object.ok_or_else(|| Status::bad_request("the body must be a Workload in YAML or JSON"))
        }
        kind => Ok(patch::apply(request.resource, kind, shown, body, validation)?.object),
    }
}

/// Activates or deactivates the job behind a view.
async fn set_active(call: &Call, request: &Request, body: &Bytes, old: Arc<Object>) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let kind = lookup::kind_of(request.resource)?;
    let shown = render::value(kind, &old);
    let mut new = sent(call, request, body, &shown)?;
    change::check_given(request, &metadata::take_system_fields(&mut new), &old)?;
    let is_active = std::mem::replace(&mut new["spec"]["active"], shown["spec"]["active"].clone()) != false;
    if ["/spec", "/metadata/labels", "/metadata/annotations"]
        .iter()
        .any(|part| new.pointer(part) != shown.pointer(part))
    {
        let error = FieldError::forbidden(
            "spec",
            "a Workload shows its job, and only spec.active can change; edit the job instead",
        );
        return Err(Status::invalid(request.resource, &old.key.name, &[error]));
    }
    let job = old.key.job_of_workload().ok_or_else(Status::path_not_found)?;
    if is_active {
        may_resume(call, request, &job)?;
    }
    let command = Command::SetActive(SetActive { job, is_active, principal: call.user.principal() });
    let new = match call.propose(command, request.options.dry_run).await? {
        Answer::Rejected(rejection) => return Err(refusal::of_apply(&rejection)),
        Answer::Stored(job) => workload_of(&job),
        Answer::Done | Answer::Removed(_) | Answer::Deleting(_) | Answer::Planned(_) => None,
    };
    respond::object(request.resource, &wanted, StatusCode::OK, &Item::stored(kind, new.unwrap_or(old)))
}

/// Checks that the caller stopped the job, or may resume jobs in all namespaces.
fn may_resume(call: &Call, request: &Request, job: &Key) -> Result<(), Status> {
    let action = Action::of_request(request);
    if authz::has(call, &action.clone().within("")) {
        return Ok(());
    }
    // A stop that arrives before this request commits must count too.
    call.rely_on([job.clone()]);
    let stored = call.api.hub.stale().load(job);
    match stored.as_deref().and_then(|job| job.workload()?.deactivated_by()) {
        Some(user) if user != call.user.principal().as_str() => {
            let reason = format!(
                "user {user:?} stopped it; ask that user or an administrator of the hub to resume it"
            );
            Err(authz::deny(call, &action, &reason))
        }
        Some(_) | None => Ok(()),
    }
}
