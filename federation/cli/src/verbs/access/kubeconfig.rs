//! `muster kubeconfig`: gets a new certificate for the caller. The key is generated locally and never sent.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use clap::Args;
use muster_api::routes;
use muster_api::users::{Login, RenewRequest};
use serde_json::{Value, json};

use crate::client::with_replicas;
use crate::exit::{Exit, Failure};
use crate::private_files::write_by_rename;
use crate::system::now;
use crate::verbs::print::screen;
use crate::verbs::requests::hub::HubArgs;

/// Arguments of `muster kubeconfig`.
#[derive(Args)]
pub struct KubeconfigArgs {
    #[command(flatten)]
    out: OutArgs,
    #[command(flatten)]
    hub: HubArgs,
}

/// The destination of a kubeconfig.
#[derive(Args)]
pub struct OutArgs {
    /// File to write, readable only by you [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// A new private key in PEM, and a signing request for it in DER.
pub struct NewKey {
    pub key: String,
    pub request: Vec<u8>,
}

impl OutArgs {
    pub fn write(&self, kubeconfig: &Value) -> anyhow::Result<Exit> {
        let text = serde_json::to_string_pretty(kubeconfig)? + "\n";
        match &self.out {
            None => screen::print(&text)?,
            Some(path) => {
                let unwritable =
                    |error: io::Error| Failure::input(format!("--out {}: {error}", path.display()));
                if let Some(copy) = save_other_entries(path).map_err(unwritable)? {
                    screen::warn(&format!(
                        "{} had other clusters or users, which are now only in {}; name both files in KUBECONFIG to use them",
                        path.display(),
                        copy.display()
                    ));
                }
                write_by_rename(path, text.as_bytes(), 0o600).map_err(unwritable)?;
                let user = kubeconfig["users"][0]["name"].as_str().unwrap_or("?");
                screen::print(&format!("kubeconfig of {user} in {}\n", path.display()))?;
            }
        }
        Ok(Exit::Done)
    }
}

/// Copies a kubeconfig that holds more than one login of Muster, such as `~/.kube/config`. Returns the copy's path.
fn save_other_entries(path: &Path) -> io::Result<Option<PathBuf>> {
    if !path.is_file() {
        return Ok(None);
    }
    let Ok(old) = kube::config::Kubeconfig::read_from(path) else { return Ok(None) };
    if old.auth_infos.len() <= 1 && old.clusters.iter().all(|cluster| cluster.name == "muster") {
        return Ok(None);
    }
    let mut copy = path.as_os_str().to_owned();
    copy.push(format!(".before-{}", now().0));
    fs::copy(path, &copy)?;
    Ok(Some(copy.into()))
}

impl NewKey {
    pub fn generate() -> anyhow::Result<NewKey> {
        let key = rcgen::KeyPair::generate().context("a key")?;
        let request = rcgen::CertificateParams::default().serialize_request(&key).context("a request")?;
        Ok(NewKey { key: key.serialize_pem(), request: request.der().to_vec() })
    }
}

/// Asks for a certificate and prints a kubeconfig with it.
pub async fn run(args: KubeconfigArgs) -> anyhow::Result<Exit> {
    let NewKey { key, request } = NewKey::generate()?;
    let body = RenewRequest { request: BASE64_STANDARD.encode(request) };
    let made = args.hub.api()?.call(&routes::RENEW_CERTIFICATE).body(&body).ask().await?;
    args.out.write(&kubeconfig(&args.hub.target()?, &made, &key)?)
}

/// Builds a kubeconfig from the hub's answer, which has a token, or a certificate for `key`.
pub fn kubeconfig(target: &crate::client::Target, login: &Login, key: &str) -> Result<Value, Failure> {
    // The first release sends a bare token.
    if login.certificate_authority.is_empty() {
        return Err(Failure::negative(
            "the hub's answer has no certificateAuthority; it may run another version",
        ));
    }
    let person =
        Person { user: &login.user, certificate: login.certificate.as_deref().unwrap_or_default(), key };
    let mut config = kubeconfig_of(&target.server, &target.namespace, &login.certificate_authority, &person);
    if let Some(token) = &login.token {
        config["users"][0]["user"] = json!({"token": token});
    }
    Ok(with_replicas(config, &target.addresses()))
}

/// The user of a kubeconfig, with credentials.
pub struct Person<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The certificate, in PEM.
    pub certificate: &'a str,
    /// The private key, in PEM.
    pub key: &'a str,
}

/// Builds a kubeconfig that trusts `authorities` (PEM). JSON is valid YAML, so every client reads it.
pub fn kubeconfig_of(server: &str, namespace: &str, authorities: &str, person: &Person<'_>) -> Value {
    let Person { user, certificate, key } = person;
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "muster",
        "clusters": [{"name": "muster", "cluster": {
            "server": server, "certificate-authority-data": BASE64_STANDARD.encode(authorities),
        }}],
        "contexts": [{"name": "muster", "context": {"cluster": "muster", "user": user, "namespace": namespace}}],
        "users": [{"name": user, "user": {
            "client-certificate-data": BASE64_STANDARD.encode(certificate),
            "client-key-data": BASE64_STANDARD.encode(key),
        }}],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_kubeconfig_is_kept_if_it_names_another_cluster() {
        let person = Person { user: "ada", certificate: "", key: "" };
        let new = kubeconfig_of("https://hub", "default", "", &person);
        for (cluster, is_kept) in [("muster", false), ("production", true)] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("config");
            let old = format!("clusters: [{{name: {cluster}, cluster: {{server: 'https://old'}}}}]");
            fs::write(&path, &old).unwrap();
            OutArgs { out: Some(path) }.write(&new).unwrap();
            let mut files = fs::read_dir(folder.path()).unwrap().flatten();
            assert_eq!(files.any(|file| fs::read_to_string(file.path()).unwrap() == old), is_kept);
        }
    }
}
