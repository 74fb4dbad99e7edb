//! The connections that agents have dialled. A tunnel belongs to the member that its certificate names.
//!
//! The gateway's own certificate is new at each start, and agents get its hash from the hub.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use axum::body::Body;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use futures::FutureExt;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use muster_api::gateway::{ReplicaRoute, tunnel};
use parking_lot::{Mutex, RwLock};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{RootCertStore, ServerConfig};
use rustls_pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::sockets::{Arrival, HANDSHAKE_TIMEOUT, Port};

const MEMBER_URI: &str = "spiffe://muster/member/";
/// An agent gives its open requests 110 s, and the next one needs time to start.
const RESTART_MAX: Duration = Duration::from_secs(150);

/// The tunnel of each member.
pub struct Tunnels {
    own: rcgen::CertifiedKey<rcgen::KeyPair>,
    trust: Mutex<Option<Trust>>,
    open: RwLock<BTreeMap<String, Tunnel>>,
    /// When the agents of members without a new tunnel said that they are stopping.
    left: Mutex<BTreeMap<String, Instant>>,
}

struct Trust {
    authorities: Vec<String>,
    verifier: Arc<dyn ClientCertVerifier>,
    acceptor: TlsAcceptor,
    /// The last check of the open tunnels' certificates.
    checked: Option<Instant>,
}

/// Dropping it closes the connection once its requests have ended.
struct Tunnel {
    sender: SendRequest<Body>,
    certificate: CertificateDer<'static>,
    issued_ms: u64,
}

impl Tunnels {
    pub fn new() -> anyhow::Result<Tunnels> {
        let own = rcgen::generate_simple_self_signed(["muster-gateway".to_owned()])?;
        Ok(Tunnels { own, trust: Mutex::default(), open: RwLock::default(), left: Mutex::default() })
    }

    /// Returns the hash by which agents know this gateway.
    pub fn pin(&self) -> String {
        let hash = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, self.own.cert.der());
        let digits: Vec<String> = hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        format!("sha256:{}", digits.concat())
    }

    pub fn count(&self) -> usize {
        self.open.read().values().filter(|tunnel| !tunnel.sender.is_closed()).count()
    }

    /// Returns the way to a replica, if its member has a tunnel with a certificate that is not revoked.
    pub fn to(&self, replica: &ReplicaRoute) -> Option<SendRequest<Body>> {
        let open = self.open.read();
        let tunnel = open.get(&replica.member)?;
        let is_usable = tunnel.issued_ms >= replica.certificates_from_ms && !tunnel.sender.is_closed();
        is_usable.then(|| tunnel.sender.clone())
    }

    /// Closes the tunnel of an agent that is stopping, once its open requests have ended.
    pub fn close(&self, member: &str) {
        self.open.write().remove(member);
        let mut left = self.left.lock();
        left.retain(|_, since| since.elapsed() < RESTART_MAX);
        left.insert(member.to_owned(), Instant::now());
    }

    /// Whether a member's agent has left its pods to the next one, which has no tunnel yet.
    pub fn is_restarting(&self, member: &str) -> bool {
        self.left.lock().get(member).is_some_and(|since| since.elapsed() < RESTART_MAX)
    }

    /// Takes the hub's authorities. After a change, and once a minute, it drops the tunnels that they do not vouch for.
    pub fn trust(&self, authorities: Vec<String>) {
        let mut trust = self.trust.lock();
        if trust.as_ref().is_none_or(|trust| trust.authorities != authorities) {
            match self.trusting(authorities) {
                Ok(next) => *trust = Some(next),
                Err(error) => tracing::warn!(%error, "cannot use the hub's authorities"),
            }
        }
        if let Some(trust) = &mut *trust
            && trust.checked.is_none_or(|at| at.elapsed().as_secs() >= 60)
        {
            trust.checked = Some(Instant::now());
            self.open.write().retain(|_, tunnel| {
                !tunnel.sender.is_closed()
                    && trust.verifier.verify_client_cert(&tunnel.certificate, &[], UnixTime::now()).is_ok()
            });
        }
    }

    /// Accepts tunnels until dropped.
    pub async fn serve(self: Arc<Self>, listener: TcpListener) {
        let handshake = |arrival: Arrival| {
            let tunnels = Arc::clone(&self);
            async move { timeout(HANDSHAKE_TIMEOUT, tunnels.admit(arrival.stream)).await? }.boxed()
        };
        Port::new(listener).serve(handshake).await;
    }

    fn trusting(&self, authorities: Vec<String>) -> anyhow::Result<Trust> {
        let mut roots = RootCertStore::empty();
        for authority in &authorities {
            roots.add(BASE64_STANDARD.decode(authority)?.into())?;
        }
        let provider = Arc::new(default_provider());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build()?;
        let key = PrivatePkcs8KeyDer::from(self.own.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_single_cert(vec![self.own.cert.der().clone()], key.into())?;
        Ok(Trust { authorities, verifier, acceptor: Arc::new(config).into(), checked: None })
    }

    async fn admit(&self, stream: TcpStream) -> anyhow::Result<()> {
        let acceptor = self.trust.lock().as_ref().context("the hub has not answered yet")?.acceptor.clone();
        let stream = acceptor.accept(stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let certificate = chain.first().context("no certificate")?.clone().into_owned();
        let (member, issued_ms) = member_of(&certificate).context("the certificate is not a member's")?;
        let (sender, connection) = client().handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        let mut open = self.open.write();
        // A revoked certificate is older than its successor, and must not displace it.
        let has_newer =
            open.get(&member).is_some_and(|other| other.issued_ms > issued_ms && !other.sender.is_closed());
        anyhow::ensure!(!has_newer, "the member {member} has a tunnel with a newer certificate");
        tracing::info!(member, "tunnel open");
        self.left.lock().remove(&member);
        open.insert(member, Tunnel { sender, certificate, issued_ms });
        Ok(())
    }
}

fn client() -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .initial_stream_window_size(tunnel::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(tunnel::WINDOW_BYTES)
        .max_header_list_size(tunnel::HEADER_LIST_MAX_BYTES)
        // Callers who hang up reset their streams, which must not end the tunnel of all others.
        .max_concurrent_reset_streams(tunnel::STREAMS_MAX as usize)
        .max_local_error_reset_streams(None)
        .keep_alive_interval(tunnel::PING)
        .keep_alive_timeout(tunnel::PING)
        .keep_alive_while_idle(true);
    builder
}

/// Returns the member that a certificate names, and the time of its issue in Unix milliseconds.
fn member_of(certificate: &[u8]) -> Option<(String, u64)> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let [GeneralName::URI(uri)] = names.value.general_names.as_slice() else { return None };
    let issued = u64::try_from(certificate.validity().not_before.timestamp()).ok()?;
    Some((uri.strip_prefix(MEMBER_URI)?.to_owned(), issued * 1000))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_members_certificate_names_a_member() {
        let key = rcgen::KeyPair::generate().unwrap();
        for (uris, want) in [
            (&["member/a"][..], Some("a")),
            (&["hub/a"], None),
            (&["member/a", "member/b"], None),
            (&[], None),
        ] {
            let mut params = rcgen::CertificateParams::default();
            let name = |uri| rcgen::SanType::URI(format!("spiffe://muster/{uri}").try_into().unwrap());
            params.subject_alt_names = uris.iter().map(name).collect();
            let found = member_of(params.self_signed(&key).unwrap().der());
            assert_eq!(found.map(|(member, _)| member).as_deref(), want);
        }
    }
}
