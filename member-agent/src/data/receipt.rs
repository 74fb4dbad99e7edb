//! The proof that a folder is a whole copy of a tree. It lies where other copies have their manifest.
//!
//! A tree's digest cannot be computed from its files, so the receipt notes their names, sizes and times instead.

use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use muster_files::dataset::hash;
use muster_model::{ContentDigest, DataCopy, HeldCopy, Key, kinds, mutant};
use muster_shim::file_tree;

use super::folder::{DataFolder, DataId};

const HEAD: &str = "muster-tree-copy 1";
/// Longer files are manifests, and need not be read.
const TEXT_MAX_BYTES: u64 = 128;

/// The state of a folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Receipt {
    bytes: u64,
    fingerprint: u64,
}

impl Receipt {
    /// Describes a folder without reading its files.
    pub(super) fn of(folder: &Path) -> io::Result<Receipt> {
        let mut receipt = Receipt::default();
        file_tree::walk(folder, |path, seen| {
            if seen.is_dir() {
                return Ok(());
            }
            let mut facts = format!("{} {} {} ", seen.len(), seen.mtime(), seen.mtime_nsec()).into_bytes();
            facts.extend(path.strip_prefix(folder).unwrap_or(path).as_os_str().as_bytes());
            let part = hash(&facts)[..8].try_into().expect("8 bytes");
            // The result does not depend on the order of the walk.
            receipt.fingerprint ^= u64::from_le_bytes(part);
            receipt.bytes += if seen.is_file() { seen.len() } else { 0 };
            Ok(())
        })?;
        Ok(receipt)
    }

    /// Reads a file, if it is a receipt.
    pub(super) fn read(path: &Path) -> Option<Receipt> {
        if fs::metadata(path).ok()?.len() > TEXT_MAX_BYTES {
            return None;
        }
        let text = fs::read_to_string(path).ok()?;
        let (bytes, fingerprint) = text.strip_prefix(HEAD)?.trim().split_once(' ')?;
        Some(Receipt { bytes: bytes.parse().ok()?, fingerprint: fingerprint.parse().ok()? })
    }

    /// Stores the receipt in place of all that described an earlier copy.
    pub(super) fn write(self, root: &DataFolder, id: &DataId, digest: ContentDigest) -> io::Result<()> {
        file_tree::remove(&root.manifests(id))?;
        fs::create_dir_all(root.manifests(id))?;
        let text = format!("{HEAD}\n{} {}\n", self.bytes, self.fingerprint);
        root.write(&root.manifest(id, digest), text.as_bytes())
    }

    /// Describes the copy for the hub. It has no folder, because other members can copy only with a manifest.
    pub(super) fn held(self, id: &DataId, digest: ContentDigest) -> HeldCopy {
        let version = id.version.as_str().into();
        HeldCopy {
            dataset: Key::new(kinds::DATASET, &id.namespace, &id.name),
            copy: DataCopy { version, digest, size_bytes: self.bytes, missing_bytes: 0, folder: "".into() },
        }
    }
}

/// Returns the copy of a tree at this place. The receipt of changed files is removed, so that no pod gets them.
///
/// A changed download is deleted too, or it would be in the way of the next one for good. A folder that is younger than
/// its receipt stays, because a person has put it there.
pub(super) fn tree_copy(root: &DataFolder, id: &DataId) -> io::Result<Option<HeldCopy>> {
    for entry in fs::read_dir(root.manifests(id)).into_iter().flatten().flatten() {
        let digest = entry.file_name().to_str().and_then(|name| name.parse::<ContentDigest>().ok());
        let Some((digest, receipt)) = digest.zip(Receipt::read(&entry.path())) else { continue };
        if Receipt::of(&root.files(id))? == receipt {
            return Ok(Some(receipt.held(id, digest)));
        }
        let created = fs::metadata(root.files(id))?.created().ok();
        let is_download = created <= entry.metadata()?.modified().ok();
        fs::remove_file(entry.path())?;
        if is_download && !mutant!(changed_downloads_stay) {
            tracing::warn!(dataset = ?id, "the copy was changed, and is deleted so that it is fetched again");
            let trash = root.temporary();
            fs::rename(root.files(id), &trash)?;
            file_tree::remove(&trash)?;
        }
    }
    Ok(None)
}
