//! Rules for the effect of a pod's end on its job: `podFailurePolicy`, `successPolicy` and per-index limits.
//!
//! Source: the Kubernetes API of `batch/v1 Job` (KEP-3329 pod failure policy, KEP-3850 backoff limit per index, KEP-3998
//! success policy). Rules are looked at in order, and the first that matches decides.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{ChildJobs, DurationMs, IndexSet, RuleScope, StopCause, Uid, WrittenStatus};

/// The condition of a pod that was ended from outside: evicted, fenced, or lost with its machine.
pub const DISRUPTION: &str = "DisruptionTarget";

/// The rules of a job. By default none: each failure counts towards the backoff limit, and all completions are needed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobRules {
    /// Failures after which an index is failed; the job goes on with the others.
    pub backoff_limit_per_index: Option<u32>,
    /// Failed indexes after which the job fails at once.
    pub max_failed_indexes: Option<u32>,
    /// The pod failure policy.
    pub on_failure: Vec<FailureRule>,
    /// The success policy.
    pub on_success: Vec<SuccessRule>,
    /// Whether all pods restart when one fails.
    pub gang_restart: bool,
    /// Names of the template's containers, init containers included; empty without `on_failure`.
    pub containers: Vec<Arc<str>>,
    /// The child jobs that it is made of, as a JobSet is.
    pub child_jobs: Option<Arc<ChildJobs>>,
    /// The controller that runs it instead of the hub, which leaves it alone.
    pub managed_by: Option<Arc<str>>,
    /// The status that this controller wrote.
    pub written: Option<Arc<WrittenStatus>>,
    /// In the spec of a share: the uid of its job.
    pub share_of: Option<Uid>,
    /// The layout that the job had when a change would have altered it. Apply sets it.
    pub checkpoint_layout: Option<CheckpointLayout>,
    /// Whether the job's checkpoint folder names its kind, because another kind had the usual one. Apply sets it.
    pub checkpoint_has_kind: bool,
    /// The working folder and the outputs of its pods.
    pub files: Option<Arc<crate::JobFiles>>,
    /// Set if the job is a replica of a Deployment.
    pub serving: Option<Arc<crate::Serving>>,
    /// The models that its pods read.
    pub models: Vec<crate::ModelUse>,
    /// The time without progress after which an attempt is hung.
    pub hang_timeout: Option<DurationMs>,
    /// Set if the job is a gang that can start smaller.
    pub sizes: Option<crate::GangSizes>,
    /// The job's links to other jobs.
    pub chain: Option<Arc<crate::Chain>>,
    /// Set if its pods may call the hub. No update changes it.
    pub delegation: Option<Arc<crate::Delegation>>,
}

/// Skips newer fields when unset, so that state digests of older versions stay valid.
impl Hash for JobRules {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let JobRules {
            backoff_limit_per_index,
            max_failed_indexes,
            on_failure,
            on_success,
            gang_restart,
            containers,
            child_jobs,
            managed_by,
            written,
            share_of,
            checkpoint_layout,
            checkpoint_has_kind,
            files,
            serving,
            models,
            hang_timeout,
            sizes,
            chain,
            delegation,
        } = self;
        (backoff_limit_per_index, max_failed_indexes, on_failure, on_success).hash(state);
        (gang_restart, containers).hash(state);
        if child_jobs.is_some() || managed_by.is_some() {
            (child_jobs, managed_by).hash(state);
        }
        if let Some(written) = written {
            written.hash(state);
        }
        if let Some(job) = share_of {
            job.hash(state);
        }
        if checkpoint_layout.is_some() || *checkpoint_has_kind {
            (checkpoint_layout, checkpoint_has_kind).hash(state);
        }
        if let Some(files) = files {
            files.hash(state);
        }
        if let Some(serving) = serving {
            serving.hash(state);
        }
        models.iter().for_each(|model| model.hash(state));
        if hang_timeout.is_some() || sizes.is_some() {
            (hang_timeout, sizes).hash(state);
        }
        if let Some(chain) = chain {
            chain.hash(state);
        }
        if let Some(delegation) = delegation {
            delegation.hash(state);
        }
    }
}

/// The way in which a job's pods share checkpoint folders. Add new variants last: the state digest depends on their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CheckpointLayout {
    /// All pods use the job's folder.
    Shared,
    /// Each index has a folder of its own.
    PerIndex,
    /// The job had one index, which keeps the job's folder. Those that were added have their own.
    FirstIndexShared,
}

/// One rule for failed pods.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FailureRule {
    /// The action to take on a match.
    pub action: FailureAction,
    /// The failures to match.
    pub pattern: FailurePattern,
}

/// The action taken when a pod fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FailureAction {
    /// The failure counts towards the backoff limit, as it does without rules.
    Count,
    /// The pod's index fails, regardless of its backoff limit.
    FailIndex,
    /// The job fails.
    FailJob,
    /// The failure is not counted, and the pod is replaced.
    Ignore,
}

/// Selects the failed pods that a rule applies to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum FailurePattern {
    /// Matches pods by a container's exit code.
    ExitCodes(ExitCodes),
    /// Matches pods with one of these conditions.
    PodConditions(Vec<ConditionPattern>),
}

/// Matches container exit codes. Exit code 0 never matches.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ExitCodes {
    /// Restricts the match to this container.
    pub container: Option<Arc<str>>,
    /// Whether to match the codes that are not listed (`NotIn`).
    pub negated: bool,
    /// The listed exit codes.
    pub values: Vec<i32>,
}

/// A condition of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ConditionPattern {
    /// The condition's type.
    pub kind: Arc<str>,
    /// `True`, `False` or `Unknown`.
    pub status: Arc<str>,
}

