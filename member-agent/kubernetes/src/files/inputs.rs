//! The folders that a Pod waits for, and the places of those that the agent reads.

use std::path::{Path, PathBuf};

use muster_backend::{PodSpec, Restore, TreeName};
use muster_files::live::{LocalFolder, Pruning};
use muster_pod::Template;
use muster_shim::file_tree;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{CHECKPOINT, FILES_PATH, OUTPUT, OUTPUT_PATH, WORKDIR, WORKDIR_PATH};
use crate::objects::datasets;
use crate::wrapper;

/// Where a relative checkpoint folder lies in a Pod without a working folder.
const CHECKPOINT_PARENT: &str = "/muster/checkpoint";

/// A folder that is copied into a Pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FolderCopy {
    pub(crate) source: Source,
    /// The folder's name within the volume.
    pub(crate) name: String,
    /// The path in the user's containers.
    pub(crate) path: String,
    /// Whether its users may differ from the helper's, so that all need the owner's permissions.
    pub(crate) is_shared: bool,
    /// Whether it is an input in which the Pod may write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_writable_input: bool,
}

/// The origin of a folder. Marks of older agents have only paths.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Source {
    /// A folder of the agent.
    Cached(PathBuf),
    /// A tree that the Pod fetches.
    Stored(TreeName),
    Empty,
}

impl FolderCopy {
    /// Returns the folder with the wrapper, which the loader fills itself.
    pub(crate) fn wrapper() -> FolderCopy {
        FolderCopy {
            source: Source::Empty,
            name: wrapper::WRAPPER.to_owned(),
            path: String::new(),
            is_shared: true,
            is_writable_input: false,
        }
    }

    /// Returns the space that the folder needs on the Node. It blocks.
    pub(crate) fn bytes(&self) -> u64 {
        match &self.source {
            Source::Cached(folder) => file_tree::disk_bytes(folder),
            Source::Stored(tree) => tree.bytes,
            Source::Empty => 0,
        }
    }

    /// Returns the folder's final place within the volume. A checkpoint folder in the working folder is no mount, so
    /// that the program can replace it, and rename files into it.
    pub(crate) fn place(&self) -> PathBuf {
        match Path::new(&self.path).strip_prefix(WORKDIR_PATH) {
            Ok(inner) if self.name == CHECKPOINT => Path::new(WORKDIR).join(inner),
            _ => PathBuf::from(&self.name),
        }
    }
}

/// Returns the folders to copy into a pod, in order. Datasets are among them unless a volume provides them, and the
/// pod only reads them.
pub(crate) fn copies(pod: &PodSpec, dataset_volume: Option<&Value>) -> Vec<FolderCopy> {
    let is_shared = program_user(pod.view()).is_none();
    let mut copies = Vec::new();
    if let Some(folder) = pod.files.as_ref().and_then(|files| files.workdir.clone()) {
        copies.push(FolderCopy {
            source: Source::Cached(folder),
            name: WORKDIR.to_owned(),
            path: WORKDIR_PATH.to_owned(),
            is_shared,
            is_writable_input: false,
        });
    }
    if let Some(checkpoint) = pod.checkpoint() {
        let source = match &checkpoint.restore {
            Some(Restore::Tree(tree)) => Source::Stored(tree.clone()),
            _ => Source::Empty,
        };
        let has_workdir = copies.iter().any(|copy| copy.name == WORKDIR);
        let parent = if has_workdir { WORKDIR_PATH } else { CHECKPOINT_PARENT };
        let path = Path::new(parent).join(&checkpoint.path).to_string_lossy().into_owned();
        copies.push(FolderCopy {
            source,
            name: CHECKPOINT.to_owned(),
            path,
            is_shared,
            is_writable_input: false,
        });
    }
    for (number, data) in pod.data.iter().enumerate() {
        let is_writable_input = data.is_writable_in(pod.view());
        if dataset_volume.is_none() || is_writable_input {
            let source = match data.direct {
                Some(direct) => Source::Stored(TreeName {
                    name: direct.digest.to_string(),
                    bytes: direct.bytes,
                    sub_path: None,
                }),
                None => Source::Cached(data.files.clone()),
            };
            copies.push(FolderCopy {
                source,
                name: format!("dataset-{number}"),
                path: datasets::path(data),
                is_shared: true,
                is_writable_input,
            });
        }
    }
    copies
}

/// Returns the folder into which a helper fetches a tree.
pub(crate) fn staging(name: &str) -> PathBuf {
    Path::new(FILES_PATH).join(staging_name(name))
}

pub(super) fn staging_name(name: &str) -> String {
    format!("{name}.fetched")
}

/// Returns a Pod's checkpoint folder, as its keeper finds it.
pub(crate) fn checkpoint_folder(copies: &[FolderCopy]) -> Option<LocalFolder> {
    let copy = copies.iter().find(|copy| copy.name == CHECKPOINT)?;
    Some(LocalFolder::new(FILES_PATH.into(), copy.place(), PathBuf::from(&copy.path)))
}

/// Returns a Pod's folder for outputs, as its keeper finds it.
pub(crate) fn outputs_folder() -> LocalFolder {
    LocalFolder::new(FILES_PATH.into(), OUTPUT.into(), OUTPUT_PATH.into())
}

/// Returns a Pod's working folder, or else the files that its wrapper has gathered, as its keeper finds them.
pub(crate) fn work_folder(copies: &[FolderCopy], mut pruning: Pruning) -> LocalFolder {
    let name = if copies.iter().any(|copy| copy.name == WORKDIR) { WORKDIR } else { wrapper::CHANGED };
    let checkpoint = checkpoint_folder(copies).map(|folder| folder.path);
    pruning.paths.extend(checkpoint.and_then(|path| Some(path.strip_prefix(WORKDIR).ok()?.to_owned())));
    LocalFolder {
        pruning: Some(pruning),
        ..LocalFolder::new(FILES_PATH.into(), name.into(), WORKDIR_PATH.into())
    }
}

/// Returns the first container's user, if the template names one other than root.
pub(super) fn program_user(template: Template<'_>) -> Option<u64> {
    template.program_user().filter(|user| *user > 0)
}
