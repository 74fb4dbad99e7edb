//! The other replicas: raft frames, forwarded proposals, requests that only the leader answers.
//!
//! One HTTP/2 connection to each, dialled when needed and kept. Raft's messages flow one way on a stream of their own and
//! may be lost when it breaks; raft repeats what matters.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, select_ok};
use hyper_util::rt::TokioIo;
use muster_api::replica_set::{ReplicaRecord, ReplicaSet};
use muster_api::{Route, routes};
use muster_chaos_inject::{Effects, FaultyStream};
use muster_consensus::{Outbound, Outbox, ReplicaId};
use muster_proto::hub::pb::http_chunk::Part;
use muster_proto::hub::pb::propose_reply::End;
use muster_proto::hub::pb::replica_client::ReplicaClient;
use muster_proto::hub::pb::{HttpChunk, HttpRequest, ProposeReply, ProposeRequest};
use muster_proto::raft::pb::frame::Body;
use muster_proto::raft::pb::peer_transport_client::PeerTransportClient;
use muster_proto::raft::pb::{Batch, Frame, Hello};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
#[cfg(not(test))]
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status, Streaming};
// This package's tests reach replicas only over turmoil's simulated network.
#[cfg(test)]
use turmoil::net::TcpStream;

use super::dial_log::DialLog;
use crate::config::{Address, ControllerConfig, KnownReplicas};
use crate::identity::certificates::Certificates;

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

/// The set of replicas, and the connections to the others. Clones share them.
#[derive(Clone)]
pub struct Peers {
    dialler: Dialler,
    links: Arc<Mutex<BTreeMap<ReplicaId, Link>>>,
}

/// The lazy connections to one replica.
#[derive(Clone)]
struct Link {
    channel: Channel,
    /// Packs have a connection of their own, so that they never delay raft.
    store: Channel,
}

/// Opens connections to the replicas' present addresses.
#[derive(Clone)]
struct Dialler {
    config: Arc<ControllerConfig>,
    set: watch::Sender<Arc<ReplicaSet>>,
    certificates: Certificates,
    effects: Effects,
}

impl Peers {
    /// Starts with the set that the replica's folder or configuration has.
    ///
    /// # Errors
    /// The folder cannot be read.
    pub fn new(config: &ControllerConfig, certificates: &Certificates) -> io::Result<Peers> {
        let dialler = Dialler {
            config: Arc::new(config.clone()),
            set: watch::Sender::new(Arc::new(KnownReplicas::of(config)?.set)),
            certificates: certificates.clone(),
            effects: Effects::default(),
        };
        Ok(Peers { dialler, links: Arc::default() })
    }

    /// Returns separate connections to the same set, which no injected fault affects.
    pub fn without_faults(&self) -> Peers {
        let dialler = Dialler { effects: Effects::default(), ..self.dialler.clone() };
        Peers { dialler, links: Arc::default() }
    }

    /// Returns the injected faults that these connections obey. Those of a running hub are the replica's faults.
    pub fn effects(&self) -> &Effects {
        &self.dialler.effects
    }

    /// Returns the newest set that this replica knows.
    pub fn set(&self) -> Arc<ReplicaSet> {
        Arc::clone(&self.dialler.set.borrow())
    }

    pub fn subscribe(&self) -> watch::Receiver<Arc<ReplicaSet>> {
        self.dialler.set.subscribe()
    }

    pub fn adopt(&self, set: ReplicaSet) {
        self.dialler.set.send_replace(Arc::new(set));
    }

    /// Returns the names of all replicas, including this one and one that joins or leaves.
    pub fn names(&self) -> BTreeMap<ReplicaId, String> {
        names_of(self.set().replicas.iter())
    }

    /// Returns the names of the replicas that count towards a majority.
    pub fn settled_names(&self) -> BTreeMap<ReplicaId, String> {
        names_of(self.set().settled())
    }

    /// Returns all replicas but this one.
    pub fn others(&self) -> Vec<ReplicaId> {
        let mut names = self.names();
        names.retain(|_, name| *name != self.dialler.config.name);
        names.into_keys().collect()
    }

    /// Returns the agent ports of all replicas, this one first.
    pub fn agent_addresses(&self) -> Vec<String> {
        let mut replicas = self.set().replicas.clone();
        replicas.sort_by_key(|replica| replica.name != self.dialler.config.name);
        replicas.into_iter().map(|replica| replica.agents).collect()
    }

    /// Asks the other replicas for their sets.
    pub async fn sets_of_others(&self) -> Vec<ReplicaSet> {
        let answers = join_all(self.others().into_iter().map(|id| self.get(id, &routes::REPLICA_SET))).await;
        // An older replica refuses the request.
        answers.into_iter().flatten().filter(|set| !set.replicas.is_empty()).collect()
    }

    /// Returns the file store's connection to a replica.
    pub fn store_channel(&self, to: ReplicaId) -> Option<Channel> {
        Some(self.link(to)?.store)
    }

    /// Returns a dedicated lazy connection for streams that may be read slowly, or `None` for an unknown replica.
    pub fn connection_of_its_own(&self, to: ReplicaId) -> Option<Channel> {
        self.dialler.lazy_channel(to)
    }

