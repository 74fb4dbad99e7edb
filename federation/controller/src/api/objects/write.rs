//! POST, PUT and PATCH of objects.
//!
//! A change is computed here from the object as this replica read it, and proposed with that revision as its precondition. If
//! another change came first and the client named no revision, it is computed again.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use http::header::{CONTENT_TYPE, HeaderName};
use muster_core::State;
use muster_kubeapi::access::{Action, POLICY_KINDS};
use muster_kubeapi::kinds::{self, Managed, StoredKind, render};
use muster_kubeapi::managed::Managers;
use muster_kubeapi::negotiate::{self, Endpoint, Shape};
use muster_kubeapi::patch::{self, PatchKind};
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Verb;
use muster_kubeapi::status::{Reason, Status};
use muster_kubeapi::validate::{Decoded, decode, identity};
use muster_model::{
    Answer, Backend, Command, DocumentHash, Key, Kind, Object, Owner, Precondition, Put, PutMode, Rejection,
    Revision, Uid, level,
};
use muster_proto::log::level_of;
use serde_json::Value;

use super::admission;
use super::change::{self, Change};
use super::file_checks::{self, Candidate};
use super::missing_owners::NewOwners;
use super::{
    built_in, lookup, model_checks, namespace_rules, notifier_checks, policy_checks, price_checks,
    probe_checks, queue_checks, retries,
};
use crate::api::access::{authz, escalation, last_admin, pod_security, secret_use};
use crate::api::http::call::{Call, check_level};
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered, Wanted};
use crate::secrets::is_sealed;

/// The header by which a client makes a create safe to repeat.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// Maximum length of an idempotency key.
const IDEMPOTENCY_KEY_MAX_BYTES: usize = 256;
/// Tries at generating a name or recomputing a change before the client gets a conflict.
pub(super) const TRIES: u32 = 5;

/// POST to a collection. `complete` adds the fields that depend on the request.
///
/// # Errors
/// An invalid body, or a rejection by the hub.
pub async fn create(
    call: &Call,
    request: &Request,
    body: &Bytes,
    complete: impl Fn(&mut Value) -> Result<(), Status>,
) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let mut taken = 0;
    loop {
        // A generated name is rarely taken, so a second read of the body costs less than a copy for every request.
        let Decoded { mut object, warnings } = decoded(call, request, body)?;
        identity(&mut object, request.namespace.as_deref(), None)?;
        complete(&mut object)?;
        if !admission::take_system_fields(&mut object).resource_version.is_empty() {
            return Err(Status::new(
                Reason::Unknown,
                "resourceVersion should not be set on objects to be created",
            ));
        }
        let key = idempotency_key(call)?;
        let generated = name_prefix(&object).map(|prefix| call.api.generated_names.next(prefix, key, taken));
        let may_retry = generated.is_some() && taken + 1 < TRIES;
        if let Some(name) = generated {
            object["metadata"]["name"] = Value::String(name);
        }
        match create_once(call, request, object, key, None).await {
            Err(status) if status.reason == Reason::AlreadyExists && may_retry => taken += 1,
            written => return answer(call, request, &wanted, StatusCode::CREATED, written?, warnings),
        }
    }
}

/// Returns the `generateName` of an object that has no name.
fn name_prefix(object: &Value) -> Option<&str> {
    let prefix = object["metadata"]["generateName"].as_str()?;
    (admission::name_of(object).is_empty() && !prefix.is_empty()).then_some(prefix)
}

/// Creates the object that a PUT or an apply did not find. This also needs the right to create.
pub(super) async fn create_missing(
    call: &Call,
    request: &Request,
    object: Value,
    applied: Option<Managers>,
) -> Result<Written, Status> {
    let request = Request { verb: Verb::Create, ..request.clone() };
    authz::require(call, &Action::of_request(&request))?;
    create_once(call, &request, object, None, applied).await
}

