//! Reads the curves and the final metrics of each stored tree once, and keeps them (decision 0162).
//!
//! ```text
//!  a tree's packs --read--> Extract --> its file in data_dir/curves
//!                                   `--> in memory: all final metrics, and curves for which the disk has no room
//! ```
//!
//! Each replica does this for itself. Nothing is synced or backed up, because a lost file is made again.

mod folder;

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use muster_core::State;
use muster_files::{Entry, Error, Manifest, PackKey, read_file, read_files};
use muster_model::{ExtraPart, Kind, TreePurpose, kinds};
use muster_store::trees;
use muster_tracking::{Curves, Extract, Finals, ScalarFile};
use muster_views::run_history::Readings;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};

use self::folder::Folder;
use super::handle::{Source, Store};
use crate::blocking;

/// More than the largest page of pods takes, so that repeated requests finish one even on a full disk.
const KEPT_BYTES_MAX: usize = 40 << 20;
/// One pod's files must not keep other teams waiting for more than about a minute.
const READ_BYTES_MAX: u64 = 4 << 30;
/// The time between two looks for new trees.
const PAUSE: Duration = Duration::from_secs(5);

/// The cache. One tree is read at a time, which bounds the memory and the CPU that curves take from the hub.
pub struct StoredCurves {
    store: Arc<Store>,
    turn: Arc<Semaphore>,
    folder: Folder,
    /// The most recently used come first.
    kept: Mutex<VecDeque<Kept>>,
    readings: OnceCell<Mutex<Arc<Readings>>>,
}

struct Kept {
    root: PackKey,
    extract: Arc<Extract>,
    bytes: usize,
}

impl StoredCurves {
    pub(super) fn new(store: Arc<Store>, data_dir: &Path) -> StoredCurves {
        let folder = Folder(data_dir.join("curves"));
        StoredCurves {
            store,
            turn: Arc::new(Semaphore::new(1)),
            folder,
            kept: Mutex::default(),
            readings: OnceCell::new(),
        }
    }

    /// Returns the final metrics of all trees that were read before.
    pub async fn readings(&self) -> Arc<Readings> {
        Arc::clone(&self.loaded().await.lock())
    }

    /// Returns the curves of a tree, if they were read before.
    pub fn known(&self, root: &PackKey) -> Option<Arc<Extract>> {
        self.in_memory(root).or_else(|| blocking::slow(|| self.folder.read(root)).map(Arc::new))
    }

    /// Reads a tree. Once begun, that goes on without the caller, whose next request then finds the result.
    pub async fn read(self: Arc<Self>, root: PackKey) -> Result<Arc<Extract>, Error> {
        let turn = Arc::clone(&self.turn).acquire_owned().await;
        let task = tokio::spawn(async move {
            let _turn = turn;
            let readings = self.loaded().await;
            let read = match self.known(&root) {
                Some(extract) => Ok(extract),
                None => Box::pin(read_tree(&self.store, &root)).await.map(|new| self.keep(&root, new)),
            };
            let reading = read.as_ref().map(|extract| extract.finals.clone()).map_err(ToString::to_string);
            Arc::make_mut(&mut readings.lock()).insert(root, Arc::new(reading));
            read
        });
        task.await.map_err(|error| Error::Unavailable(error.to_string()))?
    }

    async fn loaded(&self) -> &Mutex<Arc<Readings>> {
        let load = || async { Mutex::new(Arc::new(blocking::slow(|| self.folder.readings()))) };
        self.readings.get_or_init(load).await
    }

    fn in_memory(&self, root: &PackKey) -> Option<Arc<Extract>> {
        let mut kept = self.kept.lock();
        let position = kept.iter().position(|one| one.root == *root)?;
        let used = kept.remove(position)?;
        let extract = Arc::clone(&used.extract);
        kept.push_front(used);
        Some(extract)
    }

