//! Renders a member's status (conditions, capacity by model and shape, lease) and its row in `kubectl get clusters`.

use std::collections::BTreeMap;

use muster_model::{
    Availability, Cluster, ClusterStatus, GpuModel, MemberName, Nodes, Notice, Object, Readiness, TimeMs,
};
use serde_json::{Value, json};

use super::COLUMNS;
use crate::kinds::fields::json::{Fields, push_text};
use crate::kinds::stored::column::or_none;
use crate::kinds::stored::kind::Live;
use crate::kinds::stored::render::{Condition, condition, show_field};
use crate::kinds::stored::rows::Rows;

/// Appends the member's `status` field.
pub(super) fn show(object: &Object, live: &Live<'_>, out: &mut String) {
    let Some(Cluster { status, .. }) = object.cluster() else { return };
    let mut fields = Fields::open(show_field(out, "status"));
    let made = object.meta.created;
    let member = MemberName(std::sync::Arc::clone(&object.key.name));
    let silence = status.silence().map(|silence| silence.of_member(&member, None)).unwrap_or_default();
    let told = [
        Some(ready(status, made, &silence)),
        Some(joined(status, made)),
        drifts(status),
        fences(status),
        troubled(status),
    ];
    fields.list("conditions", told.iter().flatten(), |out, one| condition(out, one));
    fields.literal("observedGeneration", &object.meta.generation);
    let nodes = status.nodes_beside_others();
    fields.list("capacity", nodes.gpus(), |out, (model, total, free)| {
        capacity(out, &nodes, &model, total, free)
    });
    fields.filled("agentVersion", &status.agent_version);
    if let Some(lease) = live.lease.and_then(|of| of(&member)) {
        let mut inner = Fields::open(fields.name("lease"));
        inner.time("renewedAt", lease.renewed_at);
        inner.time("expiresAt", lease.expires_at);
        inner.close();
    }
    if status.joined_at.is_some() {
        fields.text("gpuSource", status.gpu_source.word());
    }
    if status.capabilities.is_set() {
        fields.list("capabilities", status.capabilities.iter(), |out, capability| {
            push_text(out, capability.word())
        });
    }
    if !status.file_support.volumes.is_empty() {
        let is_hidden = object.cluster().is_some_and(Cluster::hides_volumes);
        fields.list("volumes", &status.file_support.volumes, |out, offered| volume(out, offered, is_hidden));
    }
    if !status.drains.is_empty() {
        fields.list("drainedBy", &status.drains, |out, owner| push_text(out, owner));
    }
    if let Some(deadline) = status.drain_deadlines.first() {
        fields.time("drainDeadline", deadline);
    }
    if !status.notices.0.is_empty() {
        fields.list("notices", &status.notices.0, notice);
    }
    fields.close();
}

fn volume(out: &mut String, volume: &muster_model::Volume, is_hidden: bool) {
    let mut fields = Fields::open(out);
    fields.text("name", &volume.name);
    if !volume.path.is_empty() {
        fields.text("path", &volume.path);
    }
    fields.literal("readOnly", &volume.is_read_only);
    fields.literal("shared", &volume.is_shared);
    fields.list("namespaces", &volume.namespaces, |out, namespace| push_text(out, namespace));
    fields.literal("isolated", &is_hidden);
    fields.close();
}

fn notice(out: &mut String, notice: &Notice) {
    let mut fields = Fields::open(out);
    fields.literal("node", &notice.node);
    fields.text("cause", &notice.cause);
    fields.literal("final", &notice.is_final);
    if let Some(until) = notice.until {
        fields.time("until", until);
    }
    fields.close();
}

fn ready<'a>(status: &ClusterStatus, made: TimeMs, silence: &'a str) -> Condition<'a> {
    let told = |status, since, reason, message| Condition { kind: "Ready", status, since, reason, message };
    match status.ready {
        Readiness::Ready { since } => told("True", since, "LeaseHeld", "The agent renews its lease"),
        Readiness::Lapsed { since } => told("False", since, "LeaseLapsed", silence),
        Readiness::Unknown => {
            told("Unknown", made, "NeverConnected", "No agent has connected under this name")
        }
    }
}

