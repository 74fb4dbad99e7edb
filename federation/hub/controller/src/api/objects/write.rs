//! POST, PUT and PATCH of objects.
//!
//! A change is computed here from the object as this replica read it, and proposed with that revision as its precondition. If
//! another change came first and the client named no revision, it is computed again.

use std::sync::Arc;

use aws_lc_rs::digest;
use bytes::Bytes;
use http::StatusCode;
use http::header::{CONTENT_TYPE, HeaderName};
use muster_admission::{Base, Tracking, Write, metadata};
use muster_core::State;
use muster_kubeapi::access::{Action, OidcProvider};
use muster_kubeapi::kinds::{Warning, render};
use muster_kubeapi::managed::Managers;
use muster_kubeapi::negotiate::{self};
use muster_kubeapi::patch::{self, PatchKind};
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::Verb;
use muster_kubeapi::status::{Reason, Status};
use muster_kubeapi::validate::{Decoded, decode, identity};
use muster_model::{
    Answer, Capability, Command, DocumentHash, Key, Kind, Object, Owner, Principal, Put, PutMode, Rejection,
    Revision, Uid, kinds, level,
};
use muster_proto::log::level_of;
use serde_json::Value;

use super::admission::{self, Allowed};
use super::change::{self, Change};
use super::missing_owners::NewOwners;
use super::reply::Reply;
use super::{built_in, lookup, model_buckets, notifier_checks, opening_balance, price_checks, probe_checks};
use crate::api::access::{authz, last_admin, sign_on};
use crate::api::http::call::{Call, check_level};
use crate::api::http::refusal;
use crate::random::random_uid;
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
) -> Result<Reply, Status> {
    let mut taken = 0;
    loop {
        // A generated name is rarely taken, so a second read of the body costs less than a copy for every request.
        let Decoded { mut object, warnings } = decoded(call, request, body)?;
        identity(&mut object, request.namespace.as_deref(), None)?;
        complete(&mut object)?;
        if !metadata::take_system_fields(&mut object).resource_version.is_empty() {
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
            written => return Ok(written?.after(warnings)),
        }
    }
}

/// Returns the `generateName` of an object that has no name.
fn name_prefix(object: &Value) -> Option<&str> {
    let prefix = object["metadata"]["generateName"].as_str()?;
    (metadata::name_of(object).is_empty() && !prefix.is_empty()).then_some(prefix)
}

/// Creates the object that a PUT or an apply did not find. This also needs the right to create.
pub(super) async fn create_missing(
    call: &Call,
    request: &Request,
    object: Value,
    applied: Option<Managers>,
) -> Result<Reply, Status> {
    let request = Request { verb: Verb::Create, ..request.clone() };
    authz::require(call, &Action::of_request(&request))?;
    create_once(call, &request, object, None, applied).await
}

/// Creates a named object. `applied` has its managers if it comes from an apply.
async fn create_once(
    call: &Call,
    request: &Request,
    object: Value,
    idempotency: Option<DocumentHash>,
    applied: Option<Managers>,
) -> Result<Reply, Status> {
    let kind = lookup::kind_of(request.resource)?;
    let name: Arc<str> = metadata::name_of(&object).into();
    let namespace = request.namespace.as_deref().unwrap_or_default().into();
    let key = Key { kind: kind.model_kind(), namespace, name: Arc::clone(&name) };
    let tracking = match applied {
        Some(managers) => Tracking::Applied(managers),
        None if call.api.hub.feature_level() < level::API_PARITY => Tracking::None,
        None => Tracking::Creator(change::manager(call, request)),
    };
    let uid = random_uid();
    let write = Write { kind, key, object, base: Base::New { uid, idempotency }, tracking };
    let mut allowed =
        admission::create(call, Action::of_request(request), write, request.options.dry_run).await?;
    seal(call, &mut allowed.put, uid)?;
    let written = propose(call, request, allowed, &[]).await?;
    written.map_err(|rejection| refusal::of_create(request.resource, &name, &rejection))
}

