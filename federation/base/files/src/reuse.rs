//! Takes the files of a download from folders that an earlier owner has left, so that they need not be fetched.
//!
//! Nothing here trusts those files. They go where an interrupted download would have left them, and the download hashes them.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::download::partial_folder;
use crate::entry::{Content, Entry};
use crate::manifest::Manifest;
use crate::unpack::{make_folder, staged};

/// Moves the files that seem to be a tree's into its download in `folder`. It blocks.
///
/// The sources must be on the same file system, and nobody else may be able to change their folders.
pub fn reuse_files(manifest: &Manifest, sources: &[PathBuf], folder: &Path) -> io::Result<()> {
    let partial = partial_folder(manifest, folder);
    fs::create_dir_all(folder)?;
    make_folder(&partial)?;
    for (number, entry) in manifest.entries.iter().enumerate() {
        if !matches!(entry.content, Content::File { bytes: 1.. }) {
            continue;
        }
        let candidates = sources.iter().filter_map(|source| find(source, entry));
        // The ranks of a gang have older copies of each other's files. A file that was only touched is still worth a hash.
        let best = candidates.max_by_key(|(_, seen)| {
            (seen.mtime(), seen.mtime_nsec()) == (entry.seconds, entry.nanoseconds.into())
        });
        if let Some((path, _)) = best {
            fs::rename(path, staged(&partial, number))?;
        }
    }
    Ok(())
}

/// Returns a plain file with an entry's name and size, to which no link leads and which has no other name.
fn find(source: &Path, entry: &Entry) -> Option<(PathBuf, Metadata)> {
    let mut path = source.to_owned();
    let mut seen = fs::symlink_metadata(&path).ok()?;
    for part in &entry.name {
        seen.is_dir().then_some(())?;
        path.push(part);
        seen = fs::symlink_metadata(&path).ok()?;
    }
    let is_writable = seen.mode() & 0o600 == 0o600;
    (seen.is_file() && seen.nlink() == 1 && seen.len() == entry.bytes() && is_writable)
        .then_some((path, seen))
}
