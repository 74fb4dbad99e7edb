//! Finds the checkpoint with which a pod starts, and remembers it on disk.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

use muster_api::checkpoints::CheckpointSlot;
use muster_api::files::{CheckpointItem, CheckpointList};
use muster_backend::{Capability, Restore, TreeName};
use muster_files::live::Draft;
use muster_files::{Error, RemoteTree};
use muster_member_machine::PodId;
use muster_model::{ContentDigest, EventSeverity};
use muster_shim::file_tree::blocking;

use super::download;
use super::merge::Contents;
use super::slot::Slot;
use crate::events::News;
use crate::mirror::DATA_MISSING;

/// The file with the root of the pod's checkpoint.
const ROOT: &str = "root";
/// The file with its entries.
const ENTRIES: &str = "entries";
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// Returns the content of a pod's checkpoint folder. It waits for the store, because a start from zero would soon
/// replace the job's checkpoints.
pub(super) async fn restore(slot: Slot, pod: PodId) -> Result<Restore, String> {
    loop {
        let cause = match slot.client().put::<CheckpointList>(CheckpointSlot::PATH, &slot.name()).await {
            Ok(list) => match Box::pin(fetch_first(&slot, pod, &list.items)).await {
                Err(error @ Error::Unavailable(_)) => error,
                fetched => return fetched.map_err(|error| format!("cannot restore the checkpoint: {error}")),
            },
            Err(error) => error,
        };
        let message = format!("its member keeps trying to restore the checkpoint: {cause}");
        slot.shared.events.tell(News::StartWaits { pod, reason: DATA_MISSING, message });
        tokio::time::sleep(ASK_AGAIN).await;
    }
}

/// Returns the root of the checkpoint that a pod was given.
pub(super) fn restored_root(folder: &Path) -> Option<String> {
    fs::read_to_string(folder.join(ROOT)).ok()
}

/// Returns the entries of that checkpoint. It blocks.
pub(super) fn restored_contents(folder: &Path) -> Result<Contents, Error> {
    match fs::read(folder.join(ENTRIES)) {
        Ok(bytes) => Ok(Contents::of(Draft::decode(&bytes)?.entries)),
        Err(cause) if cause.kind() == ErrorKind::NotFound => Ok(Contents::default()),
        Err(cause) => Err(Error::File { path: folder.to_owned(), cause }),
    }
}

async fn fetch_first(slot: &Slot, pod: PodId, items: &[CheckpointItem]) -> Result<Restore, Error> {
    let Some(item) = items.first() else {
        slot.downloads.waiting.lock().remove(&pod);
        return Ok(Restore::Nothing);
    };
    let folder = slot.shared.folder_of(pod);
    tracing::debug!(epoch = pod.epoch.0, serial = pod.serial, root = item.tree.root, "restore checkpoint");
    // The root comes first, so that the pod's retry avoids a checkpoint that cannot be read.
    write(&folder, ROOT, item.tree.root.clone().into_bytes()).await?;
    let tree = slot.client().tree(&item.tree.name).await?;
    let manifest = tree.manifest().await?;
    write(&folder, ENTRIES, Draft { entries: manifest.entries().to_vec(), packs: Vec::new() }.encode())
        .await?;
    let root = manifest.root();
    let restore = if slot.shared.backend.capabilities().has(Capability::DirectFiles) {
        let sub_path = Box::pin(copy_in_volume(slot, &tree, root)).await;
        Restore::Tree(TreeName { name: item.tree.name.clone(), bytes: manifest.bytes(), sub_path })
    } else {
        Restore::Folder(Box::pin(download::fetch(slot, pod, &tree, manifest, root)).await?)
    };
    let message = format!("Resuming from the checkpoint of {}", item.written);
    if items
        .iter()
        .any(|other| other.is_suspect && other.written >= item.written && other.tree.root != item.tree.root)
    {
        let message = format!("{message}, because the program failed right after it got the newer one");
        slot.note(EventSeverity::Warning, "OlderCheckpoint", message);
    } else {
        slot.note(EventSeverity::Normal, "Resuming", message);
    }
    Ok(restore)
}

/// Brings a gang's checkpoint into the cluster's dataset volume, and returns its folder there. Without that, each Pod fetches it.
async fn copy_in_volume(slot: &Slot, tree: &RemoteTree, root: ContentDigest) -> Option<String> {
    if !slot.shared.has_dataset_volume || slot.size() == 1 {
        return None;
    }
    let attempt = &slot.attempt;
    match slot.shared.trees.fetch_checkpoint(&attempt.job.namespace, root, tree, attempt.epoch).await {
        Ok(sub_path) => Some(sub_path.to_string_lossy().into_owned()),
        Err(reason) => {
            let message = format!(
                "Each Pod fetches the checkpoint, because the dataset volume cannot hold it: {reason}"
            );
            slot.note(EventSeverity::Warning, "CheckpointNotShared", message);
            None
        }
    }
}

/// A Pod outlives its agent's machine, so the file is synced.
async fn write(folder: &Path, name: &str, bytes: Vec<u8>) -> Result<(), Error> {
    let parent = folder.to_owned();
    let path = folder.join(name);
    let written = blocking(move || -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&parent)?;
        fs::write(&path, bytes)?;
        fs::File::open(&path)?.sync_all()?;
        fs::File::open(&parent)?.sync_all()
    });
    written.await.map_err(|cause| Error::File { path: folder.to_owned(), cause })
}