/// PUT of an object.
///
/// # Errors
/// An invalid body, or a rejection by the hub.
pub async fn update(call: &Call, request: &Request, body: &Bytes) -> Result<Reply, Status> {
    let decoded = decoded(call, request, body)?;
    let mut object = decoded.object;
    identity(&mut object, request.namespace.as_deref(), request.name.as_deref())?;
    let again = object["metadata"]["resourceVersion"].as_str().is_none_or(str::is_empty);
    let written =
        rewrite(call, request, again, |old, shown| Change::sent(request, object.clone(), old, shown)).await;
    let written = match written {
        Err(status) if status.reason == Reason::NotFound && is_created_by_put(request) => {
            metadata::take_system_fields(&mut object);
            Box::pin(create_missing(call, request, object, None)).await?
        }
        written => written?,
    };
    Ok(written.after(decoded.warnings))
}

fn is_created_by_put(request: &Request) -> bool {
    request.subresource.is_none() && request.resource.quirks.is_created_by_put
}

/// PATCH of an object.
///
/// # Errors
/// An invalid patch or result, or a rejection by the hub.
pub async fn patch(call: &Call, request: &Request, body: &Bytes) -> Result<Reply, Status> {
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
    Ok(written.after(warnings))
}

/// Stores a patched copy of a built-in object, as `kubectl apply` expects. `None` if there is no such object.
async fn patch_built_in(
    call: &Call,
    request: &Request,
    how: PatchKind,
    body: &Bytes,
) -> Result<Option<Reply>, Status> {
    let kind = lookup::kind_of(request.resource)?;
    let Some(original) = built_in::find(&call.api.hub.stale(), kind, &lookup::key_of(request)) else {
        return Ok(None);
    };
    let shown = render::value(kind, &original);
    let mut object =
        patch::apply(request.resource, how, &shown, body, request.options.field_validation)?.object;
    identity(&mut object, None, request.name.as_deref())?;
    metadata::take_system_fields(&mut object);
    let created = create_missing(call, request, object, None).await?;
    // For the client, the object has existed.
    Ok(Some(Reply { code: StatusCode::OK, ..created }))
}

/// Computes and writes a new object from the stored and rendered one. Retries on conflict if `again` is set.
pub async fn retried(
    call: &Call,
    request: &Request,
    again: bool,
    mut change: impl FnMut(&Object, &Value) -> Result<Value, Status>,
) -> Result<Reply, Status> {
    rewrite(call, request, again, |old, shown| change(old, shown).map(Change::of)).await
}

