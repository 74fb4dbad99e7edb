//! Summarizes a failed job: the cause first, then the failed indexes, then the rule that ended it. Pure.

use muster_api::jobs::PodProblem;
use muster_kubeapi::manifests::indexes::Indexes;
use muster_model::{FinishReason, IndexSet, Job, TimeMs};

/// The words with which members append a pod's cause to Kubernetes' message.
const LAST_POD: &str = "; the last pod failed by ";
/// The words between a pod and its cause in a spread job's note on a member.
const FAILED_BY: &str = " failed by ";
/// The most ranges of indexes that are listed.
const RANGES_MAX: usize = 10;
/// Reasons that say only that too many pods have failed.
const COUNTING_RULES: [&str; 6] = [
    "BackoffLimitExceeded",
    "FailedIndexes",
    "MaxFailedIndexesExceeded",
    "FailedJobs",
    "ReachedMaxRestarts",
    "FailJobSetFailurePolicyAction",
];

/// `pod` is a failed pod of the job, for failures whose message names no cause. Indexes are named as the programs saw them.
pub(super) fn summary(
    job: &Job,
    meanings: &Indexes,
    failure: &FinishReason,
    at: TimeMs,
    pod: Option<&PodProblem>,
) -> String {
    let (message, last_pod) = match failure.message.split_once(LAST_POD) {
        Some((message, cause)) => (message, Some(evidence_first(cause))),
        None => (&*failure.message, None),
    };
    let rule = format!("{message} ({})", failure.reason);
    let failed = failed_indexes(job);
    let indexes = (!failed.is_empty())
        .then(|| listed(job, &failed.iter().map(|index| meanings.original(index)).collect()));
    let parts = if COUNTING_RULES.contains(&&*failure.reason) {
        let mirrored = pod.map(|pod| format!("{} ({})", pod.evidence, pod.layer));
        let cause = last_pod.or_else(|| noted_cause(job, meanings, &failed)).or(mirrored);
        let is_rule_obvious = match &*failure.reason {
            "BackoffLimitExceeded" => job.spec.backoff_limit == 0 && cause.is_some(),
            "FailedIndexes" => indexes.is_some(),
            _ => false,
        };
        [cause, indexes, (!is_rule_obvious).then_some(rule)]
    } else {
        [last_pod, Some(rule), indexes]
    };
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    format!("{}; ended at {at}", parts.join("; "))
}

/// Returns the cause of a failed index from a spread job's notes on its members.
fn noted_cause(job: &Job, meanings: &Indexes, failed: &IndexSet) -> Option<String> {
    let mut members = job.spread.iter().flat_map(|spread| &spread.members);
    members.find_map(|member| {
        let (index, cause) = member.problem.strip_prefix("index ")?.split_once(FAILED_BY)?;
        let index = index.parse().ok()?;
        // The index of a note may have succeeded later.
        failed
            .contains(index)
            .then(|| format!("index {}: {}", meanings.original(index), evidence_first(cause)))
    })
}

/// Turns `program: exit code 3` into `exit code 3 (program)`.
fn evidence_first(cause: &str) -> String {
    cause
        .split_once(": ")
        .map_or_else(|| cause.to_owned(), |(layer, evidence)| format!("{evidence} ({layer})"))
}

fn failed_indexes(job: &Job) -> IndexSet {
    // A job with child jobs counts those in the same field.
    if job.spec.rules.child_jobs.is_some() {
        return IndexSet::default();
    }
    IndexSet::parse(&job.index_failures.failed, job.spec.completion.completions.unwrap_or(0))
}

fn listed(job: &Job, failed: &IndexSet) -> String {
    let list = failed.to_string();
    let mut ranges: Vec<&str> = list.split(',').collect();
    if ranges.len() > RANGES_MAX {
        ranges.truncate(RANGES_MAX);
        ranges.push("...");
    }
    let all = job.spec.completion.completions.unwrap_or(0);
    format!("{} of {all} indexes failed: {}", failed.len(), ranges.join(","))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use expect_test::expect;
    use muster_model::{Completion, JobSpec};

    use super::*;

    fn check(failure: &FinishReason, backoff_limit: u32, failed: &str) -> String {
        let completion = Completion { parallelism: 1, completions: Some(40), indexed: true };
        let spec = JobSpec { backoff_limit, completion, ..JobSpec::default() };
        let mut job = Job::new(&Arc::new(spec), TimeMs(0));
        job.index_failures.failed = failed.into();
        let pod = PodProblem {
            layer: "start".to_owned(),
            evidence: "pyhton was not found".to_owned(),
            ..PodProblem::default()
        };
        summary(&job, &Indexes::of(&serde_json::Value::Null), failure, TimeMs(0), Some(&pod)) + "\n"
    }

    #[test]
    fn the_cause_comes_first() {
        let limit = FinishReason::backoff_limit();
        let exit = FinishReason {
            message: format!("{}{LAST_POD}program: exit code 3", limit.message).into(),
            ..limit
        };
        let indexes =
            FinishReason { reason: "FailedIndexes".into(), message: "Job has failed indexes".into() };
        let summaries = [
            check(&exit, 0, ""),
            check(&exit, 2, ""),
            check(&indexes, 0, "1,3-5"),
            check(&indexes, 0, "0,2,4,6,8,10,12,14,16,18,20,22"),
            check(&FinishReason::deadline(), 0, "7"),
        ];
        expect![[r#"
            exit code 3 (program); ended at 1970-01-01T00:00:00Z
            exit code 3 (program); Job has reached the specified backoff limit (BackoffLimitExceeded); ended at 1970-01-01T00:00:00Z
            pyhton was not found (start); 4 of 40 indexes failed: 1,3-5; ended at 1970-01-01T00:00:00Z
            pyhton was not found (start); 12 of 40 indexes failed: 0,2,4,6,8,10,12,14,16,18,...; ended at 1970-01-01T00:00:00Z
            Job was active longer than specified deadline (DeadlineExceeded); 1 of 40 indexes failed: 7; ended at 1970-01-01T00:00:00Z
        "#]]
        .assert_eq(&summaries.concat());
    }
}
