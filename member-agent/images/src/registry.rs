//! Finds an image's manifest at a mirror or its registry, and downloads its blobs.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use oci_client::client::{Certificate, CertificateEncoding, ClientConfig, ClientProtocol};
use oci_client::errors::{OciDistributionError, OciErrorCode};
use oci_client::manifest::{ImageIndexEntry, OciDescriptor, OciImageManifest, OciManifest};
use oci_client::secrets::RegistryAuth;
use oci_client::{Client, Reference, RegistryOperation};
use serde::Deserialize;

use crate::bounds::bounded;
use crate::logins::Login;
use crate::{Config, Logins};

/// This machine's processor, as images name it.
const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
const CONFIG_BYTES_MAX: i64 = 4 << 20;
/// The options of an overlay have room for no more.
const LAYERS_MAX: usize = 150;
/// A registry chooses the text of its errors.
const REASON_CHARS_MAX: usize = 300;

/// How a site reaches its registries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registries {
    /// The mirrors of each registry as `HOST[:PORT][/PATH]`. They are tried in order, before the registry itself.
    pub mirrors: BTreeMap<String, Vec<String>>,
    /// The hosts that have no TLS.
    pub plain_http: Vec<String>,
    /// Authorities to trust besides the machine's, each in DER.
    pub certificates: Vec<Vec<u8>>,
    /// The proxy for hosts with TLS, and its exceptions. Without it, this process's variables count.
    pub proxy: Option<String>,
    pub no_proxy: Option<String>,
    /// How long a registry may stay silent.
    pub patience: Duration,
}

impl Default for Registries {
    fn default() -> Registries {
        Registries {
            mirrors: BTreeMap::new(),
            plain_http: Vec::new(),
            certificates: Vec::new(),
            proxy: None,
            no_proxy: None,
            patience: Duration::from_secs(30),
        }
    }
}

/// An image at a registry that has granted access to it.
pub(crate) struct Remote {
    client: Client,
    reference: Reference,
    pub(crate) digest: String,
    pub(crate) manifest: OciImageManifest,
}

/// One place to ask for an image, with one login or none.
pub(crate) struct Source {
    pub(crate) reference: Reference,
    pub(crate) login: Option<Login>,
}

#[derive(Deserialize)]
struct ConfigFile {
    architecture: Option<String>,
    os: Option<String>,
    config: Option<Config>,
}

impl Registries {
    /// Lists the sources of an image in the order in which they are tried. A login goes only to the host that it names.
    pub(crate) fn sources(&self, image: &Reference, logins: &Logins) -> Vec<Source> {
        let mirrors = self.mirrors.get(image.registry()).into_iter().flatten();
        let references = mirrors.map(|mirror| at_mirror(image, mirror)).chain([image.clone()]);
        let mut sources = Vec::new();
        for reference in references {
            let own = logins.of(reference.registry(), reference.repository());
            if own.is_empty() {
                sources.push(Source { reference: reference.clone(), login: None });
            }
            sources.extend(
                own.into_iter().map(|it| Source { reference: reference.clone(), login: Some(it.clone()) }),
            );
        }
        sources
    }

    /// Fetches the manifest for this machine.
    pub(crate) async fn open(&self, source: &Source) -> Result<Remote> {
        let config = ClientConfig {
            protocol: ClientProtocol::HttpsExcept(self.plain_http.clone()),
            extra_root_certificates: self
                .certificates
                .iter()
                .map(|der| Certificate { encoding: CertificateEncoding::Der, data: der.clone() })
                .collect(),
            https_proxy: self.proxy.clone(),
            no_proxy: self.no_proxy.clone(),
            read_timeout: Some(self.patience),
            connect_timeout: Some(self.patience),
            user_agent: concat!("muster/", env!("CARGO_PKG_VERSION")),
            ..ClientConfig::default()
        };
        // A client keeps the first login for each registry, so pulls cannot share one. It reads certificates from disk.
        let client = tokio::task::spawn_blocking(|| Client::try_from(config)).await;
        let client =
            client.context("this machine has no certificates; install ca-certificates")?.map_err(explain)?;
        let (manifest, digest) = bounded(manifest(&client, source)).await?;
        ensure!(!manifest.layers.is_empty(), "it has no layers");
        ensure!(manifest.layers.len() <= LAYERS_MAX, "it has more than {LAYERS_MAX} layers; squash it");
        Ok(Remote { client, reference: source.reference.clone(), digest, manifest })
    }
}

fn at_mirror(image: &Reference, mirror: &str) -> Reference {
    let (host, repository) = match mirror.split_once('/') {
        Some((host, path)) => (host.to_owned(), format!("{path}/{}", image.repository())),
        None => (mirror.to_owned(), image.repository().to_owned()),
    };
    match image.digest() {
        Some(digest) => Reference::with_digest(host, repository, digest.to_owned()),
        None => Reference::with_tag(host, repository, image.tag().unwrap_or("latest").to_owned()),
    }
}

