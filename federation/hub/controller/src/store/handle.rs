//! Reads and writes packs wherever they are: on this replica's disk, in the bucket, or on other replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Context;
use bytes::Bytes;
use muster_core::State;
use muster_files::{
    Bucket, BucketSecret, Error, PACK_BYTES_MAX, Pack, PackKey, PackStore, ReadPacks, packs_of,
};
use muster_kubeapi::kinds::bucket_variables;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{BucketSource, ContentDigest, FaultKind, Key, TimeMs, kinds};
use muster_proto::federation::pb::{FilesRequest, FilesResponse};
use muster_store::{Copies, Offers};
use parking_lot::Mutex;
use tokio::sync::{Notify, RwLock};

use super::disk::Disk;
use super::replicas::{OwnCopy, Replicas, parse_uri};
use crate::clock::now;
use crate::config::{Allowed, ControllerConfig, StoreConfig};
use crate::hub::Hub;
use crate::secrets::Vault;

/// The packs in all cached indexes together, at about 60 bytes each.
const INDEXED_PACKS_MAX: usize = 1 << 20;
/// The status for a pack that is nowhere. Clients would take 404 for a tree that is still on its way.
pub(super) const GONE: u16 = 410;

/// One replica's part of the store.
pub struct Store {
    pub hub: Hub,
    pub config: StoreConfig,
    /// The place of new packs, if it is not the disk.
    pub bucket: Option<Bucket>,
    /// Requests that were refused for lack of room, since the start.
    pub refusals: AtomicU64,
    /// The results of fetching each tree.
    pub copies: Mutex<Copies>,
    /// The reason why the last question to the bucket failed.
    pub bucket_trouble: Mutex<Option<String>>,
    pub(super) disk: Disk,
    pub(super) replicas: Replicas,
    /// Packs that were found damaged or missing since the last round of fetches.
    pub(super) suspects: Mutex<BTreeSet<PackKey>>,
    /// Asks for a round of fetches.
    pub(super) wants_repair: Notify,
    pub(super) offers: Mutex<Offers>,
    /// Orders deletions and offers, so that a pack that an upload has found stays.
    deleting: RwLock<()>,
    indexes: Mutex<Indexes>,
    vault: Vault,
}

/// The packs of one tree.
pub struct Index {
    pub packs: BTreeSet<Pack>,
    /// The tree's charge, in which a repeated pack counts each time.
    pub bytes: u64,
}

#[derive(Default)]
struct Indexes {
    by_root: BTreeMap<PackKey, Arc<Index>>,
    packs: usize,
}

/// One place's copy of a pack.
enum Found {
    Intact(Bytes),
    Damaged,
    Missing,
}

/// The packs of a root's namespace, for the reader of manifests.
pub(super) struct Source<'a> {
    pub store: &'a Store,
    pub root: &'a PackKey,
}

impl Store {
    /// Opens the store. It neither writes to the disk nor contacts the bucket.
    pub fn open(config: &ControllerConfig, hub: Hub, vault: Vault) -> anyhow::Result<Store> {
        let bucket = config.store.bucket.as_deref().map(Bucket::from_env);
        Ok(Store {
            config: config.store.clone(),
            bucket: bucket.transpose().context("store.bucket")?,
            refusals: AtomicU64::new(0),
            copies: Mutex::default(),
            bucket_trouble: Mutex::default(),
            disk: Disk::open(&config.name, &config.data_dir, &config.store).context("the store's folder")?,
            replicas: Replicas::new(hub.clone()),
            suspects: Mutex::default(),
            wants_repair: Notify::new(),
            offers: Mutex::default(),
            deleting: RwLock::new(()),
            indexes: Mutex::default(),
            hub,
            vault,
        })
    }

    /// The size of the packs on this replica's disk.
    pub fn disk_bytes(&self) -> u64 {
        self.disk.stored_bytes()
    }

    /// The bytes of files that this replica's disk can still take.
    pub fn room_bytes(&self) -> u64 {
        self.disk.room_bytes()
    }

