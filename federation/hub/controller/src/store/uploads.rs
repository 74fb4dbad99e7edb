//! The leader's part of open uploads: it keeps them within their leases and the quota, and checks their trees before a commit.
//!
//! Nothing here outlives the process. After an election, the next offers and the repeated commit rebuild it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use muster_api::files::{MissingPacks, SignedUrl};
use muster_files::{Content, Error, Manifest, PACK_BYTES_MAX, Pack, PackKey, PackStore, packs_at_a_time};
use muster_kubeapi::status::Status;
use muster_model::{Key, Tree, TreePurpose, mutant};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::curves::StoredCurves;
use super::handle::{Source, Store, gone, read_or_discard, status_of, verified, wrong_size};
use super::replicas::OwnCopy;
use super::room::{Room, sizes_of};
use super::turns::Turns;

/// How long a commit waits for its check. The check goes on, and the client asks again.
const CHECK_PATIENCE: Duration = Duration::from_secs(10);
/// Manifests in memory at a time.
const MANIFESTS_MAX: usize = 2;
/// The largest packs that a small machine hashes and copies to other replicas at a time. More would delay its heartbeats.
const STORING_PACKS: usize = 3;
/// Packs of one request that are looked up at a time.
const LOOKUPS_MAX: usize = 32;
/// A lease allows one pack for each so many bytes, and some more. This bounds the memory for tiny packs.
const BYTES_PER_PACK: u64 = 4 << 10;
const SPARE_PACKS: u64 = 64;

/// A running or finished check, with the size of the tree.
type Check = Shared<BoxFuture<'static, Result<u64, Status>>>;

pub struct Uploads {
    pub store: Arc<Store>,
    pub room: Room,
    pub curves: Arc<StoredCurves>,
    open: Mutex<BTreeMap<Key, Upload>>,
    manifests: Semaphore,
    puts: Turns,
}

#[derive(Default)]
struct Upload {
    /// The packs that were offered or sent.
    packs: BTreeSet<Pack>,
    bytes: u64,
    check: Option<(PackKey, Check)>,
}

impl Uploads {
    pub fn new(store: Arc<Store>, data_dir: &std::path::Path) -> Uploads {
        let manifests = Semaphore::new(MANIFESTS_MAX);
        let room = Room::new(Arc::clone(&store));
        let curves = Arc::new(StoredCurves::new(Arc::clone(&store), data_dir));
        Uploads {
            store,
            room,
            curves,
            open: Mutex::default(),
            manifests,
            puts: Turns::new(packs_at_a_time(STORING_PACKS) * PACK_BYTES_MAX),
        }
    }

    /// Forgets the uploads that have ended.
    pub fn forget_ended(&self) {
        let state = self.store.hub.stale();
        self.open.lock().retain(|key, _| state.tree(key).is_some());
        self.room.forget_ended();
    }

    /// Returns those of the packs that are missing, each with its signed URL if there is a bucket.
    pub async fn offer(&self, upload: &Key, lease: &Tree, packs: Vec<Pack>) -> Result<MissingPacks, Error> {
        self.charge(upload, lease, &packs)?;
        self.room.take(upload, &lease.purpose, sizes_of(&packs)).await?;
        let key_of = |pack: Pack| PackKey::new(&upload.namespace, pack.digest);
        let keys: Vec<PackKey> = packs.iter().copied().map(key_of).collect();
        self.store.protect(Some(upload), keys).await;
        let lookups = stream::iter(packs).map(|pack| self.destination(key_of(pack), pack.bytes));
        let missing: Vec<_> = lookups.buffer_unordered(LOOKUPS_MAX).boxed().try_collect().await?;
        Ok(MissingPacks { packs: missing.into_iter().flatten().collect() })
    }

