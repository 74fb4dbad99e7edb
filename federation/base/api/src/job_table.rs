//! The table of all jobs, and the page of one. Amounts are in USD.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::ObjectRef;
use crate::plan::PriceLine;
use crate::words::{JobState, PodPhase, RunPhase};

/// Filters, sorts and pages the jobs in memory. An archived job is found by its exact name.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobTableQuery {
    /// A part of the name.
    pub search: Option<String>,
    pub namespace: Option<String>,
    /// A kind of work, such as `JobSet`.
    pub kind: Option<String>,
    /// States, separated by commas.
    pub state: Option<String>,
    /// The name of the ClusterQueue whose jobs are listed.
    pub queue: Option<String>,
    pub cluster: Option<String>,
    pub user: Option<String>,
    /// A label selector.
    pub labels: Option<String>,
    /// `created`, which is the default, `name`, `namespace`, `kind`, `state`, `user`, `queue`, `priority`, `cluster`, `gpus`,
    /// `use`, `hourly`, `cost` or `duration`. A leading `-` reverses the order. The default order is `-created`.
    pub sort: Option<String>,
    /// The number of rows to skip: at most 10,000.
    pub offset: Option<u64>,
    /// The number of rows: 50 by default, and at most 200.
    pub limit: Option<u64>,
}

/// One page of jobs. Its order and counts may be two seconds older than its rows.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobTable {
    pub rows: Vec<JobRow>,
    /// The number of jobs that match.
    pub total: u64,
    /// The numbers of jobs by state that match all filters but that of the state.
    pub states: BTreeMap<String, u64>,
}

/// Names the rows to read again.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobRowsQuery {
    /// At most 200 ids, separated by commas.
    pub ids: Option<String>,
}

/// The current rows, in the order asked for. Deleted and forbidden jobs are left out.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobRows {
    pub rows: Vec<JobRow>,
}

/// A job of any kind.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobRow {
    /// `KIND/NAMESPACE/NAME`.
    pub id: String,
    #[serde(flatten)]
    pub job: ObjectRef,
    /// `Queued`, `Reserved`, `Starting`, `Running`, `Stopping`, `Waiting`, `Suspended`, `Terminating`, `Unknown`, `External`, `Complete`
    /// or `Failed`.
    pub state: JobState,
    /// A few words on why it waits, failed or is suspended; may be empty.
    pub reason: String,
    /// The user who submitted the job; empty if unknown.
    pub user: String,
    /// The ClusterQueue; empty for a job without one.
    pub queue: String,
    pub priority: i32,
    /// The members on which it runs or last ran.
    pub clusters: Vec<String>,
    /// The GPUs that its pods request together.
    pub gpus: f64,
    /// The mean activity of its GPUs; null if unknown.
    pub use_percent: Option<u8>,
    /// The end of the countdown, if it has an idle warning.
    pub idle_due_at: Option<String>,
    /// The number of completed pods.
    pub succeeded: u32,
    pub completions: Option<u32>,
    /// The price per hour, while it runs.
    pub hourly: String,
    /// The cost so far.
    pub cost: String,
    pub created_at: String,
    pub started_at: Option<String>,
    pub finished_at: Option<String>,
}

/// One job. Other routes have its explanation, use, events, outputs and actions.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobDetail {
    #[serde(flatten)]
    pub row: JobRow,
    pub uid: String,
    /// One sentence with the state, its reason, the next change and the cost so far.
    pub headline: String,
    /// The path of the object in the Kubernetes API.
    pub path: String,
    pub labels: BTreeMap<String, String>,
    /// The CronJob or LeaderWorkerSet that created it.
    pub owner: Option<ObjectRef>,
    /// The kept Runs, oldest first: at most 200.
    pub runs: Vec<JobRun>,
    /// The number of attempts without an entry in `runs`.
    pub runs_left_out: u64,
    /// The cost so far by kind. Their sum is `cost`.
    pub lines: Vec<PriceLine>,
    /// Null for a job without indexes.
    pub indexes: Option<IndexGrid>,
    /// At most 200, failed ones first.
    pub pods: Vec<JobPod>,
    pub pods_left_out: u64,
    /// Whether it runs on a member that can read the outputs of its pods.
    pub has_live_outputs: bool,
}

/// One attempt of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobRun {
    /// The name of the Run.
    pub name: String,
    /// The fencing number, in decimal digits.
    pub epoch: String,
    /// Its indexes as far as its pods are still known: ranges such as `0-3,7`, or one with its values, such as `3 lr=0.1`.
    pub indexes: String,
    pub cluster: String,
    /// `Granted`, `Running`, `Succeeded`, `Failed`, `Stopped`, `Fenced` or `Lost`.
    pub phase: RunPhase,
    pub start: String,
    pub end: Option<String>,
    pub exit_code: Option<i32>,
    pub gpus: f64,
    pub cost: String,
    /// The part of the cost that was spent on idle GPUs; null if nothing was measured.
    pub idle_cost: Option<String>,
    pub use_percent: Option<u8>,
    /// The work that its end destroyed.
    pub lost_gpu_seconds: u64,
}

/// The states of a job's indexes, each as ranges such as `0-3,7`. All others wait.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct IndexGrid {
    pub count: u32,
    pub completed: String,
    pub failed: String,
    pub running: String,
}

/// A pod, whose log is at `/api/v1/namespaces/NAMESPACE/pods/NAME/log`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobPod {
    pub name: String,
    pub index: Option<u32>,
    /// Its index with the values of its sweep, or else its name.
    pub label: String,
    pub phase: PodPhase,
    pub cluster: String,
    pub node: String,
    /// The main container comes first.
    pub containers: Vec<String>,
    pub exit_code: Option<i32>,
    pub restarts: u32,
}