async fn manifest(client: &Client, source: &Source) -> Result<(OciImageManifest, String)> {
    let auth = match &source.login {
        Some(login) => RegistryAuth::Basic(login.user.clone(), login.password.clone()),
        None => RegistryAuth::Anonymous,
    };
    // Later calls would sign in too, but hide why that fails.
    client.auth(&source.reference, &auth, RegistryOperation::Pull).await.map_err(explain)?;
    let mut reference = source.reference.clone();
    // A list may name another list.
    for _ in 0..3 {
        match client.pull_manifest(&reference, &auth).await.map_err(explain)? {
            (OciManifest::Image(manifest), digest) => return Ok((manifest, digest)),
            (OciManifest::ImageIndex(index), _) => {
                reference = reference.clone_with_digest(choose(&index.manifests)?)
            }
        }
    }
    bail!("its lists of manifests are nested too deeply")
}

/// Returns the digest of a list's entry for this machine.
fn choose(entries: &[ImageIndexEntry]) -> Result<String> {
    let platform =
        |entry: &ImageIndexEntry| entry.platform.as_ref().map(|it| format!("{}/{}", it.os, it.architecture));
    let own = format!("linux/{ARCHITECTURE}");
    let fitting = entries.iter().filter(|entry| platform(entry).is_none_or(|platform| platform == own));
    // A variant such as amd64/v3 may need a newer processor.
    let best =
        fitting.min_by_key(|entry| entry.platform.as_ref().map_or((1, None), |it| (0, it.variant.clone())));
    let offered: Vec<String> =
        entries.iter().filter_map(platform).filter(|it| !it.starts_with("unknown")).collect();
    best.map(|entry| entry.digest.clone()).ok_or_else(|| other_platform(&offered.join(", ")))
}

fn other_platform(offered: &str) -> anyhow::Error {
    anyhow!("it is built for {offered}; build it with --platform linux/{ARCHITECTURE} for this machine")
}

impl Remote {
    /// Fetches the image's settings, and checks that it runs on this machine.
    pub(crate) async fn config(&self) -> Result<Config> {
        ensure!(self.manifest.config.size <= CONFIG_BYTES_MAX, "its configuration has more than 4 MiB");
        let parts: Vec<Bytes> = self.blob(&self.manifest.config).await?.try_collect().await?;
        let file: ConfigFile = serde_json::from_slice(&parts.concat()).context("it is no container image")?;
        let Some((os, architecture)) = file.os.zip(file.architecture) else {
            bail!("it is no container image")
        };
        if os != "linux" || architecture != ARCHITECTURE {
            return Err(other_platform(&format!("{os}/{architecture}")));
        }
        Ok(file.config.unwrap_or_default())
    }

    /// Downloads a blob. The stream fails if it is longer than announced, and at its end if the digest is wrong.
    pub(crate) async fn blob(&self, blob: &OciDescriptor) -> Result<BoxStream<'static, io::Result<Bytes>>> {
        // Without the descriptor's URLs, an image cannot send the agent to other hosts.
        let request = self.client.pull_blob_stream(&self.reference, blob.digest.as_str());
        let download = bounded(request.map_err(explain)).await?;
        let mut left = u64::try_from(blob.size).unwrap_or(0);
        let count = move |part: io::Result<Bytes>| {
            let part = part?;
            left = left
                .checked_sub(part.len() as u64)
                .ok_or_else(|| io::Error::other("it is longer than its manifest says"))?;
            Ok(part)
        };
        Ok(download.stream.map(count).boxed())
    }
}

/// Says what a registry's error means, and what to do.
fn explain(error: OciDistributionError) -> anyhow::Error {
    const DENIED: &str = "the registry denies access; check the name, and name a login in imagePullSecrets";
    const UNKNOWN: &str = "the registry does not have it; check the name and the tag";
    const LIMITED: &str = "the registry limits the rate of pulls (429); name a login in imagePullSecrets, or give the member a mirror";
    let code = match &error {
        OciDistributionError::RegistryError { envelope, .. } => {
            envelope.errors.first().map(|error| &error.code)
        }
        _ => None,
    };
    let status = match &error {
        OciDistributionError::ServerError { code, .. } => *code,
        OciDistributionError::UnauthorizedError { .. } | OciDistributionError::AuthenticationFailure(_) => {
            401
        }
        _ => 0,
    };
    match (code, status) {
        (Some(OciErrorCode::Unauthorized | OciErrorCode::Denied), _) | (_, 401 | 403) => anyhow!(DENIED),
        (Some(OciErrorCode::ManifestUnknown | OciErrorCode::NameUnknown | OciErrorCode::NotFound), _)
        | (_, 404) => {
            anyhow!(UNKNOWN)
        }
        (Some(OciErrorCode::Toomanyrequests), _) | (_, 429) => anyhow!(LIMITED),
        _ => {
            let reason: String =
                format!("{:#}", anyhow::Error::from(error)).chars().take(REASON_CHARS_MAX).collect();
            let advice = match &reason {
                text if text.contains("UnknownIssuer") => {
                    "; name its authority in images.certificates of the member's entry"
                }
                text if text.contains("InvalidContentType") => {
                    "; it has no TLS, so list it in images.plainHttp of the member's entry"
                }
                _ => "",
            };
            anyhow!("{reason}{advice}")
        }
    }
}
