//! Gives Pods the named volumes of the member's entry, and keeps other ways to them closed (decision 0167).

use muster_backend::volumes::{self, SiteVolume};
use muster_backend::{BackendError, PodSpec, RefusalReason};
use muster_pod::TemplateMut;
use serde_json::{Value, json};

use super::datasets::overlaps;
use super::template_fields::refused;

const FOLDER: &str = "/muster/volumes";

/// Puts the source of each named volume into a pod's template.
pub(crate) fn attach(pod: &mut PodSpec) -> Result<(), BackendError> {
    volumes::attach(pod, |offer| format!("{FOLDER}/{}", offer.name))?;
    refuse_direct_use(pod)?;
    let attached = |item: &Value| pod.volumes.attached.get(item["name"].as_str()?);
    for entry in items(&mut pod.template, "/spec/volumes") {
        if let Some(volume) = attached(entry) {
            let name = entry["name"].take();
            *entry = source_of(volume);
            entry["name"] = name;
        }
    }
    for container in TemplateMut(&mut pod.template).containers() {
        for mount in items(container, "/volumeMounts") {
            if attached(mount).is_some_and(|volume| volume.offer.is_read_only) {
                mount["readOnly"] = json!(true);
            }
        }
    }
    Ok(())
}

/// A read-only mount is not enough: the kubelet applies `fsGroup` and creates a `subPath` unless the source is read-only.
fn source_of(volume: &SiteVolume) -> Value {
    let mut source = volume.source.clone();
    for (kind, fields) in source.as_object_mut().into_iter().flatten() {
        if volume.offer.is_read_only && kind != "hostPath" {
            fields["readOnly"] = json!(true);
        }
    }
    source
}

/// Refuses a template that reaches a named volume by its source, and so gets more than the entry gives its namespace.
fn refuse_direct_use(pod: &PodSpec) -> Result<(), BackendError> {
    let namespace = &pod.identity.namespace;
    let is_closed = |volume: &&SiteVolume| match volume.offer.serves(namespace) {
        true => volume.offer.is_read_only,
        // Another namespace's claim of the same name is other storage.
        false => volume.source.get("persistentVolumeClaim").is_none(),
    };
    let entries = pod.template["spec"]["volumes"].as_array().into_iter().flatten().enumerate();
    for (index, entry) in entries {
        let is_attached = entry["name"].as_str().is_some_and(|name| pod.volumes.attached.contains_key(name));
        let mut closed = pod.volumes.of_member.iter().filter(is_closed);
        if let Some(volume) = closed.find(|volume| !is_attached && overlaps(entry, &volume.source)) {
            let message = format!(
                "this is the storage of the volume {}; use that name, if `muster volume list` has it for the namespace",
                volume.offer.name
            );
            let field = format!("spec.template.spec.volumes[{index}]");
            return Err(refused(RefusalReason::UnsupportedVolume, &field, &message));
        }
    }
    Ok(())
}

fn items<'a>(holder: &'a mut Value, pointer: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    holder.pointer_mut(pointer).and_then(Value::as_array_mut).into_iter().flatten()
}

#[cfg(test)]
#[path = "volumes_tests.rs"]
mod tests;
