//! Models: their versions, lineage and aliases.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::provenance::Provenance;
use crate::words::AliasAction;

/// The models that the user may list.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ModelList {
    pub items: Vec<ModelSummary>,
}

/// A model without its versions.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ModelSummary {
    pub namespace: String,
    pub name: String,
    /// The number of versions.
    pub versions: u32,
    /// The newest version.
    pub latest: Option<u32>,
    /// The time of the newest version's registration.
    pub registered: Option<String>,
    pub aliases: Vec<ModelAlias>,
}

/// A model with its versions and the moves of its aliases.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ModelDetail {
    pub namespace: String,
    pub name: String,
    pub aliases: Vec<ModelAlias>,
    /// Oldest first.
    pub versions: Vec<ModelVersion>,
    /// The last 200 moves, oldest first.
    pub history: Vec<AliasMove>,
}

/// A movable name of a version.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ModelAlias {
    pub name: String,
    pub version: u32,
    /// The version to which a rollback returns.
    pub previous: Option<u32>,
}

/// One immutable version.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ModelVersion {
    pub version: u32,
    pub aliases: Vec<String>,
    pub digest: String,
    pub bytes: u64,
    /// The Dataset that carries the files.
    pub dataset: String,
    /// The bucket from which the files are read in place.
    pub url: Option<String>,
    pub metrics: BTreeMap<String, String>,
    pub registered: String,
    pub registered_by: String,
    /// Null unless a job made the files.
    pub lineage: Option<ModelLineage>,
    /// The PipelineRun that registered it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pipeline_run: Option<String>,
    /// Up to 20 unfinished jobs and other objects that name this version, as `KIND/NAME`.
    pub used_by: Vec<String>,
}

/// The attempt that made a version.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ModelLineage {
    /// The job's kind, such as `Job`.
    pub kind: String,
    pub job: String,
    /// The name of the attempt's Run.
    pub run: String,
    pub cluster: String,
    /// The job's creator.
    pub user: Option<String>,
    pub images: Vec<String>,
    /// The digest of the working folder.
    pub workdir: Option<String>,
    /// The datasets that the attempt read. A model's version is named `MODEL.vNUMBER`.
    pub datasets: Vec<LineageDataset>,
    /// The same as for a job. Null for a version that an older hub has registered.
    pub provenance: Option<Provenance>,
}

/// A dataset as an attempt read it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct LineageDataset {
    pub name: String,
    pub version: String,
    pub digest: String,
}

/// One change of an alias.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct AliasMove {
    pub alias: String,
    /// `promote`, `rollback` or `delete`.
    pub action: AliasAction,
    pub from: Option<u32>,
    pub to: Option<u32>,
    pub user: String,
    pub time: String,
}

/// Makes stored files a model's next version.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RegisterRequest {
    /// The name of a tree: an uploaded folder, an imported bucket, or a pod's outputs.
    pub tree: String,
    /// Registers this path of a pod's working folder instead. `tree` then names any tree of that pod, or its final
    /// checkpoint. Older hubs refuse it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// At most 32, with names and values of at most 64 bytes.
    #[serde(default)]
    pub metrics: BTreeMap<String, String>,
    /// The only regions that may hold the files. Empty: those of the newest version, or all.
    #[serde(default)]
    pub allowed_regions: Vec<String>,
    /// Set by a pod that registers its own files: the name of its attempt's Run.
    pub run: Option<String>,
}

impl RegisterRequest {
    /// The most metrics, and the most regions. All versions of a model are one stored object.
    pub const ITEMS_MAX: usize = 32;

    /// Whether a text may be a region, or the name or value of a metric.
    pub fn fits(text: &str) -> bool {
        (1..=64).contains(&text.len())
    }
}

/// Moves an alias, unless somebody else has moved it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AliasRequest {
    /// The new version. Null deletes the alias.
    pub version: Option<u32>,
    /// The version that the alias must have now. Null if it must not exist.
    pub expected: Option<u32>,
    /// Whether this undoes the last promotion. `version` must then be the alias's `previous`.
    #[serde(default)]
    pub rollback: bool,
}
