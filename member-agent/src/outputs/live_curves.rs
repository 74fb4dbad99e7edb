//! Follows the files of scalars in a running pod, and reads each byte once.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Instant;

use muster_api::curves::Selection;
use muster_files::Error;
use muster_files::live::Folder;
use muster_tracking::{Curves, ScalarFile};
use tokio::task::block_in_place;

const FILES_MAX: usize = 256;

#[derive(Default)]
pub(super) struct LiveCurves {
    curves: Curves,
    files: BTreeMap<PathBuf, ScalarFile>,
}

impl LiveCurves {
    /// Reads the new bytes until a deadline, and returns the series of some tags.
    pub(super) async fn select(
        &mut self,
        folder: &dyn Folder,
        tags: &[String],
        until: Instant,
    ) -> Result<Selection, Error> {
        let entries = folder.list().await?.entries.into_iter().map(|listed| listed.entry);
        let logs = entries.filter(|entry| entry.bytes() > 0 && ScalarFile::named(&entry.name).is_some());
        let sizes: BTreeMap<PathBuf, u64> = logs.map(|entry| (entry.name.clone(), entry.bytes())).collect();
        // Points cannot be taken back, so a file that was removed or begun anew restarts all.
        if self.files.iter().any(|(name, file)| sizes.get(name).is_none_or(|size| *size < file.offset())) {
            *self = LiveCurves::default();
        }
        for (name, size) in sizes {
            if self.files.len() < FILES_MAX && !self.files.contains_key(&name) {
                self.files.extend(ScalarFile::named(&name).map(|file| (name.clone(), file)));
            }
            let Some(file) = self.files.get_mut(&name) else {
                self.curves.warn(&format!("only {FILES_MAX} of its files are read while it runs"));
                continue;
            };
            while file.offset() < size {
                let bytes = folder.read(name.clone(), file.offset()).await?;
                block_in_place(|| file.read(&bytes, &mut self.curves));
                if bytes.is_empty() || (file.offset() < size && Instant::now() > until) {
                    return Ok(Selection { is_partial: true, ..self.curves.select(tags) });
                }
            }
        }
        Ok(self.curves.select(tags))
    }
}