    fn keep(&self, root: &PackKey, extract: Extract) -> Arc<Extract> {
        let extract = Arc::new(extract);
        let bytes = extract.bytes();
        let has_room = self.store.disk.bytes_above_reserve() > bytes as u64;
        if has_room && blocking::slow(|| self.folder.write(root, &extract)) {
            return extract;
        }
        let mut kept = self.kept.lock();
        kept.push_front(Kept { root: root.clone(), extract: Arc::clone(&extract), bytes });
        let mut sum = 0;
        kept.retain(|one| {
            sum += one.bytes;
            sum <= KEPT_BYTES_MAX
        });
        extract
    }

    /// Forgets the trees that are gone, and returns the results that were never read.
    async fn compare(&self) -> Option<Vec<PackKey>> {
        // In this order, no tree is taken for gone that is only newer than the state.
        let known = self.readings().await;
        let state = self.store.hub.linearizable().await.ok()?;
        let readings = self.loaded().await;
        Some(blocking::slow(|| {
            let roots = muster_store::roots(&state);
            for gone in known.keys().filter(|root| !roots.contains(root)) {
                Arc::make_mut(&mut readings.lock()).remove(gone);
                self.folder.remove(gone);
            }
            lasting_roots(&state).into_iter().filter(|root| !known.contains_key(root)).collect()
        }))
    }
}

/// Reads new results before anybody asks for them.
pub(super) async fn keep_reading(curves: Arc<StoredCurves>) {
    curves.loaded().await;
    let mut seen = (0, 0);
    loop {
        tokio::time::sleep(PAUSE).await;
        // A change that keeps both numbers is found with the next one, or by the request that needs it.
        let mark = size_of_store(&curves.store.hub.stale());
        if mark == seen {
            continue;
        }
        let Some(unread) = curves.compare().await else { continue };
        seen = mark;
        for root in unread {
            if let Err(error) = Arc::clone(&curves).read(root).await {
                tracing::debug!(%error, "metrics were not read; the next request for them tries again");
            }
        }
    }
}

fn size_of_store(state: &State) -> (u64, u64) {
    (state.count(&Kind::new(kinds::TREE)), state.stored_bytes(None))
}

/// Returns the trees that may have metrics. Checkpoints that will be replaced are read only on request.
fn lasting_roots(state: &State) -> BTreeSet<PackKey> {
    let lasting = trees(state, None).filter(|(_, tree)| match &tree.purpose {
        TreePurpose::Extra(extra) => extra.part != ExtraPart::Log,
        other => other.is_result(),
    });
    lasting.filter_map(|(key, tree)| Some(PackKey::new(&key.namespace, tree.root?))).collect()
}

async fn read_tree(store: &Store, root: &PackKey) -> Result<Extract, Error> {
    let source = Source { store, root };
    let manifest = Manifest::read(&source, root.digest).await?;
    let curves = read_curves(&source, &manifest).await?;
    let (file, problem) =
        match read_file(&source, &manifest, Path::new(Finals::FILE), Finals::FILE_BYTES_MAX).await {
            Err(Error::TooLarge(reason)) => (None, Some(reason)),
            read => (read?, None),
        };
    let mut extract = Extract::new(curves, &file.unwrap_or_default());
    extract.finals.problem = problem.or(extract.finals.problem);
    Ok(extract)
}

async fn read_curves(source: &Source<'_>, manifest: &Manifest) -> Result<Curves, Error> {
    let has_scalars = |entry: &Entry| ScalarFile::named(&entry.name).is_some();
    if manifest.entries().iter().filter(|entry| has_scalars(entry)).map(Entry::bytes).sum::<u64>()
        > READ_BYTES_MAX
    {
        return Err(Error::TooLarge(
            "its logs exceed 4 GiB; fetch them with `muster outputs` for TensorBoard".to_owned(),
        ));
    }
    let mut curves = Curves::default();
    let mut open: Option<ScalarFile> = None;
    let take = |entry: &Entry, bytes: &[u8]| {
        let Some(mut file) = open.take().or_else(|| ScalarFile::named(&entry.name)) else { return };
        blocking::slow(|| file.read(bytes, &mut curves));
        if file.offset() < entry.bytes() {
            open = Some(file);
        } else {
            file.finish(&mut curves);
        }
    };
    read_files(source, manifest, has_scalars, take).await?;
    Ok(curves)
}
