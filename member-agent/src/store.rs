//! The agent's way to the hub's file store: the leader of its session, over connections that heartbeats do not use.

#[cfg(test)]
pub(crate) mod fake;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, StatusCode};
use muster_api::checkpoints::CheckpointReport;
use muster_api::files::{StoredTree, UnstoredReport};
use muster_api::{routes, to_json};
use muster_files::{Client, Error, Hub, PACKS_AT_A_TIME_MAX, RemoteTree};
use muster_model::{ContentDigest, FaultKind};
use muster_proto::federation::pb::FilesRequest;
use muster_proto::federation::pb::files_client::FilesClient;
use tokio::sync::{OnceCell, watch};
use tonic::transport::Channel;

use crate::dial::Replica;

/// The time for which a request may keep failing.
const PATIENCE: Duration = Duration::from_secs(15 * 60);
/// The time for one request. Several packs share a link that may be slow.
const REQUEST_LIMIT: Duration = Duration::from_secs(300);

/// The most connections to the store. Each pack of a transfer gets its own, because Linux lets a connection have only
/// 4 MiB in flight, and one core encrypts for it.
const CONNECTIONS: usize = PACKS_AT_A_TIME_MAX;

/// The hub's store. Clones share its connections.
#[derive(Clone)]
pub(crate) struct Store(Arc<dyn Hub>);

/// Tells the store which replica leads.
pub(crate) struct StoreRoute(watch::Sender<Option<Arc<Leader>>>);

/// The replica of one session.
struct Leader {
    replica: Replica,
    connections: [Connection; CONNECTIONS],
}

/// One connection to it, which is dialled at its first request.
#[derive(Default)]
struct Connection {
    client: OnceCell<FilesClient<Channel>>,
    /// Each request in flight has a clone.
    requests: Arc<()>,
}

/// Sends each request to the current leader.
struct CurrentLeader(watch::Receiver<Option<Arc<Leader>>>);

impl Store {
    /// Creates a store that is unavailable until its route names a replica.
    pub(crate) fn new() -> (Store, StoreRoute) {
        let (route, leader) = watch::channel(None);
        (Store(Arc::new(CurrentLeader(leader))), StoreRoute(route))
    }

    pub(crate) fn client(&self, namespace: &str) -> Client {
        self.client_within(namespace, PATIENCE)
    }

    /// Returns a client whose requests may keep failing for this long.
    pub(crate) fn client_within(&self, namespace: &str, patience: Duration) -> Client {
        Client::new(self.0.clone(), namespace, patience)
    }

    /// Sends the count of a job's unstored outputs once.
    pub(crate) async fn count_unstored(&self, namespace: &str, report: &UnstoredReport) -> Result<(), Error> {
        let uri = format!("/muster/v1/namespaces/{namespace}/{}", UnstoredReport::PATH);
        let (status, _) = self.0.send(Method::PUT, uri, to_json(report).to_string().into()).await?;
        let message = format!("the hub answered {status}");
        match status.as_u16() {
            200..=299 => Ok(()),
            408 | 429 | 500.. => Err(Error::Unavailable(message)),
            status => Err(Error::Refused { status, message }),
        }
    }

    /// Returns the tree that a digest names, and its root. The two differ for a relayed dataset.
    pub(crate) async fn tree(
        &self,
        namespace: &str,
        digest: ContentDigest,
    ) -> Result<(RemoteTree, ContentDigest), Error> {
        let name = digest.to_string();
        let tree = self.client(namespace).tree(&name).await?;
        let uri = routes::TREE.uri(&[namespace, name.as_str()], &());
        let (status, body) = self.0.send(Method::GET, uri, Bytes::new()).await?;
        let stored = serde_json::from_slice::<StoredTree>(&body).unwrap_or_default();
        let root =
            stored.root.parse().map_err(|_| Error::Unavailable(format!("the hub answered {status}")))?;
        Ok((tree, root))
    }
}

impl StoreRoute {
    /// Sends further requests to the replica of a new session, or to none.
    pub(crate) fn set(&self, replica: Option<Replica>) {
        self.0.send_replace(
            replica.map(|replica| Arc::new(Leader { replica, connections: Default::default() })),
        );
    }
}

impl Leader {
    async fn send(&self, request: FilesRequest) -> Result<(StatusCode, Bytes), Error> {
        // Reports go to the hub's log, which an outage of its store leaves alone.
        let is_report =
            [UnstoredReport::PATH, CheckpointReport::PATH].iter().any(|path| request.uri.ends_with(path));
        if !is_report && self.replica.effects.refuses(FaultKind::StoreOutage) {
            return Err(unavailable("a fault is injected; see `muster chaos list`"));
        }
        // The first of the least busy ones, so that a member without transfers keeps only one open.
        let connection = self.connections.iter().min_by_key(|it| Arc::strong_count(&it.requests));
        let connection = connection.expect("there are several");
        let _in_flight = Arc::clone(&connection.requests);
        let dialled = connection.client.get_or_try_init(|| Box::pin(self.replica.dial_files())).await;
        let mut client = dialled.map_err(|error| unavailable(&format!("{error:#}")))?.clone();
        let answer = client.send(request).await.map_err(|status| unavailable(status.message()))?.into_inner();
        let status = u16::try_from(answer.status).ok().and_then(|status| StatusCode::from_u16(status).ok());
        Ok((status.unwrap_or(StatusCode::BAD_GATEWAY), answer.body))
    }
}

#[async_trait]
impl Hub for CurrentLeader {
    async fn send(&self, method: Method, uri: String, body: Bytes) -> Result<(StatusCode, Bytes), Error> {
        let mut route = self.0.clone();
        let leader = route.borrow_and_update().clone();
        let leader = leader.ok_or_else(|| unavailable("the agent has no session"))?;
        let request = FilesRequest { method: method.to_string(), uri, body, upload: String::new() };
        tokio::select! {
            answer = leader.send(request) => answer,
            _ = route.changed() => Err(unavailable("the agent's session ended")),
            () = tokio::time::sleep(REQUEST_LIMIT) => Err(unavailable("it did not answer in time")),
        }
    }
}

fn unavailable(cause: &str) -> Error {
    Error::Unavailable(format!("the hub's store is not reachable: {cause}"))
}
