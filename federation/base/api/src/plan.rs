//! Where jobs would run and at what price: `muster plan`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Verbatim;
use crate::forecast::{Alternative, Estimate};
use crate::queues::Standing;
use crate::words::{CostKind, Verdict};

/// The plans for the submitted jobs, in their order.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PlacementReview {
    pub jobs: Vec<Verbatim<JobPlan>>,
}

/// The placement that one job would get.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobPlan {
    /// `NAMESPACE/NAME`.
    pub job: String,
    /// The job's kind, such as `Job` or `Pod`.
    pub kind: String,
    /// When the job can start: `now`, `wait` or `never`.
    pub verdict: Verdict,
    pub summary: String,
    /// The cluster that would run the job.
    pub chosen: Option<String>,
    /// The `resourceVersion` of the state that was planned on.
    pub revision: String,
    pub clusters: Vec<ClusterPlan>,
    /// Null for a job without a queue.
    pub queue: Option<Standing>,
    /// The smallest change that would let the job start.
    pub smallest_fix: Option<String>,
    /// Null for a job that runs on one cluster as a whole.
    pub split: Option<Split>,
    /// Null for a job without a deadline.
    pub deadline: Option<DeadlineOutlook>,
    /// The expected start, end and cost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimate: Option<Estimate>,
    /// The changes that would let a waiting job start sooner.
    pub sooner: Vec<Alternative>,
}

/// A cluster's price for the whole job, or its reason to refuse the job, or both.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterPlan {
    pub name: String,
    pub feasible: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_model: Option<String>,
    /// The policy that applies while the cluster is out of contact, such as `Fence`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition_policy: Option<String>,
    /// The duration without contact after which `Fence` ends the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fence_after: Option<String>,
    /// The price in USD.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<String>,
    /// Remarks on its Nodes: how many the job gets, which are excluded, and how faults rank them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// How it treats the job's image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<crate::words::ImageSupport>,
    /// The parts of the price.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lines: Option<Vec<PriceLine>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected: Option<Rejection>,
}

/// One part of a price.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PriceLine {
    /// `compute`, `egress`, `waste`, `transferWait` or `queueWait`.
    pub kind: CostKind,
    /// In USD.
    pub amount: String,
    /// The figures from which the amount follows.
    pub basis: String,
}

/// The reason why a cluster cannot take a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Rejection {
    pub reason: String,
    /// The change that would remove the reason.
    pub fix: String,
}

/// The division of a job's independent pods among clusters.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Split {
    pub parts: Vec<SplitPart>,
    /// The price of all parts in USD.
    pub total: String,
    /// The number of pods that cannot start yet.
    pub waiting: u32,
    /// The reason why no more pods start.
    pub limit: Option<String>,
    /// The same job on one cluster, for comparison.
    pub single_cluster: Option<SplitPart>,
}

/// One cluster's part of a split job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct SplitPart {
    pub cluster: String,
    /// The number of pods that run at once.
    pub pods: u32,
    pub completions: u32,
    /// The price in USD.
    pub total: String,
    pub duration: String,
}

/// The prospects of a job with a deadline. Prices are in USD.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct DeadlineOutlook {
    /// The deadline.
    pub at: String,
    pub feasible: bool,
    /// The duration that the job can lose and still meet its deadline.
    pub spare: Option<String>,
    pub expected_price: Option<String>,
    pub price_on_spot: Option<String>,
    pub price_without_spot: Option<String>,
    pub summary: String,
}
