//! Asks the other replicas for packs, through the service `Files` of their raft ports. A URI is `NAMESPACE/DIGEST`.
//!
//! ```text
//!  GET    returns a pack from the replica's own disk
//!  PUT    stores a pack
//!  POST   fetches all packs of the tree with this root, and answers when it has them
//!  HEAD   returns the bytes that the replica's disk has above its reserve, in decimal. It has no URI
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt, TryFutureExt, future::BoxFuture};
use muster_consensus::ReplicaId;
use muster_files::{Error, PackKey};
use muster_model::{Key, mutant};
use muster_proto::federation::MAX_FILES_MESSAGE_BYTES;
use muster_proto::federation::pb::FilesRequest;
use muster_proto::federation::pb::files_client::FilesClient;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tonic::transport::Channel;

use crate::hub::Hub;

const PACK_TIMEOUT: Duration = Duration::from_secs(15);
const ROOM_TIMEOUT: Duration = Duration::from_secs(2);
const TREE_TIMEOUT: Duration = Duration::from_secs(600);
/// Packs on their way to one replica. A slower replica misses the others, and fetches them later.
const PUSHES_MAX: usize = 32;

pub type Reply = BoxFuture<'static, Result<Bytes, Error>>;

pub struct Replicas {
    hub: Hub,
    pushes: Mutex<BTreeMap<ReplicaId, Arc<Semaphore>>>,
}

/// This replica's part in a majority.
pub enum OwnCopy {
    Stored,
    /// Its disk has no room, for this reason.
    Refused(String),
}

struct Replica {
    channel: Channel,
    pushes: Arc<Semaphore>,
    /// Whether its copies count. Those of a replica that joins or leaves do not.
    is_settled: bool,
    is_joining: bool,
}

impl Replicas {
    pub fn new(hub: Hub) -> Replicas {
        Replicas { hub, pushes: Mutex::default() }
    }

    /// Whether the other replicas can form a majority without this one.
    pub fn are_a_majority(&self) -> bool {
        self.settled().len() > self.hub.peers().settled_names().len() / 2
    }

    /// Returns one read of a pack for each replica. A read starts when it is awaited.
    pub fn reads(&self, pack: &PackKey) -> Vec<Reply> {
        let read = |replica: &Replica| {
            let reply = replica.send(request("GET", pack), PACK_TIMEOUT);
            // A joining replica may never start. Its silence must not keep a loss from being known.
            let as_lacking = |error: Error| Error::NotFound(error.to_string());
            if replica.is_joining { reply.map_err(as_lacking).boxed() } else { reply }
        };
        self.others().iter().map(read).collect()
    }

    /// Sends a pack to the settled replicas, and waits for a majority. An upload thus never runs far ahead of its copies.
    pub async fn push(&self, upload: &Key, pack: &PackKey, bytes: &Bytes, own: OwnCopy) -> Result<(), Error> {
        let put =
            FilesRequest { body: bytes.clone(), upload: upload.name.to_string(), ..request("PUT", pack) };
        let mut pushes = Vec::new();
        for replica in self.settled() {
            let Ok(slot) = Arc::clone(&replica.pushes).try_acquire_owned() else { continue };
            let reply = replica.send(put.clone(), PACK_TIMEOUT);
            let task = tokio::spawn(async move {
                let _slot = slot;
                reply.await
            });
            pushes.push(task.map(|ended| ended.unwrap_or_else(|_| Err(no_majority()))).boxed());
        }
        self.majority(own, pushes).await
    }

    /// Waits until enough replicas have all packs of a tree.
    pub async fn confirm(&self, upload: &Key, root: &PackKey, own: OwnCopy) -> Result<(), Error> {
        let post = FilesRequest { upload: upload.name.to_string(), ..request("POST", root) };
        let replies = self.settled().iter().map(|replica| replica.send(post.clone(), TREE_TIMEOUT)).collect();
        self.majority(own, replies).await
    }

    /// Returns the room that most replicas have, given this one's. `None` if one does not say, as an older one does not.
    pub async fn room_of_majority(&self, own: u64) -> Option<u64> {
        let ask = FilesRequest { method: "HEAD".to_owned(), ..FilesRequest::default() };
        let replies = self.settled().into_iter().map(|replica| replica.send(ask.clone(), ROOM_TIMEOUT));
        let mut rooms = vec![own];
        for answer in futures::future::try_join_all(replies).await.ok()? {
            rooms.push(std::str::from_utf8(&answer).ok()?.parse().ok()?);
        }
        rooms.sort_unstable();
        Some(rooms[(rooms.len() - 1) / 2])
    }

    fn others(&self) -> Vec<Replica> {
        let peers = self.hub.peers();
        let others = peers.others();
        let settled = peers.settled_names();
        let joining = peers.set().joining;
        let mut pushes = self.pushes.lock();
        pushes.retain(|id, _| others.contains(id));
        let replica = |id: ReplicaId| {
            let pushes = Arc::clone(pushes.entry(id).or_insert_with(|| Arc::new(Semaphore::new(PUSHES_MAX))));
            Some(Replica {
                channel: peers.store_channel(id)?,
                pushes,
                is_settled: settled.contains_key(&id),
                is_joining: joining == Some(id.get()),
            })
        };
        others.into_iter().filter_map(replica).collect()
    }

