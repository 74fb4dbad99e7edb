//! Gives a pod the named volumes of its member (decision 0167). Each backend then mounts them in its own way.

use std::collections::BTreeMap;

use muster_model::{Volume, mutant, variable};
use muster_pod::TemplateMut;
use serde_json::{Value, json};

use crate::documents::DocumentKind;
use crate::error::BackendError;
use crate::pod::PodSpec;
pub use crate::site_volumes::{PodVolumes, SiteVolume};
use crate::variables::Variables;

/// Makes the volumes of a pod's annotation entries of its template, and finds the claims that are named volumes.
///
/// `default_path` places a volume for which the job names no path. A volume at its own path gets no mount.
pub fn attach(pod: &mut PodSpec, default_path: impl Fn(&Volume) -> String) -> Result<(), BackendError> {
    let mut attached = BTreeMap::new();
    for entry in pod.template["spec"]["volumes"].as_array().into_iter().flatten() {
        let claim = &entry["persistentVolumeClaim"];
        let Some(name) = claim["claimName"].as_str() else { continue };
        if let Some(volume) =
            offered(pod, name).filter(|_| pod.documents.get(DocumentKind::VolumeClaim, name).is_none())
        {
            let mut volume = volume.clone();
            volume.offer.is_read_only |= claim["readOnly"] == true;
            attached.insert(entry["name"].as_str().unwrap_or_default().to_owned(), volume);
        }
    }
    for (number, used) in pod.volumes.named.clone().into_iter().enumerate() {
        let volume = offered(pod, &used.name).cloned().ok_or_else(|| withdrawn(&used.name))?;
        let path = used.mount.map_or_else(|| default_path(&volume.offer), |mount| mount.to_string());
        let entry = format!("muster-volume-{number}");
        if *path != *volume.offer.path {
            mount_everywhere(&mut pod.template, &entry, &path);
        }
        let name = format!("{}{}", variable::VOLUME_PREFIX, used.name.to_uppercase().replace('-', "_"));
        for mut variables in Variables::of_all(&mut pod.template, &pod.documents) {
            variables.set_default(&name, &path);
        }
        attached.insert(entry, volume);
    }
    pod.volumes.attached = attached;
    Ok(())
}

/// Returns the error with which a pod waits for a volume.
pub fn unavailable(message: String) -> BackendError {
    BackendError::Unavailable { reason: "FilesUnavailable", message }
}

fn offered<'a>(pod: &'a PodSpec, name: &str) -> Option<&'a SiteVolume> {
    let serves = |offer: &Volume| offer.serves(&pod.identity.namespace) || mutant!(volumes_serve_all_teams);
    pod.volumes.of_member.iter().find(|volume| *volume.offer.name == *name && serves(&volume.offer))
}

fn withdrawn(name: &str) -> BackendError {
    unavailable(format!("the member's entry no longer offers the volume {name} to this namespace"))
}

fn mount_everywhere(template: &mut Value, entry: &str, path: &str) {
    push(&mut template["spec"]["volumes"], json!({"name": entry}));
    for container in TemplateMut(template).containers() {
        push(&mut container["volumeMounts"], json!({"name": entry, "mountPath": path}));
    }
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}
