//! The other replicas: raft frames, forwarded proposals, requests that only the leader answers.
//!
//! One HTTP/2 connection to each, dialled when needed and kept. Raft's messages flow one way on a stream of their own and
//! may be lost when it breaks; raft repeats what matters.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper_util::rt::TokioIo;
use muster_api::Route;
use muster_chaos_inject::{Effects, FaultyStream};
use muster_consensus::{Outbound, Outbox, ReplicaId};
use muster_proto::hub::pb::http_chunk::Part;
use muster_proto::hub::pb::propose_reply::End;
use muster_proto::hub::pb::replica_client::ReplicaClient;
use muster_proto::hub::pb::{HttpChunk, HttpRequest, ProposeReply, ProposeRequest};
use muster_proto::raft::pb::frame::Body;
use muster_proto::raft::pb::peer_transport_client::PeerTransportClient;
use muster_proto::raft::pb::{Batch, Frame, Hello};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;
use tokio_rustls::TlsConnector;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status, Streaming};

use crate::config::{Address, ControllerConfig};
use crate::identity::certificates::Certificates;

#[cfg(not(test))]
use tokio::net::TcpStream;
// This package's tests reach replicas only over turmoil's simulated network.
#[cfg(test)]
use turmoil::net::TcpStream;

/// Raft messages that may wait for one peer; more are dropped and repeated by raft.
const OUTBOX_MAX: usize = 4_096;
/// Approximate batch size.
const BATCH_BYTES: usize = 4 << 20;
/// Pause between tries to reach a peer.
const REDIAL: Duration = Duration::from_millis(50);
/// Timeout and size limit for a replica's status response.
const ANSWER_PATIENCE: Duration = Duration::from_secs(2);
const ANSWER_MAX_BYTES: usize = 1 << 20;
/// The longest message between replicas.
pub const MESSAGE_MAX: usize = 64 << 20;

/// How a forwarded proposal ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Forwarded {
    /// Committed at this index.
    Committed(u64),
    /// The proposal was not committed and never will be.
    Refused {
        reason: String,
        /// Whether another leader may take it.
        retry: bool,
        /// Whether too much is in flight there.
        busy: bool,
    },
    /// The proposal did not reach the peer and was not committed.
    NotSent,
    /// The proposal may or may not have been committed.
    Unknown,
}

/// Connections to the other replicas. Clones share them.
#[derive(Clone)]
pub struct Peers {
    channels: Arc<BTreeMap<ReplicaId, Channel>>,
    /// Packs have connections of their own, so that they never delay raft.
    store_channels: Arc<BTreeMap<ReplicaId, Channel>>,
    dials: Arc<BTreeMap<ReplicaId, Dial>>,
    effects: Effects,
}

/// How a replica is dialled.
#[derive(Clone)]
struct Dial {
    address: Address,
    replica: Arc<str>,
    certificates: Certificates,
    effects: Effects,
}

impl Peers {
    /// Lazy connections to every replica of the configuration but this one.
    pub fn new(config: &ControllerConfig, certificates: &Certificates) -> Peers {
        let (mut channels, mut dials) = (BTreeMap::new(), BTreeMap::new());
        let effects = Effects::default();
        for replica in config.replicas.iter().filter(|replica| replica.name != config.name) {
            let Some(id) = ReplicaId::new(replica.id) else { continue };
            let dial = Dial {
                address: replica.raft.clone(),
                replica: replica.name.as_str().into(),
                certificates: certificates.clone(),
                effects: effects.clone(),
            };
            channels.insert(id, lazy_channel(dial.clone()));
            dials.insert(id, dial);
        }
        let store_channels = dials.iter().map(|(id, dial)| (*id, lazy_channel(dial.clone()))).collect();
        Peers {
            channels: Arc::new(channels),
            store_channels: Arc::new(store_channels),
            dials: Arc::new(dials),
            effects,
        }
    }

    /// Returns the injected faults that these connections obey. Those of a running hub are the replica's faults.
    pub fn effects(&self) -> &Effects {
        &self.effects
    }

