//! The addresses of a hub's replicas: their extension in a kubeconfig, and how a newer list is saved (decision 0143).
//!
//! ```yaml
//! extensions:
//! - name: muster.sh/replicas
//!   extension: {addresses: "https://hub:7440,https://a:7440,https://b:7440,https://c:7440"}
//! ```
//!
//! The list is one word, so an update replaces that word and keeps every other byte of the user's file. If the file
//! lacks the extension or cannot be replaced safely, the user's cache holds the list instead.

use std::fs::{self, File};
use std::io::Write;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use kube::config::Cluster;
use muster_model::marker::REPLICAS_EXTENSION;
use muster_model::mutant;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

/// The most addresses of one hub.
const ADDRESSES_MAX: usize = 16;

/// The list of one cluster in a kubeconfig file.
#[derive(Clone, Debug)]
pub struct AddressList {
    /// `None` in a pod with hub access, whose list comes from its agent.
    file: Option<PathBuf>,
    cluster: String,
    /// The list as the file had it. Empty without the extension.
    written: String,
    cache: Option<PathBuf>,
}

impl AddressList {
    /// Returns `None` for a cluster that is pinned to its server.
    pub(super) fn of(file: &Path, name: &str, cluster: &Cluster, ca: &[u8]) -> Option<AddressList> {
        let entry = cluster.extensions.iter().flatten().find(|entry| entry.name == REPLICAS_EXTENSION);
        let extension = entry.map_or(&Value::Null, |entry| &entry.extension);
        if extension["pinned"] == true {
            return None;
        }
        let written = extension["addresses"].as_str().unwrap_or_default().to_owned();
        // The name depends on the file's own list, so a newly issued kubeconfig overrides the cache.
        let hub = [cluster.server.as_deref()?.as_bytes(), written.as_bytes(), ca].join(&b'\n');
        let cache_name = BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, &hub));
        let cache = cache_folder().map(|folder| folder.join(cache_name));
        Some(AddressList { file: Some(file.to_owned()), cluster: name.to_owned(), written, cache })
    }

    /// Creates the list of a pod from URLs that are separated by commas.
    pub(super) fn of_pod(urls: String) -> AddressList {
        AddressList { file: None, cluster: String::new(), written: urls, cache: None }
    }

    pub(super) fn is_of_pod(&self) -> bool {
        self.file.is_none()
    }

    /// Returns the server, followed by the known replicas behind it.
    pub fn load(&self, server: &str) -> Vec<String> {
        // An agent may reach a remote hub by a tunnel on its loopback, so none of its addresses is left out.
        if self.is_of_pod() {
            return self.written.split(',').take(ADDRESSES_MAX).map(str::to_owned).collect();
        }
        let cached = self.cache.as_ref().and_then(|cache| fs::read_to_string(cache).ok());
        let mut listed = cached.as_deref().unwrap_or(&self.written).split(',');
        // An edited server may be another hub with the same authority, such as a restored copy.
        if listed.next() != Some(server) && !mutant!(edited_server_keeps_its_list) {
            return vec![server.to_owned()];
        }
        usable(server, listed)
    }

    /// Saves a newer list in the kubeconfig, or else in the cache.
    pub(super) fn save(&self, addresses: &[String]) -> anyhow::Result<()> {
        let list = addresses.join(",");
        if self.save_in_kubeconfig(&list).is_ok() {
            let _usually_missing = self.cache.as_ref().map(fs::remove_file);
            return Ok(());
        }
        let cache = self.cache.as_ref().context("there is no home folder")?;
        fs::create_dir_all(cache.parent().context("the cache has no folder")?)?;
        draft_beside(cache, &list)?.persist(cache)?;
        Ok(())
    }

    fn save_in_kubeconfig(&self, list: &str) -> anyhow::Result<()> {
        let named = self.file.as_ref().context("a pod has no kubeconfig")?;
        let file = named.canonicalize()?;
        let metadata = file.metadata()?;
        ensure!(is_replaceable(&metadata), "the file is read-only or shared");
        let before = fs::read_to_string(&file)?;
        let after = with_list(&before, &self.cluster, list).context("the file has no such list")?;
        let draft = draft_beside(&file, &after)?;
        draft.as_file().set_permissions(metadata.permissions())?;

        // kubectl takes the same lock, and fails if it exists. It is therefore held only around the rename.
        let mut lock = named.clone().into_os_string();
        lock.push(".lock");
        File::create_new(&lock)?;
        let is_unchanged = fs::read_to_string(&file).is_ok_and(|now| now == before);
        let is_saved = is_unchanged && draft.persist(&file).is_ok();
        fs::remove_file(&lock)?;
        ensure!(is_saved, "the file has changed, or is a mount point");
        Ok(())
    }
}

