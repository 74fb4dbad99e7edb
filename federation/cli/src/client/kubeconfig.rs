//! Finds and merges kubeconfigs, and resolves a context to the hub's address, its certificate authority and a credential.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use kube::config::{AuthInfo, Cluster, ExecAuthCluster, ExecConfig, KubeconfigError};
use muster_model::variable;
use secrecy::ExposeSecret;

use super::address_list::AddressList;
use crate::exit::Failure;
use crate::verbs::print::screen::warn;
use crate::verbs::yaml_error;

/// The content of one or more kubeconfig files.
#[derive(Clone, Debug)]
pub struct Kubeconfig {
    content: kube::config::Kubeconfig,
    /// The file that defines each cluster.
    files: BTreeMap<String, PathBuf>,
}

/// One context, ready to connect. The first of `identity`, `token` and `plugin` that is present is used.
#[derive(Clone, Debug)]
pub struct Target {
    /// Base URL of the hub.
    pub server: String,
    /// The list of the hub's replicas. Without it, each request gets one try, at `server`.
    pub list: Option<AddressList>,
    /// The authority's certificate, in PEM.
    pub ca: Vec<u8>,
    /// Client certificate and key, in PEM.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
    /// Bearer token for the `Authorization` header.
    pub token: Option<String>,
    /// A program that prints a credential.
    pub plugin: Option<ExecConfig>,
    /// The namespace to use unless another is named.
    pub namespace: String,
}

impl Kubeconfig {
    /// Loads the file named by `--kubeconfig`, else the files in `KUBECONFIG`, else `~/.kube/config`.
    pub fn find(flag: Option<PathBuf>) -> Result<Kubeconfig, Failure> {
        if let Some(path) = flag {
            return Kubeconfig::read(&path);
        }
        if let Some(merged) = Kubeconfig::merge(&std::env::var_os("KUBECONFIG").unwrap_or_default())? {
            return Ok(merged);
        }
        let home =
            std::env::var_os("HOME").ok_or_else(|| Failure::usage("no kubeconfig: give --kubeconfig"))?;
        Kubeconfig::read(&Path::new(&home).join(".kube/config"))
    }

    /// Parses a kubeconfig from YAML. Its targets are pinned to their servers.
    pub fn parse(text: &str) -> Result<Kubeconfig, String> {
        let content = kube::config::Kubeconfig::from_yaml(text).map_err(|error| reason(&error))?;
        Ok(Kubeconfig { content, files: BTreeMap::new() })
    }

    /// Resolves the named context, or the current one.
    pub fn target(&self, context: Option<&str>) -> Result<Target, Failure> {
        let file = &self.content;
        let name = context.or(file.current_context.as_deref()).unwrap_or_default();
        if name.is_empty() {
            return Err(invalid("current-context: missing; give --context"));
        }
        let context = find(file.contexts.iter().map(|entry| (&entry.name, &entry.context)), name, "context")?;
        let clusters = file.clusters.iter().map(|entry| (&entry.name, &entry.cluster));
        let cluster = find(clusters, &context.cluster, "cluster")?;
        let users = file.auth_infos.iter().map(|entry| (&entry.name, &entry.auth_info));
        let user = find(users, context.user.as_deref().unwrap_or_default(), "user")?;

        let lacks = |what: &str| invalid(&format!("cluster {:?} names no {what}", context.cluster));
        let server = cluster.server.as_deref().ok_or_else(|| lacks("server"))?;
        let ca =
            load(cluster.certificate_authority_data.as_deref(), cluster.certificate_authority.as_deref())?;
        let certificate = load(user.client_certificate_data.as_deref(), user.client_certificate.as_deref())?;
        let key_data = user.client_key_data.as_ref().map(ExposeSecret::expose_secret);
        let key = load(key_data, user.client_key.as_deref())?;
        let ca = ca.ok_or_else(|| lacks("certificate authority"))?;
        let source = self.files.get(&context.cluster);
        Ok(Target {
            server: server.trim_end_matches('/').to_owned(),
            list: source.and_then(|path| AddressList::of(path, &context.cluster, &cluster, &ca)),
            ca,
            identity: certificate.zip(key),
            token: token(&user)?,
            plugin: plugin(&user, &cluster)?,
            namespace: context.namespace.clone().unwrap_or_else(|| "default".to_owned()),
        })
    }

    /// Merges the existing files of a list as kubectl does: the first to define a name or the current context wins.
    /// Returns `None` only for an empty list, because the default file may be that of another hub.
    fn merge(list: &OsStr) -> Result<Option<Kubeconfig>, Failure> {
        if list.is_empty() {
            return Ok(None);
        }
        // A file that cannot be looked up may exist, and may name another hub than the later ones.
        let mut paths = std::env::split_paths(list).filter(|path| path.try_exists().unwrap_or(true));
        let Some(first) = paths.next() else {
            return Err(Failure::input(format!(
                "KUBECONFIG={} names no file that exists; correct it, or wait until `muster up` is ready",
                list.display()
            )));
        };
        let Kubeconfig { content: mut merged, mut files } = Kubeconfig::read(&first)?;
        for path in paths {
            // kubectl writes an empty text for no context.
            merged.current_context.take_if(|name| name.is_empty());
            match Kubeconfig::read(&path) {
                Ok(next) => {
                    for (cluster, file) in next.files {
                        files.entry(cluster).or_insert(file);
                    }
                    // `merge` refuses files that differ in these fields, which have no effect.
                    let next = kube::config::Kubeconfig { kind: None, api_version: None, ..next.content };
                    merged = merged.merge(next).map_err(|error| invalid(&reason(&error)))?;
                }
                // The earlier files may be all that the command needs.
                Err(failure) => warn(&format!("muster: skipped {failure}")),
            }
        }
        Ok(Some(Kubeconfig { content: merged, files }))
    }

