//! Runs this member's part in one transfer. For a copy from the source's folder, it carries out what [`Fetch`] asks for.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use muster_files::dataset::{Manifest, hash};
use muster_member_machine::{Chunk, Fetch, FetchAction, FetchEnd, FetchInput};
use muster_model::{HeldCopy, TransferNews, TransferOrder, TransferProgress, TransferTask};
use muster_shim::file_tree::{self, blocking};
use tokio::sync::{Notify, watch};
use tracing::Instrument;

use super::cache::Item;
use super::folder::{DataFolder, DataId};
use super::incoming::{Incoming, read_chunk};
use super::partial;
use super::scan::{held, published, read};
use super::trees::Trees;

/// Poll interval while reading is paused.
const LOOK: Duration = Duration::from_millis(20);
/// How long the source's manifest is waited for.
const MANIFEST_TRIES: u32 = 10;
const MANIFEST_PAUSE: Duration = Duration::from_millis(300);

/// The shared progress of a transfer.
#[derive(Clone)]
pub(crate) struct Progress(Arc<Mutex<TransferNews>>);

/// One transfer to or from this member.
pub(crate) struct Fetcher {
    pub(crate) order: TransferOrder,
    pub(crate) task: TransferTask,
    pub(crate) id: DataId,
    pub(crate) root: DataFolder,
    pub(crate) trees: Trees,
    pub(crate) limit: watch::Receiver<Option<u64>>,
    pub(crate) progress: Progress,
    /// Notified when the progress changes.
    pub(crate) changed: Arc<Notify>,
}

impl Progress {
    pub(crate) fn new(order: &TransferOrder) -> Progress {
        let (transfer, uid) = (order.transfer.clone(), order.uid);
        let progress = TransferProgress::default();
        Progress(Arc::new(Mutex::new(TransferNews { transfer, uid, progress, failed: None })))
    }

    pub(crate) fn get(&self) -> TransferNews {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set(&self, progress: TransferProgress) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).progress = progress;
    }

    fn fail(&self, reason: &str) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).failed = Some(reason.into());
    }
}

/// The state that blocking I/O keeps between two actions.
struct Hands {
    source: DataFolder,
    incoming: Incoming,
    root: DataFolder,
    id: DataId,
    manifest: Manifest,
    /// The chunk that was read last.
    in_hand: Vec<u8>,
}

impl Fetcher {
    /// Runs the transfer and returns the copy if it is complete. If dropped, the stored chunks remain for the next try.
    pub(crate) async fn run(self) -> Option<HeldCopy> {
        let span = tracing::info_span!("transfer", key = %self.order.transfer, uid = %self.order.uid);
        Box::pin(self.transfer()).instrument(span).await
    }

    async fn transfer(self) -> Option<HeldCopy> {
        tracing::debug!(task = ?self.task, source = %self.order.source, "transfer began");
        let result = match self.task {
            TransferTask::Upload => self.trees.relay(&self.id, self.order.data.digest).await.map(|()| None),
            TransferTask::Copy | TransferTask::Download => self.fetch().await.map(Some),
        };
        tracing::debug!(is_done = result.is_ok(), "transfer ended");
        let copy = match result {
            Ok(copy) => copy,
            Err(reason) => {
                tracing::warn!(transfer = %self.order.transfer.name, reason, "transfer given up");
                self.progress.fail(&reason);
                None
            }
        };
        self.changed.notify_one();
        copy
    }

    async fn fetch(&self) -> Result<HeldCopy, String> {
        if let Some(copy) = self.published().await {
            return Ok(copy);
        }
        if self.task == TransferTask::Download {
            return self.download().await;
        }
        let manifest = self.manifest().await?;
        let cache = &self.trees.cache;
        let item = Item::new(&self.id, self.order.data.digest);
        tokio::task::block_in_place(|| cache.admit(&item, manifest.bytes()))?;
        let copy = self.copy(&manifest).await?;
        if let Err(error) = tokio::task::block_in_place(|| cache.publish(&item)) {
            tracing::warn!(%error, "cannot write the list of the cache");
        }
        Ok(copy)
    }