/// A rule that lets a job succeed with a subset of its completions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SuccessRule {
    /// Indexes that count, as `0-3,7`; absent: all.
    pub indexes: Option<Arc<str>>,
    /// The required number of those indexes; all if absent.
    pub count: Option<u32>,
}

/// A failed pod as rules see it.
#[derive(Clone, Copy, Debug)]
pub struct PodFailure<'a> {
    /// The known container exits, in template order.
    pub exits: &'a [ContainerExit],
    /// Whether it was ended from outside.
    pub disrupted: bool,
}

/// A container that exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerExit {
    /// The container's name; absent if the member does not distinguish containers.
    pub container: Option<Arc<str>>,
    /// The exit code.
    pub code: i32,
}

/// The rule that decides on a failed pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleMatch {
    /// The rule's action.
    pub action: FailureAction,
    /// Position of the rule.
    pub rule: usize,
    /// The matched container exit or condition, for messages.
    pub matched: Matched,
}

/// The part of a pod failure that a rule matched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Matched {
    /// A container's exit code.
    Exit {
        /// The container's name.
        container: Arc<str>,
        /// The exit code.
        code: i32,
    },
    /// A pod condition's type.
    Condition(Arc<str>),
}

impl JobRules {
    /// The rule that decides on a failed pod, if any does.
    pub fn failure(&self, failure: &PodFailure<'_>) -> Option<RuleMatch> {
        self.on_failure.iter().enumerate().find_map(|(rule, candidate)| {
            let matched = match &candidate.pattern {
                FailurePattern::ExitCodes(codes) => {
                    failure.exits.iter().find_map(|exit| self.exit(codes, exit))?
                }
                FailurePattern::PodConditions(patterns) => condition(patterns, failure)?,
            };
            Some(RuleMatch { action: candidate.action, rule, matched })
        })
    }

    /// The rule that decides on a pod that was stopped for `cause`, if any does.
    pub fn stop(&self, cause: StopCause, exits: &[ContainerExit]) -> Option<RuleMatch> {
        match cause.effects().rules {
            RuleScope::None => None,
            RuleScope::Conditions => self.failure(&PodFailure { exits: &[], disrupted: true }),
            RuleScope::All => self.failure(&PodFailure { exits, disrupted: true }),
        }
    }

    /// Returns the rule that matches a fenced or lost attempt about whose pods nothing else is known.
    pub fn disruption(&self) -> Option<RuleMatch> {
        self.stop(StopCause::Fenced, &[])
    }

    /// The position of the first rule that is met by these completed indexes. `completions` is how many indexes there are.
    pub fn success(&self, completed: &IndexSet, completions: u32) -> Option<usize> {
        let met = |rule: &SuccessRule| match (&rule.indexes, rule.count) {
            (Some(indexes), count) => {
                let asked = IndexSet::parse(indexes, completions);
                let there = asked.common(completed);
                !asked.is_empty() && there >= count.unwrap_or(asked.len()).min(asked.len())
            }
            (None, Some(count)) => completed.len() >= count,
            (None, None) => false,
        };
        if completed.is_empty() {
            return None;
        }
        self.on_success.iter().position(met)
    }

    fn exit(&self, codes: &ExitCodes, exit: &ContainerExit) -> Option<Matched> {
        let only = || match self.containers.as_slice() {
            [only] => Some(only),
            _ => None,
        };
        let name = exit.container.as_ref().or_else(only);
        let is_meant = codes.container.as_ref().is_none_or(|wanted| name == Some(wanted));
        (exit.code != 0 && is_meant && codes.values.contains(&exit.code) != codes.negated).then(|| {
            let container = name.cloned().unwrap_or_else(|| "unknown".into());
            Matched::Exit { container, code: exit.code }
        })
    }
}

fn condition(patterns: &[ConditionPattern], failure: &PodFailure<'_>) -> Option<Matched> {
    let holds = |pattern: &&ConditionPattern| {
        failure.disrupted && &*pattern.kind == DISRUPTION && &*pattern.status == "True"
    };
    patterns.iter().find(holds).map(|pattern| Matched::Condition(Arc::clone(&pattern.kind)))
}

impl RuleMatch {
    /// The sentence that the real job controller writes for a job that a rule failed.
    pub fn message(&self, pod: &str) -> String {
        let (action, rule) = (self.action.word(), self.rule);
        match &self.matched {
            Matched::Exit { container, code } => format!(
                "Container {container} for pod {pod} failed with exit code {code} matching {action} rule at index {rule}"
            ),
            Matched::Condition(kind) => {
                format!("Pod {pod} has condition {kind} matching {action} rule at index {rule}")
            }
        }
    }
}

/// When a job is complete, by the rules of `batch/v1 Job`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Completion {
    /// Pods at a time.
    pub parallelism: u32,
    /// Successes needed; absent: any success completes the job (a work queue).
    pub completions: Option<u32>,
    /// Whether each completion has an index of its own.
    pub indexed: bool,
}

impl Completion {
    /// How many pods run together as a gang, each with a rank of its own: those of an Indexed job that starts all at once.
    pub fn gang(&self) -> Option<u32> {
        self.completions.filter(|all| self.indexed && *all == self.parallelism && *all > 0)
    }
}

/// Returns Kubernetes' delay after `failures` consecutive pod failures: 10 s, doubling up to 6 minutes.
pub fn backoff(failures: u32) -> DurationMs {
    DurationMs::from_secs((10 << failures.saturating_sub(1).min(6)).min(360))
}

#[cfg(test)]
#[path = "job_rules_tests.rs"]
mod tests;
