//! The parts of a stored Workload that the dispatcher reads in each pass.

use std::sync::Arc;

use muster_kubeapi::kinds::dispatch::{self, JOB_CREATED, STOP_REQUEST, Stage};
use muster_kubeapi::kinds::{parse_time, render};
use muster_model::{Key, Object, TimeMs};
use serde_json::Value;

use crate::conditions::stored_condition;

/// The reason of a Workload whose job was refused.
pub const JOB_REFUSED: &str = "JobRefused";
/// The reason by which Kueue 0.17 recognises an eviction that it has asked for.
pub const EVICTED_BY_MANAGER: &str = "DeactivatedDueToEvictedOnManagerCluster";

/// One revision of a Workload. Its templates are large, so it is parsed only when it changes.
pub struct Facts {
    pub workload: Arc<Object>,
    pub stage: Stage,
    pub queue: Option<String>,
    pub priority: i64,
    /// The WorkloadPriorityClass.
    pub class: Option<String>,
    pub expected_job: Option<Key>,
    /// The time at which it was admitted, or began to wait.
    pub since: TimeMs,
    /// The published reason why it waits.
    pub message: String,
    pub was_refused: bool,
    pub has_had_job: bool,
    /// The manager's message, if it has asked for a stop.
    pub stop_request: Option<String>,
    pub is_evicted_by_manager: bool,
}

impl Facts {
    pub fn of(workload: &Arc<Object>) -> Facts {
        let body = render::body(workload);
        let spec = &body["spec"];
        let condition = |name: &str| stored_condition(&body["status"], name);
        let admitted = condition(Stage::Admitted.word());
        let since = admitted["lastTransitionTime"].as_str().and_then(|time| parse_time(time).ok());
        Facts {
            workload: Arc::clone(workload),
            stage: Stage::of(&body["status"]),
            queue: text(&spec["queueName"]),
            priority: spec["priority"].as_i64().unwrap_or_default(),
            class: workload_class(spec),
            expected_job: dispatch::expected_job(workload),
            since: since.unwrap_or(workload.meta.created),
            message: text(&admitted["message"]).unwrap_or_default(),
            was_refused: admitted["reason"] == JOB_REFUSED,
            has_had_job: condition(JOB_CREATED)["status"] == "True",
            stop_request: text(&condition(STOP_REQUEST)["message"]),
            is_evicted_by_manager: condition(Stage::Evicted.word())["reason"] == EVICTED_BY_MANAGER,
        }
    }

    pub fn key(&self) -> &Key {
        &self.workload.key
    }
}

/// Returns the WorkloadPriorityClass in a Workload's spec. A pod's class is in its template instead.
pub fn workload_class(spec: &Value) -> Option<String> {
    let reference = &spec["priorityClassRef"];
    if reference["kind"] == "WorkloadPriorityClass" { text(&reference["name"]) } else { None }
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
