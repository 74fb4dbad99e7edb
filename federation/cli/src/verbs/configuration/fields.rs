//! Tells the fields that an administrator sets from those that the hub maintains.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use muster_kubeapi::access::role_updates;
use muster_model::{NamespaceSpec, annotation, mutant};
use serde_json::{Map, Value, json};

use super::classes::kind_of;
use crate::verbs::requests::merge::{self, LAST_APPLIED};

const METADATA: [&str; 4] = ["name", "namespace", "labels", "annotations"];
/// With `false`, the hub leaves the rules of a default role alone.
const AUTOUPDATE: &str = "rbac.authorization.kubernetes.io/autoupdate";
/// The fields that no update may change, in kinds that lose nothing when they are created again.
const IMMUTABLE: [(&str, &str); 6] = [
    ("ClusterRoleBinding", "/roleRef/name"),
    ("RoleBinding", "/roleRef/name"),
    ("RoleBinding", "/roleRef/kind"),
    ("LocalQueue", "/spec/clusterQueue"),
    ("PriorityClass", "/value"),
    ("ResourceQuota", "/spec/scopes"),
];
/// The most characters of a value in a line of [`differences`].
const SHOWN_MAX: usize = 60;

static DEFAULT_ROLES: LazyLock<Vec<Value>> = LazyLock::new(|| role_updates(std::iter::empty()));

type Path = &'static [&'static str];

/// Returns an object without its status and the metadata that differs between hubs.
pub fn plain(object: &Value) -> Value {
    let mut object = object.clone();
    remove(&mut object, &["metadata", "annotations", LAST_APPLIED]);
    if let Some(top) = object.as_object_mut() {
        top.retain(|name, value| name != "status" && !value.is_null());
    }
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.retain(|name, value| METADATA.contains(&name.as_str()) && !is_empty(value));
    }
    object
}

/// Returns an object as a file should have it.
pub fn exported(stored: &Value) -> Value {
    let mut object = stored.clone();
    for path in maintained(stored) {
        remove(&mut object, path);
    }
    plain(&object)
}

/// Returns the merge patch that makes a stored object equal to the wanted one, whoever has set its other fields.
/// The fields that the hub maintains stay, unless the file has them.
pub fn exact_patch(wanted: &Value, stored: &Value) -> Value {
    let stored = plain(stored);
    let mut target = plain(wanted);
    for path in maintained(wanted) {
        fill(&mut target, &stored, path);
    }
    // Annotations are removed one by one, so that the patch can also set the last applied document.
    if stored["metadata"]["annotations"].is_object() && target["metadata"]["annotations"].is_null() {
        target["metadata"]["annotations"] = json!({});
    }
    if mutant!(hand_edits_survive_prune) {
        return merge::three_way(None, &target, &stored);
    }
    merge::three_way(Some(&stored), &target, &stored)
}

/// Describes the differences for which the stored object must be deleted before it can equal the wanted one.
pub fn immutable_differences(wanted: &Value, stored: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for (_, pointer) in IMMUTABLE.iter().filter(|(kind, _)| *kind == kind_of(wanted)) {
        let [new, old] =
            [wanted, stored].map(|object| object.pointer(pointer).filter(|value| !is_empty(value)));
        lines.extend(differences(
            old.unwrap_or(&Value::Null),
            new.unwrap_or(&Value::Null),
            &pointer.replace('/', "."),
        ));
    }
    lines
}

/// Whether this is one of the hub's default roles, to which nobody has added anything.
pub fn is_default_role(object: &Value) -> bool {
    restored_role(object).is_some_and(|default| default["metadata"] == plain(object)["metadata"])
}

/// Describes each changed field in a line, such as `.spec.max: 2 -> 4`.
pub fn differences(old: &Value, new: &Value, path: &str) -> Vec<String> {
    match (old, new) {
        _ if old == new => Vec::new(),
        (Value::Object(_) | Value::Null, Value::Object(_) | Value::Null)
            if !is_empty(old) || !is_empty(new) =>
        {
            let maps = [old, new].into_iter().filter_map(Value::as_object);
            let names: BTreeSet<&String> = maps.flat_map(Map::keys).collect();
            names
                .into_iter()
                .flat_map(|name| differences(&old[name], &new[name], &format!("{path}.{name}")))
                .collect()
        }
        (Value::Array(before), Value::Array(after)) => (0..before.len().max(after.len()))
            .flat_map(|index| differences(&old[index], &new[index], &format!("{path}[{index}]")))
            .collect(),
        _ => vec![format!("{path}: {} -> {}", shown(old), shown(new))],
    }
}

/// Returns the fields of an object that the hub, an agent or a feed writes.
fn maintained(object: &Value) -> &'static [Path] {
    match kind_of(object) {
        "Namespace" => &[&["spec"], &["metadata", "labels", NamespaceSpec::NAME_LABEL]],
        "Cluster" => &[
            &["metadata", "annotations", annotation::DECLARED],
            &["metadata", "annotations", annotation::SSH_HOST],
            &["metadata", "annotations", annotation::SSH_FOLDER],
        ],
        "PriceBook" if object["spec"]["feed"].is_object() => {
            &[&["spec", "feed", "lastRead"], &["spec", "compute"], &["spec", "egress"]]
        }
        "ClusterRole" if object["aggregationRule"].is_object() || restored_role(object).is_some() => {
            &[&["rules"]]
        }
        _ => &[],
    }
}

/// Returns the default from which the hub restores this role, if it does.
fn restored_role(object: &Value) -> Option<&'static Value> {
    let metadata = &object["metadata"];
    if kind_of(object) != "ClusterRole" || metadata["annotations"][AUTOUPDATE] == "false" {
        return None;
    }
    DEFAULT_ROLES.iter().find(|role| role["metadata"]["name"] == metadata["name"])
}

/// Copies a field that `target` lacks.
fn fill(target: &mut Value, source: &Value, path: &[&str]) {
    if path.iter().fold(source, |value, name| &value[name]).is_null() {
        return;
    }
    match path {
        [] if is_empty(target) => target.clone_from(source),
        [name, rest @ ..] if target.is_object() || target.is_null() => {
            fill(&mut target[name], &source[name], rest)
        }
        _ => {}
    }
}

fn remove(object: &mut Value, path: &[&str]) {
    let Some((last, parents)) = path.split_last() else { return };
    let parent = parents.iter().try_fold(object, |value, name| value.get_mut(name));
    if let Some(Value::Object(fields)) = parent {
        fields.remove(*last);
    }
}

fn is_empty(value: &Value) -> bool {
    value.is_null()
        || value.as_object().is_some_and(Map::is_empty)
        || value.as_array().is_some_and(Vec::is_empty)
}

fn shown(value: &Value) -> String {
    let text = if value.is_null() { "<none>".to_owned() } else { value.to_string() };
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}
