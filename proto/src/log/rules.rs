//! The rules of a job and its failures by index. The agent stream carries them in the same form.

use muster_model::{
    ApartRule, Chain, CheckpointLayout, ConditionPattern, Delegation, Dependency, DependencyStage, ExitCodes,
    FailureAction, FailurePattern, FailureRule, GangSizes, IndexFailures, InputFiles, JobInput, JobRules,
    SeriesJob, Serving, SpreadRule, SuccessRule, Until, WrittenStatus,
};

use super::FieldError;
use super::durable::{Durable, value};
use super::pb::{self, failure_rule};

durable_enums! {
    FailureAction { Count, FailIndex, FailJob, Ignore }
    CheckpointLayout { Shared, PerIndex, FirstIndexShared }
    Until { Success, End, Failure }
    DependencyStage { Open, Gathering, Met }
}

durable_structs! {
    ExitCodes => ExitCodes { container: container, negated: negated, values: values }
    WrittenStatus => WrittenStatus { text: text, is_finished: is_finished, failure: failure }
    ConditionPattern => ConditionPattern { kind: kind, status: status }
    Serving => Serving { deployment: deployment, spot: spot, apart: apart added, links_ports: links_ports added, spread: spread added }
    SpreadRule => SpreadRule { apart: apart required, is_required: is_required, min_domains: min_domains }
    ApartRule => ApartRule { topology_key: topology_key, max_skew: max_skew, group: group }
    Delegation => Delegation { user: user, groups: groups, source: source, ends: ends_ms, depth: depth }
    GangSizes => GangSizes { min: min, max: max }
    SuccessRule => SuccessRule { indexes: indexes, count: count }
    Chain => Chain {
        after: after,
        inputs: inputs,
        output_bytes: output_bytes,
        readers: readers,
        series: series added,
        last_retry: last_retry added,
    }
    SeriesJob => SeriesJob { job: job required, uid: uid, indexes: indexes }
    Dependency => Dependency {
        job: job required,
        uid: uid,
        until: until,
        input: input,
        stage: stage,
        path: path added,
        series: series added,
    }
    JobInput => JobInput { name: name, data: data required, files: files }
    InputFiles => InputFiles { tree: tree, bytes: bytes }
}

impl Durable for FailureRule {
    type Form = pb::FailureRule;

    fn form(&self) -> pb::FailureRule {
        let pattern = match &self.pattern {
            FailurePattern::ExitCodes(codes) => failure_rule::Pattern::ExitCodes(codes.form()),
            FailurePattern::PodConditions(patterns) => {
                failure_rule::Pattern::PodConditions(failure_rule::PodConditions {
                    patterns: patterns.form(),
                })
            }
        };
        pb::FailureRule { action: self.action.form(), pattern: Some(pattern) }
    }

    fn read(form: pb::FailureRule) -> Result<FailureRule, FieldError> {
        let pattern = match form.pattern.ok_or_else(|| FieldError::missing("pattern"))? {
            failure_rule::Pattern::ExitCodes(codes) => FailurePattern::ExitCodes(value("exit_codes", codes)?),
            failure_rule::Pattern::PodConditions(conditions) => {
                FailurePattern::PodConditions(value("pod_conditions.patterns", conditions.patterns)?)
            }
        };
        Ok(FailureRule { action: value("action", form.action)?, pattern })
    }
}

/// The default is omitted, so that jobs without rules encode as in older versions.
impl Durable for JobRules {
    type Form = Option<pb::JobRules>;

    fn form(&self) -> Option<pb::JobRules> {
        (*self != JobRules::default()).then(|| pb::JobRules {
            backoff_limit_per_index: self.backoff_limit_per_index,
            max_failed_indexes: self.max_failed_indexes,
            on_failure: self.on_failure.form(),
            on_success: self.on_success.form(),
            gang_restart: self.gang_restart,
            containers: self.containers.form(),
            child_jobs: self.child_jobs.form(),
            managed_by: self.managed_by.form(),
            written: self.written.form(),
            share_of: self.share_of.form(),
            checkpoint_layout: self.checkpoint_layout.form(),
            checkpoint_has_kind: self.checkpoint_has_kind,
            files: self.files.form(),
            serving: self.serving.form(),
            models: self.models.form(),
            hang_timeout_ms: self.hang_timeout.form(),
            sizes: self.sizes.form(),
            chain: self.chain.form(),
            delegation: self.delegation.form(),
        })
    }

    fn read(form: Option<pb::JobRules>) -> Result<JobRules, FieldError> {
        let Some(form) = form else { return Ok(JobRules::default()) };
        Ok(JobRules {
            backoff_limit_per_index: form.backoff_limit_per_index,
            max_failed_indexes: form.max_failed_indexes,
            on_failure: value("on_failure", form.on_failure)?,
            on_success: value("on_success", form.on_success)?,
            gang_restart: form.gang_restart,
            containers: value("containers", form.containers)?,
            child_jobs: value("child_jobs", form.child_jobs)?,
            managed_by: value("managed_by", form.managed_by)?,
            written: value("written", form.written)?,
            share_of: value("share_of", form.share_of)?,
            checkpoint_layout: value("checkpoint_layout", form.checkpoint_layout)?,
            checkpoint_has_kind: form.checkpoint_has_kind,
            files: value("files", form.files)?,
            serving: value("serving", form.serving)?,
            models: value("models", form.models)?,
            hang_timeout: value("hang_timeout_ms", form.hang_timeout_ms)?,
            sizes: value("sizes", form.sizes)?,
            chain: value("chain", form.chain)?,
            delegation: value("delegation", form.delegation)?,
        })
    }
}

/// The default is omitted, so that jobs without index failures encode as in older versions.
impl Durable for IndexFailures {
    type Form = Option<pb::IndexFailures>;

    fn form(&self) -> Option<pb::IndexFailures> {
        (*self != IndexFailures::default())
            .then(|| pb::IndexFailures { failed: self.failed.form(), counts: self.counts.form() })
    }

    fn read(form: Option<pb::IndexFailures>) -> Result<IndexFailures, FieldError> {
        let form = form.unwrap_or_default();
        Ok(IndexFailures { failed: form.failed.into(), counts: form.counts.into() })
    }
}

/// Converts a job's rules to their durable form.
pub(crate) fn rules_form(rules: &JobRules) -> Option<pb::JobRules> {
    rules.form()
}

/// Reads a job's rules from a form that may come from another version.
pub(crate) fn read_rules(form: Option<pb::JobRules>) -> Result<JobRules, FieldError> {
    JobRules::read(form)
}

/// Converts per-index failures to their durable form.
pub(crate) fn index_failures_form(failures: &IndexFailures) -> Option<pb::IndexFailures> {
    failures.form()
}

/// Reads per-index failures from their durable form.
pub(crate) fn read_index_failures(form: Option<pb::IndexFailures>) -> IndexFailures {
    form.map(|form| IndexFailures { failed: form.failed.into(), counts: form.counts.into() })
        .unwrap_or_default()
}