fn joined(status: &ClusterStatus, made: TimeMs) -> Condition<'static> {
    let told = |status, since, reason, message| Condition { kind: "Joined", status, since, reason, message };
    match status.joined_at {
        Some(since) => told("True", since, "TokenAccepted", "An agent joined under this name"),
        None => told("False", made, "NotJoined", "Join it with the line that `muster cluster join` prints"),
    }
}

/// Returns the `ClockDrift` condition while the drift exceeds its bound.
fn drifts(status: &ClusterStatus) -> Option<Condition<'static>> {
    let since = status.clock_drift?.since;
    let message =
        "The clocks of member and hub drift apart; what runs there is not replaced because time passed";
    Some(Condition { kind: "ClockDrift", status: "True", since, reason: "BeyondBound", message })
}

/// Returns the `Fencing` condition if the member cannot fence and has reported why.
fn fences(status: &ClusterStatus) -> Option<Condition<'_>> {
    let (since, message) = (status.joined_at?, &*status.fence_refusal);
    let is_told = !status.can_fence && !message.is_empty();
    is_told.then_some(Condition { kind: "Fencing", status: "False", since, reason: "NotKept", message })
}

/// Returns the `ClusterReachable` condition while the agent reports a problem.
fn troubled(status: &ClusterStatus) -> Option<Condition<'_>> {
    let told = status.trouble.0.as_ref()?;
    let (since, message) = (told.since, &*told.message);
    Some(Condition { kind: "ClusterReachable", status: "False", since, reason: "NoAnswer", message })
}

fn capacity(out: &mut String, nodes: &Nodes, model: &GpuModel, total: u64, free: u64) {
    let mut fields = Fields::open(out);
    fields.text("model", model.as_str());
    fields.literal("total", &(total / 1000));
    fields.literal("free", &(free / 1000));
    fields.list("shapes", free_shapes(nodes, model), |out, (gpus, count)| {
        let mut inner = Fields::open(out);
        inner.literal("gpus", &gpus);
        inner.literal("nodes", &count);
        inner.close();
    });
    fields.close();
}

/// Counts the Nodes of a GPU model by their number of free GPUs, highest first.
fn free_shapes(nodes: &Nodes, model: &GpuModel) -> Vec<(u64, u32)> {
    let mut by_free = BTreeMap::<u64, u32>::new();
    for node in &nodes.free {
        let shape = nodes.shapes.get(usize::from(node.shape));
        if shape.and_then(|shape| shape.gpu_model.as_ref()) == Some(model) {
            *by_free.entry(node.free.gpu_milli / 1000).or_default() += 1;
        }
    }
    by_free.into_iter().rev().collect()
}

/// Returns the table row of a member.
pub(super) fn cells(object: &Object, rows: &mut Rows) -> Vec<Value> {
    let Some(Cluster { spec, status }) = object.cluster() else { return vec![Value::Null; COLUMNS.len()] };
    let gpus = status.nodes_beside_others().gpus();
    let (total, free) = gpus.iter().fold((0, 0), |(t, f), (_, total, free)| (t + total, f + free));
    let models: Vec<_> =
        gpus.iter().map(|(model, total, free)| format!("{model} {}", used_of_all(*total, *free))).collect();
    let taints: Vec<_> = spec.taints.iter().map(ToString::to_string).collect();
    vec![
        json!(&*object.key.name),
        json!(spec.location.to_string()),
        json!(spec.price_class.word()),
        json!(used_of_all(total, free)),
        json!(status_cell(object, status)),
        rows.age(object),
        or_none(&models.join(",")),
        json!(status.nodes.free.len().to_string()),
        json!(spec.backend.word()),
        or_none(&status.agent_version),
        json!(if status.can_fence { "yes" } else { "no" }),
        or_none(&taints.join(",")),
    ]
}

/// Formats milli-GPUs as whole GPUs in use, of all: `6/24`.
fn used_of_all(total: u64, free: u64) -> String {
    format!("{}/{}", total.saturating_sub(free) / 1000, total / 1000)
}

fn status_cell(object: &Object, status: &ClusterStatus) -> String {
    let mut text = Availability::of(object).unwrap_or_default().words();
    if status.clock_drift.is_some() {
        text.push_str(",ClockDrift");
    }
    text
}
