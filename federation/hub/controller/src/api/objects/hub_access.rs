//! Records the creator of a Job with hub access, and ties the jobs that its pods submit to it (decision 0161).

use std::sync::Arc;

use muster_admission::{Accepted, Base, Write};
use muster_core::State;
use muster_kubeapi::access::{Action, JobScope, OidcProvider};
use muster_kubeapi::kinds::{Warning, annotation, labels, render};
use muster_kubeapi::status::Status;
use muster_model::{Delegation, DurationMs, Object, Spec, TimeMs, annotation, kinds, label, level, mutant};
use serde_json::{Value, json};

use crate::api::access::session::Proof;
use crate::api::access::{authn, authz};
use crate::api::http::call::{Call, check_level};
use crate::api::http::refusal::{self, invalid};
use crate::clock::now;

const FIELD: &str = "metadata.annotations[muster.sh/hub-access]";
/// An ID token lasts only minutes, and the hub does not learn that its provider has removed a user.
const PROVIDER_LIFETIME: DurationMs = DurationMs::from_secs(7 * 86_400);
/// The longest chain of jobs with hub access. A script that submits itself would otherwise never end.
const CHAIN_MAX: u32 = 4;
/// The creator is warned if the pods lose their rights within this time.
const SOON: DurationMs = DurationMs::from_secs(86_400);

/// Returns the creator to record in a new Job that asks for hub access.
///
/// # Errors
/// 422 for an annotation that would have no effect, and 403 for a login that cannot be lent.
pub fn delegation(
    call: &Call,
    state: &State,
    action: &Action,
    write: &Write<'_>,
    is_dry_run: bool,
) -> Result<Option<Arc<Delegation>>, Status> {
    if !is_asked(write)? {
        return Ok(None);
    }
    check_level(level::HUB_ACCESS, state.feature_level())?;
    if let Some(parent) = parent(call, state)? {
        return inherited(parent).map(Some);
    }
    // A plan comes to the leader without the user's credential, and stores nothing.
    if call.user.passed_on && is_dry_run {
        return Ok(Some(Arc::default()));
    }
    let reason = "hub access needs your own token or certificate; submit the job outside of the console, and without --as";
    let delegation = of_user(call, state).ok_or_else(|| authz::deny(call, action, reason))?;
    Ok(Some(Arc::new(delegation)))
}

/// Stores a delegation in an admitted Job.
pub fn grant(accepted: &mut Accepted, delegation: Arc<Delegation>) {
    if let Some(ends) = delegation.ends.filter(|ends| *ends < now().plus(SOON)) {
        let warning = format!("the job loses its hub access at {ends}, when the login that submits it ends");
        accepted.warnings.push(Warning::from(warning));
    }
    if let Spec::Job(spec) = &mut accepted.put.spec {
        Arc::make_mut(spec).rules.delegation = Some(delegation);
    }
}

/// Makes an object that a pod creates a child of the pod's Job. It has no other owner, which would keep it alive. Later
/// writes of a pod leave owners and label as they are.
///
/// # Errors
/// The Job is gone, so the request must be decided again.
pub fn adopt(call: &Call, state: &State, write: &mut Write<'_>) -> Result<(), Status> {
    if !kinds::is_work(write.key.kind.as_str()) || mutant!(children_have_no_parent) {
        return Ok(());
    }
    let parent = parent(call, state)?;
    let metadata = &mut write.object["metadata"];
    match (parent, &write.base) {
        (Some(parent), Base::New { .. }) => copy_family(&as_child_of(parent), metadata),
        (Some(_), Base::Stored { shown, .. }) => copy_family(&shown["metadata"], metadata),
        // A user's copy of a child, such as its retry, does not belong to the parent.
        (None, Base::New { .. }) => remove(metadata, "/labels", label::PARENT),
        (None, Base::Stored { .. }) => {}
    }
    Ok(())
}

/// Returns the metadata that ties a job to its parent.
fn as_child_of(parent: &Object) -> Value {
    let name = &*parent.key.name;
    let outermost = labels(parent).remove(label::PARENT).unwrap_or_else(|| name.to_owned());
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": parent.meta.uid.to_string(), "blockOwnerDeletion": true});
    json!({"ownerReferences": [owner], "labels": {label::PARENT: outermost}})
}

