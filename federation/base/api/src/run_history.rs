//! The history of runs with their final metrics, and the curves of several jobs. Amounts are in USD.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::ObjectRef;
use crate::curves::JobCurves;
use crate::words::JobState;

/// Filters, sorts and pages the runs of all jobs, including archived ones.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistoryQuery {
    /// The default is all namespaces that the user may see.
    pub namespace: Option<String>,
    /// Only these jobs: at most 200 times `KIND/NAMESPACE/NAME`, separated by commas.
    pub ids: Option<String>,
    /// A label selector.
    pub labels: Option<String>,
    pub user: Option<String>,
    /// `created`, `name`, `duration`, `cost`, or a metric; `metrics.NAME` always means a metric. The smallest comes first,
    /// and after a leading `-` the largest. Rows without a finite value come last. The default is `-created`.
    pub sort: Option<String>,
    /// Whether to keep only the first row of each job in that order.
    pub first_per_job: Option<bool>,
    /// The number of rows to skip.
    pub offset: Option<u64>,
    /// The number of rows: 50 by default, and at most 10,000.
    pub limit: Option<u64>,
}

/// One page of runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RunHistory {
    pub rows: Vec<HistoryRow>,
    /// The number of rows that match.
    pub total: u64,
    /// The offset of the next page, if there is one.
    pub next: Option<u64>,
    /// Up to 1,000 names of metrics in all rows that match. Losses come first.
    pub metrics: Vec<String>,
    /// The rows whose metrics are still being read. Until it is 0, an order by a metric may be wrong; ask again.
    pub pending: u64,
    /// Sentences on everything else that is left out.
    pub warnings: Vec<String>,
}

/// A job, or one index of a sweep or an array.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HistoryRow {
    /// The job's `KIND/NAMESPACE/NAME`.
    pub id: String,
    #[serde(flatten)]
    pub job: ObjectRef,
    /// The index that the program saw; null for a whole job.
    pub index: Option<u32>,
    /// The state of the job, or of the index.
    pub state: JobState,
    /// The user who submitted the job; empty if unknown.
    pub user: String,
    pub labels: BTreeMap<String, String>,
    pub created_at: String,
    /// The time for which its attempts have held their places; null if it is unknown.
    pub duration_seconds: Option<u64>,
    /// The cost so far. It is empty for an index that has ended and has no stored files.
    pub cost: String,
    /// The values of the sweep.
    pub values: BTreeMap<String, String>,
    /// The numbers in `metrics.json`, and the last value of each other curve. Null stands for NaN and infinity.
    pub metrics: BTreeMap<String, Option<f64>>,
}

/// Selects the curves of several jobs.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ComparisonQuery {
    /// At most 50 times `KIND/NAMESPACE/NAME`, separated by commas.
    pub ids: Option<String>,
    /// Up to six tags, one on each line. Without any, the answer only lists the tags.
    pub tags: Option<String>,
}

/// The curves of several jobs.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Comparison {
    /// One for each id, in the same order.
    pub jobs: Vec<ComparedJob>,
}

/// One job of a comparison.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ComparedJob {
    pub id: String,
    /// The first page. If it has `next`, the job's own route has the other pods.
    pub curves: JobCurves,
}

impl HistoryQuery {
    pub const IDS_MAX: usize = 200;
    pub const LIMIT_MAX: u64 = 10_000;
}

impl ComparisonQuery {
    pub const IDS_MAX: usize = 50;
}
