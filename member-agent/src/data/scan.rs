//! Scans the dataset folder. A version is read in full if it has no manifest or its files have changed.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use muster_files::dataset::{Manifest, ManifestError, TEXT_MAX_BYTES, plain_files};
use muster_model::{ContentDigest, DataCopy, HeldCopy, Key, kinds};

use super::folder::{DataFolder, DataId};
use super::incoming::{Incoming, keep_manifest};
use super::partial::partial_copy;
use super::receipt::{Receipt, tree_copy};

/// Returns all complete and partial copies. Hashes versions without a manifest, which can take long.
pub(crate) fn scan(root: &DataFolder) -> Vec<HeldCopy> {
    let mut found = Vec::new();
    for id in root.versions() {
        match copy(root, &id) {
            Ok(copy) => found.push(copy),
            Err(error) => tracing::warn!(dataset = ?id, error = format!("{error:#}"), "dataset not usable"),
        }
    }
    let parts = root.incoming_versions().into_iter().filter_map(|id| {
        let Some((manifest, missing)) = Incoming::look(root, &id) else { return partial_copy(root, &id) };
        (missing > 0).then(|| held(root, &id, &manifest, missing))
    });
    found.extend(parts);
    found
}

/// Describes a copy for the report to the hub.
pub(crate) fn held(root: &DataFolder, id: &DataId, manifest: &Manifest, missing_bytes: u64) -> HeldCopy {
    HeldCopy {
        dataset: Key::new(kinds::DATASET, &id.namespace, &id.name),
        copy: DataCopy {
            version: id.version.as_str().into(),
            digest: manifest.digest(),
            size_bytes: manifest.bytes(),
            missing_bytes,
            folder: Arc::from(root.path().to_string_lossy()),
        },
    }
}

/// Returns the complete local copy with this digest, if any. Hashes the files if they have no manifest.
pub(crate) fn published(root: &DataFolder, id: &DataId, digest: ContentDigest) -> Option<HeldCopy> {
    if !root.files(id).is_dir() {
        return None;
    }
    copy(root, id).ok().filter(|held| held.copy.digest == digest)
}

fn copy(root: &DataFolder, id: &DataId) -> Result<HeldCopy, ManifestError> {
    match tree_copy(root, id).map_err(|source| ManifestError::Io { path: root.files(id), source })? {
        Some(copy) => Ok(copy),
        None => Ok(held(root, id, &whole(root, id)?, 0)),
    }
}

/// Returns a version's stored manifest, or rebuilds it if the files have changed.
fn whole(root: &DataFolder, id: &DataId) -> Result<Manifest, ManifestError> {
    let files = plain_files(&root.files(id))?;
    let written = fs::read_dir(root.manifests(id)).into_iter().flatten().flatten();
    let mut known = None;
    for path in written.map(|entry| entry.path()).filter(|path| Receipt::read(path).is_none()) {
        match read(&path).filter(|manifest| is_of(manifest, &files, &path)) {
            Some(manifest) => known = Some(manifest),
            // Remove the stale manifest, so that pods do not mistake changed files for the original.
            None => drop(fs::remove_file(&path)),
        }
    }
    if let Some(manifest) = known {
        return Ok(manifest);
    }
    let manifest = Manifest::of_folder(&root.files(id))?;
    let path = root.manifests(id);
    keep_manifest(root, id, &manifest).map_err(|source| ManifestError::Io { path, source })?;
    tracing::info!(dataset = ?id, digest = %manifest.digest(), bytes = manifest.bytes(), "dataset found");
    Ok(manifest)
}

/// A manifest as it was written.
pub(crate) fn read(path: &Path) -> Option<Manifest> {
    let small = fs::metadata(path).is_ok_and(|meta| meta.len() <= TEXT_MAX_BYTES);
    let text = small.then(|| fs::read_to_string(path).ok()).flatten()?;
    Manifest::read(&text).ok()
}

/// Whether the files are those of a manifest and none was touched after it was written.
fn is_of(manifest: &Manifest, files: &[(String, fs::Metadata)], path: &Path) -> bool {
    let written = fs::metadata(path).and_then(|meta| meta.modified()).unwrap_or(SystemTime::UNIX_EPOCH);
    let untouched = |meta: &fs::Metadata| meta.modified().is_ok_and(|at| at <= written);
    manifest.files().eq(files.iter().map(|(path, meta)| (path.as_str(), meta.len())))
        && files.iter().all(|(_, meta)| untouched(meta))
}
