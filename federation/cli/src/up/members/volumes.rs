//! The named volumes of a member's entry.

use std::collections::BTreeMap;

use muster_backend::volumes::SiteVolume;
use muster_model::{Capability, Volume};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::MemberEntry;

/// The sources in Pod syntax whose files outlive a Pod.
const SOURCES: [&str; 9] =
    ["persistentVolumeClaim", "nfs", "csi", "hostPath", "cephfs", "iscsi", "fc", "azureFile", "flexVolume"];

/// Existing storage that the member offers.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeEntry {
    /// The volume's folder on a machine or Slurm site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    path: Option<String>,
    /// `true` keeps jobs from writing. Read-only volumes of one name count as copies, and a job takes the cheapest.
    #[serde(default)]
    read_only: bool,
    /// `true` says that other members have the very same writable storage under this name.
    #[serde(default)]
    shared: bool,
    /// The namespaces whose jobs may use the volume. Name at least one; `["*"]` stands for all.
    #[serde(default)]
    namespaces: Vec<String>,
    /// The storage on a `kubernetes` member, as one source in Pod syntax, such as `persistentVolumeClaim: {claimName:
    /// scratch}`.
    // Any unknown field ends up here too.
    #[serde(flatten)]
    source: BTreeMap<String, Value>,
}

impl MemberEntry {
    /// Returns the volumes, without looking for their folders: the agent may run on another machine.
    pub(super) fn site_volumes(&self) -> Result<Vec<SiteVolume>, String> {
        if !self.volumes.is_empty() && !self.has(Capability::Programs) {
            return Err("volumes: a simulated member has no files; remove them".to_owned());
        }
        if self.volumes.len() > Volume::MAX {
            return Err(format!("volumes: must be at most {}; offer a folder above several", Volume::MAX));
        }
        let read = |name: &String, entry: &VolumeEntry| {
            if !Volume::is_name(name) {
                return Err(format!("volumes: {name:?} must be 1 to 63 lower case letters, digits and '-'"));
            }
            entry.read(name, self.is_cluster()).map_err(|rule| format!("volumes.{name}{rule}"))
        };
        self.volumes.iter().map(|(name, entry)| read(name, entry)).collect()
    }
}

impl VolumeEntry {
    /// An error continues the path of the field.
    fn read(&self, name: &str, is_cluster: bool) -> Result<SiteVolume, String> {
        if let Some(field) = self.source.keys().find(|field| !SOURCES.contains(&field.as_str())) {
            let place = if is_cluster { SOURCES.join(", ") } else { "path".to_owned() };
            return Err(format!(
                ".{field}: is unknown; a volume has readOnly, shared, namespaces and one of: {place}"
            ));
        }
        let path = self.path.as_deref().unwrap_or_default().trim_end_matches('/');
        let has_one_source = self.source.len() == 1 && self.source.values().all(Value::is_object);
        if is_cluster && (self.path.is_some() || !has_one_source) {
            let example = "persistentVolumeClaim: {claimName: scratch} or hostPath: {path: /lustre}";
            return Err(format!(": a kubernetes member needs one source in Pod syntax, such as {example}"));
        }
        if !is_cluster && !self.source.is_empty() {
            return Err(
                ": only a kubernetes member takes a source; mount the storage, and give its path".to_owned()
            );
        }
        if !is_cluster && !Volume::is_path(path) {
            return Err(
                ".path: must be an absolute path without .., commas and colons, such as /lustre/imagenet"
                    .to_owned(),
            );
        }
        self.check_namespaces()?;
        let offer = Volume {
            name: name.into(),
            path: path.into(),
            is_read_only: self.read_only || self.source.values().any(|source| source["readOnly"] == true),
            is_shared: self.shared,
            namespaces: self.namespaces.iter().map(|namespace| namespace.as_str().into()).collect(),
        };
        Ok(SiteVolume { offer, source: json!(self.source) })
    }

    fn check_namespaces(&self) -> Result<(), String> {
        let is_valid = |name: &String| name == Volume::ALL_NAMESPACES || Volume::is_name(name);
        if (1..=Volume::NAMESPACES_MAX).contains(&self.namespaces.len())
            && self.namespaces.iter().all(is_valid)
        {
            return Ok(());
        }
        Err(format!(
            ".namespaces: must name the 1 to {} namespaces that may use it, or be [\"*\"] for all",
            Volume::NAMESPACES_MAX
        ))
    }
}
