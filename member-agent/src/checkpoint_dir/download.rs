//! Brings a checkpoint to the pods of a machine or Slurm site, with one download for all of a gang (decision 0169).
//!
//! The first pod that asks takes what earlier pods have left here, downloads the rest, and copies the result for its peers.
//! They could not start without each other anyway. Where the file system can, a copy shares the blocks of its source.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use muster_files::{Error, Manifest, RemoteTree, download_exactly, reuse_files};
use muster_member_machine::PodId;
use muster_model::{ContentDigest, mutant};
use muster_shim::file_tree::{self, blocking};

use super::slot::Slot;

/// The folder with a pod's copy of its checkpoint.
const FILES: &str = "files";
/// The folders that a pod has left, or that earlier pods left for it.
const LEFT: &str = "left";
/// A copy that is being made for a peer.
const COPY: &str = "copy";

/// Returns a folder with the checkpoint, which the pod may take.
pub(super) async fn fetch(
    slot: &Slot,
    pod: PodId,
    tree: &RemoteTree,
    manifest: Manifest,
    root: ContentDigest,
) -> Result<PathBuf, Error> {
    let own = slot.shared.folder_of(pod);
    let files = own.join(FILES);
    let mut copied = slot.downloads.copied.lock().await;
    match copied.remove(&pod) {
        Some(given) if given == root => return Ok(files),
        Some(_) => on_disk(&files, file_tree::remove).await?,
        None => {}
    }
    let _turn = slot.shared.turns.acquire().await;
    let manifest = reuse(slot, &own, manifest, root).await?;
    download_exactly(tree, manifest, &files, &|_| {}).await?;
    slot.downloads.waiting.lock().remove(&pod);
    let peers = slot.downloads.waiting.lock().clone();
    for peer in peers.into_iter().filter(|_| !mutant!(each_rank_downloads)) {
        let theirs = slot.shared.folder_of(peer);
        // A peer without a copy downloads its own, and reports what is wrong with the disk.
        let given = theirs.join(FILES);
        if on_disk(&own, move |own| copy(own, &theirs)).await.is_err() {
            continue;
        }
        let is_still_waiting = slot.downloads.waiting.lock().remove(&peer);
        if is_still_waiting {
            copied.insert(peer, root);
        } else {
            let _goes_with_the_next_agent = on_disk(&given, file_tree::remove).await;
        }
    }
    Ok(files)
}

/// Keeps the checkpoint folder of a pod that has ended without success, for the restart of its job.
pub(super) async fn keep_folder(slot: &Slot, pod: PodId, id: muster_backend::PodId, root: ContentDigest) {
    let left = slot.shared.folder_of(pod).join(LEFT);
    let name = id.to_string();
    if slot.shared.backend.collect_checkpoint(id, left.clone()).await.is_ok()
        && !mutant!(restarts_download_again)
    {
        slot.shared.trees.keep_left_folder(&slot.attempt.job.namespace, root, left, name).await;
    }
}

/// Puts the files that earlier pods have left where the download finds them, and deletes the others.
async fn reuse(slot: &Slot, own: &Path, manifest: Manifest, root: ContentDigest) -> Result<Manifest, Error> {
    let left = slot.shared.trees.take_left_folders(&slot.attempt.job.namespace, root, &own.join(LEFT)).await;
    if left.is_empty() {
        return Ok(manifest);
    }
    on_disk(own, move |own| {
        if let Err(error) = reuse_files(&manifest, &left, &own.join(FILES)) {
            tracing::info!(%error, "the files of an earlier pod are downloaded again");
        }
        file_tree::remove(&own.join(LEFT)).map(|()| manifest)
    })
    .await
}

fn copy(own: &Path, theirs: &Path) -> io::Result<()> {
    let copy = own.join(COPY);
    let copied = file_tree::copy(&own.join(FILES), &copy).and_then(|()| {
        DirBuilder::new().recursive(true).mode(0o700).create(theirs)?;
        file_tree::remove(&theirs.join(FILES))?;
        fs::rename(&copy, theirs.join(FILES))
    });
    file_tree::remove(&copy).and(copied)
}

async fn on_disk<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let path = path.to_owned();
    blocking(move || work(&path).map_err(|cause| Error::File { path, cause })).await
}
