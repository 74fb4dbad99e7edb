//! Writes of the Pods that users create. They are stored like any object, but clients know them by the versions of the
//! leader's Pod list. So the leader translates the version in a request, and answers with the Pod as it is listed.

use std::sync::Arc;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, StatusCode};
use muster_admission::metadata;
use muster_kubeapi::document::{self, Encoding};
use muster_kubeapi::negotiate::{self, Endpoint, Shape};
use muster_kubeapi::options::Options;
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Verb;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Kind, annotation, kinds};
use serde_json::{Value, json};

use super::evictions;
use super::lookup::{caught_up, settled};
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered, Wanted};
use crate::api::http::{proxy_out, refusal};
use crate::api::items::item::Templates;
use crate::api::objects::reply::Reply;
use crate::api::objects::{apply, delete, lookup, write};
use crate::members::MirroredPod;
use crate::supplies::STORED_PODS_MAX;

const VERSION: &str = "/metadata/resourceVersion";

/// Creates, changes or deletes Pods, at the leader.
///
/// # Errors
/// Those of other objects, 405 for a change to the pod of a job, and 409 for a new Pod with the name of one.
pub async fn answer(call: &Call, request: &Request, body: &Bytes) -> Answered {
    if let Some(response) = proxy_out::write_at_leader(call, body).await? {
        return Ok(response);
    }
    settled(call).await?;
    if request.verb == Verb::DeleteCollection {
        let response = delete::collection(call, request, body).await?;
        return caught_up(call, call.api.hub.stale().revision()).await.map(|()| response);
    }
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let before = listed(call, request, request.name.as_deref().unwrap_or_default());
    if let Some(pod) = before.as_ref().filter(|pod| pod.stored.is_none()) {
        if request.verb == Verb::Delete {
            evictions::delete(call, request, pod, &delete_options(call, request, body)?).await?;
            let item = Templates::new(&call.api.hub).item(Arc::clone(pod));
            return respond::object(request.resource, &wanted, StatusCode::OK, &item);
        }
        return Err(belongs_to_job(pod));
    }
    if request.verb == Verb::Delete {
        return delete_stored(call, request, body, &wanted, before).await;
    }
    let reply = store(call, request, body, before.as_deref()).await?;
    let written = respond::parsed(reply.item(call, request, Shape::Full)?.render().as_bytes())?;
    let pod = shown(call, request, written, before).await;
    Ok(respond::with_warnings(
        respond::finish(&wanted, reply.code, pod.to_string().into_bytes())?,
        &reply.warnings,
    ))
}

/// Creates or changes a Pod at this replica, which must lead.
///
/// # Errors
/// Those of [`answer`].
pub async fn change(call: &Call, request: &Request, body: &Bytes) -> Result<Reply, Status> {
    settled(call).await?;
    match listed(call, request, request.name.as_deref().unwrap_or_default()) {
        Some(pod) if pod.stored.is_none() => Err(belongs_to_job(&pod)),
        before => store(call, request, body, before.as_deref()).await,
    }
}

fn belongs_to_job(pod: &MirroredPod) -> Status {
    let advice = "it can be deleted but not changed, so change its job instead";
    Status::new(Reason::MethodNotAllowed, format!("{}; {advice}", belongs(pod)))
}

async fn delete_stored(
    call: &Call,
    request: &Request,
    body: &Bytes,
    wanted: &Wanted,
    before: Option<Arc<MirroredPod>>,
) -> Answered {
    let mut options = delete_options(call, request, body)?;
    let version = &mut options.preconditions.resource_version;
    *version = version.map(|given| revision(request, &given.to_string(), before.as_deref())).transpose()?;
    let translated = Request { options, ..request.clone() };
    let (deleted, warnings) = delete::perform(call, &translated, &Bytes::new()).await?;
    let answer = match deleted {
        delete::Deleted::Status(status) => status,
        delete::Deleted::Object(object) => {
            let item = lookup::item(&call.api.vault, request.resource, &object)?;
            respond::parsed(item.render().as_bytes())?
        }
    };
    let pod = shown(call, request, answer, before).await;
    let response = respond::finish(wanted, StatusCode::OK, pod.to_string().into_bytes())?;
    Ok(respond::with_warnings(response, &warnings))
}

async fn store(
    call: &Call,
    request: &Request,
    body: &Bytes,
    before: Option<&MirroredPod>,
) -> Result<Reply, Status> {
    match request.verb {
        Verb::Create => {
            let complete = |pod: &mut Value| {
                mark_kubectl_run(request, pod);
                check_new(call, request, pod)
            };
            write::create(call, request, body, complete).await
        }
        Verb::Update => {
            let mut decoded = write::decoded(call, request, body)?;
            translate_object(request, &mut decoded.object, before)?;
            let reply = write::update(&with_json(call), request, &decoded.object.to_string().into()).await?;
            Ok(reply.after(decoded.warnings))
        }
        Verb::Patch if apply::is_asked(call, request) => {
            let body = translated_patch(request, body, before)?;
            Box::pin(apply::apply(call, request, &body, |pod| check_new(call, request, pod))).await
        }
        _ => write::patch(call, request, &translated_patch(request, body, before)?).await,
    }
}

fn delete_options(call: &Call, request: &Request, body: &Bytes) -> Result<Options, Status> {
    let encoding = negotiate::content_type(call.header(&CONTENT_TYPE).filter(|_| !body.is_empty()))?;
    request.options.clone().with_delete_body(body, encoding)
}

