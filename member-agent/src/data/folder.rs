//! The layout of the dataset folder.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use muster_backend::PodData;
use muster_model::{ContentDigest, DataUse};
use muster_shim::file_tree;
use serde::{Deserialize, Serialize};

const MANIFESTS: &str = ".manifests";
const INCOMING: &str = ".incoming";
const WRITING: &str = ".writing";
const WORKDIRS: &str = ".workdirs";
const CHECKPOINTS: &str = ".checkpoints";

/// The folder of datasets of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DataFolder(PathBuf);

/// One version of a dataset or a working folder, by the names of its folders.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct DataId {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) version: String,
}

/// A folder with one folder for each version of a dataset.
pub(super) struct DatasetFolder {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) path: PathBuf,
}

impl DataId {
    /// Returns `None` if any name is unsafe as a folder name.
    pub(crate) fn new(namespace: &str, data: &DataUse) -> Option<DataId> {
        let names = [namespace, &data.dataset, &data.version];
        let is_safe = |name: &&str| !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\0']);
        names.iter().all(is_safe).then(|| DataId {
            namespace: namespace.to_owned(),
            name: data.dataset.to_string(),
            version: data.version.to_string(),
        })
    }

    /// A working folder lies where a dataset of a hidden namespace would, so scans pass it by.
    pub(crate) fn of_workdir(namespace: &str, digest: ContentDigest) -> DataId {
        DataId { namespace: WORKDIRS.to_owned(), name: namespace.to_owned(), version: digest.to_string() }
    }

    /// So does a checkpoint.
    pub(crate) fn of_checkpoint(namespace: &str, root: ContentDigest) -> DataId {
        DataId { namespace: CHECKPOINTS.to_owned(), name: namespace.to_owned(), version: root.to_string() }
    }

    pub(crate) fn is_workdir(&self) -> bool {
        self.namespace == WORKDIRS
    }

    pub(super) fn below(&self, root: &Path) -> PathBuf {
        root.join(&self.namespace).join(&self.name).join(&self.version)
    }
}

impl DataFolder {
    /// Opens or creates the dataset folder in `state`. Deletes unfinished writes, so no other agent may be using the
    /// folder.
    pub(crate) fn of_state(state: &Path) -> io::Result<DataFolder> {
        let folder = DataFolder(std::path::absolute(state)?.join("datasets"));
        let writing = folder.0.join(WRITING);
        file_tree::remove(&writing)?;
        fs::create_dir_all(&writing)?;
        Ok(folder)
    }

    /// Refers to another agent's dataset folder.
    pub(crate) fn of_other(path: &str) -> DataFolder {
        DataFolder(path.into())
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// The files of a version.
    pub(crate) fn files(&self, id: &DataId) -> PathBuf {
        id.below(&self.0)
    }

    /// Returns the path of a version's manifest.
    pub(crate) fn manifest(&self, id: &DataId, digest: ContentDigest) -> PathBuf {
        self.manifests(id).join(digest.to_string())
    }

    /// The folder of manifests of a version.
    pub(crate) fn manifests(&self, id: &DataId) -> PathBuf {
        id.below(&self.0.join(MANIFESTS))
    }

    /// Returns the staging folder for a version's transfer.
    pub(crate) fn incoming(&self, id: &DataId) -> PathBuf {
        id.below(&self.0.join(INCOMING))
    }

    /// Returns the place of a working folder's complete copy.
    pub(crate) fn workdir(&self, namespace: &str, digest: ContentDigest) -> PathBuf {
        self.files(&DataId::of_workdir(namespace, digest))
    }

    /// Returns an unused path. The next agent deletes what is left there.
    pub(crate) fn temporary(&self) -> PathBuf {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        self.0.join(WRITING).join(NEXT.fetch_add(1, Ordering::Relaxed).to_string())
    }

    /// Writes a file atomically, even under crashes and concurrent writes or removals.
    pub(crate) fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let temporary = self.temporary();
        let mut file = File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, path)?;
        path.parent().map(|folder| File::open(folder)?.sync_all()).unwrap_or(Ok(()))
    }

    /// Resolves a dataset for a pod in this namespace. Returns `None` if its names are unsafe.
    pub(crate) fn pod_data(&self, namespace: &str, data: &DataUse) -> Option<PodData> {
        let id = DataId::new(namespace, data)?;
        Some(PodData {
            files: self.files(&id),
            own_copy: None,
            manifest: self.manifest(&id, data.digest),
            name: id.name,
            version: id.version,
            model: None,
            inputs: Vec::new(),
            direct: None,
        })
    }

    /// The versions that people or transfers put here.
    pub(crate) fn versions(&self) -> Vec<DataId> {
        versions(&self.0)
    }

    /// The versions of which there is a transfer, under way or cut off.
    pub(crate) fn incoming_versions(&self) -> Vec<DataId> {
        versions(&self.0.join(INCOMING))
    }

    /// Returns the folders that hold the versions of one dataset: its files, its manifests or its transfers.
    pub(super) fn dataset_folders(&self) -> Vec<DatasetFolder> {
        let roots = [self.0.clone(), self.0.join(MANIFESTS), self.0.join(INCOMING)];
        roots.iter().flat_map(|root| dataset_folders(root)).collect()
    }
}

fn versions(root: &Path) -> Vec<DataId> {
    let mut found = Vec::new();
    for DatasetFolder { namespace, name, path } in dataset_folders(root) {
        for version in folders(&path) {
            found.push(DataId { namespace: namespace.clone(), name: name.clone(), version });
        }
    }
    found
}

fn dataset_folders(root: &Path) -> Vec<DatasetFolder> {
    let mut found = Vec::new();
    for namespace in folders(root) {
        for name in folders(&root.join(&namespace)) {
            let path = root.join(&namespace).join(&name);
            found.push(DatasetFolder { namespace: namespace.clone(), name, path });
        }
    }
    found
}

/// Names of folders in a folder, hidden ones left out, in order.
fn folders(path: &Path) -> Vec<String> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut names: Vec<String> = folders.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| !name.starts_with('.'));
    names.sort();
    names
}
