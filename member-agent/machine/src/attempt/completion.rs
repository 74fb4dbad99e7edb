//! The rules of `batch/v1 Job`: when an attempt is over, and how many pods it wants.
//!
//! Source: Kubernetes' documentation of Jobs (completion modes, `backoffLimit`, `backoffLimitPerIndex`, success policy,
//! back-off of 10 s doubling to 6 min).

use std::collections::BTreeSet;

use muster_model::{AttemptOutcome, Completion, FinishReason, IndexSet, StopReason, mutant};

use super::{Attempt, Ending, Phase};
use crate::clock::Clock;
use crate::pod::{EndReason, PodStop};

/// Maximum length of the evidence in a failure reason.
const EVIDENCE_MAX: usize = 400;

impl Attempt {
    /// Returns how the attempt must end, if it must end now.
    pub(crate) fn verdict(&self, now: Clock) -> Option<Ending> {
        debug_assert!(self.phase == Phase::Active);
        if self.first_end(EndReason::Fenced).is_some() {
            return Some(self.ending(AttemptOutcome::Fenced, None, PodStop::Fenced));
        }
        if self.is_complete() {
            return Some(self.ending(AttemptOutcome::Succeeded, Some(0), PodStop::Stopped));
        }
        if let Some(reason) = self.desired.stop.filter(|_| !self.is_held_back()) {
            let grace_ms = self.desired.grace.0;
            let stop = stop_for(reason, self.desired.is_overdue);
            return Some(Ending { grace_ms, ..self.ending(AttemptOutcome::Stopped, None, stop) });
        }
        if self.outlived_boot && !self.is_live() {
            return Some(self.ending(AttemptOutcome::Lost, None, PodStop::Stopped));
        }
        // The job was enlarged meanwhile, or a pod was lost with its files. The rest needs a new place.
        let is_over = self.freed_at.is_some() && !self.is_live();
        self.failure(now)
            .or_else(|| is_over.then(|| self.ending(AttemptOutcome::Stopped, None, PodStop::Stopped)))
    }

    /// Whether the hub is moving the attempt but the move is not yet permitted here. The attempt runs normally
    /// meanwhile.
    pub(crate) fn is_held_back(&self) -> bool {
        let may_move = self.may_move || self.desired.is_overdue || mutant!(moves_ask_nobody);
        self.desired.stop == Some(StopReason::Evicted) && !may_move && self.is_live()
    }

    /// Returns the ending if the attempt has failed under the job's own rules.
    fn failure(&self, now: Clock) -> Option<Ending> {
        if let Some(pod) = self.first_end(EndReason::Refused) {
            let message = pod.end().map(|end| end.message.to_string()).unwrap_or_default();
            let why = FinishReason { reason: "InvalidTemplate".into(), message: message.into() };
            return Some(self.ending(AttemptOutcome::Failed(why), None, PodStop::Stopped));
        }
        if let Some(why) = self.failed_by_pods() {
            return Some(self.ending(AttemptOutcome::Failed(why), self.last_exit_code(), PodStop::Stopped));
        }
        if self.active_deadline_passed(now) {
            let why = FinishReason::deadline();
            return Some(self.ending(AttemptOutcome::Failed(why), None, PodStop::DeadlineExceeded));
        }
        None
    }

    /// Returns the reason if pod failures fail the job. Checks in the same order as the Kubernetes job controller.
    pub(crate) fn failed_by_pods(&self) -> Option<FinishReason> {
        // Failures of child jobs were already evaluated when they occurred.
        if self.job_failure.is_some() || self.child_jobs().is_some() {
            return self.job_failure.clone();
        }
        let spec = &self.desired.spec;
        let restarts = self.restarts();
        if self.counts().failed > spec.backoff_limit || (restarts > 0 && restarts >= spec.backoff_limit) {
            return Some(self.over_limit());
        }
        FinishReason::of_indexes(spec, self.failed_indexes(), self.completed_indexes().len())
    }

    /// Returns the Kubernetes job controller's message, followed by the cause of the last pod failure.
    fn over_limit(&self) -> FinishReason {
        let last = self.pods.values().rev().filter(|pod| pod.failed()).find_map(|pod| pod.end()?.layer());
        let told = last.map(|(layer, evidence)| {
            let evidence: String = evidence.chars().take(EVIDENCE_MAX).collect();
            format!("; the last pod failed by {}: {evidence}", layer.word())
        });
        let why = FinishReason::backoff_limit();
        FinishReason { message: format!("{}{}", why.message, told.unwrap_or_default()).into(), ..why }
    }

