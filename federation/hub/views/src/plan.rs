//! Words the planner's report on a job for `muster plan`.

use std::collections::BTreeSet;

use muster_api::plan::{self, ClusterPlan, JobPlan, PriceLine, Rejection};
use muster_core::State;
use muster_kubeapi::kinds::duration_text;
use muster_model::{Capability, Cluster, Document, DurationMs, Key, PartitionPolicy, TimeMs, annotation};
use muster_placement::{ClusterReport, DeadlineOutlook, PlacementReport, Quote, Rejected, Terms, Verdict};

use crate::queues;
use crate::why::progress;

/// One job of `muster plan -o json`.
pub fn plan_of(state: &State, report: &PlacementReport, job: &Document, now: TimeMs) -> JobPlan {
    let terms = terms(report, job);
    JobPlan {
        job: format!("{}/{}", report.job.namespace, report.job.name),
        kind: report.job.work().unwrap_or_default().1.to_owned(),
        verdict: report.verdict.as_str().into(),
        summary: report.summary(),
        chosen: report.chosen.as_ref().map(ToString::to_string),
        revision: report.revision.0.to_string(),
        clusters: report.clusters.iter().map(|one| cluster(one, terms, now)).collect(),
        queue: report.queue.as_ref().map(queues::standing),
        smallest_fix: smallest_fix(state, report, job),
        split: report.split.as_ref().map(progress::split),
        deadline: report.deadline.as_ref().map(deadline),
        ..JobPlan::default()
    }
}

/// Returns the smallest change that would admit a job. If no member is in its region, that is to choose one of theirs.
pub(crate) fn smallest_fix(state: &State, report: &PlacementReport, job: &Document) -> Option<String> {
    let terms = terms(report, job);
    let elsewhere: Vec<_> = report.reasons().filter(|(_, reason)| reason.wanted_places().is_some()).collect();
    if elsewhere.is_empty() || elsewhere.len() < report.clusters.len() {
        let fix = report.smallest_fix_in(terms)?;
        return Some(format!("{fix}{}", joining_machines(state, report).unwrap_or_default()));
    }
    let members =
        elsewhere.iter().filter_map(|(member, _)| state.get(&Key::cluster(member.as_str()))?.cluster());
    let regions: BTreeSet<String> = members
        .map(|member| format!("{}/{}", member.spec.location.provider, member.spec.location.region))
        .collect();
    Some(format!(
        "{}; the members are in {}",
        elsewhere[0].1.fix_in(terms),
        Vec::from_iter(regions).join(", ")
    ))
}

/// Suggests one cluster of several machines, if the job has more pods or GPUs than each of them holds.
fn joining_machines(state: &State, report: &PlacementReport) -> Option<&'static str> {
    let is_too_large = |reason: &Rejected| match reason {
        Rejected::GangTooLarge { .. } => true,
        Rejected::NodeTooSmall { request, largest, .. } => request.gpu_milli > largest.gpu_milli,
        _ => false,
    };
    let too_small = report.reasons().filter(|(_, reason)| is_too_large(reason));
    let members = too_small.filter_map(|(name, _)| state.get(&Key::cluster(name.as_str()))?.cluster());
    let machines = members.filter(|member| is_one_machine(member)).count();
    (report.verdict == Verdict::Never && machines > 1).then_some(
        "; or make one cluster of several machines, with `muster cluster join NAME --ssh HOST... --as-cluster`",
    )
}

fn is_one_machine(member: &Cluster) -> bool {
    let may_grow = member.has(Capability::SeveralNodes) || member.has(Capability::OwnQueue);
    member.has(Capability::Programs) && !may_grow && member.status.nodes.free.len() == 1
}

fn terms(report: &PlacementReport, job: &Document) -> Terms {
    let has_flags = job.metadata_text(&report.job.name, "").contains(annotation::FROM_FLAGS);
    if has_flags { Terms::Flags } else { Terms::Fields }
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

pub(crate) fn price_lines(quote: &Quote, now: TimeMs) -> Vec<PriceLine> {
    let lines = quote.lines.iter().map(|line| PriceLine {
        kind: line.kind.word().into(),
        amount: line.amount.to_string(),
        basis: line.basis.text(now),
    });
    lines.collect()
}

fn cluster(report: &ClusterReport, terms: Terms, now: TimeMs) -> ClusterPlan {
    let fence = report.policy.filter(|policy| policy.partition == PartitionPolicy::Fence);
    let rejected = report.rejected.as_ref();
    ClusterPlan {
        name: report.name.to_string(),
        feasible: report.is_feasible(),
        gpu_model: report.gpu_model.as_ref().map(ToString::to_string),
        partition_policy: report.policy.map(|policy| policy.partition.word().to_owned()),
        fence_after: fence.map(|policy| duration_text(policy.fence_after)),
        total: report.quote.as_ref().map(|quote| quote.total.to_string()),
        lines: report.quote.as_ref().map(|quote| price_lines(quote, now)),
        notes: report.notes.clone(),
        image: report.image.map(|support| support.word().into()),
        rejected: rejected
            .map(|rejected| Rejection { reason: rejected.to_string(), fix: rejected.fix_in(terms) }),
    }
}