    /// Verifies a pack and stores it.
    pub async fn put(&self, upload: &Key, lease: &Tree, pack: Pack, bytes: Bytes) -> Result<(), Error> {
        let _turn = self.puts.wait(bytes.len()).await;
        let differs = || Error::invalid("digest: is not that of the body; send the pack again");
        let bytes = verified(pack.digest, bytes).await.ok_or_else(differs)?;
        self.charge(upload, lease, &[pack])?;
        if !self.room.has_taken(upload, pack).await {
            self.room.take(upload, &lease.purpose, sizes_of(&[pack])).await?;
        }
        match self.store.write(upload, &PackKey::new(&upload.namespace, pack.digest), bytes).await {
            Err(full @ Error::Refused { status: 507, .. }) => Err(self.room.free_disk(upload, full).await),
            result => result,
        }
    }

    /// Starts or joins the check of an upload's tree, and returns the tree's size.
    ///
    /// # Errors
    /// 503 while the check runs.
    pub async fn await_check(
        self: &Arc<Self>,
        upload: &Key,
        lease: &Tree,
        root: &PackKey,
    ) -> Result<u64, Status> {
        let (checked, check) = self.start_check(upload, lease, root);
        let unfinished = || Status::service_unavailable("the hub is still checking the files; try again");
        let result = tokio::time::timeout(CHECK_PATIENCE, check).await.map_err(|_| unfinished())?;
        if let Some(upload) = self.open.lock().get_mut(upload) {
            upload.check = None;
        }
        if checked == *root { result } else { Err(unfinished()) }
    }

    /// Checks that a tree is valid, and that the bucket or a majority of replicas has its packs. Returns its size.
    pub async fn check(&self, upload: &Key, lease: &Tree, root: &PackKey) -> Result<u64, Error> {
        self.check_manifest(lease, root).await?;
        let store = &self.store;
        let index = store.index(root).await?;
        if index.bytes > lease.bytes {
            return Err(beyond_lease(lease));
        }
        // A new leader has not seen the earlier offers.
        self.room.take(upload, &lease.purpose, sizes_of(&index.packs)).await?;
        store.protect_tree(Some(upload), root).await?;
        if let Some(bucket) = &store.bucket {
            let place = bucket.packs();
            let packs: Vec<Pack> = index.packs.iter().copied().collect();
            let lookups =
                stream::iter(packs).map(|pack| require(&place, root.sibling(pack.digest), pack.bytes));
            lookups.buffer_unordered(LOOKUPS_MAX).boxed().try_collect::<()>().await?;
        } else {
            self.verify_unseen(upload, root, &index.packs).await;
            let own_copy = match store.fetch_tree(root).await {
                Ok(()) => OwnCopy::Stored,
                Err(Error::Refused { status: 507, message }) => OwnCopy::Refused(message),
                Err(error) => return Err(error),
            };
            store.replicas.confirm(upload, root, own_copy).await?;
        }
        Ok(index.bytes)
    }

    /// Checks the hashes of the packs that were offered to an earlier leader. A damaged one is deleted, and so fetched.
    async fn verify_unseen(&self, upload: &Key, root: &PackKey, packs: &BTreeSet<Pack>) {
        let unseen = match self.open.lock().get(upload) {
            Some(upload) => packs - &upload.packs,
            None => packs.clone(),
        };
        for pack in unseen {
            // A disk that cannot be read fails the fetch that follows.
            let _ = self.store.read_own(&root.sibling(pack.digest)).await;
        }
    }

    /// Returns the upload's check and its root. An upload has one check at a time.
    fn start_check(self: &Arc<Self>, upload: &Key, lease: &Tree, root: &PackKey) -> (PackKey, Check) {
        let mut open = self.open.lock();
        let running = open.entry(upload.clone()).or_default().check.get_or_insert_with(|| {
            let uploads = Arc::clone(self);
            let upload = upload.clone();
            let lease = lease.clone();
            let own_root = root.clone();
            let task =
                tokio::spawn(
                    async move { uploads.check(&upload, &lease, &own_root).await.map_err(status_of) },
                );
            let check =
                task.map(|ended| ended.unwrap_or_else(|error| Err(Status::internal(&error.to_string()))));
            (root.clone(), check.boxed().shared())
        });
        running.clone()
    }