/// Like [`retried`], for changes that come from a client's object.
pub(super) async fn rewrite(
    call: &Call,
    request: &Request,
    again: bool,
    mut change: impl FnMut(&Object, &Value) -> Result<Change, Status>,
) -> Result<Reply, Status> {
    let kind = lookup::kind_of(request.resource)?;
    // Scaling changes the spec. Other subresources write a status.
    let is_status_write = request.subresource.is_some_and(|subresource| subresource.name != "scale");
    let tries = if again { TRIES } else { 1 };
    for _ in 0..tries {
        let state = call.newest().await?;
        let old = lookup::find(&state, request)?;
        let opened = lookup::open(&call.api.vault, &old)?;
        let shown = render::value(kind, &opened);
        let (object, tracking) = change(&old, &shown)?.into_parts(change::writer(call, request));
        let base = Base::Stored { old: &opened, shown, is_status_write };
        let write = Write { kind, key: old.key.clone(), object, base, tracking };
        let action = Action::of_request(request);
        let mut allowed = admission::admit(call, &state, action, write, request.options.dry_run).await?;
        if allowed.put.document == opened.document {
            // Resealing would produce new ciphertext and turn a no-op into a change.
            allowed.put.document = old.document.clone();
        } else {
            seal(call, &mut allowed.put, old.meta.uid)?;
        }
        match propose(call, request, allowed, &old.meta.owners).await? {
            Ok(written) => return Ok(written),
            Err(Rejection::Conflict { .. }) => {}
            Err(rejection) => return Err(refusal::of_apply(&rejection)),
        }
    }
    Err(Status::conflict(request.resource, request.name.as_deref().unwrap_or_default()))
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
    allowed: Allowed,
    old_owners: &[Owner],
) -> Result<Result<Reply, Rejection>, Status> {
    let mut put = Box::new(allowed.put);
    let mut warnings = for_this_fleet(call, allowed.warnings);
    warnings.extend(allowed.violations);
    let is_new = matches!(put.mode, PutMode::Create { .. });
    let before = match put.mode {
        PutMode::Replace(precondition) => precondition.revision,
        PutMode::Create { .. } => None,
    };
    price_checks::check_price(call, &put.key.name, &put.spec).await?;
    notifier_checks::check(call, &put)?;
    probe_checks::check(call, &put)?;
    if put.key.is(OidcProvider::KIND) {
        Box::pin(sign_on::check_object(call, &put)).await?;
    }
    if put.key.is(kinds::BUDGET) {
        warnings.extend(Box::pin(opening_balance::add_to(call, &mut put)).await?);
    }
    let dry_run = request.options.dry_run;
    let key = put.key.clone();
    if key.is(kinds::INFERENCE_SERVICE) && !dry_run {
        Box::pin(model_buckets::register_bucket(call, &put)).await?;
    }
    let new_owners = NewOwners::of(&call.api.hub, &put, old_owners);
    let mut command = Command::Put(put);
    last_admin::check(call, request.verb.as_str(), &key, &command).await?;
    check_level(level_of(&command), call.api.hub.feature_level())?;
    if dry_run {
        muster_admission::without_workdir(&mut command);
    }
    let mut object = match call.propose(command, dry_run).await? {
        Answer::Stored(object) | Answer::Removed(object) | Answer::Deleting(object) => object,
        Answer::Rejected(rejection) => return Ok(Err(rejection)),
        Answer::Done | Answer::Planned(_) => return Err(Status::internal("the write returned no object")),
    };
    if let Some(owners) = new_owners {
        warnings.extend(Box::pin(owners.collect(&call.api.hub, &object, dry_run)).await);
    }
    if dry_run {
        Arc::make_mut(&mut object).meta.revision = before.unwrap_or(Revision(0));
    }
    warnings.extend(muster_admission::warnings_about(&call.api.hub.stale(), &object, is_new));
    let code = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok(Ok(Reply { code, object, warnings }))
}

/// Words the warnings, but for those that concern none of the hub's members.
fn for_this_fleet(call: &Call, warnings: Vec<Warning>) -> Vec<String> {
    let concerns_nobody = |capability| all_members_have(&call.api.hub.stale(), capability);
    let relevant = warnings.into_iter().filter(|warning| !warning.unless.is_some_and(concerns_nobody));
    relevant.map(|warning| warning.to_string()).collect()
}

/// False for a hub without members.
fn all_members_have(state: &State, capability: Capability) -> bool {
    let kind = Kind::new(kinds::CLUSTER);
    let mut members = state.list(&kind, None, None).filter_map(|object| object.cluster());
    state.count(&kind) > 0 && members.all(|member| member.has(capability))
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
            Ok(Some(idempotency_hash(&call.user.principal(), key)))
        }
        _ => Err(Status::bad_request(format!(
            "Idempotency-Key: must be 1 to {IDEMPOTENCY_KEY_MAX_BYTES} characters of ASCII text"
        ))),
    }
}

/// Hashes an idempotency key with its principal, so that equal keys of different users do not collide.
fn idempotency_hash(principal: &Principal, key: &str) -> DocumentHash {
    let mut context = digest::Context::new(&digest::SHA256);
    context.update(&(principal.as_str().len() as u64).to_be_bytes());
    context.update(principal.as_str().as_bytes());
    context.update(key.as_bytes());
    let digest = context.finish();
    let first: [u8; 16] = digest.as_ref()[..16].try_into().expect("SHA-256 has 32 bytes");
    DocumentHash(u128::from_be_bytes(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_its_principals_own() {
        let hash = |who: &str, key: &str| idempotency_hash(&Principal::new(who), key);
        assert_eq!(hash("a", "k"), hash("a", "k"));
        assert_ne!(hash("a", "bk"), hash("ab", "k"));
        assert_ne!(hash("a", "k"), hash("b", "k"));
    }
}
