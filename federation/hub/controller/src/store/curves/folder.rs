//! The files in which a replica keeps what it has read from trees: `NAMESPACE.DIGEST`. All methods block.

use std::fs::{self, DirBuilder, File};
use std::io::BufReader;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use muster_files::PackKey;
use muster_tracking::Extract;
use muster_views::run_history::Readings;

pub struct Folder(pub PathBuf);

impl Folder {
    /// Loads all final metrics, and deletes the files that are damaged.
    pub fn readings(&self) -> Readings {
        let mut readings = Readings::new();
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let path = entry.path();
            let Some(root) = root_of(&path) else { continue };
            match File::open(&path).ok().and_then(|file| Extract::decode_finals(&mut BufReader::new(file))) {
                Some(finals) => drop(readings.insert(root, Arc::new(Ok(finals)))),
                None => self.remove(&root),
            }
        }
        readings
    }

    pub fn read(&self, root: &PackKey) -> Option<Extract> {
        Extract::decode(&mut fs::read(self.path(root)).ok()?.as_slice())
    }

    /// Returns whether the file was written.
    pub fn write(&self, root: &PackKey, extract: &Extract) -> bool {
        let created = DirBuilder::new().recursive(true).mode(0o700).create(&self.0);
        let written = created.and_then(|()| fs::write(self.path(root), extract.encode()));
        if let Err(error) = &written {
            tracing::warn!(%error, folder = %self.0.display(), "curves stay in memory, and are read again after a restart");
        }
        written.is_ok()
    }

    pub fn remove(&self, root: &PackKey) {
        // A tree that could not be read has no file, and any other is found again at the next start.
        let _ = fs::remove_file(self.path(root));
    }

    fn path(&self, root: &PackKey) -> PathBuf {
        self.0.join(format!("{}.{}", root.namespace, root.digest))
    }
}

fn root_of(path: &Path) -> Option<PackKey> {
    let (namespace, digest) = path.file_name()?.to_str()?.rsplit_once('.')?;
    Some(PackKey::new(namespace, digest.parse().ok()?))
}