fn copy_family(from: &Value, to: &mut Value) {
    match from.get("ownerReferences") {
        Some(owners) => to["ownerReferences"] = owners.clone(),
        None => remove(to, "", "ownerReferences"),
    }
    match from["labels"].get(label::PARENT) {
        Some(name) => to["labels"][label::PARENT] = name.clone(),
        None => remove(to, "/labels", label::PARENT),
    }
}

fn remove(metadata: &mut Value, pointer: &str, field: &str) {
    if let Some(Value::Object(fields)) = metadata.pointer_mut(pointer) {
        fields.retain(|name, _| name != field);
    }
}

fn inherited(parent: &Object) -> Result<Arc<Delegation>, Status> {
    let own =
        parent.job().and_then(|job| job.spec.rules.delegation.as_deref()).ok_or_else(refusal::outdated)?;
    let depth = own.depth + 1;
    if depth >= CHAIN_MAX {
        let reason =
            format!("at most {CHAIN_MAX} jobs in a chain can have hub access; submit this one without it");
        return Err(invalid(FIELD, &reason));
    }
    Ok(Arc::new(Delegation { depth, ..own.clone() }))
}

/// Returns the Job whose pod makes the request.
fn parent<'a>(call: &Call, state: &'a State) -> Result<Option<&'a Object>, Status> {
    let Some(scope) = JobScope::of(&call.user.identity) else { return Ok(None) };
    let job = state.get(&scope.job).filter(|job| job.meta.uid == scope.uid).ok_or_else(refusal::outdated)?;
    Ok(Some(job))
}

fn is_asked(write: &Write<'_>) -> Result<bool, Status> {
    let old = write.base.old();
    let misplaced =
        || invalid(FIELD, "has an effect only in the metadata of a Job itself; move or remove it");
    if is_in_template(&write.object) && !old.is_some_and(|old| is_in_template(&render::body(old))) {
        return Err(misplaced());
    }
    let wish = wish_of(&write.object);
    if let Some(old) = old {
        let has_access = old.job().is_some_and(|job| job.spec.rules.delegation.is_some());
        // Most objects need not be parsed.
        if (wish.is_some() || has_access) && wish != annotation(old, annotation::HUB_ACCESS).as_deref() {
            return Err(invalid(FIELD, "cannot be changed; submit a new Job"));
        }
        return Ok(false);
    }
    match wish {
        None | Some("false") => Ok(false),
        Some("true") if write.key.is(kinds::JOB) => Ok(true),
        Some("true") => Err(misplaced()),
        Some(_) => Err(invalid(FIELD, "must be true or false")),
    }
}

fn wish_of(object: &Value) -> Option<&str> {
    object["metadata"]["annotations"][annotation::HUB_ACCESS].as_str()
}

fn is_in_template(object: &Value) -> bool {
    ["template", "jobTemplate"].iter().any(|field| wish_of(&object["spec"][field]).is_some())
}

/// Returns `None` for a login whose end the job would not notice: an impersonation, or a session of the console.
fn of_user(call: &Call, state: &State) -> Option<Delegation> {
    if call.user.impersonator.is_some() || authn::is_from_console(&call.api, &call.parts) {
        return None;
    }
    let session = authn::session_of(&call.api, state, &call.parts)?;
    let expiry = session.ends_ms.map(TimeMs);
    let (source, ends) = match session.proof {
        Proof::IdToken(_) => (Some(OidcProvider::key()), Some(now().plus(PROVIDER_LIFETIME))),
        Proof::Token(record) => (Some(authn::record_key(&record)), expiry),
        Proof::Certificate { record, .. } => (record.as_deref().map(authn::record_key), expiry),
    };
    let identity = &call.user.identity;
    let groups = identity.groups.iter().map(|group| group.as_str().into()).collect();
    Some(Delegation { user: identity.name.as_str().into(), groups, source, ends, depth: 0 })
}
