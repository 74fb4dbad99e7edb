//! Completes an object from the state before it is validated: its runtime, its models' versions, the defaults of its
//! LimitRanges, and its queue.

use muster_core::State;
use muster_kubeapi::canonical::canonicalize;
use muster_kubeapi::kinds::{
    StoredKind, Warning, keep_container_defaults, model_uses, render, resume_for_queue,
};
use muster_kubeapi::refusal::invalid;
use muster_model::{Key, Object, kinds};
use serde_json::{Value, json};

use crate::metadata::meta_of;
use crate::namespace::{complete_child, label, resume, set_container_defaults, set_uid};
use crate::verdict::Refusal;
use crate::write::{Author, Base, Write};
use crate::{dispatched, inference};

/// The JSON pointer to the models of a Deployment's replicas.
pub const TEMPLATE_MODELS: &str = "/spec/template/metadata/annotations/muster.sh~1models";
/// The fields of `metadata` that an update copies from the stored object.
const KEPT: [&str; 5] =
    ["uid", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generateName"];

/// Returns a warning if a field of the object is overruled.
pub fn complete(
    state: &State,
    author: &Author<'_>,
    write: &mut Write<'_>,
) -> Result<Option<Warning>, Refusal> {
    let Write { kind, key, object, base, .. } = write;
    let Author::User(user) = author else {
        if let Base::New { uid, .. } = base {
            complete_child(state, kind, &key.namespace, *uid, object);
        }
        return Ok(None);
    };
    pin_models(state, kind, &key.namespace, object)?;
    crate::pipeline_steps::check_settings(state, object)?;
    let (caveat, old) = match base {
        Base::New { uid, .. } => {
            copy_runtime(state, kind, &key.namespace, object);
            set_uid(object, *uid);
            crate::pipeline_steps::mark_run(object);
            set_container_defaults(state, kind, &key.namespace, object);
            let is_dispatched = dispatched::adopt(state, user, kind, key, object)?;
            if !is_dispatched {
                resume(state, kind, &key.namespace, object);
            }
            canonicalize(&kind.resource, object);
            label(state, kind, &key.namespace, object);
            (None, None)
        }
        Base::Stored { old, shown, .. } => (complete_changed(state, kind, object, old, shown), Some(&*shown)),
    };
    if key.is(kinds::INFERENCE_SERVICE) {
        inference::complete(state, &key.namespace, object, old)?;
    }
    Ok(caveat)
}

/// Embeds the runtime that a new object names, if its kind has runtimes and the hub stores that one.
fn copy_runtime(state: &State, kind: &StoredKind, namespace: &str, object: &mut Value) {
    let Some(copy) = kind.resource.quirks.runtime else { return };
    let Some((runtime_kind, name)) = (copy.named)(object) else { return };
    let Some(runtime_kind) = StoredKind::named(runtime_kind) else { return };
    let namespace = if runtime_kind.resource.namespaced { namespace } else { "" };
    let key = Key { kind: runtime_kind.model_kind(), namespace: namespace.into(), name: name.into() };
    if let Some(runtime) = state.get(&key) {
        (copy.take)(object, &render::value(runtime_kind, runtime));
    }
}

/// Replaces the aliases in a Deployment's template with their versions, so that all of its replicas agree.
fn pin_models(state: &State, kind: &StoredKind, namespace: &str, object: &mut Value) -> Result<(), Refusal> {
    if kind.resource.quirks.child_jobs.is_none() {
        return Ok(());
    }
    let Some(annotation) = object.pointer_mut(TEMPLATE_MODELS) else { return Ok(()) };
    let text = pinned(state, namespace, annotation.as_str().unwrap_or_default())
        .map_err(|why| invalid("spec.template.metadata.annotations[muster.sh/models]", &why))?;
    *annotation = json!(text);
    Ok(())
}

fn pinned(state: &State, namespace: &str, text: &str) -> Result<String, String> {
    let mut references = Vec::new();
    for used in model_uses(text)? {
        references.push(state.pinned(namespace, &used)?.to_string());
    }
    Ok(references.join(","))
}

/// Gives a changed object its defaults, and the stored fields that an update keeps.
fn complete_changed(
    state: &State,
    kind: &StoredKind,
    object: &mut Value,
    old: &Object,
    shown: &mut Value,
) -> Option<Warning> {
    let resource = &kind.resource;
    // Older versions stored objects as they were sent.
    canonicalize(resource, shown);
    let caveat = resume_for_queue(resource, object, Some(shown));
    keep_container_defaults(resource, object, old);
    keep_stored_fields(kind, object, shown);
    canonicalize(resource, object);
    (resource.default)(object);
    // A job that loses its queue's label gets that of the default queue, which takes it.
    if old.job().is_some_and(|job| job.spec.constraints.queue_label().is_some()) {
        label(state, kind, &old.key.namespace, object);
    }
    caveat.map(Warning::from)
}

fn keep_stored_fields(kind: &StoredKind, object: &mut Value, old: &Value) {
    if kind.resource.quirks.stores_status
        && let Some(fields) = object.as_object_mut()
        && let Some(status) = old.get("status")
    {
        fields.entry("status").or_insert_with(|| status.clone());
    }
    if let Some(copy) = kind.resource.quirks.runtime {
        (copy.keep)(object, old);
    }
    let Some(metadata) = meta_of(object) else { return };
    for field in KEPT {
        if let Some(value) = old["metadata"].get(field) {
            metadata.insert(field.to_owned(), value.clone());
        }
    }
}