/// Adds the list to a new kubeconfig. All clusters after the first are pinned, because they stand for single replicas.
pub fn with_replicas(mut kubeconfig: Value, replicas: &[String]) -> Value {
    for (index, entry) in kubeconfig["clusters"].as_array_mut().into_iter().flatten().enumerate() {
        let server = entry["cluster"]["server"].as_str().unwrap_or_default();
        let extension = match index {
            0 => json!({"addresses": usable(server, replicas.iter().map(String::as_str)).join(",")}),
            _ => json!({"pinned": true}),
        };
        entry["cluster"]["extensions"] = json!([{"name": REPLICAS_EXTENSION, "extension": extension}]);
    }
    kubeconfig
}

/// Returns the server, followed by the replicas that its client may dial. A remote hub's loopback is not the client's.
pub(super) fn usable<'a>(server: &str, replicas: impl Iterator<Item = &'a str>) -> Vec<String> {
    let is_hub_local = is_local_address(server);
    let mut addresses = vec![server.to_owned()];
    for replica in replicas {
        let may_dial = host_of(replica).is_some_and(|host| is_hub_local || !is_local(&host));
        if may_dial && addresses.len() < ADDRESSES_MAX && addresses.iter().all(|known| known != replica) {
            addresses.push(replica.to_owned());
        }
    }
    addresses
}

fn host_of(address: &str) -> Option<String> {
    let url = reqwest::Url::parse(address).ok().filter(|url| url.scheme() == "https")?;
    Some(url.host_str()?.trim_matches(['[', ']']).to_owned())
}

/// Whether an address leads to the machine of whoever dials it.
pub fn is_local_address(address: &str) -> bool {
    host_of(address).is_some_and(|host| is_local(&host))
}

fn is_local(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified())
}

/// Replaces one cluster's list in the text of a kubeconfig. The same word may also stand in a comment or in another
/// cluster, so each place is tried until the parsed result differs in nothing but that list.
fn with_list(text: &str, cluster: &str, list: &str) -> Option<String> {
    let parse = |text: &str| serde_saphyr::from_str::<Value>(text).ok();
    let mut wanted = parse(text)?;
    let cluster = named(wanted.get_mut("clusters")?, cluster)?;
    // The file may have become that of another hub while this process ran.
    let server = cluster.pointer("/cluster/server")?.as_str()?.trim_end_matches('/');
    if list.split(',').next() != Some(server) {
        return None;
    }
    let extension = named(cluster.pointer_mut("/cluster/extensions")?, REPLICAS_EXTENSION)?;
    let old = std::mem::replace(extension.pointer_mut("/extension/addresses")?, list.into());
    let old = old.as_str().filter(|old| !old.is_empty())?;
    let mut edits =
        text.match_indices(old).map(|(at, _)| [&text[..at], list, &text[at + old.len()..]].concat());
    edits.find(|edit| parse(edit).as_ref() == Some(&wanted) || mutant!(kubeconfig_edits_are_not_checked))
}

fn named<'a>(entries: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    entries.as_array_mut()?.iter_mut().find(|entry| entry["name"] == name)
}

/// Whether a new file can take this one's place. It would lose hard links, another owner, and a group's own rights.
fn is_replaceable(file: &fs::Metadata) -> bool {
    let is_own = file.uid() == nix::unistd::geteuid().as_raw();
    file.is_file() && is_own && file.nlink() == 1 && matches!(file.mode() & 0o777, 0o600 | 0o644)
}

fn draft_beside(file: &Path, text: &str) -> anyhow::Result<NamedTempFile> {
    let mut draft = NamedTempFile::new_in(file.parent().context("the file has no folder")?)?;
    draft.write_all(text.as_bytes())?;
    draft.as_file().sync_all()?;
    Ok(draft)
}

fn cache_folder() -> Option<PathBuf> {
    let folder = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let caches = folder("XDG_CACHE_HOME").or_else(|| Some(folder("HOME")?.join(".cache")))?;
    Some(caches.join("muster/replicas"))
}

#[cfg(test)]
#[path = "address_list_tests.rs"]
mod tests;
