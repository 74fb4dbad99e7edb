//! The part of a write's admission that depends on LimitRanges, ResourceQuotas and reserved priority classes.

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::kinds::{Admitted, NamespaceRules, StoredKind, admit, preview, render};
use muster_kubeapi::status::Status;
use muster_model::{Job, Key, Kind, Object, Spec, Uid};
use serde_json::{Value, json};

use crate::api::http::refusal;
use crate::clock::now;

/// Gives the containers of a new job the defaults of its namespace.
pub fn set_defaults(state: &State, kind: &StoredKind, namespace: &str, object: &mut Value) {
    rules(state).set_defaults(&kind.resource, namespace, object);
}

/// Checks a write. `old` is the stored object of an update.
///
/// # Errors
/// 403 with the rule that it breaks.
pub fn check(
    state: &State,
    kind: &StoredKind,
    admitted: &mut Admitted,
    key: &Key,
    old: Option<&Object>,
) -> Result<(), Status> {
    let checked = rules(state).check(admitted, key, old);
    checked.map_err(|why| refusal::forbidden(&kind.resource, &key.name, &why))
}

/// Refuses a new object whose jobs would break a rule.
///
/// # Errors
/// 403 with that rule, or 422 for an unknown priority class.
pub fn check_template(
    state: &State,
    kind: &StoredKind,
    owner: &Admitted,
    key: &Key,
    uid: Uid,
) -> Result<(), Status> {
    if kind.resource.quirks.job_template.is_none() {
        return Ok(());
    }
    let owner = preview(owner, key.clone(), None, uid, now());
    let job = checked_job(state, kind, &owner).map_err(|why| jobs_refused(kind, key, &why))?;
    let Some(Spec::Job(spec)) = job else { return Ok(()) };
    let enrolled = state.quotas().enroll(&key.namespace, &mut Job::new(&spec, now()));
    enrolled.map_err(|rejection| refusal::of_apply(&rejection))
}

/// Refuses an update after which an object's jobs would break a rule. The stored object's own fault may stay, so that a
/// new rule never keeps it from being suspended or scaled.
///
/// # Errors
/// 403 with that rule.
pub fn check_changed_template(
    state: &State,
    kind: &StoredKind,
    owner: &Admitted,
    old: &Object,
) -> Result<(), Status> {
    if kind.resource.quirks.job_template.is_none() {
        return Ok(());
    }
    let owner = preview(owner, old.key.clone(), None, old.meta.uid, now());
    let Err(why) = checked_job(state, kind, &owner) else { return Ok(()) };
    if checked_job(state, kind, old).is_err_and(|before| before == why) {
        return Ok(());
    }
    Err(jobs_refused(kind, &old.key, &why))
}

/// Returns the spec of a job from the owner's template, if it has a valid one. The error is the rule that the job breaks.
fn checked_job(state: &State, kind: &StoredKind, owner: &Object) -> Result<Option<Spec>, String> {
    let Some(template) = kind.resource.quirks.job_template else { return Ok(None) };
    let Some(job_kind) = StoredKind::of(&Kind::new(template.kind)) else { return Ok(None) };
    let uid = owner.meta.uid;
    let mut manifest = (template.manifest)(&render::value(kind, owner));
    manifest["metadata"]["uid"] = json!(uid.to_string());
    let name = manifest["metadata"]["name"].as_str().unwrap_or_default();
    let job_key = Key::new(template.kind, &owner.key.namespace, name);
    let without_defaults = manifest.clone();
    set_defaults(state, job_kind, &owner.key.namespace, &mut manifest);
    let mut admitted = match admit(job_kind, manifest, None) {
        Ok(admitted) => admitted,
        // The owner's own validation reports the errors that the defaults did not cause.
        Err(_) if admit(job_kind, without_defaults, None).is_err() => return Ok(None),
        Err(errors) => return Err(errors.first().map(ToString::to_string).unwrap_or_default()),
    };
    rules(state).check(&mut admitted, &job_key, None)?;
    Ok(Some(admitted.spec))
}

fn jobs_refused(kind: &StoredKind, owner: &Key, why: &str) -> Status {
    refusal::forbidden(&kind.resource, &owner.name, &format!("its jobs would be refused: {why}"))
}

/// Warns if a quota that was just written is below its use. Apply counts the use after it has answered.
pub fn warning(state: &State, written: &Object) -> Option<String> {
    let spec = &written.resource_quota()?.spec;
    state.get(&written.key)?.resource_quota().filter(|stored| stored.spec == *spec)?.overdraft()
}

fn rules(state: &State) -> NamespaceRules<impl Fn(&str, &str) -> Vec<Arc<Object>>> {
    let list = move |kind: &str, namespace: &str| state.in_namespace(kind, namespace);
    NamespaceRules { level: state.feature_level(), list }
}
