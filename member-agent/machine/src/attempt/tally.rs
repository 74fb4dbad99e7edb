//! Counts pod ends towards completion, the limits and the back-off.
//!
//! Each end is counted once when it becomes known, and in the same way when the journal is replayed.

use std::collections::BTreeSet;

use muster_model::{
    AttemptOutcome, ContainerExit, FailureAction, FinishReason, Layer, PodFailure, RuleMatch, StopReason,
    mutant,
};

use super::{Attempt, Ending};
use crate::clock::Clock;
use crate::pod::{EndReason, Pod, PodEnd, PodId, name_in};

/// How a pod's end is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tally {
    /// The pod is alive, or its end does not affect the job.
    Nothing,
    Succeeded,
    /// A failure that counts towards the limits.
    Failed,
}

/// The outcome of a pod.
enum Fate {
    Nothing,
    Succeeded,
    Failed(Failure),
}

/// A failed pod.
struct Failure {
    /// The rule that decides, if any does.
    rule: Option<RuleMatch>,
    /// Whether the pod was ended from outside, which a gang that restarts as a whole is not charged for.
    is_excused: bool,
}

impl Attempt {
    /// Counts the end of one of its pods.
    pub(crate) fn count_end(&mut self, serial: u32, seen: Clock) {
        let Some(pod) = self.pods.get(&serial) else { return };
        let (index, fate) = (pod.index, self.fate(pod));
        if let Some(reason) = pod.end().map(|end| end.reason) {
            let first = self.ends.first.entry(reason).or_insert(serial);
            *first = serial.min(*first);
        }
        self.live.remove(&serial);
        let tally = match fate {
            Fate::Nothing => Tally::Nothing,
            Fate::Succeeded => self.count_success(index),
            Fate::Failed(failure) => self.count_failure(serial, index, &failure, seen),
        };
        match tally {
            Tally::Nothing => {}
            Tally::Succeeded => self.ends.succeeded += 1,
            Tally::Failed => self.ends.failed += 1,
        }
    }

    /// Classifies a pod's end. Pods of an earlier gang generation do not count; a pod stopped from outside counts only
    /// if a rule matches.
    fn fate(&self, pod: &Pod) -> Fate {
        let Some(end) = pod.end().filter(|_| !self.is_stale(pod)) else { return Fate::Nothing };
        if pod.succeeded() {
            return Fate::Succeeded;
        }
        // Kueue suspends a Job that it preempts, so neither the job's limits nor its rules apply.
        if end.reason == EndReason::Lost && end.message.starts_with(Layer::PREEMPTION_BY_QUEUE) {
            return match self.is_needed_by_all(pod.index) {
                true => Fate::Failed(Failure { rule: None, is_excused: true }),
                false => Fate::Nothing,
            };
        }
        let disrupted = self.was_disrupted(end);
        let rule = self.rules_of(pod).failure(&PodFailure { exits: &exits_of(end), disrupted });
        match (pod.failed(), disrupted && rule.is_some()) {
            (false, false) => Fate::Nothing,
            (true, _) | (_, true) => {
                let is_excused = disrupted && rule.is_none() && self.desired.spec.rules.gang_restart;
                Fate::Failed(Failure { rule, is_excused: is_excused && !mutant!(lost_nodes_cost_gangs) })
            }
        }
    }

    /// Whether the pod was evicted, fenced or lost with its host: `DisruptionTarget` in Kubernetes.
    fn was_disrupted(&self, end: &PodEnd) -> bool {
        match end.reason {
            EndReason::Lost | EndReason::Fenced => true,
            EndReason::Stopped => self.outlived_boot || self.desired.stop == Some(StopReason::Evicted),
            EndReason::Completed
            | EndReason::Error
            | EndReason::StartError
            | EndReason::Refused
            | EndReason::DeadlineExceeded
            | EndReason::NotStarted
            | EndReason::Evicted
            | EndReason::PodDeadlineExceeded => false,
        }
    }

    fn count_success(&mut self, index: Option<u32>) -> Tally {
        if let Some(index) = index {
            self.completed.insert(index);
            // A child job keeps its failure count until it ends.
            if self.child_jobs().is_none() {
                self.indexes.succeed(index);
            }
        }
        self.failures_in_row = 0;
        Tally::Succeeded
    }

