//! Stores large outputs straight from their Pod, which keeps them until then.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use muster_api::files::UploadRequest;
use muster_backend::{COLLECTED_BYTES_MAX, PodFolder};
use muster_files::live::{Draft, Folder, Listing, Run, runs, upload_bytes};
use muster_files::{Error, Pack};
use muster_shim::file_tree::blocking;
use tokio::time::Instant;

use super::changes::special_files;
use super::draft;
use super::upload::{Upload, free_log_name};

/// Smaller outputs go to the agent's disk, which frees the Pod's GPUs also while the store is away.
const LARGE_BYTES: u64 = 16 << 20;
/// The time for which requests may keep failing within one try.
const PATIENCE: Duration = Duration::from_secs(30);
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// How long a Pod keeps outputs that neither the store nor the agent has room for.
pub(super) const KEEP: Duration = Duration::from_secs(3600);

impl Upload {
    /// Returns whether the outputs are stored. If not, the backend brings them to the agent.
    pub(super) async fn store_in_place(&self, warn: impl FnOnce(String)) -> bool {
        let mut warn = Some(warn);
        let mut bytes = 0;
        let mut failing_since = Instant::now();
        while !draft::exists(&self.folder) {
            let error = match self.list().await {
                Ok((folder, listing)) => {
                    bytes = listing.entries.iter().map(|listed| listed.entry.bytes()).sum();
                    // Outputs that the next step reads must reach the member's cache.
                    let is_read = self.keeping.as_ref().is_some_and(|keeping| keeping.has_readers);
                    if bytes < LARGE_BYTES || (is_read && self.has_room_for(bytes)) {
                        return false;
                    }
                    let Err(error) = Box::pin(self.send_listed(&*folder, listing)).await else { continue };
                    error
                }
                Err(error) => error,
            };
            tracing::info!(pod = %self.pod, %error, "the outputs were not stored from the Pod");
            if warn.is_some() || !self.uploads.is_in_contact.load(Ordering::Relaxed) {
                failing_since = Instant::now();
            }
            if bytes == 0 || self.has_room_for(bytes) || failing_since.elapsed() > KEEP {
                return false;
            }
            if let Some(warn) = warn.take() {
                warn(format!(
                    "the outputs of pod {} are not stored: {error}; the Pod keeps them for one hour",
                    self.origin.pod
                ));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        true
    }

    async fn list(&self) -> Result<(Box<dyn Folder>, Listing), Error> {
        let opened = self.uploads.backend.open_folder(self.pod.clone(), PodFolder::Outputs).await;
        let folder = opened.map_err(|error| Error::Unavailable(error.to_string()))?;
        let listing = folder.list().await?;
        Ok((folder, listing))
    }

    /// The commit comes before the Pod's end, so that the store holds the packs however long the agent is away.
    async fn send_listed(&self, folder: &dyn Folder, listing: Listing) -> Result<(), Error> {
        let entries: Vec<_> = listing.entries.iter().map(|listed| listed.entry.clone()).collect();
        let log = free_log_name(|name| entries.iter().any(|entry| entry.name == Path::new(name)));
        let left_out = special_files(&listing.left_out).unwrap_or_default();
        // No run may span the place of the log.
        let sides = listing.entries.into_iter().map(|listed| (*listed.entry.name < *Path::new(&log), listed));
        let runs: Vec<_> = runs(sides).into_iter().map(|(_, run)| run).collect();
        let output = Some(self.origin_with(log.clone(), left_out.clone()));
        let request =
            UploadRequest { bytes: upload_bytes(&entries, runs.len()), output, ..UploadRequest::default() };
        let _turn = self.uploads.turns.acquire().await;
        let upload = self.uploads.store.client_within(&self.namespace, PATIENCE).open(request).await?;
        let draft = match Box::pin(send_runs(folder, runs, &upload)).await {
            Ok(packs) => Draft { entries, packs },
            Err(error) => {
                upload.abort().await;
                return Err(error);
            }
        };
        upload.finish(draft.entries.clone(), draft.packs.clone()).await?;
        self.note_draft(draft, &log, left_out)
            .await
            .map_err(|cause| Error::File { path: self.folder.clone(), cause })
    }

    async fn note_draft(&self, draft: Draft, log: &str, left_out: String) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        self.note_log_name(log)?;
        let folder = self.folder.clone();
        blocking(move || draft::write(&folder, &draft, &left_out)).await
    }

    fn has_room_for(&self, bytes: u64) -> bool {
        bytes <= room_in(&self.folder)
    }
}

/// Sends the files if they fit into the store, and returns their packs.
async fn send_runs(
    folder: &dyn Folder,
    runs: Vec<Run>,
    upload: &muster_files::Upload,
) -> Result<Vec<Pack>, Error> {
    if let Some(rehearsal) = upload.rehearsal() {
        folder.send(runs.clone(), &rehearsal).await?;
        rehearsal.end_rehearsal()?;
    }
    let mut packs = Vec::new();
    for sent in folder.send(runs, upload).await? {
        packs.extend(sent.ok_or_else(|| Error::FileChanged("an output".into()))?);
    }
    Ok(packs)
}

/// Returns the bytes that the agent may copy to a folder. Other pods may end at the same time, so that is half of the free space.
pub(super) fn room_in(folder: &Path) -> u64 {
    let disk = folder.ancestors().find_map(|folder| nix::sys::statvfs::statvfs(folder).ok());
    let free = disk.map_or(0, |disk| disk.blocks_available().saturating_mul(disk.fragment_size()));
    free.min(COLLECTED_BYTES_MAX) / 2
}
