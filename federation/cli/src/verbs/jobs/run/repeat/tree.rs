//! Reads and changes the fields of a Job's manifest.

use muster_model::annotation;
use serde_json::{Value, json};

pub fn annotations(job: &mut Value) -> &mut Value {
    &mut job["metadata"]["annotations"]
}

pub fn annotated<'a>(job: &'a Value, name: &str) -> Option<&'a str> {
    job["metadata"]["annotations"][name].as_str().filter(|text| !text.is_empty())
}

pub fn pod_annotations(job: &mut Value) -> &mut Value {
    &mut job["spec"]["template"]["metadata"]["annotations"]
}

pub fn pod(job: &mut Value) -> &mut Value {
    &mut job["spec"]["template"]["spec"]
}

/// Returns the first container, which every stored Job has.
pub fn program(job: &mut Value) -> &mut Value {
    &mut pod(job)["containers"][0]
}

/// Returns the spec of the Job's own Placement.
pub fn placement(job: &Value) -> Value {
    let text = annotated(job, annotation::PLACEMENT_SPEC).unwrap_or_default();
    Value::Object(serde_json::from_str(text).unwrap_or_default())
}

pub fn set_placement(job: &mut Value, field: &str, value: &Value) {
    let mut spec = placement(job);
    if spec[field] != *value {
        set(&mut spec, field, value);
        annotations(job)[annotation::PLACEMENT_SPEC] = json!(spec.to_string());
    }
}

/// Null removes the field.
pub fn set(object: &mut Value, field: &str, value: &Value) {
    if value.is_null() { remove(object, &[field]) } else { object[field] = value.clone() }
}

pub fn remove(object: &mut Value, fields: &[&str]) {
    if let Some(map) = object.as_object_mut() {
        map.retain(|name, _| !fields.contains(&name.as_str()));
    }
}

pub fn items(list: &Value) -> Vec<Value> {
    list.as_array().cloned().unwrap_or_default()
}

/// A variable keeps its position, because later ones may refer to it.
pub fn set_variable(container: &mut Value, name: &str, value: &str) {
    let variable = json!({"name": name, "value": value});
    let mut all = items(&container["env"]);
    match all.iter_mut().rfind(|old| old["name"] == name) {
        Some(old) => *old = variable,
        None => all.insert(0, variable),
    }
    container["env"] = json!(all);
}

/// Removes the nulls that looking into absent fields has left.
pub fn prune(value: &mut Value) {
    match value {
        Value::Object(map) => {
            map.retain(|_, field| !field.is_null());
            map.values_mut().for_each(prune);
        }
        Value::Array(list) => list.iter_mut().for_each(prune),
        _ => {}
    }
}
