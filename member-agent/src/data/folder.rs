//! The layout of the dataset folder.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use muster_model::{ContentDigest, DataUse, JobInput, ModelUse};
use serde::{Deserialize, Serialize};

use crate::file_tree;

const MANIFESTS: &str = ".manifests";
const INCOMING: &str = ".incoming";
const WRITING: &str = ".writing";
const WORKDIRS: &str = ".workdirs";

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

/// A dataset that a pod reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodData {
    pub name: String,
    pub version: String,
    /// The folder with the dataset's files.
    pub files: PathBuf,
    /// The manifest's path, which exists once the copy is complete.
    pub manifest: PathBuf,
    /// Set if the job names the dataset as a version of a model.
    pub model: Option<ModelUse>,
    /// The inputs of the job that this dataset carries.
    pub inputs: Vec<JobInput>,
    /// Set if the pod fetches the dataset itself, and the paths above do not exist.
    pub direct: Option<muster_model::DirectData>,
}

impl PodData {
    /// Whether a whole copy is here.
    pub(crate) fn is_here(&self) -> bool {
        self.manifest.is_file() && self.files.is_dir()
    }

    /// Returns the variables that say where its files are, if a pod sees them at `path`.
    pub(crate) fn variables(&self, path: &str) -> Vec<(String, String)> {
        let of_input = |input: &JobInput| {
            let above = input.slot().and_then(|slot| path.strip_suffix(slot)?.strip_suffix('/'));
            (JobInput::variable(&input.name), above.unwrap_or(path).to_owned())
        };
        let mut variables: Vec<_> = self.inputs.iter().map(of_input).collect();
        if !JobInput::is_dataset_name(&self.name) || variables.is_empty() {
            variables.push((self.own_variable(), path.to_owned()));
        }
        variables
    }

    /// The folder below the input's own in which the files appear, if they are those of one pod among several.
    pub(crate) fn slot(&self) -> Option<&str> {
        self.inputs.first()?.slot()
    }

    fn own_variable(&self) -> String {
        let upper = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
        let (kind, name) =
            self.model.as_ref().map_or(("DATASET", &*self.name), |used| ("MODEL", &*used.model));
        format!("MUSTER_{kind}_{}", name.chars().map(upper).collect::<String>())
    }

    /// The path at which the job wants the files.
    pub(crate) fn mount(&self) -> Option<&str> {
        self.model.as_ref()?.mount.as_deref()
    }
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

    pub(crate) fn is_workdir(&self) -> bool {
        self.namespace == WORKDIRS
    }

    fn below(&self, root: &Path) -> PathBuf {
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
}

fn versions(root: &Path) -> Vec<DataId> {
    let mut found = Vec::new();
    for namespace in folders(root) {
        for name in folders(&root.join(&namespace)) {
            let below = root.join(&namespace).join(&name);
            found.extend(folders(&below).into_iter().map(|version| DataId {
                namespace: namespace.clone(),
                name: name.clone(),
                version,
            }));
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
