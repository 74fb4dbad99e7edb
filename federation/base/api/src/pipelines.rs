//! Runs of pipelines: their graph, their steps, and their price.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::plan::PriceLine;
use crate::words::{PipelinePhase, StepState, Verdict};

/// The newest 200 runs that the user may list, the newest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PipelineRunList {
    pub items: Vec<PipelineRunSummary>,
    /// The number of older runs.
    pub more: u64,
}

/// A run without its steps.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PipelineRunSummary {
    pub namespace: String,
    pub name: String,
    /// The pipeline's own name.
    pub pipeline: String,
    pub phase: PipelinePhase,
    /// The reason of its end; empty while it runs.
    pub message: String,
    pub user: String,
    pub created_at: String,
    pub finished_at: Option<String>,
}

/// Selects steps of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct StepQuery {
    /// A step's name, or the end of its path, such as `for-loop-1[3]/train`.
    pub step: Option<String>,
}

/// A run with its graph and its steps.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PipelineRunDetail {
    pub run: PipelineRunSummary,
    /// The cost so far, in USD.
    pub cost: String,
    /// Each comes after those that it needs.
    pub nodes: Vec<PipelineNode>,
    /// Up to 500 of the selected steps that have begun. Failed and running ones are listed before others are.
    pub steps: Vec<PipelineStep>,
    /// The number of selected steps that are not listed.
    pub more_steps: u64,
    /// The short parameters that the pipeline has returned.
    pub outputs: BTreeMap<String, String>,
    /// The stored tree with all of its outputs.
    pub outputs_tree: Option<String>,
    /// The registered versions, as `NAME@NUMBER`.
    pub models: Vec<String>,
    /// The settings that have no effect, and the reason why steps get no Job now.
    pub warnings: Vec<String>,
}

/// One task of the graph. In a loop, it stands for all of its steps.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PipelineNode {
    /// The names of its groups and its own.
    pub path: String,
    /// The positions of the nodes that must end right before it.
    pub needs: Vec<u32>,
    pub is_in_loop: bool,
    pub is_conditional: bool,
    /// Whether it also runs after failures.
    pub is_exit_handler: bool,
    /// The most notable state among its steps.
    pub state: StepState,
    /// The message of a step in that state.
    pub message: String,
    /// The number of its steps in each state.
    pub counts: BTreeMap<String, u32>,
    pub clusters: Vec<String>,
    /// The sum of its steps' retries.
    pub retries: u32,
    /// The sum of its steps' run times. Cached ones do not count.
    pub duration_ms: u64,
    /// In USD.
    pub cost: String,
}

/// One step that has begun.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PipelineStep {
    /// Its node's path, with the index in each loop.
    pub path: String,
    /// The position of its node.
    pub node: u32,
    pub state: StepState,
    pub message: String,
    /// The Job that does its work. That of a cached step belongs to another run.
    pub job: Option<String>,
    pub cluster: Option<String>,
    pub duration_ms: u64,
    /// In USD.
    pub cost: String,
    pub metrics: BTreeMap<String, String>,
    /// How often its program was started again after a failure.
    pub retries: u32,
}

/// The expected places and prices of a run's steps, if none of them is cached.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PipelineReview {
    pub pipeline: String,
    /// `never` if a step can never start, and `wait` if one of the first steps would wait.
    pub verdict: Verdict,
    /// Each comes after those that it reads.
    pub steps: Vec<StepPlan>,
    /// In USD. It counts every conditional step, and one iteration of a loop whose length a step decides.
    pub total: String,
}

/// The plan of one task.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct StepPlan {
    pub path: String,
    /// The number of its steps. Null if an earlier step decides that.
    pub times: Option<u64>,
    /// Whether an earlier step decides if it runs.
    pub is_conditional: bool,
    /// Null for an importer, and for a step that can never start.
    pub cluster: Option<String>,
    pub gpu_model: Option<String>,
    /// The parts of one step's price.
    pub lines: Vec<PriceLine>,
    /// The price of all its steps, in USD.
    pub total: String,
    /// The bytes that one step fetches.
    pub fetched_bytes: u64,
    /// The expected size of one step's outputs. Null without a hint or an earlier run.
    pub output_bytes: Option<u64>,
    /// The reason why it can never start, with the next step.
    pub obstacle: Option<String>,
}
