//! Builds a container's environment: an allowlist of the agent's variables, then the template's, then Muster's.

use std::collections::BTreeMap;

use bytes::Bytes;
use muster_backend::documents::{DocumentKind, Documents};
use muster_backend::error::{BackendError, RefusalReason};
use muster_backend::{PodSpec, gang};
use muster_model::variable;

use crate::expand::Room;
use crate::fields::{Fields, malformed, refuse};
use crate::{downward, references};

/// Agent variables that commands need on this machine. All others, such as tokens, are hidden from jobs.
pub const INHERITED: [&str; 9] =
    ["PATH", "HOME", "USER", "LOGNAME", "LANG", "LC_ALL", "TZ", "LD_LIBRARY_PATH", "CUDA_HOME"];

/// Returns the expanded environment. Values can refer to earlier template variables and to Muster's.
pub fn environment(
    pod: &PodSpec,
    container: &Fields<'_>,
    documents: &Documents,
    inherited: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, BackendError> {
    let mut own = own_variables(pod);
    own.insert(variable::CONTAINER.to_owned(), container.required_text("name")?.to_owned());
    let mut all = inherited.clone();
    let hostname = pod.view().hostname().unwrap_or(&pod.identity.name);
    all.insert("HOSTNAME".to_owned(), hostname.to_owned());
    all.extend(gang::torch_variables(&own, pod.identity.gpus.len()));
    let mut room = Room::default();
    for source in container.list("envFrom")? {
        all.extend(whole_source(&source, documents, &mut room)?);
    }
    for entry in container.list("env")? {
        let name = entry.required_text("name")?.to_owned();
        let Some(source) = entry.object("valueFrom")? else {
            let given = entry.text("value")?.unwrap_or_default();
            let value = room.expand(entry.path(), given, |name| own.get(name).or_else(|| all.get(name)))?;
            all.insert(name, value);
            continue;
        };
        if let Some(value) = value_from(pod, &source, documents)? {
            room.take(source.path(), value.len())?;
            all.insert(name, value);
        }
    }
    if container.is_true("tty") {
        all.entry("TERM".to_owned()).or_insert_with(|| "xterm".to_owned());
    }
    all.extend(own);
    Ok(all)
}

/// Returns Muster's variables, which a job cannot override.
fn own_variables(pod: &PodSpec) -> BTreeMap<String, String> {
    let identity = &pod.identity;
    let mut own = BTreeMap::from([
        (variable::POD.to_owned(), pod.id.to_string()),
        (variable::EPOCH.to_owned(), identity.epoch.clone()),
        (variable::JOB.to_owned(), format!("{}/{}", identity.namespace, identity.job)),
        // Empty hides every GPU: one that was not assigned must not be used.
        ("CUDA_VISIBLE_DEVICES".to_owned(), identity.gpus.join(",")),
    ]);
    if !pod.gpu_access.uuids.is_empty() {
        // The indexes are NVML's. By default CUDA counts the fastest GPU first.
        own.insert("CUDA_DEVICE_ORDER".to_owned(), "PCI_BUS_ID".to_owned());
        own.insert(variable::GPU_UUIDS.to_owned(), pod.gpu_access.uuids.join(","));
    }
    if let Some(index) = identity.index {
        own.insert("JOB_COMPLETION_INDEX".to_owned(), index.to_string());
    }
    if let Some(gang) = &pod.gang {
        let ports = gang.ports.iter().enumerate();
        let peers: Vec<_> = ports.map(|(rank, port)| (pod.address_of(rank).to_owned(), *port)).collect();
        own.extend(gang::own_variables(gang, &peers));
    }
    for data in &pod.data {
        let folder = data.own_copy.as_ref().unwrap_or(&data.files);
        own.extend(data.variables(&folder.to_string_lossy()));
    }
    own
}

/// Resolves one variable. A missing optional source leaves it unset, as in the kubelet.
fn value_from(
    pod: &PodSpec,
    source: &Fields<'_>,
    documents: &Documents,
) -> Result<Option<String>, BackendError> {
    if let Some(field) = source.object("fieldRef")? {
        return downward::value(pod, &field).map(Some);
    }
    for (name, kind) in [("configMapKeyRef", DocumentKind::ConfigMap), ("secretKeyRef", DocumentKind::Secret)]
    {
        if let Some(reference) = source.object(name)? {
            let found = references::key(documents, kind, &reference)?;
            return found.map(|value| text(reference.path(), value)).transpose();
        }
    }
    let message =
        "the process backend serves value, fieldRef, configMapKeyRef and secretKeyRef; give the value itself";
    Err(refuse(RefusalReason::UnsupportedEnv, source.path(), message))
}

/// All entries of an `envFrom` source, with its prefix.
fn whole_source(
    source: &Fields<'_>,
    documents: &Documents,
    room: &mut Room,
) -> Result<BTreeMap<String, String>, BackendError> {
    let prefix = source.text("prefix")?.unwrap_or_default();
    let mut all = BTreeMap::new();
    for (name, kind) in [("configMapRef", DocumentKind::ConfigMap), ("secretRef", DocumentKind::Secret)] {
        let Some(reference) = source.object(name)? else { continue };
        let data = references::document(documents, kind, &reference, reference.required_text("name")?)?;
        for (key, value) in data.into_iter().flatten() {
            room.take(reference.path(), prefix.len() + key.len() + value.len())?;
            all.insert(format!("{prefix}{key}"), text(reference.path(), value)?);
        }
    }
    Ok(all)
}

/// Converts bytes to a variable value, which must be UTF-8 without NUL.
fn text(path: &str, value: &Bytes) -> Result<String, BackendError> {
    let text = String::from_utf8(value.to_vec()).ok().filter(|text| !text.contains('\0'));
    text.ok_or_else(|| {
        malformed(path, "its value is not text, and no variable can hold it; mount it as a file")
    })
}

/// The listed variables of the agent's own environment.
pub fn inherited() -> BTreeMap<String, String> {
    let found = INHERITED.iter().filter_map(|name| Some(((*name).to_owned(), std::env::var(name).ok()?)));
    found.collect()
}
