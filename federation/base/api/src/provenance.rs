//! Where a job's results came from: its command, code, images and data.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The origin of a job's results, or of a model's version.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Provenance {
    /// The first container's program and arguments, without Muster's own launchers. Empty for the image's own command.
    pub command: Vec<String>,
    /// The script that ran before the command.
    pub setup: Option<String>,
    /// The first container's variables.
    pub variables: Vec<JobVariable>,
    /// The axes of a sweep, such as `lr=0.1,0.01`.
    pub sweep: Vec<String>,
    /// The sweep's values in the pod that made a model's version. Empty for a job.
    pub values: BTreeMap<String, String>,
    /// Empty for a job that names no image.
    pub images: Vec<UsedImage>,
    /// Null for a job without a working folder.
    pub code: Option<UsedCode>,
    /// Null unless the working folder was in a git repository.
    pub git: Option<GitState>,
    pub datasets: Vec<UsedData>,
    pub models: Vec<UsedData>,
    /// The outputs of other jobs, by the names under which the pods read them.
    pub inputs: Vec<UsedData>,
    /// The job that this one repeats.
    pub rerun_of: Option<String>,
    /// Sentences on everything that is left out or unknown.
    pub warnings: Vec<String>,
}

/// A variable of a container. The values of Secrets are never shown.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobVariable {
    /// `*`, after any prefix, stands for all keys of the source.
    pub name: String,
    /// Null if it has a source.
    pub value: Option<String>,
    /// `[optional ]secret/NAME`, `[optional ]configmap/NAME`, or a field of the pod.
    pub source: Option<String>,
    /// Whether a required Secret or ConfigMap does not exist.
    pub is_gone: bool,
}

/// An image as the job names it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct UsedImage {
    pub name: String,
    /// The digests that members have reported, oldest first. There are several if the tag has moved between two pods.
    pub digests: Vec<String>,
}

/// A job's working folder.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct UsedCode {
    /// Also the name of its tree in the store.
    pub digest: String,
    pub is_gone: bool,
}

/// The git repository of a working folder, as the client saw it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct GitState {
    pub commit: String,
    /// Whether the folder differed from the commit.
    pub is_dirty: bool,
}

/// One version of a dataset, of a model, or of another job's outputs.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct UsedData {
    pub name: String,
    /// Empty if it is unknown, as before the job's start. For outputs: the slot of their pod, or `all`.
    pub version: String,
    /// Empty if it is unknown.
    pub digest: String,
    /// The job that wrote the outputs, such as `job/prepare`.
    pub job: Option<String>,
    /// Whether no new job can read this version.
    pub is_gone: bool,
}
