//! Writes the status of a stored Workload. Its spec never changes, because a manager deletes a Workload that differs from
//! its own.

use muster_kubeapi::kinds::dispatch::{JOB_CREATED, STOP_REQUEST, Stage};
use muster_kubeapi::kinds::render;
use muster_model::{Command, Finish, Object, TimeMs, marker};
use serde_json::{Value, json};

use super::facts::JOB_REFUSED;
use crate::conditions::Condition;
use crate::writes::{document_with_status, record};

/// Kueue's limit. A manager copies a message to its own Workload.
const MESSAGE_MAX_BYTES: usize = 32_768;

/// Says why a Workload is not admitted.
pub fn pending(workload: &Object, message: &str, now: TimeMs) -> Command {
    let mut status = stored(workload);
    set_admitted(&mut status, false, Stage::Pending.word(), message, now);
    write(workload, status)
}

/// Admits a Workload to a queue.
pub fn admit(workload: &Object, queue: &str, message: &str, now: TimeMs) -> Command {
    let mut body = render::body(workload);
    let sets = body["spec"]["podSets"].as_array().into_iter().flatten();
    let assignments: Value = sets.map(assignment).collect();
    let mut status = body["status"].take();
    set_admitted(&mut status, true, Stage::Admitted.word(), message, now);
    status["admission"] = json!({"clusterQueue": queue, "podSetAssignments": assignments});
    write(workload, status)
}

/// A manager with topology-aware flavors starts its own copy of a job only when each pod set has a topology at the worker.
/// It reads none of the values.
fn assignment(set: &Value) -> Value {
    let count = &set["count"];
    let slice = json!({"domainCount": 1, "valuesPerLevel": [{"universal": "fleet"}], "podCounts": {"universal": count}});
    json!({"name": set["name"], "count": count, "topologyAssignment": {"levels": [marker::HUB], "slices": [slice]}})
}

/// Takes an admission back after the hub has refused the job, so that the manager asks its other workers again.
pub fn withdraw(workload: &Object, refusal: &str, now: TimeMs) -> Command {
    let mut status = json!({});
    set_admitted(&mut status, false, JOB_REFUSED, &format!("the hub has refused its job: {refusal}"), now);
    write(workload, status)
}

pub fn note_job(workload: &Object, job: &Object, now: TimeMs) -> Command {
    let (_, kind) = job.key.work().unwrap_or_default();
    let message = format!("Its job is {kind} {}", job.key.name);
    add(workload, &Condition { name: JOB_CREATED, holds: true, reason: JOB_CREATED, message: &message }, now)
}

/// Gives a job back. `Admitted` stays true, because a manager acts on an eviction only after it has seen the admission.
pub fn evict(workload: &Object, reason: &str, message: &str, now: TimeMs) -> Command {
    add(workload, &Condition { name: Stage::Evicted.word(), holds: true, reason, message }, now)
}

pub fn finish(workload: &Object, end: &Finish, now: TimeMs) -> Command {
    let (reason, message) = match &end.failure {
        Some(failure) => ("Failed", &*failure.message),
        None => ("Succeeded", "The job has completed"),
    };
    add(workload, &Condition { name: Stage::Finished.word(), holds: true, reason, message }, now)
}

/// Returns a rendered Workload with the stop request of the status that a manager has `sent`. `None` if that has none.
pub fn with_stop_request(shown: &Value, sent: &Value, now: TimeMs) -> Option<Value> {
    let request = crate::conditions::stored_condition(sent, STOP_REQUEST);
    if request["status"] != "True" {
        return None;
    }
    let text = |field: &str| request[field].as_str().unwrap_or_default();
    let condition =
        Condition { name: STOP_REQUEST, holds: true, reason: text("reason"), message: text("message") };
    let mut workload = shown.clone();
    set(&mut workload["status"], &condition, now);
    Some(workload)
}

fn set_admitted(status: &mut Value, holds: bool, reason: &str, message: &str, now: TimeMs) {
    for name in ["QuotaReserved", Stage::Admitted.word()] {
        set(status, &Condition { name, holds, reason, message }, now);
    }
}

fn add(workload: &Object, condition: &Condition<'_>, now: TimeMs) -> Command {
    let mut status = stored(workload);
    set(&mut status, condition, now);
    write(workload, status)
}

fn set(status: &mut Value, condition: &Condition<'_>, now: TimeMs) {
    let length = condition.message.floor_char_boundary(MESSAGE_MAX_BYTES);
    let new = Condition { message: &condition.message[..length], ..*condition }.after(status, now);
    let mut conditions = status["conditions"].as_array().cloned().unwrap_or_default();
    match conditions.iter_mut().find(|old| old["type"] == condition.name) {
        Some(old) => *old = new,
        None => conditions.push(new),
    }
    status["conditions"] = conditions.into();
}

fn stored(workload: &Object) -> Value {
    render::body(workload)["status"].take()
}

fn write(workload: &Object, status: Value) -> Command {
    record(workload, document_with_status(workload, status))
}