    /// Counts a failed request if it lacked room.
    pub fn count_refusal(&self, status: &Status) {
        if status.code == 507 {
            self.refusals.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Whether clients read a tree from the bucket. One from before the bucket was configured stays on the disks.
    pub async fn is_in_bucket(&self, root: &PackKey) -> Result<bool, Error> {
        Ok(self.bucket.is_some() && self.disk.packs.size(root).await?.is_none())
    }

    /// Opens a team's bucket with the present values of its Secret.
    pub fn team_bucket(
        &self,
        state: &State,
        namespace: &str,
        source: &BucketSource,
    ) -> Result<Bucket, Error> {
        let name = &source.secret;
        let secret = state.get(&Key::new(kinds::SECRET, namespace, name)).ok_or_else(|| {
            Error::invalid(format!("the namespace has no Secret {name:?}; create it with the bucket's keys"))
        })?;
        let secret = self.vault.open_object(secret).map_err(|error| Error::Unavailable(error.to_string()))?;
        let allowed = Allowed::new(&self.config.endpoints);
        let allows_endpoint = |url: &str| allowed.address(url).is_ok();
        BucketSecret { values: &bucket_variables(&secret), allows_endpoint: &allows_endpoint }
            .open(&source.url)
    }

    /// Returns the packs of a tree.
    pub async fn index(&self, root: &PackKey) -> Result<Arc<Index>, Error> {
        let cached = self.indexes.lock().by_root.get(root).cloned();
        if let Some(index) = cached {
            return Ok(index);
        }
        let packs = packs_of(&Source { store: self, root }, root.digest).await?;
        let bytes = packs.iter().map(|pack| u64::from(pack.bytes)).sum();
        let index = Arc::new(Index { packs: packs.into_iter().collect(), bytes });
        let mut indexes = self.indexes.lock();
        if indexes.packs + index.packs.len() > INDEXED_PACKS_MAX {
            *indexes = Indexes::default();
        }
        indexes.packs += index.packs.len();
        indexes.by_root.insert(root.clone(), Arc::clone(&index));
        Ok(index)
    }

    /// Drops the cached indexes of all other trees.
    pub(super) fn keep_indexes(&self, roots: &BTreeSet<PackKey>) {
        let mut indexes = self.indexes.lock();
        indexes.by_root.retain(|root, _| roots.contains(root));
        indexes.packs = indexes.by_root.values().map(|index| index.packs.len()).sum();
    }

    /// Returns a verified pack. Its loss shows in the findings of its trees soon after.
    pub async fn read(&self, key: &PackKey) -> Result<Bytes, Error> {
        let result = self.find(key).await;
        if matches!(result, Err(Error::Refused { status: GONE, .. })) {
            self.suspect(key.clone());
        }
        result
    }

    /// Returns this disk's copy of a pack as it is, for a reader that hashes it anyway. Without one, it acts like `read`.
    pub async fn read_unverified(&self, key: &PackKey) -> Result<Bytes, Error> {
        self.check_outage()?;
        match self.disk.packs.read(key).await {
            Ok(bytes) => Ok(bytes),
            Err(_) => self.read(key).await,
        }
    }

    /// Looks for an intact copy of a pack on this disk, in the bucket and at the other replicas.
    pub(super) async fn find(&self, key: &PackKey) -> Result<Bytes, Error> {
        self.check_outage()?;
        // One place that fails must not hide the copies in the others.
        let mut failure = None;
        match self.read_own(key).await {
            Ok(Some(bytes)) => return Ok(bytes),
            Ok(None) => {}
            Err(error) => failure = Some(error),
        }
        if let Some(bucket) = &self.bucket {
            match read_or_discard(&bucket.packs(), key).await {
                Ok(Some(bytes)) => return Ok(bytes),
                Ok(None) => {}
                Err(error) => failure = Some(error),
            }
        }
        for read in self.replicas.reads(key) {
            match read.await {
                Ok(bytes) => match verified(key.digest, bytes).await {
                    Some(bytes) => return Ok(bytes),
                    None => tracing::warn!(pack = %key.digest, "a replica sent a damaged pack"),
                },
                Err(Error::NotFound(_)) => {}
                // After damage elsewhere, a silent replica can have the only intact copy.
                Err(_) => {
                    let silent =
                        "a hub replica that may have the files does not answer; start it, or try again";
                    failure.get_or_insert_with(|| Error::Unavailable(silent.to_owned()));
                }
            }
        }
        Err(failure.unwrap_or_else(|| gone(key)))
    }

    /// Reads and verifies this replica's copy of a pack. A damaged one is deleted, and then fetched again.
    pub(super) async fn read_own(&self, key: &PackKey) -> Result<Option<Bytes>, Error> {
        match inspect(&self.disk.packs, key).await? {
            Found::Intact(bytes) => Ok(Some(bytes)),
            Found::Missing => Ok(None),
            Found::Damaged => {
                // An upload may have replaced the pack meanwhile, so it is read again before it is deleted.
                let _no_write = self.disk.replacing.write().await;
                let bytes = read_or_discard(&self.disk.packs, key).await?;
                self.suspect(key.clone());
                Ok(bytes)
            }
        }
    }

    /// Makes the trees that have this pack look for it again.
    pub(super) fn suspect(&self, pack: PackKey) {
        self.suspects.lock().insert(pack);
        self.wants_repair.notify_one();
    }

    /// Stores a verified pack in the bucket, or on a majority of the disks.
    pub async fn write(&self, upload: &Key, key: &PackKey, bytes: Bytes) -> Result<(), Error> {
        self.check_outage()?;
        self.protect(Some(upload), [key.clone()]).await;
        if let Some(bucket) = &self.bucket {
            return bucket.packs().write(key, bytes).await;
        }
        self.check_full_disk()?;
        let size = bytes.len() as u64;
        let Some(reason) = self.reason_to_skip_disk(size) else {
            return match self.write_with_own_copy(upload, key, bytes).await {
                // The disk has filled meanwhile, and the client's next try goes past it.
                Err(Error::Refused { status: 507, message }) if self.reason_to_skip_disk(size).is_some() => {
                    Err(Error::Unavailable(message))
                }
                result => result,
            };
        };
        self.disk.wants_room.notify_one();
        match self.replicas.push(upload, key, &bytes, OwnCopy::Refused(reason)).await {
            // The majority needs this disk after all, so the write waits for its sweep.
            Err(Error::Refused { status: 507, .. }) => self.write_with_own_copy(upload, key, bytes).await,
            result => result,
        }
    }

    /// Returns this disk's refusal of a pack, if the other replicas are a majority without it.
    fn reason_to_skip_disk(&self, size: u64) -> Option<String> {
        self.disk.lack_of_room(size).filter(|_| self.replicas.are_a_majority())
    }

    async fn write_with_own_copy(&self, upload: &Key, key: &PackKey, bytes: Bytes) -> Result<(), Error> {
        let own_copy = Box::pin(self.disk.write_upload(key, bytes.clone()));
        let other_copies = self.replicas.push(upload, key, &bytes, OwnCopy::Stored);
        tokio::try_join!(own_copy, other_copies).map(drop)
    }

    /// Lists the packs on this replica's disk.
    pub async fn packs_on_disk(&self) -> Result<Vec<muster_files::StoredPack>, Error> {
        self.disk.packs.list().await
    }

    /// Answers another replica. `replicas` describes the requests.
    pub async fn answer_replica(&self, request: FilesRequest) -> FilesResponse {
        match self.serve_replica(request).await {
            Ok(body) => FilesResponse { status: 200, body },
            Err(error) => {
                let status = status_of(error);
                self.count_refusal(&status);
                FilesResponse { status: status.code.into(), body: status.message.into() }
            }
        }
    }

    async fn serve_replica(&self, request: FilesRequest) -> Result<Bytes, Error> {
        self.check_outage()?;
        if request.method == "HEAD" {
            return Ok(self.disk.bytes_above_reserve().to_string().into());
        }
        let key = parse_uri(&request.uri).ok_or_else(|| Error::invalid("the URI names no pack"))?;
        let is_named = !request.upload.is_empty();
        let upload = is_named.then(|| Key::new(kinds::TREE, &key.namespace, &request.upload));
        match request.method.as_str() {
            "GET" => {
                let found = self.read_own(&key).await?;
                return found.ok_or_else(|| Error::NotFound(format!("pack {} not found", key.digest)));
            }
            "PUT" if request.body.len() <= PACK_BYTES_MAX => {
                let bytes = verified(key.digest, request.body).await.ok_or(Error::Damaged(key.digest))?;
                self.protect(upload.as_ref(), [key.clone()]).await;
                self.check_full_disk()?;
                self.disk.write_upload(&key, bytes).await?;
            }
            "POST" => {
                self.protect_tree(upload.as_ref(), &key).await?;
                self.fetch_tree(&key).await?;
            }
            _ => return Err(Error::invalid("the method is unknown, or the pack is too large")),
        }
        Ok(Bytes::new())
    }

    fn check_outage(&self) -> Result<(), Error> {
        if self.hub.peers().effects().refuses(FaultKind::StoreOutage) {
            return Err(Error::Unavailable(
                "an injected fault makes the store unreachable; see `muster chaos list`".to_owned(),
            ));
        }
        Ok(())
    }

    pub(super) fn check_full_disk(&self) -> Result<(), Error> {
        if self.hub.peers().effects().refuses(FaultKind::FullDisk) {
            let message = "an injected fault makes the disk full; see `muster chaos list`".to_owned();
            return Err(Error::Refused { status: 507, message });
        }
        Ok(())
    }

    /// Keeps packs from the sweep while their upload is open. Call it before looking for them.
    pub(super) async fn protect(&self, upload: Option<&Key>, packs: impl IntoIterator<Item = PackKey>) {
        let _no_deletion = self.deleting.read().await;
        let time = now();
        let mut offers = self.offers.lock();
        for pack in packs {
            offers.note(pack, upload, time);
        }
    }

    pub(super) async fn protect_tree(&self, upload: Option<&Key>, root: &PackKey) -> Result<(), Error> {
        let index = self.index(root).await?;
        let keys: Vec<PackKey> = index.packs.iter().map(|pack| root.sibling(pack.digest)).collect();
        self.protect(upload, keys).await;
        Ok(())
    }

    /// Deletes a pack unless an upload has needed it since that was decided. Returns whether it is gone.
    pub(super) async fn delete(
        &self,
        place: &PackStore,
        key: &PackKey,
        decided: TimeMs,
    ) -> Result<bool, Error> {
        let _no_offer = self.deleting.write().await;
        let is_needed = self.offers.lock().last_time(key).is_some_and(|time| time >= decided);
        if !is_needed {
            place.delete(key).await?;
        }
        Ok(!is_needed)
    }
}

impl Index {
    pub fn contains(&self, digest: ContentDigest) -> bool {
        self.packs.range(Pack { digest, bytes: 0 }..).next().is_some_and(|pack| pack.digest == digest)
    }
}

#[tonic::async_trait]
impl ReadPacks for Source<'_> {
    async fn read(&self, pack: ContentDigest) -> Result<Bytes, Error> {
        self.store.find(&self.root.sibling(pack)).await
    }
}

/// Returns the bytes if they have this digest.
pub(super) async fn verified(digest: ContentDigest, bytes: Bytes) -> Option<Bytes> {
    // Hashing 8 MiB would hold up the heartbeats that share this thread.
    let check = move || (Pack::of(&bytes).digest == digest).then_some(bytes);
    tokio::task::spawn_blocking(check).await.ok().flatten()
}

/// Converts a failure to the status by which a client decides whether to try again.
pub fn status_of(error: Error) -> Status {
    match error {
        Error::NotFound(message) => Status::new(Reason::NotFound, message),
        Error::Unavailable(message) => Status::service_unavailable(message),
        Error::Refused { status: 403, message } => Status::new(Reason::Forbidden, message),
        Error::Refused { status: GONE, message } => Status::new(Reason::Gone, message),
        Error::Refused { status: 507, message } => {
            Status { code: 507, ..Status::new(Reason::Unknown, message) }
        }
        error @ Error::File { .. } => Status::internal(&error.to_string()),
        error => Status::new(Reason::Invalid, error.to_string()),
    }
}

/// Reads a pack. A damaged one is deleted, so that it is fetched or uploaded again.
pub(super) async fn read_or_discard(place: &PackStore, key: &PackKey) -> Result<Option<Bytes>, Error> {
    match inspect(place, key).await? {
        Found::Intact(bytes) => Ok(Some(bytes)),
        Found::Missing => Ok(None),
        Found::Damaged => {
            tracing::warn!(namespace = %key.namespace, pack = %key.digest, "deleting a damaged pack");
            place.delete(key).await.map(|()| None)
        }
    }
}

async fn inspect(place: &PackStore, key: &PackKey) -> Result<Found, Error> {
    let bytes = match place.read(key).await {
        Ok(bytes) => bytes,
        Err(Error::NotFound(_)) => return Ok(Found::Missing),
        // It is larger than any pack.
        Err(Error::Damaged(_)) => return Ok(Found::Damaged),
        Err(error) => return Err(error),
    };
    let hashed = tokio::task::spawn_blocking(move || (Pack::of(&bytes).digest, bytes)).await;
    // A task that the shutdown cancelled says nothing about the pack.
    let (digest, bytes) = hashed.map_err(|error| Error::Unavailable(error.to_string()))?;
    Ok(if digest == key.digest { Found::Intact(bytes) } else { Found::Damaged })
}

pub(super) fn gone(key: &PackKey) -> Error {
    let message = format!(
        "the store lacks pack {}; send the files again. If store.bucket was changed, copy the old bucket's objects to the new place",
        key.digest
    );
    Error::Refused { status: GONE, message }
}

pub(super) fn wrong_size(key: &PackKey) -> Error {
    Error::invalid(format!("pack {} has another size than is stated", key.digest))
}