    /// Proposes an encoded entry at another replica.
    pub async fn propose(&self, at: ReplicaId, entry: Vec<u8>) -> Forwarded {
        let Some(link) = self.link(at) else { return Forwarded::NotSent };
        let mut client = ReplicaClient::new(link.channel).max_encoding_message_size(MESSAGE_MAX);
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
            self.store_channel(at)
        } else {
            self.link(at).map(|link| link.channel)
        };
        let channel = channel.ok_or_else(|| Status::unavailable("no such hub replica"))?;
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
        let mut outbox = RaftOutbox {
            queues: BTreeMap::new(),
            peers: self.clone(),
            changes: self.subscribe(),
            hello: Hello {
                version: 1,
                cluster_id: cluster_id.to_be_bytes().to_vec(),
                from: own.get(),
                to: 0,
            },
            runtime: tokio::runtime::Handle::current(),
        };
        outbox.follow_set();
        outbox
    }

    fn link(&self, to: ReplicaId) -> Option<Link> {
        let set = self.set();
        let mut links = self.links.lock();
        links.retain(|id, _| set.get(id.get()).is_some());
        if let Some(link) = links.get(&to) {
            return Some(link.clone());
        }
        let link = Link { channel: self.dialler.lazy_channel(to)?, store: self.dialler.lazy_channel(to)? };
        links.insert(to, link.clone());
        Some(link)
    }
}

fn names_of<'a>(replicas: impl Iterator<Item = &'a ReplicaRecord>) -> BTreeMap<ReplicaId, String> {
    replicas.filter_map(|replica| Some((ReplicaId::new(replica.id)?, replica.name.clone()))).collect()
}

/// Where the consensus thread puts messages for peers.
pub struct RaftOutbox {
    queues: BTreeMap<ReplicaId, mpsc::Sender<Bytes>>,
    peers: Peers,
    changes: watch::Receiver<Arc<ReplicaSet>>,
    hello: Hello,
    runtime: tokio::runtime::Handle,
}

impl RaftOutbox {
    /// Starts the tasks of new peers, and ends those of removed ones.
    fn follow_set(&mut self) {
        // The consensus thread is outside the runtime.
        let _entered = self.runtime.enter();
        self.changes.mark_unchanged();
        let others = self.peers.others();
        self.queues.retain(|id, _| others.contains(id));
        for id in others {
            let Some(link) = self.peers.link(id) else { continue };
            self.queues.entry(id).or_insert_with(|| {
                let (queue, messages) = mpsc::channel(OUTBOX_MAX);
                tokio::spawn(carry(link.channel, Hello { to: id.get(), ..self.hello.clone() }, messages));
                queue
            });
        }
    }
}

impl Outbox for RaftOutbox {
    fn send(&mut self, message: Outbound) {
        if self.changes.has_changed().unwrap_or(false) {
            self.follow_set();
        }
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
        let mut batch = vec![first];
        while size < BATCH_BYTES {
            let Ok(message) = messages.try_recv() else { break };
            size += message.len();
            batch.push(message);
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
                .downcast_ref::<io::Error>()
                .is_some_and(|io| io.kind() == io::ErrorKind::ConnectionRefused)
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
        // hyper takes a connection for idle if only one response holds it, as a forwarded log does.
        .keep_alive_while_idle(true)
        .max_frame_size(muster_proto::federation::HTTP2_FRAME_BYTES)
        .initial_stream_window_size(8 << 20)
        .initial_connection_window_size(16 << 20)
}

type Connection = TokioIo<TlsStream<FaultyStream<TcpStream>>>;

impl Dialler {
    fn lazy_channel(&self, to: ReplicaId) -> Option<Channel> {
        let address = self.set.borrow().get(to.get())?.raft.parse().ok()?;
        let dialler = self.clone();
        let log = DialLog::default();
        let connector =
            tower::service_fn(move |_: http::Uri| Box::pin(dialler.clone().connect_or_warn(to, log.clone())));
        Some(endpoint(&address).connect_with_connector_lazy(connector))
    }

    async fn connect_or_warn(self, to: ReplicaId, log: DialLog) -> io::Result<Connection> {
        let peer = self.set.borrow().get(to.get()).map(|it| format!("{} at {}", it.name, it.raft));
        let mut dial = log.begin(peer.unwrap_or_default());
        let result = self.connect(to).await;
        dial.end(result.as_ref().err());
        result
    }

    /// Dials both the stored and the configured address. Only the second is right after a whole hub has moved.
    async fn connect(self, to: ReplicaId) -> io::Result<Connection> {
        let replica = self.set.borrow().get(to.get()).cloned().ok_or(io::ErrorKind::ConnectionRefused)?;
        let mut addresses: Vec<Address> = vec![replica.raft.parse().map_err(io::Error::other)?];
        let configured = self.config.replicas.iter().find(|other| other.name == replica.name);
        addresses.extend(configured.map(|configured| configured.raft.clone()));
        addresses.dedup();
        let tries = addresses.into_iter().map(|address| Box::pin(self.connect_at(&replica.name, address)));
        let (connection, _) = select_ok(tries).await?;
        Ok(connection)
    }

    async fn connect_at(&self, name: &str, address: Address) -> io::Result<Connection> {
        // The certificate and trust roots may have changed since the last dial.
        let tls = self.certificates.client_to_replica(name).map_err(io::Error::other)?;
        self.effects.wait_for_round_trip().await;
        let tcp = TcpStream::connect((&*address.host.to_str(), address.port)).await?;
        tcp.set_nodelay(true)?;
        let stream = FaultyStream::new(tcp, self.effects.clone());
        Ok(TokioIo::new(TlsConnector::from(Arc::new(tls)).connect(address.host, stream).await?))
    }
}

#[cfg(test)]
#[path = "peers_wire_tests.rs"]
mod wire_tests;