    /// Returns the file store's connection to each of the other replicas.
    pub fn store_channels(&self) -> impl Iterator<Item = Channel> {
        self.store_channels.values().cloned()
    }

    /// Returns a dedicated lazy connection for streams that may be read slowly, or `None` for an unknown replica.
    pub fn connection_of_its_own(&self, to: ReplicaId) -> Option<Channel> {
        Some(lazy_channel(self.dials.get(&to)?.clone()))
    }

    /// Proposes an encoded entry at another replica.
    pub async fn propose(&self, at: ReplicaId, entry: Vec<u8>) -> Forwarded {
        let Some(channel) = self.channels.get(&at) else { return Forwarded::NotSent };
        let mut client = ReplicaClient::new(channel.clone()).max_encoding_message_size(MESSAGE_MAX);
        match client.propose(ProposeRequest { entry }).await {
            Ok(reply) => read_reply(reply.into_inner()),
            Err(status) if never_sent(&status) => Forwarded::NotSent,
            Err(_) => Forwarded::Unknown,
        }
    }

    /// Asks another replica over HTTP, for a user whose identity was checked here.
    pub async fn http(&self, at: ReplicaId, request: HttpRequest) -> Result<Streaming<HttpChunk>, Status> {
        // Unread log data would fill the flow-control window of the shared connection.
        let channel = if is_log(&request.uri) {
            self.connection_of_its_own(at)
        } else if is_upload(&request.uri) {
            self.store_channels.get(&at).cloned()
        } else {
            self.channels.get(&at).cloned()
        };
        let channel = channel.ok_or_else(|| Status::unavailable("no such replica"))?;
        let mut client = ReplicaClient::new(channel)
            .max_encoding_message_size(MESSAGE_MAX)
            .max_decoding_message_size(MESSAGE_MAX);
        client.http(request).await.map(tonic::Response::into_inner)
    }

    /// Asks another replica. Returns `None` without an answer in time. A refusal is read as an answer without fields.
    pub async fn get<Answer: DeserializeOwned>(
        &self,
        at: ReplicaId,
        route: &Route<(), (), Answer>,
    ) -> Option<Answer> {
        let request = HttpRequest {
            method: "GET".to_owned(),
            uri: route.path.to_owned(),
            user: "system:hub".to_owned(),
            groups: vec!["system:masters".to_owned()],
            ..HttpRequest::default()
        };
        let answer = async {
            let mut chunks = self.http(at, request).await.ok()?;
            let mut body = Vec::new();
            while let Some(chunk) = chunks.message().await.ok()? {
                if let Some(Part::Body(bytes)) = chunk.part {
                    body.extend(bytes);
                }
                if body.len() > ANSWER_MAX_BYTES {
                    return None;
                }
            }
            serde_json::from_slice(&body).ok()
        };
        tokio::time::timeout(ANSWER_PATIENCE, answer).await.ok().flatten()
    }

    /// Starts a task per peer that carries raft's messages, and gives the outbox that feeds them.
    pub fn start_outbox(&self, own: ReplicaId, cluster_id: u128) -> RaftOutbox {
        let mut queues = BTreeMap::new();
        for (id, channel) in self.channels.iter() {
            let (queue, messages) = mpsc::channel(OUTBOX_MAX);
            let hello = Hello {
                version: 1,
                cluster_id: cluster_id.to_be_bytes().to_vec(),
                from: own.get(),
                to: id.get(),
            };
            tokio::spawn(carry(channel.clone(), hello, messages));
            queues.insert(*id, queue);
        }
        RaftOutbox { queues }
    }
}

/// Where the consensus thread puts messages for peers.
pub struct RaftOutbox {
    queues: BTreeMap<ReplicaId, mpsc::Sender<Bytes>>,
}

impl Outbox for RaftOutbox {
    fn send(&mut self, message: Outbound) {
        if let Some(queue) = self.queues.get(&message.to) {
            // A full queue means a peer that does not read: raft repeats what matters.
            let _ = queue.try_send(message.bytes);
        }
    }
}

