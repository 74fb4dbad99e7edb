//! A member that only holds its session, with the timeouts of a real agent. One machine cannot run 10,000 whole agents.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::Context as _;
use hyper_util::rt::TokioIo;
use muster_api::members::JoinToken;
use muster_model::{
    Backend, CapacityChange, ClusterSpec, FileSupport, GpuSource, Hello, Incarnation, Location, MemberName,
    NodeLabels, NodeShape, Notices, PodRoom, Resources, ToHub, ToMember,
};
use muster_proto::federation::pb::federation_client::FederationClient;
use muster_proto::federation::{HubMessage, Identity, JoinRequest, MemberMessage, SESSION_OPEN_TIMEOUT, pb};
use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{PrivateKeyDer, ServerName};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint, Uri};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const HEARTBEAT: Duration = Duration::from_secs(2);
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
const LONGEST_PAUSE_MS: u64 = 2_000;

/// The counts over all members.
#[derive(Default)]
pub struct Sessions {
    /// The open sessions that have received their desired set.
    pub greeted: AtomicUsize,
    /// The sessions that have ended or could not be opened.
    pub ended: AtomicUsize,
}

pub struct Member {
    number: u64,
    tls: TlsConnector,
    /// The replicas, the next to try first.
    addresses: Vec<String>,
    is_greeted: bool,
}

/// Both directions of an open session.
struct Call {
    outbox: mpsc::Sender<pb::MemberMessage>,
    inbox: tonic::Streaming<pb::HubMessage>,
}

pub fn name(number: u64) -> MemberName {
    MemberName::new(format!("storm-{number:05}"))
}

impl Member {
    /// Gets a certificate for a new key.
    pub async fn join(number: u64, token: JoinToken, roots: Arc<RootCertStore>) -> anyhow::Result<Member> {
        let key = rcgen::KeyPair::generate()?;
        let csr_der = rcgen::CertificateParams::default().serialize_request(&key)?.der().to_vec().into();
        let cluster = ClusterSpec {
            backend: Backend::Simulated,
            ..ClusterSpec::new(Location::region("onprem", "berlin"))
        };
        let request = JoinRequest { token: token.token, name: name(number), csr_der, cluster };
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let builder = builder.with_safe_default_protocol_versions()?.with_root_certificates(roots);
        let anonymous = connector(builder.clone().with_no_client_auth());
        let mut hub = dial(token.url.trim_start_matches("https://"), anonymous).await?;
        let identity = Identity::try_from(hub.join(pb::JoinRequest::from(request)).await?.into_inner())?;
        let chain =
            identity.certificate_chain.iter().map(|certificate| certificate.to_vec().into()).collect();
        let tls = connector(
            builder.with_client_auth_cert(chain, PrivateKeyDer::Pkcs8(key.serialize_der().into()))?,
        );
        // After a restart, agents do not know which replica leads.
        let mut addresses = identity.hub_addresses;
        let first = number as usize % addresses.len();
        addresses.rotate_left(first);
        Ok(Member { number, tls, addresses, is_greeted: false })
    }

    /// Opens one session after another, with a growing pause between them.
    pub async fn run(mut self, sessions: Arc<Sessions>) {
        let mut pause_ms = 50;
        loop {
            if let Some(call) = self.open_any(&sessions).await {
                match self.hold(call, &sessions).await {
                    Ok(hinted) => self.addresses = hinted,
                    Err(_) => self.addresses.rotate_left(1),
                }
                sessions.greeted.fetch_sub(usize::from(std::mem::take(&mut self.is_greeted)), Relaxed);
                sessions.ended.fetch_add(1, Relaxed);
            }
            let jitter_ms = self.number * 7_919 % (pause_ms / 2);
            tokio::time::sleep(Duration::from_millis(pause_ms / 2 + jitter_ms)).await;
            pause_ms = LONGEST_PAUSE_MS.min(pause_ms * 2);
        }
    }