/// Creates a named object. `applied` has its managers if it comes from an apply.
async fn create_once(
    call: &Call,
    request: &Request,
    mut object: Value,
    key: Option<DocumentHash>,
    applied: Option<Managers>,
) -> Result<Written, Status> {
    let kind = lookup::kind_of(request.resource)?;
    let namespace = request.namespace.as_deref().unwrap_or_default();
    with_runtime(call, namespace, &mut object).await?;
    model_checks::pin_template(call, kind, namespace, &mut object).await?;
    queue_checks::prepare_new(call, namespace, &mut object).await?;
    let state = call.api.hub.stale();
    namespace_rules::set_defaults(&state, kind, namespace, &mut object);
    let name = admission::name_of(&object).into();
    let retried_job = retries::origin(namespace, &object);
    let default_queue = state.quotas().queue_for(namespace, None);
    drop(state);
    let (uid, mut admitted) = admission::admit_new(kind, object, default_queue.as_deref())?;
    let creator = || {
        (call.api.hub.feature_level() >= level::API_PARITY)
            .then(|| Managed::Creator(change::manager(call, request)))
    };
    if let Some(managed) = applied.map(Managed::Entries).or_else(creator) {
        managed.store(&mut admitted.document);
    }
    admission::check_size(&admitted, call.api.limits.object_max_bytes)?;
    let mut warnings = std::mem::take(&mut admitted.warnings);
    let named = Key { kind: kind.model_kind(), namespace: namespace.into(), name };
    queue_checks::check_template(call, kind, &admitted, &named, uid).await?;
    namespace_rules::check_template(&call.api.hub.stale(), kind, &admitted, &named, uid)?;
    let new = Candidate { kind, admitted: &admitted, key: &named, uid };
    file_checks::check_template(call, new, None, request.options.dry_run).await?;
    namespace_rules::check(&call.api.hub.stale(), kind, &mut admitted, &named, None)?;
    let mut put = admitted.put(named, PutMode::Create { uid }, call.user.principal(), key);
    if let Some(failed) = retried_job {
        warnings.extend(retries::inherit_data(&Box::pin(call.newest()).await?, &failed, &mut put));
    }
    warnings.extend(kinds::downgrade(&mut put, call.api.hub.feature_level()));
    warnings.extend(check_rights(call, request, &put, uid).await?);
    warnings.extend(pod_security::check(call, request, &put, None).await?);
    warnings.extend(policy_checks::check_put(call, request, &put, uid, None).await?);
    seal(call, &mut put, uid)?;
    let name = Arc::clone(&put.key.name);
    let written = propose(call, request, Box::new(put), &[], warnings).await?;
    written.map_err(|rejection| refusal::of_create(request.resource, &name, &rejection))
}

/// Embeds the runtime that a new object names, if its kind has runtimes and the hub stores that one.
pub async fn with_runtime(call: &Call, namespace: &str, object: &mut Value) -> Result<(), Status> {
    let own_kind = object["kind"].as_str().and_then(StoredKind::named);
    let Some(copy) = own_kind.and_then(|kind| kind.resource.quirks.runtime) else { return Ok(()) };
    let Some((kind, name)) = (copy.named)(object) else { return Ok(()) };
    let Some(kind) = StoredKind::named(kind) else { return Ok(()) };
    let namespace = if kind.resource.namespaced { namespace } else { "" };
    let key = Key { kind: kind.model_kind(), namespace: namespace.into(), name: name.into() };
    if let Some(runtime) = call.newest().await?.get(&key) {
        (copy.take)(object, &render::value(kind, runtime));
    }
    Ok(())
}

/// PUT of an object.
///
/// # Errors
/// An invalid body, or a rejection by the hub.
pub async fn update(call: &Call, request: &Request, body: &Bytes) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let decoded = decoded(call, request, body)?;
    let mut object = decoded.object;
    identity(&mut object, request.namespace.as_deref(), request.name.as_deref())?;
    let again = object["metadata"]["resourceVersion"].as_str().is_none_or(str::is_empty);
    let written =
        rewrite(call, request, again, |old, shown| Change::sent(request, object.clone(), old, shown)).await;
    let (code, written) = match written {
        Err(status) if status.reason == Reason::NotFound && is_created_by_put(request) => {
            admission::take_system_fields(&mut object);
            (StatusCode::CREATED, Box::pin(create_missing(call, request, object, None)).await?)
        }
        written => (StatusCode::OK, written?),
    };
    answer(call, request, &wanted, code, written, decoded.warnings)
}