/// Carries messages to one peer for as long as the outbox lives; dials again when the stream breaks.
async fn carry(channel: Channel, hello: Hello, mut messages: mpsc::Receiver<Bytes>) {
    while !messages.is_closed() || !messages.is_empty() {
        let (frames, stream) = mpsc::channel(16);
        let first = frames.send(Frame { body: Some(Body::Hello(hello.clone())) });
        let mut client = PeerTransportClient::new(channel.clone()).max_encoding_message_size(MESSAGE_MAX);
        let call = tokio::spawn(async move { client.carry(ReceiverStream::new(stream)).await });
        if first.await.is_ok() {
            feed(&frames, &mut messages, &call).await;
        }
        drop(frames);
        call.abort();
        // Drop stale messages queued while the peer was unreachable; raft resends as needed.
        while messages.try_recv().is_ok() {}
        tokio::time::sleep(REDIAL).await;
    }
}

/// Feeds a stream until it breaks or the outbox is gone.
async fn feed<T>(
    frames: &mpsc::Sender<Frame>,
    messages: &mut mpsc::Receiver<Bytes>,
    call: &tokio::task::JoinHandle<T>,
) {
    loop {
        let first = tokio::select! {
            message = messages.recv() => message,
            () = frames.closed() => None,
        };
        let Some(first) = first else { return };
        let mut size = first.len();
        let mut batch = vec![first.into()];
        while size < BATCH_BYTES {
            let Ok(message) = messages.try_recv() else { break };
            size += message.len();
            batch.push(message.into());
        }
        if call.is_finished()
            || frames.send(Frame { body: Some(Body::Batch(Batch { messages: batch })) }).await.is_err()
        {
            return;
        }
    }
}

fn read_reply(reply: ProposeReply) -> Forwarded {
    match reply.end {
        Some(End::Committed(index)) => Forwarded::Committed(index),
        Some(End::Refused(refused)) => {
            Forwarded::Refused { reason: refused.reason, retry: refused.retry, busy: refused.busy }
        }
        Some(End::Unknown(_)) | None => Forwarded::Unknown,
    }
}

/// Whether a request is for the log of a Pod.
fn is_log(uri: &str) -> bool {
    uri.split('?').next().is_some_and(|path| path.ends_with("/log"))
}

/// Whether a request belongs to an upload to the file store.
fn is_upload(uri: &str) -> bool {
    uri.contains("/uploads/")
}

/// Returns whether a failed call was certainly never sent, because the connection was refused.
pub fn never_sent(status: &Status) -> bool {
    let connect_failed = || {
        let mut source = std::error::Error::source(status);
        while let Some(error) = source {
            if error
                .downcast_ref::<std::io::Error>()
                .is_some_and(|io| io.kind() == std::io::ErrorKind::ConnectionRefused)
            {
                return true;
            }
            source = error.source();
        }
        false
    };
    status.code() == Code::Unavailable && connect_failed()
}

fn endpoint(address: &Address) -> Endpoint {
    Endpoint::from_shared(format!("http://{address}"))
        .expect("an address makes a URI")
        .connect_timeout(Duration::from_secs(2))
        .tcp_nodelay(true)
        .http2_keep_alive_interval(Duration::from_secs(5))
        .keep_alive_timeout(Duration::from_secs(5))
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20)
}

fn lazy_channel(dial: Dial) -> Channel {
    let Dial { address, replica, certificates, effects } = dial;
    endpoint(&address).connect_with_connector_lazy(tower::service_fn(move |_: http::Uri| {
        // The certificate and trust roots may have changed since the last dial.
        let tls = certificates.client_to_replica(&replica).map_err(std::io::Error::other);
        let Address { host, port } = address.clone();
        let effects = effects.clone();
        async move {
            let connector = TlsConnector::from(Arc::new(tls?));
            effects.wait_for_round_trip().await;
            let tcp = TcpStream::connect((&*host.to_str(), port)).await?;
            tcp.set_nodelay(true)?;
            let tls = connector.connect(host, FaultyStream::new(tcp, effects)).await?;
            Ok::<_, std::io::Error>(TokioIo::new(tls))
        }
    }))
}

#[cfg(test)]
#[path = "peers_wire_tests.rs"]
mod wire_tests;
