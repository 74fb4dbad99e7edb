//! Follows the files of scalars in a running pod, and reads each byte once.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Instant;

use muster_api::curves::Selection;
use muster_files::Error;
use muster_files::live::{Folder, Listed, PART_BYTES};
use muster_tracking::{Curves, ScalarFile};
use tokio::task::block_in_place;

use super::changes::is_changed;

const FILES_MAX: usize = 256;

/// A folder in which a program may write scalars.
pub(super) struct Source {
    pub folder: Box<dyn Folder>,
    /// Its place in the local folder of `muster outputs`.
    pub path: PathBuf,
    /// The files that it had before the program's start, and that belong to other runs.
    pub original: Vec<Listed>,
}

/// The position of a source, and a name within it.
type FileId = (usize, PathBuf);

#[derive(Default)]
pub(super) struct LiveCurves {
    curves: Curves,
    files: BTreeMap<FileId, ScalarFile>,
}

impl Source {
    pub(super) async fn scalar_files(&self) -> Result<Vec<Listed>, Error> {
        let mut files = self.folder.list().await?.entries;
        files.retain(|Listed { entry, .. }| {
            entry.bytes() > 0 && ScalarFile::named(&entry.name).is_some() && is_changed(entry, &self.original)
        });
        Ok(files)
    }
}

impl LiveCurves {
    /// Reads the new bytes until a deadline, and returns the series of some tags.
    pub(super) async fn select(
        &mut self,
        sources: &[Source],
        tags: &[String],
        until: Instant,
    ) -> Result<Selection, Error> {
        let mut sizes = BTreeMap::new();
        for (position, source) in sources.iter().enumerate() {
            let own = source.scalar_files().await?.into_iter().map(|listed| listed.entry);
            sizes.extend(own.map(|entry| ((position, entry.name.clone()), entry.bytes())));
        }
        // Points cannot be taken back, so a file that was removed or begun anew restarts all.
        if self.files.iter().any(|(id, file)| sizes.get(id).is_none_or(|size| *size < file.offset())) {
            *self = LiveCurves::default();
        }
        for (id, size) in sizes {
            let (position, name) = &id;
            if self.files.len() < FILES_MAX && !self.files.contains_key(&id) {
                self.files.extend(ScalarFile::named(name).map(|file| (id.clone(), file)));
            }
            let Some(file) = self.files.get_mut(&id) else {
                self.curves.warn(&format!("only {FILES_MAX} of its files are read while it runs"));
                continue;
            };
            while file.offset() < size {
                let bytes = sources[*position].folder.read(name.clone(), file.offset(), PART_BYTES).await?;
                block_in_place(|| file.read(&bytes, &mut self.curves));
                if bytes.is_empty() || (file.offset() < size && Instant::now() > until) {
                    return Ok(Selection { is_partial: true, ..self.curves.select(tags) });
                }
            }
        }
        Ok(self.curves.select(tags))
    }
}
