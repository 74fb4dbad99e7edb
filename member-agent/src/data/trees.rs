//! Moves datasets and working folders between the hub's store and the cache.
//!
//! ```text
//!  store --download--> .incoming --check, sync, write the receipt, rename--> files --upload--> store
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use muster_api::files::UploadRequest;
use muster_files::{Error, Manifest, Progress, ReadPacks, Report, Rules, Scan, download_exactly};
use muster_model::{ContentDigest, DataUse, Epoch, HeldCopy, mutant};
use muster_shim::file_tree::{self, blocking};
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::cache::{Cache, Item, User};
use super::folder::DataId;
use super::own_outputs::{Unreported, link_files};
use super::partial;
use super::receipt::Receipt;
use super::scan::published;
use super::throttle::{Limit, Throttled};
use crate::store::Store;

/// The pause between two requests for a tree that is not there yet.
const ASK_AGAIN: Duration = Duration::from_millis(500);
/// How often a working folder is looked up while the hub is unavailable.
const WORKDIR_LOOKUPS: u32 = 3;
/// Up to this many files are synced one by one. Syncing the file system also waits for the writes of all pods.
const SINGLE_SYNCS_MAX: usize = 256;

/// The member's transfers through the store. Clones share everything.
#[derive(Clone)]
pub(crate) struct Trees {
    pub(crate) cache: Cache,
    store: Store,
    pub(super) unreported: Arc<Unreported>,
    /// One lock for each copy that is being transferred.
    turns: Arc<parking_lot::Mutex<BTreeMap<DataId, Weak<Mutex<()>>>>>,
}

/// A tree on its way into the cache.
#[derive(Clone)]
struct Arrival {
    cache: Cache,
    id: DataId,
    digest: ContentDigest,
    /// Differs from `digest` for a relayed dataset.
    root: ContentDigest,
}

impl Trees {
    pub(crate) fn new(cache: Cache, store: Store) -> Trees {
        Trees { cache, store, unreported: Arc::default(), turns: Arc::default() }
    }

    /// Fetches a working folder, once for all pods that wait for it.
    pub(crate) async fn fetch_workdir(&self, namespace: &str, digest: ContentDigest) -> Result<(), String> {
        let id = DataId::of_workdir(namespace, digest);
        let _turn = self.turn(&id).await;
        if self.cache.root().files(&id).is_dir() {
            return Ok(());
        }
        let mut lookups = 1;
        let (tree, _) = loop {
            match self.store.tree(namespace, digest).boxed().await {
                Err(Error::Unavailable(_)) if lookups < WORKDIR_LOOKUPS => lookups += 1,
                found => break found.map_err(|error| error.to_string())?,
            }
        };
        let arrival = Arrival { cache: self.cache.clone(), id, digest, root: digest };
        arrival.fetch(&tree, &|_| {}).boxed().await.map(drop)
    }

    /// Fetches a checkpoint, once for all Pods that copy it from the cluster's dataset volume. Returns its folder there.
    pub(crate) async fn fetch_checkpoint(
        &self,
        namespace: &str,
        root: ContentDigest,
        tree: &dyn ReadPacks,
        epoch: Epoch,
    ) -> Result<PathBuf, String> {
        let id = DataId::of_checkpoint(namespace, root);
        self.cache.need(User::Gang(epoch), [Item::new(&id, root)].into());
        let _turn = self.turn(&id).await;
        let sub_path = id.below(Path::new(""));
        if !self.cache.root().files(&id).is_dir() {
            Arrival { cache: self.cache.clone(), id, digest: root, root }
                .fetch(tree, &|_| {})
                .boxed()
                .await?;
        }
        Ok(sub_path)
    }

    /// Fetches a dataset. It waits for the tree until it is dropped, because the source may still be uploading.
    pub(super) async fn fetch_dataset(
        &self,
        id: &DataId,
        digest: ContentDigest,
        limit: Limit,
        report: Report<'_>,
    ) -> Result<HeldCopy, String> {
        let (tree, root) = loop {
            match self.store.tree(&id.namespace, digest).boxed().await {
                Err(Error::NotFound(_) | Error::Unavailable(_)) => {}
                found => break found.map_err(|error| error.to_string())?,
            }
            tokio::time::sleep(ASK_AGAIN).await;
        };
        let arrival = Arrival { cache: self.cache.clone(), id: id.clone(), digest, root };
        let source = Throttled::new(tree, limit);
        let receipt = arrival.fetch(&source, report).boxed().await?;
        Ok(receipt.held(id, digest))
    }

    /// Uploads this member's copy of a dataset, once for all transfers that need it.
    pub(super) async fn relay(&self, id: &DataId, digest: ContentDigest) -> Result<(), String> {
        let _turn = self.turn(id).await;
        let client = self.store.client(&id.namespace);
        let name = digest.to_string();
        if client.tree(&name).boxed().await.is_ok() {
            return Ok(());
        }
        let root = self.cache.root().clone();
        let id = id.clone();
        let scan = blocking(move || {
            published(&root, &id, digest).ok_or("the source's copy has changed or is gone")?;
            Scan::of(&root.files(&id), Rules::EVERYTHING).map_err(|error| error.to_string())
        });
        let scan = scan.await?;
        let request = UploadRequest { relay_of: Some(name), ..UploadRequest::default() };
        let stored = client.upload(scan, request, &|_| {}).boxed().await;
        stored.map(drop).map_err(|error| format!("the source cannot upload it: {error}"))
    }