fn is_created_by_put(request: &Request) -> bool {
    request.subresource.is_none() && request.resource.quirks.is_created_by_put
}

/// PATCH of an object.
///
/// # Errors
/// An invalid patch or result, or a rejection by the hub.
pub async fn patch(call: &Call, request: &Request, body: &Bytes) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let kind = patch_kind(call, request)?;
    let mut warnings = Vec::new();
    // A patch that specifies a revision fails its precondition on the retry.
    let written = rewrite(call, request, true, |old, shown| {
        let patched = patch::apply(request.resource, kind, shown, body, request.options.field_validation)?;
        warnings = patched.warnings;
        Change::sent(request, patched.object, old, shown)
    })
    .await;
    let written = match written {
        Err(missing) if missing.reason == Reason::NotFound => {
            Box::pin(patch_built_in(call, request, kind, body)).await?.ok_or(missing)?
        }
        written => written?,
    };
    answer(call, request, &wanted, StatusCode::OK, written, warnings)
}

/// Stores a patched copy of a built-in object, as `kubectl apply` expects. `None` if there is no such object.
async fn patch_built_in(
    call: &Call,
    request: &Request,
    how: PatchKind,
    body: &Bytes,
) -> Result<Option<Written>, Status> {
    let kind = lookup::kind_of(request.resource)?;
    let Some(original) = built_in::find(&call.api.hub.stale(), kind, &lookup::key_of(request)) else {
        return Ok(None);
    };
    let shown = render::value(kind, &original);
    let mut object =
        patch::apply(request.resource, how, &shown, body, request.options.field_validation)?.object;
    identity(&mut object, None, request.name.as_deref())?;
    admission::take_system_fields(&mut object);
    create_missing(call, request, object, None).await.map(Some)
}

/// Computes and writes a new object from the stored and rendered one. Retries on conflict if `again` is set.
pub async fn retried(
    call: &Call,
    request: &Request,
    again: bool,
    mut change: impl FnMut(&Object, &Value) -> Result<Value, Status>,
) -> Result<Written, Status> {
    rewrite(call, request, again, |old, shown| change(old, shown).map(Change::of)).await
}

/// Like [`retried`], for changes that come from a client's object.
pub(super) async fn rewrite(
    call: &Call,
    request: &Request,
    again: bool,
    mut change: impl FnMut(&Object, &Value) -> Result<Change, Status>,
) -> Result<Written, Status> {
    let (kind, writer) = (lookup::kind_of(request.resource)?, change::writer(call, request));
    let tries = if again { TRIES } else { 1 };
    for _ in 0..tries {
        let state = call.newest().await?;
        let old = lookup::find(&state, request)?;
        let opened = lookup::open(&call.api.vault, &old)?;
        let shown = render::value(kind, &opened);
        let mut change = change(&old, &shown)?;
        model_checks::pin_template(call, kind, &old.key.namespace, &mut change.object).await?;
        let is_update = change.is_update();
        let mut admitted = change.admit(kind, &writer, &opened, shown, state.quotas())?;
        // As in Kubernetes, an update drops the managers if the object is too large with them.
        if is_update && admission::check_size(&admitted, call.api.limits.object_max_bytes).is_err() {
            Managed::Entries(Managers::default()).store(&mut admitted.document);
        }
        admission::check_size(&admitted, call.api.limits.object_max_bytes)?;
        namespace_rules::check_changed_template(&state, kind, &admitted, &old)?;
        let new = Candidate { kind, admitted: &admitted, key: &old.key, uid: old.meta.uid };
        file_checks::check_template(call, new, Some(&*old), request.options.dry_run).await?;
        let mut warnings = std::mem::take(&mut admitted.warnings);
        namespace_rules::check(&state, kind, &mut admitted, &old.key, Some(&opened))?;
        let precondition = Precondition { revision: Some(old.meta.revision), uid: Some(old.meta.uid) };
        let mut put =
            admitted.put(old.key.clone(), PutMode::Replace(precondition), call.user.principal(), None);
        warnings.extend(kinds::downgrade(&mut put, state.feature_level()));
        // Labels decide on the aggregation of roles; for jobs, only the body matters.
        if put.document.body != opened.document.body || POLICY_KINDS.contains(&put.key.kind.as_str()) {
            warnings.extend(check_rights(call, request, &put, old.meta.uid).await?);
        }
        warnings.extend(pod_security::check(call, request, &put, Some(&old)).await?);
        warnings.extend(policy_checks::check_put(call, request, &put, old.meta.uid, Some(&opened)).await?);
        if put.document == opened.document {
            // Resealing would produce new ciphertext and turn a no-op into a change.
            put.document = old.document.clone();
        } else {
            seal(call, &mut put, old.meta.uid)?;
        }
        match propose(call, request, Box::new(put), &old.meta.owners, warnings).await? {
            Ok(written) => return Ok(written),
            Err(Rejection::Conflict { .. }) => {}
            Err(rejection) => return Err(refusal::of_apply(&rejection)),
        }
    }
    Err(Status::conflict(request.resource, request.name.as_deref().unwrap_or_default()))
}

