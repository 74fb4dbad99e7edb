//! Single files of stored trees, and the last lines of failed pods.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Selects a folder of a tree.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct FolderQuery {
    /// The folder's name within the tree. The default is its top.
    pub path: Option<String>,
    /// The number of entries to skip.
    pub offset: Option<u64>,
}

/// Up to 200 entries of a folder, sorted by name.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Folder {
    pub entries: Vec<FolderEntry>,
    /// The number of all its entries.
    pub total: u64,
}

/// A file, a folder or a link.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FolderEntry {
    /// Its name within the folder.
    pub name: String,
    pub is_folder: bool,
    /// For a folder, the size of all files below it.
    pub bytes: u64,
    /// The target of a link.
    pub target: Option<String>,
}

/// Selects a file of a tree.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct FileQuery {
    /// The file's name within the tree.
    pub path: Option<String>,
    /// The most bytes to return. The default is the whole file.
    pub limit: Option<u64>,
}

/// The failures of up to 20 pods of a job. A pod that another has replaced does not count.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobFailures {
    /// Pods that a signal has ended come last, because they often follow another's failure.
    pub groups: Vec<FailureGroup>,
    /// The number of failed pods that were not read.
    pub more: u64,
}

/// Pods that have failed in the same way.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FailureGroup {
    /// The same for equal failures, also of other jobs. Empty if the log tells nothing.
    pub signature: String,
    pub exit_code: Option<i32>,
    /// The line that most likely names the error.
    pub summary: String,
    /// Up to 12 last lines of the first pod, without escape codes.
    pub lines: Vec<String>,
    /// The reason why the log cannot be read.
    pub problem: Option<String>,
    /// Each pod's index with the values of its sweep, or else its name.
    pub pods: Vec<String>,
}