    /// Tries each replica once. Like an agent, it does not pause between them.
    async fn open_any(&mut self, sessions: &Sessions) -> Option<Call> {
        for _ in 0..self.addresses.len() {
            if let Ok(call) = self.open().await {
                return Some(call);
            }
            self.addresses.rotate_left(1);
            sessions.ended.fetch_add(1, Relaxed);
        }
        None
    }

    async fn open(&self) -> anyhow::Result<Call> {
        let mut hub = timeout(CONNECT_TIMEOUT, dial(&self.addresses[0], self.tls.clone())).await??;
        let (outbox, frames) = mpsc::channel(8);
        let response = timeout(SESSION_OPEN_TIMEOUT, hub.session(ReceiverStream::new(frames))).await??;
        Ok(Call { outbox, inbox: response.into_inner() })
    }

    /// Returns the addresses with which a follower has answered, or the error that has ended the session.
    async fn hold(&mut self, call: Call, sessions: &Sessions) -> anyhow::Result<Vec<String>> {
        let Call { outbox, mut inbox } = call;
        let send = |message| {
            outbox
                .try_send(pb::MemberMessage::from(&MemberMessage::ToHub(message)))
                .context("the hub does not read")
        };
        // A follower may have closed the stream already, but its hint can still be read.
        let _closed = send(self.hello());
        let mut heard = Instant::now();
        let mut beats = tokio::time::interval_at(heard + HEARTBEAT, HEARTBEAT);
        let mut seq = 0;
        while heard.elapsed() < SESSION_TIMEOUT {
            let frame = tokio::select! {
                frame = inbox.message() => frame?.context("the hub has closed the session")?,
                _ = beats.tick() => {
                    seq += 1;
                    send(ToHub::Heartbeat { seq, clock: None })?;
                    continue;
                }
            };
            heard = Instant::now();
            match HubMessage::try_from(frame)? {
                HubMessage::LeaderHint { addresses } => return Ok(addresses),
                HubMessage::ToMember(ToMember::Full { .. }) if !self.is_greeted => {
                    self.is_greeted = true;
                    sessions.greeted.fetch_add(1, Relaxed);
                }
                _ => {}
            }
        }
        anyhow::bail!("the hub is silent")
    }

    fn hello(&self) -> ToHub {
        let incarnation = Incarnation { folder: self.number.into(), boot: 1 };
        let allocatable = Resources { gpu_milli: 8_000, cpu_milli: 96_000, memory_bytes: 1 << 40 };
        let capacity = CapacityChange {
            member: name(self.number),
            incarnation: incarnation.clone(),
            shapes: vec![NodeShape { gpu_model: None, allocatable, nodes: 1, pods: PodRoom::default() }],
            node_labels: NodeLabels::default(),
            gpu_source: GpuSource::Simulated,
            agent_version: env!("CARGO_PKG_VERSION").into(),
            agent_level: 0,
            capabilities: muster_model::Added::default(),
            file_support: FileSupport::default(),
            notices: Notices::default(),
            can_fence: true,
            fence_refusal: Arc::default(),
            data_refusal: Arc::default(),
            trouble: Arc::default(),
            hardware: muster_model::Added::default(),
        };
        ToHub::Hello(Hello { incarnation, capacity, attempts: Vec::new(), held: Vec::new() })
    }
}

fn connector(mut config: ClientConfig) -> TlsConnector {
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = Resumption::disabled();
    TlsConnector::from(Arc::new(config))
}

async fn dial(address: &str, tls: TlsConnector) -> anyhow::Result<FederationClient<Channel>> {
    let socket: std::net::SocketAddr = address.parse()?;
    let connect = tower::service_fn(move |_: Uri| {
        let tls = tls.clone();
        async move {
            let tcp = TcpStream::connect(socket).await?;
            tcp.set_nodelay(true)?;
            tls.connect(ServerName::from(socket.ip()), tcp).await.map(TokioIo::new)
        }
    });
    Ok(FederationClient::new(
        Endpoint::from_shared(format!("http://{address}"))?.connect_with_connector(connect).await?,
    ))
}