    async fn download(&self) -> Result<HeldCopy, String> {
        let (root, id, digest) = (self.root.clone(), self.id.clone(), self.order.data.digest);
        // Earlier transfers have paid for these bytes.
        let paid_bytes = blocking(move || partial::noted_bytes(&root, &id, digest)).await;
        let report = |progress: muster_files::Progress| {
            let done_bytes = progress.done_bytes.max(paid_bytes);
            self.progress.set(TransferProgress {
                missing_bytes: progress.total_bytes.saturating_sub(done_bytes),
                fetched_bytes: done_bytes - paid_bytes,
                refetched_chunks: 0,
            });
            self.changed.notify_one();
        };
        self.trees.fetch_dataset(&self.id, digest, self.limit.clone(), &report).await
    }

    async fn copy(&self, manifest: &Manifest) -> Result<HeldCopy, String> {
        let mut hands = self.hands(manifest)?;
        let began = tokio::time::Instant::now();
        let now = || u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        let (held_chunks, stored) = (&hands.incoming.held, hands.incoming.stored_bytes);
        let chunks = manifest.places().into_iter().map(|(place, hash)| Chunk { bytes: place.bytes, hash });
        let mut fetch = Fetch::new(chunks.collect(), held_chunks, stored, now());
        tracing::info!(
            transfer = %self.order.transfer.name,
            source = %self.order.source,
            missing_bytes = fetch.progress().missing_bytes,
            held_chunks = held_chunks.len(),
            "transfer begins"
        );
        fetch.limit(*self.limit.borrow(), now());
        self.tell(&fetch);
        let mut input = FetchInput::Tick;
        loop {
            let action = fetch.step(input, now());
            if let Some(end) = fetch.end() {
                return match end {
                    FetchEnd::Complete => Ok(held(&self.root, &self.id, manifest, 0)),
                    FetchEnd::Failed(reason) => Err(reason.clone()),
                };
            }
            input = match action {
                None => {
                    tokio::time::sleep(LOOK).await;
                    FetchInput::Tick
                }
                Some(action) => {
                    let (back, answer) = carry_out(hands, action).await?;
                    hands = back;
                    answer
                }
            };
            fetch.limit(*self.limit.borrow(), now());
            self.tell(&fetch);
        }
    }

    /// Finds an existing complete copy, put there by a user or by an agent that died after publishing it.
    async fn published(&self) -> Option<HeldCopy> {
        let (root, id, digest) = (self.root.clone(), self.id.clone(), self.order.data.digest);
        let look = move || {
            let copy = published(&root, &id, digest)?;
            // Leftovers would be mistaken for a transfer in progress.
            drop(file_tree::remove(&root.incoming(&id)));
            Some(copy)
        };
        blocking(look).await
    }

    fn tell(&self, fetch: &Fetch) {
        let progress = fetch.progress();
        if self.progress.get().progress != progress {
            self.progress.set(progress);
            self.changed.notify_one();
        }
    }

    /// Loads the manifest with the ordered digest, from an interrupted transfer or else from the source.
    async fn manifest(&self) -> Result<Manifest, String> {
        let left = tokio::task::block_in_place(|| Incoming::look(&self.root, &self.id));
        if let Some((manifest, _)) = left.filter(|(left, _)| left.digest() == self.order.data.digest) {
            return Ok(manifest);
        }
        let path = DataFolder::of_other(&self.order.folder).manifest(&self.id, self.order.data.digest);
        for _ in 0..MANIFEST_TRIES {
            let found = tokio::task::block_in_place(|| read(&path));
            match found {
                Some(manifest) if manifest.digest() == self.order.data.digest => return Ok(manifest),
                Some(_) => return Err("its manifest is not the one that its digest names".to_owned()),
                None => tokio::time::sleep(MANIFEST_PAUSE).await,
            }
        }
        Err(format!("{} cannot be read from this member's machine", path.display()))
    }

