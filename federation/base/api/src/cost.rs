//! The cost of attempts: `muster cost`. Amounts are in USD.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::Gap;

/// Selects and groups attempts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CostQuery {
    /// `namespace`, which is the default, `cluster`, `job`, `run`, `user`, `queue`, `day`, `label` or `label:KEY`.
    pub by: Option<String>,
    /// Leaves out the cost before this time.
    pub since: Option<String>,
    /// Leaves out the cost from this time on.
    pub until: Option<String>,
    /// Leaves out other namespaces, and the overhead of burst pools.
    pub namespace: Option<String>,
    /// The IANA time zone of the grouping `day`; `UTC` by default.
    pub time_zone: Option<String>,
    /// Keeps one row of another grouping, as `GROUPING=NAME`, such as `user=ada` or `label:project=llm`.
    pub only: Option<String>,
    /// `hour` or `day`: also divides each row's total over time, in `timeZone`.
    pub per: Option<String>,
}

/// The cost of the attempts that the user may see.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CostReport {
    /// The grouping, as in the query.
    pub by: String,
    pub since: String,
    pub until: String,
    /// The time zone, as in the query. Older hubs leave it out, and ignore `until` and `namespace`.
    pub time_zone: String,
    /// Always `USD`.
    pub currency: String,
    pub rows: Vec<CostRow>,
    /// The sum of all rows.
    pub total: String,
    pub ledger: Ledger,
    /// The part of the total that was spent on idle GPUs. Older hubs leave it out.
    pub idle: String,
    /// Whether any of the measured GPUs was simulated.
    pub simulated: bool,
}

/// The cost of one group of attempts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct CostRow {
    /// The group; empty for jobs without the label, user or queue. `<pools>` is the cost of burst pools beyond their jobs.
    pub name: String,
    /// The number of attempts that ended in the period.
    pub runs: u64,
    /// The number of live attempts that have a part in the period.
    pub open: u64,
    pub gpu_hours: String,
    /// The part of the GPU hours whose work was lost.
    pub lost_gpu_hours: String,
    /// The GPU hours that ended attempts held while their files moved. A wait before the first pod's start is not in `gpuHours`.
    pub waited_gpu_hours: String,
    /// The share of the GPU time whose work was kept, from `0.000` to `1.000`. Null without GPU time.
    pub useful_share: Option<String>,
    /// The amounts that are not zero, by kind, such as `compute`.
    pub lines: BTreeMap<String, String>,
    /// The cost of the finished attempts.
    pub booked: String,
    /// The cost of the live attempts so far.
    pub open_total: String,
    pub total: String,
    /// The part of the GPU hours that has samples.
    pub measured_gpu_hours: String,
    /// The part of the GPU hours with an activity of at most 5 percent.
    pub idle_gpu_hours: String,
    /// The part of the total that was spent on idle GPUs.
    pub idle: String,
    /// With `per`, the total by hour or day, such as `2026-01-31T09` or `2026-01-31`.
    pub periods: BTreeMap<String, String>,
}

/// The part of the ledger that a report covers.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Ledger {
    /// The number of the last booking.
    pub sequence: u64,
    /// The hash of the last booking.
    pub hash: String,
    /// The bookings that the sums lack.
    pub missing: Vec<Gap>,
}
