//! The settings of a member's entry that turn its pods into containers: `images` and `limits`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use muster_backend_process::{ImageSettings, Registries, SharedPath};
use muster_kubeapi::kinds::quantity;
use muster_model::Capability;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};

use super::MemberEntry;

/// The highest limit on processes that the kernel accepts.
const PROCESSES_MAX: u64 = 1 << 22;

/// The `images` section of a member's entry. docs/operate/machines.md describes its fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct ImagesEntry {
    /// `true` runs a command without `--image` on the machine, and not in `busybox`. Any job can ask for that, so
    /// only `uidRange` then keeps teams apart.
    host_commands: bool,
    /// The room for unpacked layers, by default half of the disk. The least recently used are deleted first.
    cache_size: Option<String>,
    /// For each registry, the hosts to try before it.
    mirrors: BTreeMap<String, Vec<String>>,
    /// The registries that have no TLS.
    plain_http: Vec<String>,
    /// A PEM file with further certificate authorities.
    certificates: Option<PathBuf>,
    /// A Docker `config.json` that serves all jobs. It may name credential helpers.
    logins: Option<PathBuf>,
    /// Folders of the machine that every container sees. Only `uidRange` keeps teams apart in them.
    shared: Vec<SharedEntry>,
    /// `true` gives every container `/dev/infiniband`.
    rdma: bool,
    /// The folders with CDI files, by default `/etc/cdi` and `/var/run/cdi`.
    cdi_folders: Vec<PathBuf>,
    /// The limit on a container's processes and threads, by default a quarter of the machine's.
    // Older agents refuse an entry with this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    max_processes: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SharedEntry {
    /// The folder.
    path: PathBuf,
    /// `true` lets containers write to it.
    #[serde(default)]
    writable: bool,
}

/// Reads `images`. An empty value means the defaults, because people write a heading without settings.
pub(super) fn read<'de, D: serde::Deserializer<'de>>(value: D) -> Result<Option<ImagesEntry>, D::Error> {
    match serde_json::Value::deserialize(value)? {
        serde_json::Value::Null => Ok(Some(ImagesEntry::default())),
        serde_json::Value::Bool(is_on) => Ok(is_on.then(ImagesEntry::default)),
        settings => ImagesEntry::deserialize(settings)
            .map(Some)
            .map_err(|error| serde::de::Error::custom(format!("images: {error}"))),
    }
}

impl MemberEntry {
    /// Checks the settings, without reading files: the agent may run on another machine.
    pub(super) fn check_images(&self) -> Result<(), String> {
        let is_machine = self.has(Capability::Programs) && !self.is_cluster();
        for (field, is_set) in [("images", self.images.is_some()), ("limits", self.limits)] {
            if is_set && !is_machine {
                return Err(format!("{field}: only a process member has this setting; leave it out"));
            }
        }
        self.images.as_ref().map_or(Ok(()), ImagesEntry::check)
    }
}

impl ImagesEntry {
    fn check(&self) -> Result<(), String> {
        self.cache_bytes()?;
        if self.max_processes.is_some_and(|count| !(1..=PROCESSES_MAX).contains(&count)) {
            return Err(format!(
                "images.maxProcesses: must be from 1 to {PROCESSES_MAX}; leave it out for the default"
            ));
        }
        let hosts = self.mirrors.keys().chain(self.mirrors.values().flatten()).map(|host| ("mirrors", host));
        for (field, host) in hosts.chain(self.plain_http.iter().map(|host| ("plainHttp", host))) {
            let is_plain = |c: char| c.is_ascii_alphanumeric() || ".-_:/".contains(c);
            if host.is_empty() || host.contains("://") || host.ends_with('/') || !host.chars().all(is_plain) {
                return Err(format!(
                    "images.{field}: {host:?} must be HOST or HOST:PORT, such as docker.io, without https://"
                ));
            }
        }
        let paths = [
            ("certificates", Vec::from_iter(&self.certificates)),
            ("logins", Vec::from_iter(&self.logins)),
            ("shared", self.shared.iter().map(|shared| &shared.path).collect()),
            ("cdiFolders", self.cdi_folders.iter().collect()),
        ];
        match paths.iter().find(|(_, paths)| paths.iter().any(|path| path.is_relative())) {
            Some((field, _)) => {
                Err(format!("images.{field}: must be an absolute path on the member's machine"))
            }
            None => Ok(()),
        }
    }

    fn cache_bytes(&self) -> Result<Option<u64>, String> {
        let Some(size) = &self.cache_size else { return Ok(None) };
        let bytes = quantity::units(size).ok().filter(|bytes| *bytes >= 1 << 20);
        bytes.map(Some).ok_or_else(|| {
            format!("images.cacheSize: {size:?} must be a quantity of at least 1Mi, such as 200Gi")
        })
    }

    /// Returns the settings for the agent. Pulls use the proxy of the member's variables, and containers see their files.
    pub(super) fn settings(
        &self,
        env: &BTreeMap<String, String>,
        site_files: Vec<PathBuf>,
    ) -> Result<ImageSettings, String> {
        let shared =
            self.shared.iter().map(|it| SharedPath { path: it.path.clone(), is_writable: it.writable });
        let of_site = site_files.into_iter().map(|path| SharedPath { path, is_writable: false });
        let variable = |name: &str| env.get(name).or(env.get(&name.to_lowercase())).cloned();
        let usual = ImageSettings::default();
        Ok(ImageSettings {
            allows_host_commands: self.host_commands,
            cache_bytes: self.cache_bytes()?,
            registries: Registries {
                mirrors: self.mirrors.clone(),
                plain_http: self.plain_http.clone(),
                certificates: self.certificates.as_deref().map(certificates).transpose()?.unwrap_or_default(),
                proxy: variable("HTTPS_PROXY"),
                no_proxy: variable("NO_PROXY"),
                ..usual.registries
            },
            logins: self.logins.clone(),
            shared: shared.chain(of_site).collect(),
            processes_max: self.max_processes.unwrap_or(usual.processes_max),
            allows_rdma: self.rdma,
            cdi_folders: if self.cdi_folders.is_empty() {
                usual.cdi_folders
            } else {
                self.cdi_folders.clone()
            },
        })
    }
}

fn certificates(file: &Path) -> Result<Vec<Vec<u8>>, String> {
    let wrong =
        |reason: String| format!("images.certificates: {}: {reason}; name a PEM file", file.display());
    let all = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match all.map_err(|error| wrong(error.to_string()))? {
        all if all.is_empty() => Err(wrong("it has no certificate".to_owned())),
        all => Ok(all.iter().map(|certificate| certificate.to_vec()).collect()),
    }
}