/// Checks the rights that depend on the content of a write. Returns a warning, if there is one.
async fn check_rights(call: &Call, request: &Request, put: &Put, uid: Uid) -> Result<Option<String>, Status> {
    let action = || Action::of_request(request).named(&put.key.name);
    let body = || put.document.body_text(&put.key.name, &uid.to_string());
    if POLICY_KINDS.contains(&put.key.kind.as_str()) {
        return Box::pin(escalation::check(call, &action(), &put.key, &render::tree(&body()))).await;
    }
    if put.key.work().is_some() || request.resource.quirks.has_pod_templates {
        secret_use::check(call, &action(), &body()).await?;
    }
    Ok(None)
}

/// Seals the document if its kind must not be stored as plaintext in the log.
fn seal(call: &Call, put: &mut Put, uid: Uid) -> Result<(), Status> {
    if !is_sealed(&put.key.kind) {
        return Ok(());
    }
    let with = call.api.vault.current(&call.api.hub.stale());
    let sealed = call.api.vault.seal(with, &put.key, uid, &put.document);
    put.document = sealed.map_err(|error| refusal::of_seal(&error))?;
    Ok(())
}

/// Proposes a put and returns the stored object. A dry run keeps the object's current revision, if it has one.
async fn propose(
    call: &Call,
    request: &Request,
    mut put: Box<Put>,
    old_owners: &[Owner],
    mut warnings: Vec<String>,
) -> Result<Result<Written, Rejection>, Status> {
    let before = match put.mode {
        PutMode::Replace(precondition) => precondition.revision,
        PutMode::Create { .. } => None,
    };
    price_checks::check_price(call, &put.key.name, &put.spec).await?;
    notifier_checks::check(call, &put)?;
    probe_checks::check(call, &put)?;
    let dry_run = request.options.dry_run;
    price_checks::for_this_hub(call, &mut put)?;
    let key = put.key.clone();
    if key.is(muster_model::kinds::INFERENCE_SERVICE) && !dry_run {
        Box::pin(model_checks::register_bucket(call, &put)).await?;
    }
    let new_owners = NewOwners::of(&call.api.hub, &put, old_owners);
    let mut command = Command::Put(put);
    last_admin::check(call, request.verb.as_str(), &key, &command).await?;
    check_level(level_of(&command), call.api.hub.feature_level())?;
    if dry_run {
        file_checks::without_workdir(&mut command);
    }
    let object = match call.propose(command, dry_run).await? {
        Answer::Stored(object) | Answer::Removed(object) | Answer::Deleting(object) => object,
        Answer::Rejected(rejection) => return Ok(Err(rejection)),
        Answer::Done | Answer::Planned(_) => return Err(Status::internal("the write returned no object")),
    };
    if let Some(owners) = new_owners {
        warnings.extend(Box::pin(owners.collect(&call.api.hub, &object, dry_run)).await);
    }
    if !dry_run {
        return Ok(Ok(Written { object, warnings }));
    }
    let mut object = Arc::unwrap_or_clone(object);
    object.meta.revision = before.unwrap_or(Revision(0));
    Ok(Ok(Written { object: Arc::new(object), warnings }))
}

