//! Stores or copies chosen files of folders whose programs have ended.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use muster_api::files::UploadRequest;

use super::listing::{Folder, Listed, PART_BYTES, Run};
use super::runs::{runs, upload_bytes};
use crate::client::{Client, Upload};
use crate::entry::{Content, Entry};
use crate::error::Error;
use crate::pack::{Pack, blocking};

/// The entries of one tree, and the folders that have them.
#[derive(Clone)]
pub struct Selection {
    pub folders: Vec<Arc<dyn Folder>>,
    /// Each entry with the number of its folder, sorted by name.
    pub entries: Vec<(usize, Listed)>,
}

impl Selection {
    /// Takes some files of a listing, with the folders above them.
    pub fn of(folder: Arc<dyn Folder>, listing: &[Listed], files: &[Listed]) -> Selection {
        let mut chosen = BTreeMap::new();
        for file in files {
            chosen.insert(file.entry.name.as_path(), file);
            for above in file.entry.name.ancestors().skip(1) {
                if let Ok(position) =
                    listing.binary_search_by(|listed| listed.entry.name.as_path().cmp(above))
                {
                    chosen.insert(above, &listing[position]);
                }
            }
        }
        Selection {
            folders: vec![folder],
            entries: chosen.into_values().map(|listed| (0, listed.clone())).collect(),
        }
    }

    /// Takes all that a folder has.
    pub async fn all(folder: Arc<dyn Folder>) -> Result<Selection, Error> {
        let entries = folder.list().await?.entries.into_iter().map(|listed| (0, listed)).collect();
        Ok(Selection { folders: vec![folder], entries })
    }

    /// Returns the size of the files.
    pub fn bytes(&self) -> u64 {
        self.entries.iter().map(|(_, listed)| listed.entry.bytes()).fold(0, u64::saturating_add)
    }

    /// Stores the tree.
    pub async fn upload(&self, client: &Client, request: UploadRequest) -> Result<(), Error> {
        let entries: Vec<Entry> = self.entries.iter().map(|(_, listed)| listed.entry.clone()).collect();
        let runs = runs(self.entries.iter().cloned());
        let upload =
            client.open(UploadRequest { bytes: upload_bytes(&entries, runs.len()), ..request }).await?;
        let sent = async {
            if let Some(rehearsal) = upload.rehearsal() {
                self.send(&runs, &rehearsal).await?;
                rehearsal.end_rehearsal()?;
            }
            self.send(&runs, &upload).await
        };
        match Box::pin(sent).await {
            Ok(packs) => Box::pin(upload.finish(entries, packs)).await.map(drop),
            Err(error) => {
                upload.abort().await;
                Err(error)
            }
        }
    }

    /// Writes the tree into an empty folder that nobody else can change, and syncs it. The files that cannot be linked
    /// may take `room` bytes.
    pub async fn copy_to(&self, target: &Path, room: u64) -> Result<(), Error> {
        let mut copies = Vec::new();
        for (number, Listed { entry, .. }) in &self.entries {
            let folder = &*self.folders[*number];
            let path = target.join(&entry.name);
            match &entry.content {
                Content::Folder => fs::create_dir(&path).map_err(Error::at(&path))?,
                Content::Link { target } => symlink(target, &path).map_err(Error::at(&path))?,
                _ if folder.link(entry.name.clone(), path.clone()).await => {}
                Content::File { .. } | Content::Object { .. } => copies.push((folder, entry, path)),
            }
        }
        if copies.iter().map(|(_, entry, _)| entry.bytes()).fold(0, u64::saturating_add) > room {
            return Err(Error::TooLarge("its disk has no room for them".to_owned()));
        }
        for (folder, entry, path) in copies {
            copy_file(folder, entry, path).await?;
        }
        let folder = File::open(target).map_err(Error::at(target))?;
        blocking(move || sync_file_system(&folder)).await.map_err(Error::at(target))
    }

    async fn send(&self, runs: &[(usize, Run)], upload: &Upload) -> Result<Vec<Pack>, Error> {
        let mut sent = Vec::new();
        for (number, folder) in self.folders.iter().enumerate() {
            let own = runs.iter().filter(|(owner, _)| *owner == number).map(|(_, run)| run.clone());
            sent.push(folder.send(own.collect(), upload).await?.into_iter());
        }
        let mut packs = Vec::new();
        for (number, run) in runs {
            let changed = || Error::FileChanged(run[0].entry.name.clone());
            packs.extend(sent[*number].next().flatten().ok_or_else(changed)?);
        }
        Ok(packs)
    }
}

async fn copy_file(folder: &dyn Folder, entry: &Entry, path: PathBuf) -> Result<(), Error> {
    let mut file = File::create_new(&path).map_err(Error::at(&path))?;
    let mut offset = 0;
    while offset < entry.bytes() {
        let part = folder.read(entry.name.clone(), offset, PART_BYTES.min(entry.bytes() - offset)).await?;
        if part.is_empty() {
            return Err(Error::FileChanged(entry.name.clone()));
        }
        offset += part.len() as u64;
        file = blocking(move || file.write_all(&part).map(|()| file)).await.map_err(Error::at(&path))?;
    }
    finish_file(&file, entry).map_err(Error::at(&path))
}

#[cfg(target_os = "linux")]
fn sync_file_system(folder: &File) -> io::Result<()> {
    Ok(nix::unistd::syncfs(folder)?)
}

/// Only Linux has this call. Only agents need it, and they run nowhere else.
#[cfg(not(target_os = "linux"))]
fn sync_file_system(_: &File) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

fn finish_file(file: &File, entry: &Entry) -> io::Result<()> {
    let age = Duration::new(u64::try_from(entry.seconds).unwrap_or(0), entry.nanoseconds);
    file.set_modified(UNIX_EPOCH.checked_add(age).unwrap_or(UNIX_EPOCH))?;
    file.set_permissions(fs::Permissions::from_mode(entry.mode | 0o400))
}
