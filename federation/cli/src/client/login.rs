//! The credential that requests carry: the kubeconfig's own, or one that its `exec` plugin prints.

use std::io::{ErrorKind, IsTerminal};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use kube::client::middleware::AuthLayer;
use kube::client::{AuthError, ConfigExt};
use kube::config::{ExecConfig, ExecInteractiveMode};
use reqwest::Client;
use rustls::client::{WantsClientCert, WebPkiServerVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use tokio::sync::Mutex;
use tower::{BoxError, Layer, ServiceExt};

use super::address_list::AddressList;
use super::any_replica::AnyReplica;
use super::kubeconfig::{Target, invalid};
use super::ways::Ways;
use crate::exit::Failure;
use crate::verbs::print::screen::harmless_lines;

/// Timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The idle connections of a client that keeps them.
const KEPT_MAX: usize = 6;

/// Whether a request may use the connection of an earlier one.
#[derive(Clone, Copy)]
pub enum Connections {
    /// Each request gets a new connection, so that it never goes to a replica that has ended since the last one.
    Fresh,
    /// Requests share connections, which spares the hub a handshake for each of them.
    Kept,
}

/// The credential of a client.
pub enum Credential {
    Fixed(Login),
    /// The plugin runs for the first request, and again when the hub refuses its last credential.
    Renewed(Box<Plugin>, Mutex<Option<Login>>),
}

/// An HTTP client with one credential.
#[derive(Clone)]
pub struct Login {
    fresh: Ways,
    kept: Ways,
    authorization: Option<HeaderValue>,
    /// When the credential was obtained.
    pub obtained: Instant,
}

/// A credential plugin (`client.authentication.k8s.io`), which `kube` runs.
pub struct Plugin {
    exec: ExecConfig,
    server: Uri,
    authorities: Vec<CertificateDer<'static>>,
}

impl Credential {
    /// Sends a request. The outer error is that of the plugin.
    pub async fn send(
        &self,
        request: reqwest::Request,
        connections: Connections,
    ) -> Result<reqwest::Result<reqwest::Response>, Failure> {
        match self {
            Credential::Fixed(login) => Ok(login.send(request, connections).await),
            Credential::Renewed(plugin, last) => {
                Box::pin(send_renewing(request, connections, plugin, last)).await
            }
        }
    }
}

impl Login {
    /// Logs in with the certificate or the token that the kubeconfig holds.
    pub fn of(target: &Target) -> Result<Login, Failure> {
        let builder = trusting(target)?;
        let Some((certificate, key)) = &target.identity else {
            let header = target.token.as_ref().map(|token| HeaderValue::try_from(format!("Bearer {token}")));
            let header =
                header.transpose().map_err(|error| Failure::usage(format!("kubeconfig: token: {error}")))?;
            return Login::new(builder.with_no_client_auth(), header);
        };
        let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<Vec<_>, _>>();
        let chain = chain.map_err(|error| invalid(&format!("client certificate: {error}")))?;
        let key =
            PrivateKeyDer::from_pem_slice(key).map_err(|error| invalid(&format!("client key: {error}")))?;
        let tls = builder.with_client_auth_cert(chain, key);
        Login::new(tls.map_err(|error| invalid(&format!("client certificate: {error}")))?, None)
    }

    /// Sends a request with this credential.
    pub async fn send(
        &self,
        mut request: reqwest::Request,
        connections: Connections,
    ) -> reqwest::Result<reqwest::Response> {
        if let Some(mut header) = self.authorization.clone() {
            header.set_sensitive(true);
            request.headers_mut().insert(AUTHORIZATION, header);
        }
        let ways = match connections {
            Connections::Fresh => &self.fresh,
            Connections::Kept => &self.kept,
        };
        ways.send(request).await
    }

    fn new(mut tls: ClientConfig, authorization: Option<HeaderValue>) -> Result<Login, Failure> {
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        let fresh = ways(tls.clone(), 0)?;
        let kept = ways(tls, KEPT_MAX)?;
        Ok(Login { fresh, kept, authorization, obtained: Instant::now() })
    }
}

impl Plugin {
    /// Returns the target's plugin, unless the target has a credential of its own.
    pub fn of(target: &Target, server: &Uri) -> Result<Option<Plugin>, Failure> {
        if target.identity.is_some() || target.token.is_some() {
            return Ok(None);
        }
        let Some(mut exec) = target.plugin.clone() else { return Ok(None) };
        // Piped input belongs to the command, as in `muster apply -f -`.
        if !std::io::stdin().is_terminal() {
            exec.interactive_mode = Some(ExecInteractiveMode::Never);
        }
        Ok(Some(Plugin { exec, server: server.clone(), authorities: authorities(target)? }))
    }

    /// Runs the plugin. There is no timeout, because it may wait for the user.
    pub async fn login(&self) -> Result<Login, Failure> {
        let mut config = kube::Config::new(self.server.clone());
        config.root_cert = Some(self.authorities.iter().map(|authority| authority.to_vec()).collect());
        config.auth_info.exec = Some(self.exec.clone());
        if let Some(header) = token(config.clone()).await.map_err(|error| self.failure(&error))? {
            let tls = tls_builder().with_root_certificates(roots(&self.authorities)?);
            return Login::new(tls.with_no_client_auth(), Some(header));
        }
        let tls = certificate(config).await.map_err(|error| self.failure(&error))?;
        Login::new(tls, None)
    }

    /// The library's own texts quote the plugin's output and environment, which may hold secrets.
    fn failure(&self, error: &BoxError) -> Failure {
        let of_plugin = match error.downcast_ref::<kube::Error>() {
            Some(kube::Error::Auth(error)) => Some(error),
            _ => error.downcast_ref::<AuthError>(),
        };
        let reason = match of_plugin {
            Some(AuthError::AuthExecStart(error)) if error.kind() == ErrorKind::NotFound => {
                let hint = self.exec.install_hint.as_deref().unwrap_or("install it, or correct exec.command");
                format!("was not found; {}", hint.trim())
            }
            Some(AuthError::AuthExecStart(error)) => {
                format!("cannot be started: {error}; check exec.command")
            }
            Some(AuthError::AuthExecRun { out, .. }) => {
                let said = String::from_utf8_lossy(&out.stderr);
                // On a terminal, the plugin has printed its messages itself.
                let said = if said.trim().is_empty() { "run it by hand to see why" } else { said.trim() };
                format!("failed ({}): {said}", out.status)
            }
            Some(AuthError::AuthExecParse(_) | AuthError::ExecPluginFailed) => {
                "printed no ExecCredential with a status; check exec.args".to_owned()
            }
            _ => format!("gave no usable credential: {error}"),
        };
        let command = self.exec.command.as_deref().unwrap_or_default();
        Failure::credential(harmless_lines(&format!(
            "the kubeconfig's credential plugin {command:?} {reason}"
        )))
    }
}

fn ways(tls: ClientConfig, idle_max: usize) -> Result<Ways, Failure> {
    let builder = move || {
        Client::builder()
            .tls_backend_preconfigured(tls.clone())
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_max_idle_per_host(idle_max)
            .redirect(reqwest::redirect::Policy::none())
            .retry(reqwest::retry::never())
    };
    Ways::new(builder).map_err(|error| invalid(&cause(&error)))
}

/// Sends a request, and repeats it once with a new credential if the hub refuses the last one. The hub has executed nothing then.
async fn send_renewing(
    request: reqwest::Request,
    connections: Connections,
    plugin: &Plugin,
    last: &Mutex<Option<Login>>,
) -> Result<reqwest::Result<reqwest::Response>, Failure> {
    let repeated = request.try_clone().expect("bodies are in memory");
    let login = login_after(None, plugin, last).await?;
    let response = login.send(request, connections).await;
    if !response.as_ref().is_ok_and(|response| response.status() == StatusCode::UNAUTHORIZED) {
        return Ok(response);
    }
    let login = login_after(Some(login.obtained), plugin, last).await?;
    Ok(login.send(repeated, connections).await)
}

/// Returns a login that is newer than the refused one. Concurrent requests share one run of the plugin.
async fn login_after(
    refused: Option<Instant>,
    plugin: &Plugin,
    last: &Mutex<Option<Login>>,
) -> Result<Login, Failure> {
    let mut last = last.lock().await;
    match &*last {
        Some(login) if Some(login.obtained) != refused => Ok(login.clone()),
        _ => Ok(last.insert(plugin.login().await?).clone()),
    }
}

/// Runs the plugin for a token, and returns the `Authorization` header. `None` if the plugin prints no token.
async fn token(config: kube::Config) -> Result<Option<HeaderValue>, BoxError> {
    match tokio::task::spawn_blocking(move || config.auth_layer()).await?? {
        Some(layer) => Ok(header_of(&layer).await?.into_body()),
        None => Ok(None),
    }
}

/// The library shows the token only to a service behind its layer. This one answers with the header.
fn header_of(layer: &AuthLayer) -> BoxFuture<'static, Result<Response<Option<HeaderValue>>, BoxError>> {
    let service = tower::service_fn(|request: Request<String>| {
        let header = request.headers().get(AUTHORIZATION).cloned();
        std::future::ready(Ok::<_, BoxError>(Response::new(header)))
    });
    Box::pin(layer.layer(service).oneshot(Request::new(String::new())))
}