    /// Returns the size of a tree's files.
    pub async fn file_bytes(&self, root: &PackKey) -> Result<u64, Error> {
        let _turn = self.manifests.acquire().await.expect("the semaphore is never closed");
        Ok(Manifest::read(&Source { store: &self.store, root }, root.digest).await?.bytes())
    }

    async fn check_manifest(&self, lease: &Tree, root: &PackKey) -> Result<(), Error> {
        let _turn = self.manifests.acquire().await.expect("the semaphore is never closed");
        let manifest = Manifest::read(&Source { store: &self.store, root }, root.digest).await?;
        let has_objects =
            manifest.entries().iter().any(|entry| matches!(entry.content, Content::Object { .. }));
        if has_objects && !matches!(lease.purpose, TreePurpose::Bucket(_)) {
            return Err(Error::invalid(
                "an upload cannot name objects of a bucket; import the bucket instead",
            ));
        }
        Ok(())
    }

    /// Counts packs against the lease, each of them once.
    fn charge(&self, upload: &Key, lease: &Tree, packs: &[Pack]) -> Result<(), Error> {
        let mut open = self.open.lock();
        let upload = open.entry(upload.clone()).or_default();
        for pack in packs {
            if upload.packs.contains(pack) {
                continue;
            }
            let bytes = upload.bytes + u64::from(pack.bytes);
            if bytes > lease.bytes || upload.packs.len() as u64 >= lease.bytes / BYTES_PER_PACK + SPARE_PACKS
            {
                return Err(beyond_lease(lease));
            }
            upload.packs.insert(*pack);
            upload.bytes = bytes;
        }
        Ok(())
    }

    /// Returns the pack's entry among the missing ones, or `None` if it is present.
    async fn destination(
        &self,
        key: PackKey,
        size: u32,
    ) -> Result<Option<(String, Option<SignedUrl>)>, Error> {
        let bucket = self.store.bucket.as_ref();
        let is_present = match bucket {
            Some(bucket) => has(&bucket.packs(), &key, size).await?,
            None => self.has_intact(&key, size).await?,
        };
        if is_present {
            return Ok(None);
        }
        let url = match bucket {
            Some(bucket) => Some(bucket.write_url(&key, size).await?),
            None => None,
        };
        Ok(Some((key.digest.to_string(), url)))
    }

    /// Whether this disk has a pack with the right hash. The client will not send it then, so its size is not enough.
    async fn has_intact(&self, key: &PackKey, size: u32) -> Result<bool, Error> {
        let Some(stored_bytes) = self.store.disk.packs.size(key).await? else { return Ok(false) };
        if mutant!(uploads_trust_sizes) {
            return Ok(stored_bytes == u64::from(size));
        }
        let _turn = self.puts.wait(PACK_BYTES_MAX.min(stored_bytes as usize)).await;
        match self.store.read_own(key).await {
            Ok(Some(bytes)) if bytes.len() != size as usize => Err(wrong_size(key)),
            Ok(found) => Ok(found.is_some()),
            // The client's copy replaces a file that the disk cannot read.
            Err(_) => Ok(false),
        }
    }
}

/// Whether the bucket has a pack. A wrong size in a request must not get the right to overwrite an intact one.
async fn has(place: &PackStore, key: &PackKey, size: u32) -> Result<bool, Error> {
    match place.size(key).await? {
        None => Ok(false),
        Some(found) if found == u64::from(size) => Ok(true),
        Some(_) => match read_or_discard(place, key).await? {
            Some(_) => Err(wrong_size(key)),
            None => Ok(false),
        },
    }
}

async fn require(place: &PackStore, key: PackKey, size: u32) -> Result<(), Error> {
    if has(place, &key, size).await? { Ok(()) } else { Err(gone(&key)) }
}

fn beyond_lease(lease: &Tree) -> Error {
    Error::invalid(format!(
        "bytes: the packs exceed the {} bytes for which the upload was opened",
        lease.bytes
    ))
}
