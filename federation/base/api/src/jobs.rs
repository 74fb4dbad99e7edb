//! The state of one stored job: `muster why`, `muster wait` and `muster declare-lost`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::SuccessStatus;
use crate::forecast::Estimate;
use crate::queues::Standing;
use crate::words::JobPhase;

/// Selects among jobs of one name.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct JobQuery {
    /// A kind of work, such as `JobSet`. The default is the first kind that has a job of this name.
    pub kind: Option<String>,
}

/// Where a job runs, or why it waits.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Explanation {
    /// `NAMESPACE/NAME`.
    pub job: String,
    /// The job's kind, such as `Job` or `Pod`.
    pub kind: String,
    /// A word such as `Queued`, `Running` or `Complete`; `Unknown` while the job's members are out of contact.
    pub phase: JobPhase,
    pub summary: String,
    /// The live attempt.
    pub attempt: Option<Attempt>,
    /// The reasons why clusters do not take a queued job.
    pub reasons: Vec<ClusterReason>,
    /// The reasons why pods wait or have failed.
    pub pods: Vec<PodProblem>,
    /// The smallest change that would let the job start.
    pub smallest_fix: Option<String>,
    /// The place among waiting jobs, from 1. Null for a job that can never start.
    pub position: Option<u64>,
    /// The cost so far in USD.
    pub cost: String,
    pub clusters: Vec<ClusterPods>,
    /// The reason why no more pods of a spread job start.
    pub limit: Option<String>,
    /// Null for a job without a queue.
    pub queue: Option<Standing>,
    /// The cause of the job's eviction from its queue.
    pub evicted: Option<String>,
    pub warning: Option<String>,
    /// A finding on its GPUs, with the next step: a countdown, a reclaim, or a rank that is idle while the others are active.
    pub idle: Option<String>,
    /// A sentence on the game day that has hit the job, in its current or last run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub game_day: Option<String>,
    /// The expected start of a job that waits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimate: Option<Estimate>,
    /// Set for a job with a checkpoint folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoints: Option<crate::checkpoints::CheckpointStatus>,
    /// The pod of a failed gang that failed first. The others usually fail because of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_failure: Option<FailedPod>,
    /// The number of hardware faults that cost no retry, if there were any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hardware_faults: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_hang: Option<Hang>,
    /// A sentence on the MultiKueue manager that sent the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
}

/// The evidence of a job's last hang.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Hang {
    pub time: String,
    /// The job's hangs so far, without injected ones. The third fails it.
    pub count: u32,
    /// The idle pods come first.
    pub pods: Vec<HungPod>,
}

/// One pod at the time of a hang.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HungPod {
    pub name: String,
    pub node: String,
    /// The activity of its least active GPU.
    pub gpu_percent: Option<u32>,
    /// Null if the user may not read logs.
    pub last_lines: Option<String>,
}

/// A failed pod. Its last lines are in its log, which needs a right of its own.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct FailedPod {
    pub pod: String,
    /// The container that failed.
    pub container: String,
    pub cluster: String,
    pub node: String,
    /// The cause, such as its exit code.
    pub evidence: String,
}

/// One execution of a job on one cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Attempt {
    pub cluster: String,
    /// The attempt's fencing number, in decimal digits.
    pub epoch: String,
}

/// The reason why one cluster does not take a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterReason {
    pub cluster: String,
    pub reason: String,
}

/// A problem that pods of one cluster share.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct PodProblem {
    pub cluster: String,
    /// The layer at fault, such as `image` or `scheduling`.
    pub layer: String,
    /// The message about the first affected pod.
    pub evidence: String,
    /// The name of the first affected pod.
    pub pod: String,
    /// The number of affected pods.
    pub pods: u32,
}

/// The counts of a job's pods on one cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterPods {
    pub cluster: String,
    pub active: u32,
    pub succeeded: u32,
    pub failed: u32,
    /// The cluster's problem, which may be empty. Only spread jobs have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// Selects the attempt that is declared lost.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct AttemptQuery {
    /// A kind of work, such as `JobSet`. The default is the first kind that has a job of this name.
    pub kind: Option<String>,
    /// The default is the current attempt.
    pub epoch: Option<u64>,
}

/// The result of declaring a job or a member lost.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct DeclaredLost {
    #[serde(flatten)]
    pub status: SuccessStatus,
    /// The number of attempts that were ended.
    pub released: usize,
    /// The number of attempts that continue.
    pub remaining: usize,
}

/// The number of Jobs.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct JobCounts {
    /// The counts by the word in the column `STATUS`.
    pub by_status: BTreeMap<String, u64>,
}