    /// Adds a folder of outputs to the cache, as the copy of the tree that the store has made of it.
    pub(crate) async fn keep_outputs(
        &self,
        namespace: &str,
        data: &DataUse,
        folder: &Path,
    ) -> Result<(), String> {
        let id = DataId::new(namespace, data).ok_or("its names are not safe as folders")?;
        let _turn = self.turn(&id).await;
        let arrival = Arrival { cache: self.cache.clone(), id, digest: data.digest, root: data.digest };
        let folder = folder.to_owned();
        let copy = blocking(move || {
            let kept = arrival.adopt(&folder);
            let _leftovers = file_tree::remove(&arrival.cache.root().incoming(&arrival.id));
            kept
        });
        self.unreported.report(copy.await?).await;
        Ok(())
    }

    pub(super) async fn turn(&self, id: &DataId) -> OwnedMutexGuard<()> {
        let turn = {
            let mut turns = self.turns.lock();
            turns.retain(|_, turn| turn.strong_count() > 0);
            let turn = turns.get(id).and_then(Weak::upgrade).unwrap_or_default();
            turns.insert(id.clone(), Arc::downgrade(&turn));
            turn
        };
        turn.lock_owned().await
    }
}

impl Arrival {
    async fn fetch(self, source: &dyn ReadPacks, report: Report<'_>) -> Result<Receipt, String> {
        let manifest = Manifest::read(source, self.root).await.map_err(|error| error.to_string())?;
        let bytes = manifest.bytes();
        let arrival = self.clone();
        blocking(move || arrival.prepare(bytes)).await?;
        let staging = self.staging();
        let incoming = self.cache.root().incoming(&self.id);
        let reached = parking_lot::Mutex::new(Progress::default());
        let watch = |progress: Progress| {
            *reached.lock() = progress;
            report(progress);
        };
        let published = match download_exactly(source, manifest, &staging, &watch).await {
            Ok(()) => blocking(move || self.publish()).await,
            Err(error @ Error::File { .. }) => Err(format!("this member's disk: {error}")),
            Err(error) => {
                // What has arrived stays for the next try. Without the note, that try is priced in full.
                let reached = *reached.lock();
                let _ =
                    blocking(move || partial::note(self.cache.root(), &self.id, self.digest, reached)).await;
                return Err(error.to_string());
            }
        };
        if published.is_err() {
            // The files are wrong, or they fill the disk that the journal needs.
            let _ = blocking(move || file_tree::remove(&incoming)).await;
        }
        published
    }

    fn adopt(&self, folder: &Path) -> Result<HeldCopy, String> {
        self.cache.stage(&self.id).map_err(|error| format!("this member's disk: {error}"))?;
        let bytes = link_files(folder, &self.staging()).map_err(|error| error.to_string())?;
        self.prepare(bytes)?;
        Ok(self.publish()?.held(&self.id, self.digest))
    }

    fn staging(&self) -> PathBuf {
        self.cache.root().incoming(&self.id).join(self.root.to_string())
    }

    fn prepare(&self, bytes: u64) -> Result<(), String> {
        self.cache.admit(&Item::new(&self.id, self.digest), bytes)?;
        let place = self.cache.root().files(&self.id);
        if place.exists() && fs::remove_dir(&place).is_err() {
            return Err(format!("{} has other content; remove what lies there", place.display()));
        }
        Ok(())
    }

    fn publish(&self) -> Result<Receipt, String> {
        let disk = |error: io::Error| format!("this member's disk: {error}");
        let staging = self.staging();
        self.set_modes(&staging).map_err(disk)?;
        if self.root != self.digest && !mutant!(relays_are_trusted) {
            let found =
                muster_files::dataset::Manifest::of_folder(&staging).map_err(|error| error.to_string())?;
            if found.digest() != self.digest {
                return Err("the source uploaded other content than the dataset's digest names".to_owned());
            }
        }
        self.move_into_place(&staging).map_err(disk)
    }

    /// Lets all pods read a dataset and none change it. A working folder is read only by the agent.
    fn set_modes(&self, staging: &Path) -> io::Result<()> {
        file_tree::walk(staging, |path, seen| {
            let mode = match (self.id.is_workdir(), seen.is_dir()) {
                _ if seen.is_symlink() => return Ok(()),
                (true, true) => seen.mode() | 0o500,
                (true, false) => seen.mode() | 0o400,
                (false, true) => 0o755,
                (false, false) => (seen.mode() & 0o111) | 0o444,
            };
            fs::set_permissions(path, Permissions::from_mode(mode))
        })
    }

    fn move_into_place(&self, staging: &Path) -> io::Result<Receipt> {
        let root = self.cache.root();
        sync(staging)?;
        // The receipt comes first. A scan would take files without one for those of a person.
        let receipt = Receipt::of(staging)?;
        receipt.write(root, &self.id, self.digest)?;
        let place = root.files(&self.id);
        let parent = place.parent().unwrap_or(root.path());
        fs::create_dir_all(parent)?;
        fs::rename(staging, &place)?;
        self.cache.publish(&Item::new(&self.id, self.digest))?;
        File::open(parent)?.sync_all()?;
        file_tree::remove(&root.incoming(&self.id))?;
        Ok(receipt)
    }
}

fn sync(folder: &Path) -> io::Result<()> {
    let mut paths = Vec::new();
    file_tree::walk(folder, |path, seen| {
        if !seen.is_symlink() && paths.len() <= SINGLE_SYNCS_MAX {
            paths.push(path.to_owned());
        }
        Ok(())
    })?;
    if paths.len() > SINGLE_SYNCS_MAX {
        return Ok(nix::unistd::syncfs(File::open(folder)?)?);
    }
    paths.iter().try_for_each(|path| File::open(path)?.sync_all())
}

#[cfg(test)]
#[path = "trees_tests.rs"]
mod tests;