/// Returns the answer to a write: the Pod as it is listed now, or else as it was written, with its last listed status.
async fn shown(
    call: &Call,
    request: &Request,
    mut written: Value,
    before: Option<Arc<MirroredPod>>,
) -> Value {
    let render =
        |pod| serde_json::from_str(&Templates::new(&call.api.hub).item(pod).render()).unwrap_or_default();
    // The write is committed, so a change of leader must not turn it into an error.
    let is_listed =
        !request.options.dry_run && caught_up(call, call.api.hub.stale().revision()).await.is_ok();
    let now = listed(call, request, metadata::name_of(&written)).filter(|_| is_listed);
    if let Some(now) = now.filter(|now| written["metadata"]["uid"] == now.holder.to_string()) {
        return render(now);
    }
    let Some(mut before): Option<Value> = before.map(render) else { return written };
    if written["kind"] == "Status" {
        return before;
    }
    written["metadata"]["resourceVersion"] = before["metadata"]["resourceVersion"].take();
    (written["spec"], written["status"]) =
        (with_node(written["spec"].take(), &before), before["status"].take());
    written
}

fn with_node(mut spec: Value, listed: &Value) -> Value {
    if let Some(node) = listed["spec"].get("nodeName") {
        spec["nodeName"] = node.clone();
    }
    spec
}

/// Annotates a Pod of `kubectl run --labels`, which lacks the label `run` by which such Pods are known.
fn mark_kubectl_run(request: &Request, pod: &mut Value) {
    const MANAGER: &str = "kubectl-run";
    if request.options.field_manager == MANAGER && pod["metadata"]["labels"]["run"].is_null() {
        pod["metadata"]["annotations"][annotation::CREATED_BY] = json!(MANAGER);
    }
}

fn check_new(call: &Call, request: &Request, pod: &Value) -> Result<(), Status> {
    let name = metadata::name_of(pod);
    if let Some(mirror) = listed(call, request, name).filter(|pod| pod.stored.is_none()) {
        let taken = Status::already_exists(request.resource, name);
        return Err(Status {
            message: format!("{}: {}; choose another name", taken.message, belongs(&mirror)),
            ..taken
        });
    }
    if call.api.hub.stale().count(&Kind::new(kinds::POD)) >= STORED_PODS_MAX {
        let why = format!("the hub stores at most {STORED_PODS_MAX} Pods; delete finished ones, or use Jobs");
        return Err(refusal::forbidden(request.resource, name, &why));
    }
    Ok(())
}

/// Removes the version and the Node, which the list adds to a stored Pod.
fn translate_object(request: &Request, pod: &mut Value, before: Option<&MirroredPod>) -> Result<(), Status> {
    pod.pointer_mut(VERSION).map_or(Ok(()), |version| translate(request, version, before))?;
    let stored = before.and_then(|before| before.stored.as_deref()).map(muster_kubeapi::kinds::render::body);
    let is_added = stored.is_some_and(|stored| stored["spec"]["nodeName"].is_null())
        && before.is_some_and(|before| pod["spec"]["nodeName"] == before.pod.node);
    if let Some(spec) = pod.get_mut("spec").and_then(Value::as_object_mut).filter(|_| is_added) {
        spec.remove("nodeName");
    }
    Ok(())
}

/// Translates a patch of any type. One that cannot be parsed is left to the general code, which words the error.
fn translated_patch(request: &Request, body: &Bytes, before: Option<&MirroredPod>) -> Result<Bytes, Status> {
    let parsed = serde_json::from_slice(body)
        .ok()
        .or_else(|| Some(document::parse(body, Encoding::Yaml, None).ok()?.value));
    let Some(given): Option<Value> = parsed else { return Ok(body.clone()) };
    let mut patch = given.clone();
    for operation in
        patch.as_array_mut().into_iter().flatten().filter(|operation| operation["path"] == VERSION)
    {
        translate(request, &mut operation["value"], before)?;
    }
    translate_object(request, &mut patch, before)?;
    Ok(if patch == given { body.clone() } else { patch.to_string().into() })
}

fn translate(request: &Request, version: &mut Value, before: Option<&MirroredPod>) -> Result<(), Status> {
    if let Some(given) = version.as_str().filter(|given| !given.is_empty()) {
        *version = json!(revision(request, given, before)?.to_string());
    }
    Ok(())
}

/// Returns the stored revision for a listed version, which must be the Pod's current one.
fn revision(request: &Request, version: &str, before: Option<&MirroredPod>) -> Result<u64, Status> {
    let name = request.name.as_deref().unwrap_or_default();
    let before = before.ok_or_else(|| Status::not_found(request.resource, name))?;
    let stored = before.stored.as_ref().filter(|_| version == before.version.to_string());
    stored.map(|stored| stored.meta.revision.0).ok_or_else(|| Status::conflict(request.resource, name))
}

fn listed(call: &Call, request: &Request, name: &str) -> Option<Arc<MirroredPod>> {
    call.api.mirrors.get(request.namespace.as_deref().unwrap_or_default(), name)
}

fn belongs(mirror: &MirroredPod) -> String {
    let (job, (_, kind)) = (&mirror.pod.job, mirror.pod.job.work().unwrap_or_default());
    format!("pod {} belongs to {kind} {}", mirror.name(), job.name)
}

/// Returns the call with JSON as the type of its body.
fn with_json(call: &Call) -> Call {
    let mut parts = http::request::Parts::clone(&call.parts);
    parts.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Call { parts: Arc::new(parts), ..call.clone() }
}
