//! The time for which the hub keeps a finished job of a MultiKueue manager.

use std::sync::Arc;

use muster_model::{DurationMs, Spec, annotation};
use serde_json::Value;

/// The time for which a job stays after its manager has deleted it, unless the job names one.
const KEPT_FOR: DurationMs = DurationMs::from_secs(24 * 3_600);

/// Holds a job's TTL back until the manager has deleted it. The manager would otherwise miss the result.
pub(super) fn add_to(spec: &mut Spec, job: &Value) {
    let Spec::Job(spec) = spec else { return };
    let metadata = &job["metadata"];
    // The value is the job's uid, because a copy of the job has the same annotations.
    if metadata["annotations"].get(annotation::LEFT_BY_MANAGER) == Some(&metadata["uid"]) {
        Arc::make_mut(spec).ttl_after_finished.get_or_insert(KEPT_FOR);
    } else if metadata["ownerReferences"][0]["kind"] == "Workload" {
        Arc::make_mut(spec).ttl_after_finished = None;
    }
}
