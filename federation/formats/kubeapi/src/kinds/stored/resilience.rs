//! Reads a job's hang timeout, and the sizes of a gang that can start smaller.

use std::sync::Arc;

use muster_model::{DurationMs, GangSizes, JobSpec, Spec, annotation};
use serde_json::Value;

use crate::field::FieldError;
use crate::kinds::fields::at::At;
use crate::kinds::fields::scalar;

/// The agent's looks are too far apart for less.
const TIMEOUT_MIN: DurationMs = DurationMs::from_secs(5);

/// Adds the annotations to the spec of a job. `default` is the namespace's timeout at the job's creation.
pub(super) fn add_to(
    spec: &mut Spec,
    object: &Value,
    old: Option<&Value>,
    default: &Value,
) -> Result<(), Vec<FieldError>> {
    let Spec::Job(job) = spec else { return Ok(()) };
    let root = At::root(object, "");
    let [timeout, min] =
        [annotation::HANG_TIMEOUT, annotation::MIN_NODES].map(|key| root.metadata("annotations", key));
    // Older versions stored any text in these annotations, and such jobs must stay writable.
    let is_old = |key: &str| {
        old.is_some_and(|old| old["metadata"]["annotations"][key] == object["metadata"]["annotations"][key])
    };

    if timeout.is_set() {
        let mut errors = Vec::new();
        Arc::make_mut(job).rules.hang_timeout = hang_timeout(&timeout, &mut errors);
        if !errors.is_empty() && !is_old(annotation::HANG_TIMEOUT) {
            return Err(errors);
        }
    } else if !default.is_null() && is_gang_with_checkpoints(job) {
        Arc::make_mut(job).rules.hang_timeout = hang_timeout(&At::root(default, ""), &mut Vec::new());
    }

    if old.is_some() && !is_old(annotation::MIN_NODES) {
        return Err(vec![min.invalid("is immutable; create the job again")]);
    }
    match min.is_set().then(|| sizes(min.text(), job, old.is_some())) {
        Some(Ok(sizes)) => Arc::make_mut(job).rules.sizes = Some(sizes),
        Some(Err(rule)) if old.is_none() => return Err(vec![min.invalid(rule)]),
        Some(Err(_)) | None => {}
    }
    Ok(())
}

/// Reads a duration, or `off`.
pub(super) fn hang_timeout(at: &At<'_>, errors: &mut Vec<FieldError>) -> Option<DurationMs> {
    if at.text() == "off" {
        return None;
    }
    let timeout = scalar::positive_duration(at, &mut Vec::new()).filter(|timeout| *timeout >= TIMEOUT_MIN);
    if timeout.is_none() {
        errors.push(at.invalid("must be a duration of at least 5s, such as 10m, or off"));
    }
    timeout
}

fn is_gang_with_checkpoints(job: &JobSpec) -> bool {
    let is_gang = job.completion.gang().is_some_and(|pods| pods > 1) && !job.constraints.independent;
    is_gang
        && (job.has_checkpoint_folder() || job.inline_placement().is_some_and(|it| it.checkpoint.is_some()))
}

fn sizes(text: &str, job: &JobSpec, is_update: bool) -> Result<GangSizes, String> {
    if job.rules.child_jobs.is_some() {
        return Err("applies only to Jobs; a PyTorchJob has spec.elasticPolicy".to_owned());
    }
    let Some(max) = job.completion.gang().filter(|_| job.rules.gang_restart && !job.constraints.independent)
    else {
        return Err(
            "needs a gang that restarts as a whole; add the annotation muster.sh/gang-restart: \"true\""
                .to_owned(),
        );
    };
    // A job that is scaled below its minimum takes that size.
    let min = text.parse().ok().filter(|min| *min >= 1 && (*min <= max || is_update));
    let min: u32 = min.ok_or_else(|| format!("must be a number from 1 to {max}, the job's completions"))?;
    Ok(GangSizes { min: min.min(max), max })
}