    fn count_failure(&mut self, serial: u32, index: Option<u32>, failure: &Failure, seen: Clock) -> Tally {
        let rule = failure.rule.as_ref();
        if let Some(index) = index.filter(|_| self.child_jobs().is_some()) {
            if failure.is_excused && self.restart_uncounted(index, seen) {
                return Tally::Nothing;
            }
            let pod = self.full_name(serial, Some(index));
            let counts = self.count_child_failure(index, &pod, rule, seen);
            return if counts { Tally::Failed } else { Tally::Nothing };
        }
        self.back_off(index, seen);
        self.start_gang_anew();
        let action = rule.map_or(FailureAction::Count, |rule| rule.action);
        if let Some(rule) = rule.filter(|_| action == FailureAction::FailJob) {
            self.fail_job(serial, index, rule);
        }
        self.count_index(index, action);
        let counts = action != FailureAction::Ignore && !failure.is_excused && !mutant!(failures_not_counted);
        if counts { Tally::Failed } else { Tally::Nothing }
    }

    fn back_off(&mut self, index: Option<u32>, seen: Clock) {
        self.failures_in_row += 1;
        self.last_failure = Some(seen);
        if let Some(index) = index {
            self.indexes.back_off(index, seen);
        }
    }

    fn count_index(&mut self, index: Option<u32>, action: FailureAction) {
        let (Some(index), Some(limit)) = (index, self.desired.spec.rules.backoff_limit_per_index) else {
            return;
        };
        match action {
            FailureAction::Count => self.indexes.count(index, limit),
            FailureAction::FailIndex => self.indexes.fail(index),
            FailureAction::FailJob | FailureAction::Ignore => {}
        }
    }

    fn fail_job(&mut self, serial: u32, index: Option<u32>, rule: &RuleMatch) {
        let message = rule.message(&self.full_name(serial, index)).into();
        self.job_failure.get_or_insert(FinishReason { reason: "PodFailurePolicy".into(), message });
    }

    /// A pod's namespace and name.
    fn full_name(&self, serial: u32, index: Option<u32>) -> String {
        let id = PodId { epoch: self.desired.epoch, serial };
        format!("{}/{}", self.desired.job.namespace, name_in(&self.desired, id, index))
    }

    /// Restarts the whole gang if the job asks for that; the results of its other pods are discarded.
    fn start_gang_anew(&mut self) {
        if self.desired.spec.rules.gang_restart {
            self.generation += 1;
            self.completed.clear();
        }
    }

    /// Whether the gang has restarted since this pod was started.
    pub(crate) fn is_stale(&self, pod: &Pod) -> bool {
        pod.generation < self.generation
    }

    /// Returns live pods that are unwanted regardless of parallelism: from an earlier generation, with an index that no
    /// longer exists, or without a place.
    pub(crate) fn surplus(&self) -> BTreeSet<u32> {
        let completions = self.desired.spec.completion.completions;
        let is_beyond = |pod: &Pod| pod.index.zip(completions).is_some_and(|(index, all)| index >= all);
        let surplus = self.live_pods().filter(|pod| self.is_stale(pod) || is_beyond(pod));
        surplus.map(|pod| pod.serial).chain(self.misplaced()).collect()
    }

    /// Returns the outcome once every pod is dead. Pod ends caused from outside may still have failed the job.
    pub(crate) fn final_outcome(&self, ending: &Ending) -> (AttemptOutcome, Option<i32>) {
        let from_outside = match ending.outcome {
            AttemptOutcome::Fenced | AttemptOutcome::Lost => true,
            AttemptOutcome::Stopped => self.desired.stop == Some(StopReason::Evicted),
            AttemptOutcome::Succeeded | AttemptOutcome::Failed(_) => false,
        };
        match self.failed_by_pods().filter(|_| from_outside) {
            Some(why) => (AttemptOutcome::Failed(why), self.last_exit_code()),
            None => (ending.outcome.clone(), ending.exit_code),
        }
    }
}

/// Returns the containers' exit codes, falling back to the pod's. A pod that never ran has none.
fn exits_of(end: &PodEnd) -> Vec<ContainerExit> {
    let whole = end.exit_code.map(|code| ContainerExit { container: None, code });
    if end.exits.is_empty() { whole.into_iter().collect() } else { end.exits.clone() }
}
