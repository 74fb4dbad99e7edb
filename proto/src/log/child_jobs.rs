//! Child jobs and their progress. The agent stream uses the same form.

use muster_model::{
    ChildFailureAction, ChildFailurePolicy, ChildFailureRule, ChildJobs, ChildProgress, ChildSet,
    ChildSuccess, PodLabel, PodNetwork, StartAfter,
};

use super::FieldError;
use super::durable::Durable;
use super::pb;

durable_enums! {
    ChildFailureAction { FailAll, Restart, RestartUncounted }
}

durable_structs! {
    ChildJobs => ChildJobs { sets: sets, on_failure: on_failure, success: success required, network: network }
    ChildSet => ChildSet {
        jobs: jobs,
        completion: completion required,
        backoff_limit: backoff_limit,
        active_deadline: active_deadline_ms,
        rules: rules,
        after: after,
        template: template,
        labels: labels,
    }
    StartAfter => StartAfter { set: set, complete: complete }
    PodLabel => PodLabel { name: name, value: value }
    ChildFailurePolicy => ChildFailurePolicy { max_restarts: max_restarts, rules: rules }
    ChildFailureRule => ChildFailureRule { action: action, reasons: reasons, sets: sets }
    ChildSuccess => ChildSuccess { any: any, sets: sets }
    PodNetwork => PodNetwork { subdomain: subdomain, publish_not_ready: publish_not_ready }
}

/// The default is omitted, so that jobs without child jobs encode as in older versions.
impl Durable for ChildProgress {
    type Form = Option<pb::ChildProgress>;

    fn form(&self) -> Option<pb::ChildProgress> {
        (*self != ChildProgress::default()).then(|| pb::ChildProgress {
            restarts: self.restarts,
            counted_restarts: self.counted_restarts,
            ready: self.ready.form(),
            active: self.active.form(),
        })
    }

    fn read(form: Option<pb::ChildProgress>) -> Result<ChildProgress, FieldError> {
        Ok(read_child_progress(form))
    }
}

/// Converts the progress of child jobs to its durable form.
pub(crate) fn child_progress_form(progress: &ChildProgress) -> Option<pb::ChildProgress> {
    progress.form()
}

/// Reads the progress of child jobs from its durable form.
pub(crate) fn read_child_progress(form: Option<pb::ChildProgress>) -> ChildProgress {
    let form = form.unwrap_or_default();
    ChildProgress {
        restarts: form.restarts,
        counted_restarts: form.counted_restarts,
        ready: form.ready.into(),
        active: form.active.into(),
    }
}