/// Runs the plugin for a client certificate.
async fn certificate(config: kube::Config) -> Result<ClientConfig, BoxError> {
    let tls = tokio::task::spawn_blocking(move || config.rustls_client_config()).await??;
    if !tls.client_auth_cert_resolver.has_certs() {
        return Err("it printed neither a token nor a certificate with its key".into());
    }
    Ok(tls)
}

fn trusting(target: &Target) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Failure> {
    let roots = roots(&authorities(target)?)?;
    if !target.list.as_ref().is_some_and(AddressList::is_of_pod) {
        return Ok(tls_builder().with_root_certificates(roots));
    }
    let usual = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build();
    let usual = usual.map_err(|error| invalid(&format!("certificate authority: {error}")))?;
    Ok(tls_builder().dangerous().with_custom_certificate_verifier(Arc::new(AnyReplica(usual))))
}

fn tls_builder() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(provider());
    builder.with_safe_default_protocol_versions().expect("the provider has TLS 1.2 and 1.3")
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn authorities(target: &Target) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let all = CertificateDer::pem_slice_iter(&target.ca).collect::<Result<_, _>>();
    all.map_err(|error| invalid(&format!("certificate authority: {error}")))
}

fn roots(authorities: &[CertificateDer<'static>]) -> Result<RootCertStore, Failure> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone()).map_err(|error| invalid(&format!("certificate authority: {error}")))?;
    }
    Ok(roots)
}

/// The innermost cause of an error. The outer ones only say that a request failed.
pub fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}