    /// Returns the number of permanently failed indexes.
    fn failed_indexes(&self) -> u32 {
        if self.child_jobs().is_some() {
            return 0;
        }
        self.indexes.failed(self.desired.spec.completion.completions.unwrap_or(0)).len()
    }

    fn ending(&self, outcome: AttemptOutcome, exit_code: Option<i32>, stop: PodStop) -> Ending {
        Ending { outcome, exit_code, stop, grace_ms: self.desired.spec.grace.0 }
    }

    fn active_deadline_passed(&self, now: Clock) -> bool {
        self.desired.active_deadline_left.is_some_and(|left| now.lasted(self.received) >= left.0)
    }

    /// Returns the in-place container restarts of live pods, which are the failures under `restartPolicy: OnFailure`.
    /// Kubernetes sums them and fails the job when they reach the limit.
    pub(super) fn restarts(&self) -> u32 {
        self.live_pods().map(|pod| pod.restarts).fold(0, u32::saturating_add)
    }

    pub(crate) fn last_exit_code(&self) -> Option<i32> {
        self.pods.values().rev().find(|pod| pod.failed()).and_then(|pod| pod.end()?.exit_code)
    }

    pub(super) fn is_complete(&self) -> bool {
        let Completion { completions, indexed, .. } = self.desired.spec.completion;
        match completions {
            Some(_) if indexed => self.desired.spec.is_complete(&self.completed_indexes()),
            Some(needed) => self.counts().succeeded >= needed,
            None => self.counts().succeeded > 0 && !self.is_live(),
        }
    }

    /// Returns how many pods should run now. A work queue starts no more once one pod has completed.
    pub(crate) fn wanted_pods(&self) -> u32 {
        let Completion { parallelism, completions, .. } = self.desired.spec.completion;
        let working = self.working_pods().count() as u32;
        let freed = self.live.len() as u32 - working;
        let over = self.counts().succeeded.saturating_add(self.failed_indexes()).saturating_add(freed);
        match completions {
            Some(needed) => parallelism.min(needed.saturating_sub(over)),
            None if over > 0 => working.min(parallelism),
            None => parallelism,
        }
    }

    /// The lowest index that is neither over nor being worked on nor backing off; `None` for jobs without indexes.
    pub(crate) fn next_index(&self, now: Clock) -> Option<u32> {
        if let Some(all) = self.child_jobs() {
            return self.next_child_pod(all, now);
        }
        let Completion { completions, indexed, .. } = self.desired.spec.completion;
        let needed = completions.filter(|_| indexed)?;
        let worked_on: BTreeSet<u32> = self.live_pods().filter_map(|pod| pod.index).collect();
        let has_limits = self.desired.spec.rules.backoff_limit_per_index.is_some();
        IndexSet::all(needed).without(&self.completed).iter().find(|index| {
            !self.indexes.is_failed(*index)
                && !worked_on.contains(index)
                && (!has_limits || self.retry_over(*index, now))
        })
    }

    /// Whether the back-off after the last failure is over. With limits per index each index has a back-off of its own.
    pub(crate) fn backoff_over(&self, now: Clock) -> bool {
        let job_wide = self.desired.spec.rules.backoff_limit_per_index.is_none();
        !job_wide || self.retry.is_none_or(|retry| retry.is_over(now))
    }

    /// Whether the back-off of an index, or of a child job, is over.
    pub(crate) fn retry_over(&self, index: u32, now: Clock) -> bool {
        self.indexes.retry(index).is_none_or(|retry| retry.is_over(now))
    }
}

/// Returns the stop reason for pods when the hub ends their attempt. After a drain's deadline nothing can block the
/// stop.
pub(crate) fn stop_for(reason: StopReason, is_overdue: bool) -> PodStop {
    match reason {
        StopReason::Evicted if !is_overdue => PodStop::Moved,
        StopReason::Evicted | StopReason::Deleted | StopReason::Suspended => PodStop::Stopped,
    }
}
