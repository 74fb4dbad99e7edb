//! The settings of a member's entry that reach its pods: `env`, `teamCache`, `hubAccess` and `pinCpus`.

use std::path::PathBuf;

use muster_backend::TeamCache;
use muster_backend_kubernetes::SITE_FOLDER;
use muster_kubeapi::kinds::quantity;
use muster_member_agent::BackendSettings;
use muster_model::Capability;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::MemberEntry;

/// The limit of a ConfigMap.
const FILES_BYTES_MAX: usize = 1_000_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TeamCacheEntry {
    /// The size of each cache, by default `50Gi`.
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<String>,
    /// A class that allows ReadWriteMany. A `kubernetes` member has no caches without it.
    #[serde(skip_serializing_if = "Option::is_none")]
    storage_class: Option<String>,
}

/// A variable that names a file.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
enum SiteFile {
    /// A path on the agent's machine.
    File(PathBuf),
    Content(String),
}

impl MemberEntry {
    /// Checks the settings, without reading files: the agent may run on another machine.
    pub(super) fn check_site(&self) -> Result<(), String> {
        if self.pin_cpus && (self.is_cluster() || !self.has(Capability::Programs) || !self.nodes.is_empty()) {
            return Err(
                "pinCpus: needs a process member without declared nodes, whose GPUs are real; remove it"
                    .to_owned(),
            );
        }
        if self.hub_access == Some(true) && self.is_cluster() && self.fence.is_none() {
            return Err("hubAccess: Pods get `muster` from fence.image; add a fence to the entry".to_owned());
        }
        self.check_gang_network()?;
        self.site_volumes()?;
        self.slurm_settings()?;
        self.team_cache()?;
        self.check_images()?;
        self.env.iter().try_for_each(|(name, value)| self.site_file(name, value).map(drop))
    }

    /// Returns the settings, with the contents of their files.
    pub(super) fn site(&self) -> Result<BackendSettings, String> {
        self.check_site()?;
        let mut settings = BackendSettings::default();
        settings.site.team_cache = self.team_cache()?;
        settings.site.hub_access = self.hub_access;
        settings.site.volumes = self.site_volumes()?.into();
        settings.kubernetes.gang_network.clone_from(&self.gang_network);
        settings.process.has_limits = self.limits;
        settings.slurm = self.slurm_settings()?;
        let mut paths = Vec::new();
        for (name, value) in &self.env {
            let text = match self.site_file(name, value)? {
                None => value.as_str().map_or_else(|| value.to_string(), str::to_owned),
                Some(file) => {
                    let path = self.place_file(name, file, &mut settings)?;
                    paths.push(PathBuf::from(&path));
                    path
                }
            };
            settings.site.env.insert(name.clone(), text);
        }
        if settings.kubernetes.site_files.values().map(bytes::Bytes::len).sum::<usize>() > FILES_BYTES_MAX {
            return Err("env: its files exceed 1 MB; put the largest into the images".to_owned());
        }
        settings.process.images =
            self.images.as_ref().map(|images| images.settings(&settings.site.env, paths)).transpose()?;
        Ok(settings)
    }

    /// Returns the path at which pods find a file.
    fn place_file(
        &self,
        name: &str,
        file: SiteFile,
        settings: &mut BackendSettings,
    ) -> Result<String, String> {
        let content = match &file {
            SiteFile::File(path) => {
                std::fs::read(path).map_err(|error| format!("env.{name}: {}: {error}", path.display()))?
            }
            SiteFile::Content(text) => text.clone().into(),
        };
        if let SiteFile::File(path) = file
            && !self.is_cluster()
        {
            return Ok(path.display().to_string());
        }
        settings.kubernetes.site_files.insert(name.to_owned(), content.into());
        Ok(format!("{SITE_FOLDER}/{name}"))
    }

    /// Returns `None` for a plain value.
    fn site_file(&self, name: &str, value: &Value) -> Result<Option<SiteFile>, String> {
        check_variable(name)?;
        // YAML would turn 12.10 into 12.1, and `no` into false.
        if value.is_string() || value.is_i64() {
            return Ok(None);
        }
        match SiteFile::deserialize(value) {
            Ok(SiteFile::File(path)) if path.is_relative() => {
                Err(format!("env.{name}.file: must be an absolute path"))
            }
            Ok(SiteFile::Content(_)) if !self.is_cluster() => {
                Err(format!("env.{name}: only a kubernetes member takes content; name a file"))
            }
            Ok(file) => Ok(Some(file)),
            Err(_) => Err(format!(
                "env.{name}: must be a text in quotes, a whole number, {{file: PATH}} or {{content: TEXT}}"
            )),
        }
    }

    fn team_cache(&self) -> Result<TeamCache, String> {
        let mut cache = TeamCache::default();
        let Some(entry) = &self.team_cache else { return Ok(cache) };
        if entry.storage_class.is_some() != self.is_cluster() {
            return Err("teamCache.storageClass: a kubernetes member needs one that allows ReadWriteMany, and others take none".to_owned());
        }
        cache.storage_class.clone_from(&entry.storage_class);
        if let Some(size) = &entry.size {
            let bytes = quantity::units(size).ok().filter(|bytes| *bytes >= 1 << 20);
            cache.bytes = bytes.ok_or_else(|| {
                format!("teamCache.size: {size:?} must be a quantity of at least 1Mi, such as 200Gi")
            })?;
        }
        Ok(cache)
    }
}

pub(super) fn check_variable(name: &str) -> Result<(), String> {
    let is_name = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !is_name || name.starts_with("MUSTER_") {
        return Err(format!(
            "env: {name:?} must have only letters, digits and _, and not begin with MUSTER_"
        ));
    }
    Ok(())
}
