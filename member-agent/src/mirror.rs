//! Pod mirrors, which the hub shows to users.

use muster_backend as backend;
use muster_backend::ContainerStatus;
use muster_member_machine::{EndReason, PodState, PodView};
use muster_model::{DesiredAttempt, EndCause, Epoch, Layer, MemberName, TaintEffect, TimeMs, Toleration};
use muster_pod::{Container, Template};
use muster_proto::federation::{ContainerEnd, ContainerMirror, ContainerState, PodMirror, PodPhase};
use serde_json::{Value, json};

use crate::child_pod::ChildPod;

/// Pod details that users see but the machine does not need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PodDetail {
    /// Container statuses, init containers first. Empty if unknown.
    pub(crate) containers: Vec<ContainerStatus>,
    /// Restarts that count against the job's backoff limit.
    pub(crate) restarts: u32,
    /// Why the pod is waiting: a reason and a message.
    pub(crate) waits_for: Option<(String, String)>,
    /// The Node it is on, where the backend knows Nodes by name.
    pub(crate) node: Option<String>,
    /// Its IP address, if it has one.
    pub(crate) address: Option<String>,
    /// When its object on a cluster was created.
    pub(crate) created: Option<TimeMs>,
    /// Why the pod's move is blocked: a reason and a message.
    pub(crate) held_back: Option<(String, String)>,
}

impl PodDetail {
    pub(crate) fn failed_probe(&self) -> Option<&str> {
        self.waits_for
            .as_ref()
            .filter(|(reason, _)| reason == Layer::PROBE_FAILS)
            .map(|(_, result)| result.as_str())
    }

    /// Returns the layer, reason and message of a wait that will not resolve by itself.
    pub(crate) fn fault(&self) -> Option<(Layer, &str, &str)> {
        let of_container = || {
            self.containers.iter().find_map(|container| match &container.state {
                backend::ContainerState::Waiting { reason } => Some((reason.as_str(), "")),
                backend::ContainerState::Running { .. } | backend::ContainerState::Ended(_) => None,
            })
        };
        let own = self.waits_for.as_ref().map(|(reason, message)| (reason.as_str(), message.as_str()));
        let (reason, message) = own.or_else(of_container)?;
        Some((Layer::of_wait(reason)?, reason, message))
    }
}

/// The wait reason for a missing dataset.
pub(crate) const DATA_MISSING: &str = "WaitsForData";
/// The kubelet's word for a pod whose ConfigMaps and Secrets are not all there.
pub(crate) const CONFIG_ERROR: &str = "CreateContainerConfigError";

/// The name of the Node at a position in the member.
pub(crate) fn node_name(member: &MemberName, node: u32) -> String {
    format!("{member}-{node}")
}

/// Returns the cluster's own name for the Node at a position, if the backend has a cluster.
pub(crate) fn name_on_cluster(backend: &dyn backend::Backend, position: u32) -> Option<String> {
    backend.node_control()?.node_name(position)
}

/// Builds a pod's mirror. An empty `node` means that the pod is not bound yet.
pub(crate) fn mirror(view: &PodView<'_>, detail: &PodDetail, node: String) -> PodMirror {
    let end = view.pod.end();
    let waits_for = detail
        .waits_for
        .as_ref()
        .filter(|_| view.pod.state == PodState::Starting || detail.failed_probe().is_some());
    let says = waits_for.or(detail.held_back.as_ref());
    let started = match &view.pod.state {
        PodState::Running { since } => Some(*since),
        _ => end.and_then(|end| end.started),
    };
    PodMirror {
        job: view.attempt.job.clone(),
        job_uid: view.attempt.uid,
        epoch: Epoch(view.id.epoch.0),
        name: view.name(),
        index: view.pod.index,
        index_failures: view.pod.index_failures,
        phase: phase(&view.pod.state),
        ready: Some(view.pod.is_ready),
        container: container(view).unwrap_or_else(|| "main".to_owned()),
        node,
        address: detail.address.clone(),
        created: Some(detail.created.unwrap_or(view.pod.created.time())),
        started,
        finished: end.map(|end| end.finished),
        exit_code: end.and_then(|end| end.exit_code),
        signal: end.and_then(|end| end.signal),
        stated_cause: end.map(|end| end.cause),
        reason: match (end, says) {
            (Some(end), _) => end.reason.word().to_owned(),
            (None, Some((reason, _))) => reason.clone(),
            (None, None) => String::new(),
        },
        message: end
            .map(|end| end.message.to_string())
            .or(says.map(|(_, message)| message.clone()))
            .unwrap_or_default(),
        gpus: view.pod.gpus.iter().map(ToString::to_string).collect(),
        restarts: detail.containers.iter().map(|container| container.restarts).fold(0, u32::saturating_add),
        containers: containers(view, detail, waits_for),
        labels: ChildPod::of(view.attempt, view.pod.index, view.pod.generation)
            .map(|child| child.labels())
            .unwrap_or_default(),
    }
}

