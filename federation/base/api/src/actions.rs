//! Actions on objects, job templates, and the review of a manifest. These routes change nothing.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::common::ObjectRef;

/// Names a job, a member, a Node, a queue, a game day, a pipeline's run or a model.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ActionsQuery {
    /// Such as `Job`, `Cluster`, `Node`, `ClusterQueue`, `LocalQueue`, `GameDay`, `PipelineRun` or `Model`.
    pub kind: Option<String>,
    pub namespace: Option<String>,
    pub name: Option<String>,
    /// The version of a model to promote. The default is the newest.
    pub version: Option<u64>,
    /// The alias that this version gets. Without one, the offer suggests it.
    pub alias: Option<String>,
}

/// The actions that fit the object's state, and for which the user has the right.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ActionList {
    pub actions: Vec<OfferedAction>,
}

/// An action, its preview, and the request that carries it out.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct OfferedAction {
    /// `cancel`, `suspend`, `resume`, `retry`, `priority`, `postpone`, `cordon`, `uncordon`, `drain`, `undrain`, `stop`, `run`,
    /// `abort` or `promote`.
    pub name: String,
    /// Tells actions of one name apart: a priority class, a duration, a stop policy or an alias.
    pub choice: Option<String>,
    /// The text of its button.
    pub title: String,
    /// The effects of the action at this moment, one sentence each.
    pub effects: Vec<String>,
    /// The jobs that it would stop or move and that the user may list: at most 50.
    pub affected: Vec<ObjectRef>,
    /// The number of all jobs that it would stop or move.
    pub affected_count: u64,
    /// Whether work can be lost.
    pub destructive: bool,
    pub request: ApiRequest,
    /// The evictions of a Node's drain, to be sent after `request`. A 404 means that the pod has ended meanwhile.
    pub evictions: Vec<ApiRequest>,
}

/// A request to this API. It names the object's uid or version where the route can check one.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ApiRequest {
    pub method: String,
    /// The path and the query.
    pub path: String,
    pub content_type: String,
    /// Null for no body.
    pub body: Value,
}

/// The templates of jobs, as `muster new` lists them.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TemplateList {
    pub templates: Vec<JobTemplate>,
}

/// A manifest to start from.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobTemplate {
    pub name: String,
    /// The namespace that publishes it, or `built-in`.
    pub source: String,
    pub description: String,
    /// The template as YAML text.
    pub manifest: String,
}

/// A manifest to check. Nothing is stored.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ManifestRequest {
    /// One or more documents in YAML or JSON.
    pub text: String,
}

/// The objects of a manifest, in their order: at most 100.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ManifestReview {
    pub objects: Vec<ManifestObject>,
}

/// One object of a manifest.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ManifestObject {
    #[serde(flatten)]
    pub object: ObjectRef,
    /// Whether a placement review takes it.
    pub is_job: bool,
    /// Whether the request would change a stored object.
    pub exists: bool,
    /// The differences from the stored object: at most 200.
    pub changes: Vec<FieldChange>,
    /// The reason why the hub would refuse it.
    pub problem: Option<String>,
    pub warnings: Vec<String>,
    /// The request that stores it, with the object as its body. Null if there is a problem.
    pub request: Option<ApiRequest>,
}

/// A field that a manifest changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FieldChange {
    /// Such as `spec.parallelism`.
    pub field: String,
    /// In JSON; null if the field is new.
    pub from: Option<String>,
    /// In JSON; null if the field is removed.
    pub to: Option<String>,
}
