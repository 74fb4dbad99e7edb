//! Keeps the checkpoint folders of interrupted pods in the cache, so that a job that restarts here downloads nothing.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use muster_model::ContentDigest;
use muster_shim::file_tree::{self, blocking};

use super::cache::{Cache, Item, free_bytes};
use super::folder::DataId;
use super::trees::Trees;

impl Trees {
    /// Takes over a folder that has files of the checkpoint with this root. Each rank of a gang adds its own.
    pub(crate) async fn keep_left_folder(
        &self,
        namespace: &str,
        root: ContentDigest,
        folder: PathBuf,
        name: String,
    ) {
        let id = DataId::of_checkpoint(namespace, root);
        let _turn = self.turn(&id).await;
        let cache = self.cache.clone();
        blocking(move || {
            if let Err(reason) = keep(&cache, &id, root, &folder, &name) {
                tracing::info!(copy = ?id, reason, "a checkpoint folder is not kept for a restart");
                let trash = cache.root().temporary();
                let taken = cache.take_staged(&Item::new(&id, root), &trash);
                let _goes_with_the_next_agent = taken.and_then(|()| file_tree::remove(&trash));
            }
        })
        .await;
    }

    /// Moves the folders that were kept for a checkpoint into the new folder `into`, and returns them.
    pub(crate) async fn take_left_folders(
        &self,
        namespace: &str,
        root: ContentDigest,
        into: &Path,
    ) -> Vec<PathBuf> {
        let id = DataId::of_checkpoint(namespace, root);
        let _turn = self.turn(&id).await;
        let (cache, into) = (self.cache.clone(), into.to_owned());
        let take = move || -> io::Result<Vec<PathBuf>> {
            cache.take_staged(&Item::new(&id, root), &into)?;
            fs::read_dir(into)?.map(|entry| Ok(entry?.path())).collect()
        };
        blocking(take).await.unwrap_or_default()
    }
}

fn keep(cache: &Cache, id: &DataId, root: ContentDigest, folder: &Path, name: &str) -> Result<(), String> {
    let kept = cache.root().incoming(id);
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&kept);
    created.and_then(|()| fs::rename(folder, kept.join(name))).map_err(|error| error.to_string())?;
    let bytes = file_tree::disk_bytes(&kept);
    // The next job may need no copy from the cache, and then nothing would make room for its own files.
    if bytes > free_bytes(&kept)? {
        return Err("it takes more than the disk has free".to_owned());
    }
    cache.admit(&Item::new(id, root), bytes)
}
