//! Keeps uploads within the quota, and removes the trees that give way to them. [`muster_store::Usage`] decides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_core::State;
use muster_files::{Error, PACK_BYTES_MAX, Pack, PackKey};
use muster_model::{Answer, Command, ContentDigest, FaultKind, Key, RemoveTree, TreeCommand, TreePurpose};
use muster_store::{Arrival, Limits, Outlook, PackSizes, Shortage, Usage, trees};
use tokio::sync::Mutex;

use super::handle::{GONE, Store};
use super::spare::spare_trees;
use crate::hub::hub_principal;

pub struct Room {
    store: Arc<Store>,
    /// One upload is decided at a time, so that two never take the same room.
    books: Mutex<Books>,
}

#[derive(Default)]
struct Books {
    usage: Usage,
    /// The packs of each open upload.
    offered: BTreeMap<Key, PackSizes>,
}

/// The use of one namespace's quota.
pub struct Measurement {
    pub used_bytes: u64,
    /// For each tree and upload, the bytes that its removal would free.
    pub own_bytes: BTreeMap<Key, u64>,
}

impl Room {
    pub fn new(store: Arc<Store>) -> Room {
        Room { store, books: Mutex::default() }
    }

    pub fn limits(&self) -> Limits {
        let config = &self.store.config;
        Limits { quota_bytes: u64::from(config.namespace_mib) << 20, cap_bytes: config.max_bytes() }
    }

    /// Frees the memory of ended uploads, and all of it when there is no upload.
    pub fn forget_ended(&self) {
        // A measurement can take long, and the next call comes within a minute.
        let Ok(mut books) = self.books.try_lock() else { return };
        let state = self.store.hub.stale();
        books.offered.retain(|upload, _| state.tree(upload).is_some());
        if books.offered.is_empty() {
            books.usage = Usage::default();
        }
    }

    /// Checks that an upload of up to this size may open.
    pub async fn admit(&self, upload: &Key, purpose: &TreePurpose, bytes: u64) -> Result<(), Error> {
        self.limits().check_size(bytes).map_err(refusal)?;
        let mut books = self.books.lock().await;
        self.make_room(&mut books, upload, purpose).await
    }

    /// Whether an upload of this size would exceed a limit if the store had none of its packs, and trees shared none.
    pub fn is_tight(&self, state: &State, namespace: &str, bytes: u64) -> bool {
        let Limits { quota_bytes, cap_bytes } = self.limits();
        state.stored_bytes(Some(namespace)).saturating_add(bytes) > quota_bytes
            || state.stored_bytes(None).saturating_add(bytes) > cap_bytes
    }

    /// Returns the room on most replicas' disks, with that of the files that give way, if it is known to be less than `bytes`.
    ///
    /// Disks without any room refuse the first pack themselves, and that refusal names them.
    pub async fn disks_short_of(&self, state: &State, bytes: u64) -> Option<u64> {
        let own = self.store.disk.bytes_above_reserve();
        if self.store.bucket.is_some() || own >= bytes {
            return None;
        }
        let free =
            self.store.replicas.room_of_majority(own).await.filter(|free| *free >= PACK_BYTES_MAX as u64)?;
        let with_removable = self.outlook(state, "").await.ok()?.disk_room_bytes?;
        Some(free.saturating_add(with_removable.saturating_sub(own))).filter(|room| *room < bytes)
    }

    /// Charges packs to an upload's namespace, or refuses them with 507.
    pub async fn take(&self, upload: &Key, purpose: &TreePurpose, packs: PackSizes) -> Result<(), Error> {
        let mut books = self.books.lock().await;
        books.offered.entry(upload.clone()).or_default().extend(packs);
        let result = self.make_room(&mut books, upload, purpose).await;
        if result.is_err() {
            // Of two uploads that do not fit together, the other one can now finish. The commit charges all packs again.
            books.offered.remove(upload);
        }
        result
    }

    /// Whether an offer has charged this pack already.
    pub async fn has_taken(&self, upload: &Key, pack: Pack) -> bool {
        let books = self.books.lock().await;
        books.offered.get(upload).is_some_and(|packs| packs.contains_key(&pack.digest))
    }

    /// Removes a spare tree of the upload's namespace after a disk had no room. Returns the error for the client.
    pub async fn free_disk(&self, upload: &Key, full: Error) -> Error {
        let _turn = self.books.lock().await;
        let state = self.store.hub.stale();
        let mut faults = state.open_faults().filter_map(|object| object.fault());
        if faults.any(|fault| fault.spec.kind == FaultKind::FullDisk) {
            return full;
        }
        let Some(lease) = state.tree(upload) else { return full };
        let spare = spare_trees(&state, &lease.purpose);
        let Some(oldest) = spare.into_iter().find(|tree| tree.namespace == upload.namespace) else {
            return full;
        };
        self.remove(oldest).await.err().unwrap_or_else(try_again)
    }

