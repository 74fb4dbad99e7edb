//! Words the planner's report on a job for `muster plan`.

use muster_api::plan::{self, ClusterPlan, JobPlan, PriceLine, Rejection};
use muster_kubeapi::kinds::duration_text;
use muster_model::TimeMs;
use muster_model::{DurationMs, PartitionPolicy};
use muster_placement::{ClusterReport, DeadlineOutlook, PlacementReport};

use crate::queues;
use crate::why::progress;

/// One job of `muster plan -o json`.
pub fn plan_of(report: &PlacementReport, now: TimeMs) -> JobPlan {
    JobPlan {
        job: format!("{}/{}", report.job.namespace, report.job.name),
        verdict: report.verdict.as_str().into(),
        summary: report.summary(),
        chosen: report.chosen.as_ref().map(ToString::to_string),
        revision: report.revision.0.to_string(),
        clusters: report.clusters.iter().map(|one| cluster(one, now)).collect(),
        queue: report.queue.as_ref().map(queues::standing),
        smallest_fix: report.smallest_fix(),
        split: report.split.as_ref().map(progress::split),
        deadline: report.deadline.as_ref().map(deadline),
        ..JobPlan::default()
    }
}

fn deadline(outlook: &DeadlineOutlook) -> plan::DeadlineOutlook {
    plan::DeadlineOutlook {
        at: outlook.deadline.to_string(),
        feasible: outlook.spare.is_some(),
        spare: outlook.spare.map(DurationMs::short),
        expected_price: outlook.expected.map(|price| price.to_string()),
        price_on_spot: outlook.on_spot.map(|price| price.to_string()),
        price_without_spot: outlook.without_spot.map(|price| price.to_string()),
        summary: outlook.to_string(),
    }
}

fn cluster(report: &ClusterReport, now: TimeMs) -> ClusterPlan {
    let fence = report.policy.filter(|policy| policy.partition == PartitionPolicy::Fence);
    let lines = report.quote.as_ref().map(|quote| {
        quote.lines.iter().map(|line| PriceLine {
            kind: line.kind.word().into(),
            amount: line.amount.to_string(),
            basis: line.basis.text(now),
        })
    });
    let rejected = report.rejected.as_ref();
    ClusterPlan {
        name: report.name.to_string(),
        feasible: report.is_feasible(),
        gpu_model: report.gpu_model.as_ref().map(ToString::to_string),
        partition_policy: report.policy.map(|policy| policy.partition.word().to_owned()),
        fence_after: fence.map(|policy| duration_text(policy.fence_after)),
        total: report.quote.as_ref().map(|quote| quote.total.to_string()),
        lines: lines.map(Iterator::collect),
        rejected: rejected.map(|rejected| Rejection { reason: rejected.to_string(), fix: rejected.fix() }),
    }
}