/// Returns the containers that the backend reports, or until then those of the template.
fn containers(
    view: &PodView<'_>,
    detail: &PodDetail,
    waits_for: Option<&(String, String)>,
) -> Vec<ContainerMirror> {
    if !detail.containers.is_empty() || view.pod.state != PodState::Starting {
        return detail.containers.iter().map(container_mirror).collect();
    }
    let Some(template) = template(view.attempt, view.pod.index) else { return Vec::new() };
    let template = Template::new(&template);
    let reason = waits_for.map_or("ContainerCreating", |(reason, _)| reason.as_str());
    let waiting = |name: &str, init| ContainerMirror {
        name: name.to_owned(),
        init,
        state: ContainerState::Waiting {
            reason: reason.to_owned(),
            message: waits_for.map(|(_, message)| message.clone()).unwrap_or_default(),
        },
        last: None,
        restarts: 0,
        ready: None,
        image_digest: None,
    };
    let inits = template.init_containers().filter_map(Container::name).map(|name| waiting(name, true));
    let mains = template.main_containers().filter_map(Container::name).map(|name| waiting(name, false));
    inits.chain(mains).collect()
}

fn container_mirror(status: &ContainerStatus) -> ContainerMirror {
    let state = match &status.state {
        backend::ContainerState::Waiting { reason } => {
            ContainerState::Waiting { reason: reason.clone(), message: String::new() }
        }
        backend::ContainerState::Running { since_ms } => ContainerState::Running { since: TimeMs(*since_ms) },
        backend::ContainerState::Ended(end) => ContainerState::Terminated(container_end(end)),
    };
    ContainerMirror {
        name: status.name.clone(),
        init: status.init,
        state,
        last: status.last.as_ref().map(container_end),
        restarts: status.restarts,
        ready: status.ready,
        image_digest: status.image_digest.clone(),
    }
}

fn container_end(end: &backend::ContainerEnd) -> ContainerEnd {
    ContainerEnd {
        started: end.started_at_ms.map(TimeMs),
        finished: TimeMs(end.finished_at_ms),
        exit_code: end.code,
        signal: end.signal,
        reason: if end.cause() == EndCause::OutOfMemory {
            EndCause::OutOfMemory.word().to_owned()
        } else {
            format!("{:?}", end.reason)
        },
        message: end.message.clone(),
    }
}

fn phase(state: &PodState) -> PodPhase {
    match state {
        PodState::Starting => PodPhase::Pending,
        PodState::Running { .. } => PodPhase::Running,
        PodState::Unknown { .. } => PodPhase::Unknown,
        PodState::Ended(end) if end.reason == EndReason::Completed => PodPhase::Succeeded,
        PodState::Ended(_) => PodPhase::Failed,
    }
}

/// The template of the pod of an index, from the inside of the job's document.
pub(crate) fn template(attempt: &DesiredAttempt, index: Option<u32>) -> Option<Value> {
    let mut document: Value = serde_json::from_str(&format!("{{{}}}", attempt.body)).ok()?;
    let mut template = document.pointer_mut(attempt.spec.template_of(index))?.take();
    for toleration in &attempt.spec.tolerations {
        tolerate(&mut template, toleration);
    }
    Some(template)
}

/// Adds a toleration unless the template has it. Those of the job's flavor are not in its document.
fn tolerate(template: &mut Value, Toleration { key, value, effect }: &Toleration) -> Option<()> {
    let list = template
        .get_mut("spec")?
        .as_object_mut()?
        .entry("tolerations")
        .or_insert(json!([]))
        .as_array_mut()?;
    let operator = if value.is_some() { "Equal" } else { "Exists" };
    let new = json!({"key": key.as_deref(), "operator": operator, "value": value.as_deref(), "effect": effect.map(TaintEffect::as_str)});
    let parts = |one: &Value| {
        (
            one["operator"] == "Exists",
            ["key", "value", "effect"].map(|field| one[field].as_str().unwrap_or_default().to_owned()),
        )
    };
    list.iter().all(|known| parts(known) != parts(&new)).then(|| list.push(new))
}

/// The name of the template's first container. The document is not kept over a restart of the agent.
fn container(view: &PodView<'_>) -> Option<String> {
    let template = template(view.attempt, view.pod.index)?;
    Template::new(&template).program().name().map(str::to_owned)
}
