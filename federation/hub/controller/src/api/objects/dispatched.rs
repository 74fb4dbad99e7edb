//! The requests of a MultiKueue manager that differ from those of other users: it names a job, deletes a finished one, or
//! has a new one refused.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::{Response, StatusCode};
use muster_admission::job_of_workload;
use muster_core::State;
use muster_kubeapi::kinds::{dispatch, render};
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Verb;
use muster_kubeapi::status::{self, Reason, Status};
use muster_model::{Command, Job, Key, Kind, Object, Put, kinds};
use muster_reconcile::managers::{leave, withdraw};
use serde_json::Value;

use super::{delete, lookup, write};
use crate::api::access::managers;
use crate::api::http::call::Call;
use crate::api::http::respond;
use crate::clock::now;

/// Answers a manager's request for one object, or returns `None` if the usual handler does.
///
/// A manager deletes a job within a second of its end. The job then only leaves the manager's sight, so that its team can
/// still read its logs and outputs.
///
/// # Errors
/// 404 for an object that is not the manager's own.
pub async fn by_name(call: &Call, request: &Request, body: &Bytes) -> Result<Option<Response<Body>>, Status> {
    let key = lookup::key_of(request);
    let state = call.newest().await?;
    let own = state.load(&key).filter(|object| managers::is_own(call, object));
    let object = own.ok_or_else(|| Status::not_found(request.resource, &key.name))?;
    let is_finished = object.job().is_some_and(Job::is_finished) && object.meta.deletion.is_none();
    if request.verb != Verb::Delete || !is_finished || delete::options(call, request, body)?.dry_run {
        return Ok(None);
    }
    let put = leave(&object, &state).map_err(|reason| Status::internal(&reason))?;
    call.commit(Command::Put(Box::new(Put { principal: call.user.principal(), ..put }))).await?;
    let deleted = status::deleted(request.resource, &key.name, &object.meta.uid.to_string());
    Ok(Some(respond::json(StatusCode::OK, &deleted)))
}

/// Takes back the admission of a job that the hub has just refused. Its manager would otherwise try again for ever, and
/// tell the reason only to its own log.
pub async fn report_refusal(call: &Call, request: &Request, body: &Bytes, refusal: &Status) {
    let is_final = refusal.reason == Reason::AlreadyExists || [400, 403, 413, 422].contains(&refusal.code);
    if !is_final || request.options.dry_run || !dispatch::is_dispatched_kind(&request.resource.stored_as()) {
        return;
    }
    let state = call.api.hub.stale();
    if state.count(&Kind::new(kinds::WORKLOAD)) == 0 {
        return;
    }
    let Ok(decoded) = write::decoded(call, request, body) else { return };
    let name = decoded.object["metadata"]["name"].as_str().unwrap_or_default();
    let key = Key { name: name.into(), ..lookup::key_of(request) };
    // The groups of a LeaderWorkerSet each create it, and all but the first fail.
    if state.load(&key).is_some_and(|there| managers::is_own(call, &there)) {
        return;
    }
    let Some(workload) = awaiting(call, &state, &key, &decoded.object) else { return };
    if let Err(error) = call.api.hub.propose(withdraw(&workload, &refusal.message, now())).await {
        tracing::warn!(workload = %workload.key, %error, "the refusal of its job is not in a Workload");
    }
}

/// Returns the user's Workload that awaits this job.
fn awaiting(call: &Call, state: &State, key: &Key, job: &Value) -> Option<Arc<Object>> {
    let named = dispatch::named_workload(job);
    let principal = call.user.principal();
    let all = state.list(&Kind::new(kinds::WORKLOAD), Some(&key.namespace), None);
    let mut own = all.filter(|workload| dispatch::belongs_to(workload, &principal));
    let found = own.find(|workload| {
        let is_meant = match named {
            Some(name) => *workload.key.name == *name,
            None => {
                key.is(kinds::LEADER_WORKER_SET) && dispatch::expected_job(workload).as_ref() == Some(key)
            }
        };
        is_meant && dispatch::awaits_job(&render::body(workload)["status"])
    })?;
    job_of_workload(state, found).is_none().then(|| Arc::clone(found))
}