    /// Reads a file. Relative paths in it start at its folder.
    fn read(path: &Path) -> Result<Kubeconfig, Failure> {
        let content = kube::config::Kubeconfig::read_from(path)
            .map_err(|error| Failure::input(format!("kubeconfig {}: {}", path.display(), reason(&error))))?;
        let files = content.clusters.iter().map(|cluster| (cluster.name.clone(), path.to_owned())).collect();
        Ok(Kubeconfig { content, files })
    }
}

impl Target {
    /// Returns the hub of a pod with hub access, and `None` anywhere else.
    pub fn of_pod() -> Result<Option<Target>, Failure> {
        let Ok(token) = std::env::var(variable::HUB_TOKEN) else { return Ok(None) };
        let urls = pod_variable(variable::HUB_URLS)?;
        let job = pod_variable(variable::JOB)?;
        Ok(Some(Target {
            server: urls.split(',').next().unwrap_or_default().to_owned(),
            list: Some(AddressList::of_pod(urls)),
            ca: pod_variable(variable::HUB_CA)?.into_bytes(),
            identity: None,
            token: Some(token),
            plugin: None,
            namespace: job.split('/').next().unwrap_or_default().to_owned(),
        }))
    }

    /// Returns the server, followed by the known replicas behind it.
    pub fn addresses(&self) -> Vec<String> {
        self.list.as_ref().map_or_else(|| vec![self.server.clone()], |list| list.load(&self.server))
    }
}

fn pod_variable(name: &str) -> Result<String, Failure> {
    std::env::var(name).map_err(|_| {
        Failure::input(format!(
            "{name}: missing beside {}; pass on all of the pod's variables",
            variable::HUB_TOKEN
        ))
    })
}

/// A failure about the content of the kubeconfig.
pub(super) fn invalid(reason: &str) -> Failure {
    Failure::input(format!("kubeconfig: {reason}"))
}

fn reason(error: &KubeconfigError) -> String {
    match error {
        KubeconfigError::ReadConfig(error, _) if std::env::var_os(variable::JOB).is_some() => {
            format!("{error}; a job needs no kubeconfig if it is submitted with --hub-access")
        }
        KubeconfigError::ReadConfig(error, _) => {
            format!(
                "{error}; set KUBECONFIG or give --kubeconfig (`muster up` prints the path of its kubeconfig)"
            )
        }
        // The library's text quotes the file, which holds keys.
        KubeconfigError::Parse(error) => yaml_error(error.without_snippet()),
        other => other.to_string(),
    }
}

fn find<'a, T: Clone + Default + 'a>(
    entries: impl Iterator<Item = (&'a String, &'a Option<T>)>,
    name: &str,
    what: &str,
) -> Result<T, Failure> {
    let mut names = Vec::new();
    for (known, value) in entries {
        if known == name {
            return Ok(value.clone().unwrap_or_default());
        }
        names.push(known.as_str());
    }
    Err(invalid(&format!("no {what} {name:?}; there are: {}", names.join(", "))))
}

fn plugin(user: &AuthInfo, cluster: &Cluster) -> Result<Option<ExecConfig>, Failure> {
    let Some(mut plugin) = user.exec.clone() else { return Ok(None) };
    if plugin.provide_cluster_info {
        plugin.cluster = Some(ExecAuthCluster::try_from(cluster).map_err(|error| invalid(&reason(&error)))?);
    }
    Ok(Some(plugin))
}

/// Returns the decoded inline data if present, else the content of the file.
fn load(inline: Option<&str>, file: Option<&str>) -> Result<Option<Vec<u8>>, Failure> {
    if let Some(text) = inline {
        let decoded = BASE64_STANDARD.decode(text.trim());
        return decoded.map(Some).map_err(|error| invalid(&format!("base64: {error}")));
    }
    let read = |path: &str| std::fs::read(path).map_err(|error| invalid(&format!("{path}: {error}")));
    file.map(read).transpose()
}

/// Returns a user's token. As in kubectl, its file comes first, and the text in the kubeconfig replaces a missing file.
fn token(user: &AuthInfo) -> Result<Option<String>, Failure> {
    let inline = user.token.as_ref().map(|token| token.expose_secret().to_owned());
    let Some(path) = &user.token_file else { return Ok(inline) };
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(Some(text.trim().to_owned())),
        Err(_) if inline.is_some() => Ok(inline),
        Err(error) => Err(invalid(&format!("tokenFile {path}: {error}"))),
    }
}

#[cfg(test)]
#[path = "kubeconfig_tests.rs"]
mod tests;
