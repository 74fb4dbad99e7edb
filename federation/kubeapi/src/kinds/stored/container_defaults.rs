//! The default requests and limits that a job got from its namespace's LimitRanges when it was created.
//!
//! They are kept in an annotation and applied at every write. Templates are immutable, so the job's original manifest could
//! otherwise not be applied again, and generated templates would lose them.

use muster_model::Object;
use serde_json::{Map, Value, json};

use super::select::annotation;
use crate::kinds::fields::at::{object_in, objects_in, remove_field, set_default};
use crate::resource::Resource;

/// Holds `requests` and `limits` as JSON.
const ANNOTATION: &str = "muster.sh/container-defaults";

/// Gives an updated job the defaults of the stored one.
pub fn keep_container_defaults(resource: &Resource, job: &mut Value, old: &Object) {
    if old.job().is_some() {
        set(resource, job, annotation(old, ANNOTATION).as_deref());
    }
}

/// Records and applies a job's defaults, in place of any that its writer sent.
pub(crate) fn set(resource: &Resource, job: &mut Value, defaults: Option<&str>) {
    let Some(defaults) = defaults else {
        let annotations = job.get_mut("metadata").and_then(|metadata| metadata.get_mut("annotations"));
        remove_field(annotations, ANNOTATION);
        return;
    };
    let annotations =
        job.as_object_mut().and_then(|job| ["metadata", "annotations"].into_iter().try_fold(job, object_in));
    if let Some(annotations) = annotations {
        annotations.insert(ANNOTATION.to_owned(), json!(defaults));
    }
    apply(resource, job);
}

/// Applies the recorded defaults to all containers of a job.
pub(super) fn apply(resource: &Resource, job: &mut Value) {
    if resource.is_work() {
        apply_at(resource.quirks.templates_pointer, job);
    }
}

/// Applies the recorded defaults to the containers below a JSON pointer.
pub(crate) fn apply_at(pointer: &str, job: &mut Value) {
    let Some(text) = job["metadata"]["annotations"][ANNOTATION].as_str() else { return };
    let Ok(defaults) = serde_json::from_str::<Value>(text) else { return };
    if let Some(templates) = job.pointer_mut(pointer) {
        apply_below(templates, &defaults);
    }
}

fn apply_below(value: &mut Value, defaults: &Value) {
    match value {
        Value::Object(pod) if pod.get("containers").is_some_and(Value::is_array) => {
            for list in ["initContainers", "containers"] {
                for resources in objects_in(pod, list).filter_map(|it| object_in(it, "resources")) {
                    complete(resources, defaults);
                }
            }
        }
        Value::Object(fields) => fields.values_mut().for_each(|field| apply_below(field, defaults)),
        Value::Array(items) => items.iter_mut().for_each(|item| apply_below(item, defaults)),
        _ => {}
    }
}

fn complete(resources: &mut Map<String, Value>, defaults: &Value) {
    for list in ["requests", "limits"] {
        for (name, amount) in defaults[list].as_object().into_iter().flatten() {
            // A container's own limit is also its request, whatever the default request is.
            let has_limit = resources.get("limits").is_some_and(|limits| !limits[name].is_null());
            if !has_limit && let Some(amounts) = object_in(resources, list) {
                set_default(amounts, name, amount.clone());
            }
        }
    }
}