    fn settled(&self) -> Vec<Replica> {
        self.others().into_iter().filter(|replica| replica.is_settled).collect()
    }

    async fn majority(&self, own: OwnCopy, mut replies: Vec<Reply>) -> Result<(), Error> {
        let settled = self.hub.peers().settled_names();
        if settled.contains_key(&self.hub.id()) {
            replies.push(own.into_reply());
        }
        majority_of(settled.len(), replies).await
    }
}

impl OwnCopy {
    fn into_reply(self) -> Reply {
        let result = match self {
            OwnCopy::Stored => Ok(Bytes::new()),
            OwnCopy::Refused(_) if mutant!(refused_copy_counts) => Ok(Bytes::new()),
            OwnCopy::Refused(message) => Err(Error::Refused { status: 507, message }),
        };
        std::future::ready(result).boxed()
    }
}

impl Replica {
    fn send(&self, request: FilesRequest, limit: Duration) -> Reply {
        let mut client =
            FilesClient::new(self.channel.clone()).max_decoding_message_size(MAX_FILES_MESSAGE_BYTES);
        Box::pin(async move {
            let Ok(Ok(answer)) = tokio::time::timeout(limit, client.send(request)).await else {
                return Err(Error::Unavailable("a hub replica does not answer".to_owned()));
            };
            let answer = answer.into_inner();
            let message = || String::from_utf8_lossy(&answer.body).into_owned();
            match answer.status {
                200 => Ok(answer.body.clone()),
                404 => Err(Error::NotFound(message())),
                507 => Err(Error::Refused { status: 507, message: message() }),
                _ => Err(Error::Unavailable(message())),
            }
        })
    }
}

/// Waits until most of so many voters have stored something.
///
/// A 507 ends the upload, and makes the leader remove spare trees. It is therefore returned only if the full disks
/// alone rule out a majority. Otherwise a replica was busy or away, and the client tries again.
async fn majority_of(voters: usize, replies: Vec<Reply>) -> Result<(), Error> {
    let majority = voters / 2 + 1;
    let mut replies: FuturesUnordered<Reply> = replies.into_iter().collect();
    let mut copies = 0;
    let mut refusals = Vec::new();
    while let Some(reply) = replies.next().await {
        match reply {
            Ok(_) => copies += 1,
            Err(Error::Refused { status: 507, message }) => refusals.push(message),
            Err(error) => tracing::debug!(%error, "a replica did not store packs"),
        }
        if copies == majority {
            return Ok(());
        }
    }
    if refusals.is_empty() {
        return Err(no_majority());
    }
    let message = refusals.join("; ");
    if refusals.len() + majority > voters {
        return Err(Error::Refused { status: 507, message });
    }
    Err(Error::Unavailable(format!(
        "{message}. Another hub replica did not store the files either; see `muster replicas`"
    )))
}

fn request(method: &str, pack: &PackKey) -> FilesRequest {
    let uri = format!("{}/{}", pack.namespace, pack.digest);
    FilesRequest { method: method.to_owned(), uri, ..FilesRequest::default() }
}

/// Reads the URI of another replica's request.
pub fn parse_uri(uri: &str) -> Option<PackKey> {
    let (namespace, digest) = uri.split_once('/')?;
    Some(PackKey::new(namespace, digest.parse().ok()?))
}

fn no_majority() -> Error {
    Error::Unavailable("a majority of the hub replicas does not have the files yet; try again".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(disk: &str) -> Reply {
        match disk {
            "stored" => OwnCopy::Stored.into_reply(),
            "full" => OwnCopy::Refused("no room".to_owned()).into_reply(),
            _ => std::future::ready(Err(no_majority())).boxed(),
        }
    }

    #[tokio::test]
    async fn full_disks_never_count_and_refuse_only_if_no_majority_has_room() {
        for (disks, expected) in [
            ("full", Err(507)),
            ("full stored stored", Ok(())),
            ("full stored away", Err(503)),
            ("full full stored", Err(507)),
            ("full full stored stored stored", Ok(())),
            ("full full stored stored away", Err(503)),
        ] {
            let replies: Vec<Reply> = disks.split(' ').map(reply).collect();
            let result = majority_of(replies.len(), replies).await;
            let status =
                result.map_err(|error| if let Error::Refused { status, .. } = error { status } else { 503 });
            assert_eq!(status, expected, "{disks}");
        }
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_counts_a_refused_copy_is_caught() {
        let test: fn() = full_disks_never_count_and_refuse_only_if_no_majority_has_room;
        muster_model::mutants::assert_each_is_caught(&[("refused_copy_counts", test)]);
    }
}