/// The result of a write.
pub struct Written {
    /// The stored object.
    pub object: Arc<Object>,
    /// Warnings from interpreting the object, one per `Warning` header.
    warnings: Vec<String>,
}

pub(super) fn answer(
    call: &Call,
    request: &Request,
    wanted: &Wanted,
    code: StatusCode,
    written: Written,
    mut warnings: Vec<String>,
) -> Answered {
    let mut shown = Arc::clone(&written.object);
    let hides_status = code == StatusCode::CREATED && request.resource.quirks.is_created_without_status;
    if hides_status && wanted.accepted.shape == Shape::Full {
        let Object { key, meta, document, .. } = &*shown;
        let status = muster_model::Status::Opaque;
        shown = Arc::new(Object { key: key.clone(), meta: meta.clone(), document: document.clone(), status });
    }
    let item = lookup::item(&call.api.vault, request.resource, &shown)?;
    warnings.extend(written.warnings);
    let view = call.api.hub.view();
    if !warnings.is_empty() && has_only_clusters(&view.borrow().state) {
        warnings.retain(|warning| !warning.ends_with(kinds::PROCESS_MEMBERS));
    }
    warnings.extend(queue_checks::warnings(view.borrow().state.quotas(), &written.object));
    warnings.extend(namespace_rules::warning(&view.borrow().state, &written.object));
    if code == StatusCode::CREATED {
        warnings.extend(checkpoint_warning(&written.object));
    }
    Ok(respond::with_warnings(respond::object(request.resource, wanted, code, &item)?, &warnings))
}

/// Tells the creator of a job that its checkpoints are not in the usual folder.
fn checkpoint_warning(object: &Object) -> Option<String> {
    object.job()?.spec.rules.checkpoint_has_kind.then(|| {
        let folder = object.key.checkpoint_folder_with_kind();
        format!(
            "a job of another kind has this name and checkpoint path, so this one gets the folder {folder}"
        )
    })
}

/// Whether the hub has members, and all of them are Kubernetes clusters.
fn has_only_clusters(state: &State) -> bool {
    let kind = Kind::new(muster_model::kinds::CLUSTER);
    let mut members = state.list(&kind, None, None).filter_map(|object| object.cluster());
    state.count(&kind) > 0 && members.all(|member| member.spec.backend == Backend::Kubernetes)
}

pub fn decoded(call: &Call, request: &Request, body: &Bytes) -> Result<Decoded, Status> {
    let encoding = negotiate::content_type(call.header(&CONTENT_TYPE))?;
    decode(request.resource, body, encoding, request.options.field_validation)
}

pub(super) fn patch_kind(call: &Call, request: &Request) -> Result<PatchKind, Status> {
    let content_type = call.header(&CONTENT_TYPE).unwrap_or_default();
    PatchKind::of(content_type, request.resource, &request.options)
}

fn idempotency_key(call: &Call) -> Result<Option<DocumentHash>, Status> {
    let Some(value) = call.parts.headers.get(&IDEMPOTENCY_KEY) else { return Ok(None) };
    match value.to_str() {
        Ok(key) if !key.is_empty() && key.len() <= IDEMPOTENCY_KEY_MAX_BYTES => {
            Ok(Some(admission::idempotency(&call.user.principal(), key)))
        }
        _ => Err(Status::bad_request(format!(
            "Idempotency-Key: must be 1 to {IDEMPOTENCY_KEY_MAX_BYTES} characters of ASCII text"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn what_needs_more_than_is_committed_waits() {
        let refused = check_level(2, 1).expect_err("an older replica could not apply it");
        assert_eq!(refused.code, 503);
        assert!(refused.details.is_some_and(|details| details.retry_after_seconds > 0), "clients try again");
        assert!(check_level(2, 2).is_ok() && check_level(0, 0).is_ok());
    }

    #[test]
    fn a_new_field_is_written_once_every_replica_can_read_it() {
        what_needs_more_than_is_committed_waits();
    }

    #[cfg(debug_assertions)]
    #[test]
    fn mutants_are_caught_by_the_rule_above() {
        let caught_by: (&str, fn()) =
            ("written_before_all_can_read", what_needs_more_than_is_committed_waits);
        muster_model::mutants::assert_each_is_caught(&[caught_by]);
    }
}