    fn hands(&self, manifest: &Manifest) -> Result<Hands, String> {
        let opened = tokio::task::block_in_place(|| Incoming::open(&self.root, &self.id, manifest));
        let incoming =
            opened.map_err(|error| format!("{}: {error}", self.root.incoming(&self.id).display()))?;
        Ok(Hands {
            source: DataFolder::of_other(&self.order.folder),
            incoming,
            root: self.root.clone(),
            id: self.id.clone(),
            manifest: manifest.clone(),
            in_hand: Vec::new(),
        })
    }
}

async fn carry_out(mut hands: Hands, action: FetchAction) -> Result<(Hands, FetchInput), String> {
    let work = move || {
        let answer = hands.carry_out(&action);
        (hands, answer)
    };
    tokio::task::spawn_blocking(work).await.map_err(|error| error.to_string())
}

impl Hands {
    fn carry_out(&mut self, action: &FetchAction) -> FetchInput {
        let disk_failed = |error: &std::io::Error| FetchInput::DiskFailed {
            reason: format!("this member's disk: {error}"),
        };
        match *action {
            FetchAction::Read { chunk } => self.read(chunk),
            FetchAction::Store { chunk } => match self.incoming.store(chunk, &self.in_hand) {
                Ok(()) => FetchInput::Stored { chunk },
                Err(error) => disk_failed(&error),
            },
            FetchAction::CheckAll => match self.incoming.damaged() {
                Ok(damaged) => FetchInput::Checked { damaged },
                Err(error) => disk_failed(&error),
            },
            FetchAction::Publish => match self.incoming.publish(&self.root, &self.id, &self.manifest) {
                Ok(()) => FetchInput::Published,
                Err(error) => {
                    let place = self.root.files(&self.id);
                    let reason = format!("{}: {error}; remove what lies there", place.display());
                    FetchInput::DiskFailed { reason }
                }
            },
        }
    }

    fn read(&mut self, chunk: usize) -> FetchInput {
        let (place, _) = self.incoming.place(chunk);
        let path = self.source.files(&self.id).join(&place.path);
        match read_chunk(&path, place) {
            Ok(bytes) => {
                self.in_hand = bytes;
                FetchInput::ChunkRead { chunk, hash: hash(&self.in_hand) }
            }
            Err(error) => FetchInput::NotRead {
                chunk,
                reason: format!("could not be read: {}: {error}", path.display()),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_model::{DataUse, Key, MemberName, Uid};

    use super::*;
    use crate::data::Cache;
    use crate::store::Store;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_copy_that_was_published_before_anybody_was_told_is_not_fetched_again() {
        let dir = tempfile::tempdir().unwrap();
        let root = DataFolder::of_state(dir.path()).unwrap();
        let digest = muster_model::ContentDigest([0; 32]);
        let mut data = DataUse { dataset: "d".into(), version: "1".into(), digest };
        let id = DataId::new("n", &data).unwrap();
        std::fs::create_dir_all(root.files(&id)).unwrap();
        std::fs::write(root.files(&id).join("a"), "whole").unwrap();
        let manifest = Manifest::of_folder(&root.files(&id)).unwrap();
        data.digest = manifest.digest();
        // Simulate a previous run that moved the files but left the transfer's record.
        Incoming::open(&root, &id, &manifest).unwrap();
        let order = TransferOrder {
            transfer: Key::transfer("n", "d", "here"),
            uid: Uid(1),
            data,
            source: MemberName::new("gone"),
            folder: "/nonexistent".into(),
            bytes_per_second: None,
            keep: Vec::new(),
        };
        let (_limit, limit) = watch::channel(None);
        let progress = Progress::new(&order);
        let trees = Trees::new(Cache::open(root.clone(), None), Store::new().0);
        let fetcher = Fetcher {
            order,
            task: TransferTask::Copy,
            id: id.clone(),
            root: root.clone(),
            trees,
            limit,
            progress,
            changed: Arc::default(),
        };
        assert_eq!(fetcher.run().await, Some(held(&root, &id, &manifest, 0)));
        assert!(!root.incoming(&id).exists());
        assert!(root.manifest(&id, manifest.digest()).is_file(), "pods may read it");
    }
}