    /// Measures a namespace.
    pub async fn measure(&self, state: &State, namespace: &str) -> Result<Measurement, Error> {
        let mut books = self.books.lock().await;
        self.read_lists(&mut books.usage, state, namespace).await?;
        let mut own_bytes = BTreeMap::new();
        for (key, _) in trees(state, Some(namespace)) {
            let offered_bytes = books.offered.get(key).map(|packs| packs.values().sum());
            own_bytes.insert(key.clone(), offered_bytes.unwrap_or_else(|| books.usage.own_bytes(key)));
        }
        Ok(Measurement { used_bytes: books.usage.used_bytes(state, namespace, &books.offered), own_bytes })
    }

    /// Measures the room that a namespace could get for new files.
    pub async fn outlook(&self, state: &State, namespace: &str) -> Result<Outlook, Error> {
        let spare = spare_trees(state, &TreePurpose::Folder);
        let namespaces = BTreeSet::from_iter(trees(state, None).map(|(key, _)| Arc::clone(&key.namespace)));
        let mut outlook =
            Outlook { limits: self.limits(), namespace_bytes: 0, total_bytes: 0, disk_room_bytes: None };
        for other in namespaces {
            // Uploads get their turn between two namespaces.
            let mut books = self.books.lock().await;
            self.read_lists(&mut books.usage, state, &other).await?;
            let bytes = books.usage.lasting_bytes(state, &other, &spare);
            outlook.total_bytes += bytes;
            if *other == *namespace {
                outlook.namespace_bytes = bytes;
            }
        }
        if self.store.bucket.is_none() {
            let removable_bytes = self.store.disk.stored_bytes().saturating_sub(outlook.total_bytes);
            outlook.disk_room_bytes = Some(self.store.disk.bytes_above_reserve() + removable_bytes);
        }
        Ok(outlook)
    }

    async fn make_room(&self, books: &mut Books, upload: &Key, purpose: &TreePurpose) -> Result<(), Error> {
        let state = self.store.hub.stale();
        let limits = self.limits();
        for namespace in limits.namespaces_to_measure(&state, upload) {
            self.read_lists(&mut books.usage, &state, &namespace).await?;
        }
        // Only the name of outputs is known before the commit. It does not depend on their root.
        let replaced =
            purpose.pod().is_some().then(|| purpose.key(&upload.namespace, ContentDigest([0; 32])));
        let arrival = Arrival { upload, replaces: replaced.as_ref(), offered: &books.offered };
        // Finding the spare trees reads all templates and runs, which is worth it only if room is short.
        if books.usage.make_room(&state, limits, &arrival, &[]).is_ok() {
            return Ok(());
        }
        let spare = spare_trees(&state, purpose);
        for tree in books.usage.make_room(&state, limits, &arrival, &spare).map_err(refusal)? {
            self.remove(tree).await?;
        }
        Ok(())
    }

    /// Brings the usage of a namespace up to a state.
    async fn read_lists(&self, usage: &mut Usage, state: &State, namespace: &str) -> Result<(), Error> {
        for (key, root) in usage.unmeasured(state, namespace) {
            let root_key = PackKey::new(namespace, root);
            let packs = match self.store.index(&root_key).await {
                Ok(index) => sizes_of(&index.packs),
                // A tree without its list counts in full. It must block neither uploads nor its own removal.
                Err(error) if self.is_unreadable(&root_key, &error) => {
                    PackSizes::from([(root, state.tree(&key).map_or(0, |tree| tree.bytes))])
                }
                Err(error) => return Err(error),
            };
            usage.measure(key, root, &packs);
        }
        Ok(())
    }

    fn is_unreadable(&self, root: &PackKey, error: &Error) -> bool {
        let has_failed_before = self.store.copies.lock().is_suspect(root);
        has_failed_before || matches!(error, Error::Refused { status: GONE, .. })
    }

    async fn remove(&self, tree: Key) -> Result<(), Error> {
        tracing::info!(%tree, "removing unused files to make room");
        let removal = TreeCommand::Remove(RemoveTree { tree, principal: hub_principal() });
        match Box::pin(self.store.hub.propose(Command::Tree(Box::new(removal)))).await {
            Ok(Answer::Removed(_)) => Ok(()),
            // A job may have begun to use the tree. The next try sees that.
            _ => Err(try_again()),
        }
    }
}

pub fn sizes_of<'a>(packs: impl IntoIterator<Item = &'a Pack>) -> PackSizes {
    packs.into_iter().map(|pack| (pack.digest, pack.bytes.into())).collect()
}

fn refusal(shortage: Shortage) -> Error {
    Error::Refused { status: 507, message: shortage.to_string() }
}

fn try_again() -> Error {
    Error::Unavailable("the store is making room for the files; try again".to_owned())
}
