//! Predicts a fault's effect on a job from the cause of the stop and the job's failure rules.

use muster_model::{
    ChildFailureAction, ContainerExit, DurationMs, FailureAction, FaultKind, FaultSpec, FinishReason,
    GrantPolicy, Job, Key, PartitionPolicy, StopCause, kinds,
};

/// The exit code of a pod that got SIGKILL.
const KILLED: i32 = 137;
/// The last contact may precede a fault by one heartbeat, and the next one follows it after a reconnection.
const CONTACT_MARGIN: DurationMs = DurationMs::from_secs(5);

/// Returns the cause with which a fault stops an attempt's pods, if it does. `lease` is the length of a member's lease.
pub fn stop_of(fault: &FaultSpec, policy: GrantPolicy, lease: DurationMs) -> Option<StopCause> {
    let cuts_off =
        fault.kind.stops_process() || matches!(fault.kind, FaultKind::Partition | FaultKind::Silence);
    let patience = match policy.partition {
        PartitionPolicy::Fence if cuts_off || fault.kind == FaultKind::Outage => policy.fence_after,
        PartitionPolicy::DuplicateOk if cuts_off => lease,
        PartitionPolicy::Keep | PartitionPolicy::Fence | PartitionPolicy::DuplicateOk => {
            return fault.kind.stop_cause();
        }
    };
    (fault.ttl.0 + CONTACT_MARGIN.0 >= patience.0).then_some(StopCause::Fenced)
}

/// The retries that a job has used up in a prediction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retries(u32);

impl Retries {
    /// Counts stopped pods, and returns the reason if the job or an index then fails for good.
    pub fn stop(&mut self, key: &Key, job: &Job, cause: StopCause, pods: u32) -> Option<String> {
        if key.is(kinds::POD) {
            let has_successor = job.spec.rules.serving.is_some();
            return (!has_successor).then(|| "a Pod does not start again; use a Job".to_owned());
        }
        let exits = [ContainerExit { container: None, code: KILLED }];
        let rules = &job.spec.rules;
        let of_children =
            || rules.child_jobs.as_ref()?.sets.iter().find_map(|set| set.rules.stop(cause, &exits));
        let counts = match rules.stop(cause, &exits) {
            Some(found) if matches!(found.action, FailureAction::FailJob | FailureAction::FailIndex) => {
                return Some(format!(
                    "rule {} of its podFailurePolicy says {}",
                    found.rule,
                    found.action.word()
                ));
            }
            Some(found) => found.action == FailureAction::Count,
            None => match of_children() {
                Some(found) => found.action != FailureAction::Ignore,
                None => cause.effects().counts && !rules.gang_restart,
            },
        };
        if !counts {
            return None;
        }
        self.0 = self.0.saturating_add(pods);
        if rules.child_jobs.is_some() {
            return self
                .fails_child(job)
                .then(|| "a child job fails, and its failurePolicy has no restart left".to_owned());
        }
        if rules.backoff_limit_per_index == Some(0) {
            return Some("its backoffLimitPerIndex is 0".to_owned());
        }
        let failed = job.pods.failed.saturating_add(self.0);
        let limit = job.spec.backoff_limit;
        (failed > limit).then(|| format!("its failed pods rise to {failed}, and its backoffLimit is {limit}"))
    }

    /// The stopped pods may belong to any child job, so this assumes the worst.
    fn fails_child(self, job: &Job) -> bool {
        let Some(children) = &job.spec.rules.child_jobs else { return false };
        let mut failing = children.sets.iter().enumerate().filter(|(_, set)| self.0 > set.backoff_limit);
        failing.any(|(set, _)| {
            let Some(policy) = &children.on_failure else { return true };
            match policy.action(set, &FinishReason::backoff_limit().reason) {
                ChildFailureAction::FailAll => true,
                ChildFailureAction::Restart => job.children.counted_restarts >= policy.max_restarts,
                ChildFailureAction::RestartUncounted => false,
            }
        })
    }
}
