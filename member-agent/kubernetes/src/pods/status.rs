//! Derives a pod's state from its Pod object. Pure.
//!
//! | object | state |
//! |---|---|
//! | never bound to a Node, not being deleted | pending |
//! | never bound, being deleted or failed | ended, nothing ran: the API server binds no Pod that is being deleted |
//! | bound, no container has started | pending |
//! | a container has started, the kubelet has not reported the end | running, deletion or not |
//! | `Succeeded` or `Failed`, no container runs | ended |
//! | `Failed` while containers run: its Node is gone and no end was reported | unknown, until `orphans` declares it ended |

use std::time::Duration;

use k8s_openapi::api::core::v1::{
    ContainerState as KubeState, ContainerStateTerminated, ContainerStatus as KubeStatus, Pod, PodCondition,
    PodStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use muster_backend::{
    ContainerEnd, ContainerState, ContainerStatus, ExitReason, ExitRecord, PodId, PodIdentity, PodState,
};
use muster_model::{EndCause, annotation, label, marker, mutant};
use serde::{Deserialize, Serialize};

use super::ownership::Ownership;
use crate::fence::FenceEnd;
use crate::fencing::{CONTAINER, INSTALLER};
use crate::files::Helpers;
use crate::nodes::requests;
use crate::objects::documents::ObjectName;

/// Why a Pod with gates is not scheduled, in the words of the API server.
const GATED: &str = "SchedulingGated";
/// The condition of a Pod that was ended from outside.
const DISRUPTION: &str = "DisruptionTarget";
/// The condition that Kueue sets before it deletes a Pod.
const TERMINATION: &str = "TerminationTarget";
/// Kubernetes' default termination grace period.
pub(crate) const DEFAULT_GRACE_SECONDS: u32 = 30;

/// One of our Pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) id: PodId,
    pub(crate) identity: PodIdentity,
    pub(crate) uid: String,
    /// The object's version; versions of one object grow.
    pub(crate) version: u64,
    /// The Node that the Pod is bound to.
    pub(crate) node: Option<String>,
    pub(crate) address: Option<String>,
    pub(crate) state: PodState,
    /// The `Ready` condition, once set.
    pub(crate) ready: Option<bool>,
    /// When the object was created, in Unix milliseconds.
    pub(crate) created_ms: Option<u64>,
    pub(crate) containers: Vec<ContainerStatus>,
    /// Restarts in place that count against the job's limit.
    pub(crate) restarts: u32,
    /// Whether our gate is still on it.
    pub(crate) is_gated: bool,
    /// Whether our finalizer is still on it.
    pub(crate) has_finalizer: bool,
    pub(crate) ownership: Ownership,
    /// The longest time that the kubelet lets the Pod live after a deletion.
    pub(crate) grace: Duration,
    /// The Pod's deletion, if anyone requested it.
    pub(crate) deletion: Option<Deletion>,
    /// The agent's stop request, if any.
    pub(crate) stop: Option<StopMark>,
    /// The supporting objects that the Pod references.
    pub(crate) documents: Vec<ObjectName>,
    /// The device resources that the Pod requests.
    pub(crate) devices: Vec<String>,
    pub(crate) helpers: Helpers,
}

/// A Pod's deletion, which its kubelet carries out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deletion {
    /// When it was asked for, to the second, in Unix milliseconds.
    pub(crate) asked_ms: u64,
    /// The longest time that the kubelet lets the pod live after it sees the deletion.
    pub(crate) grace: Duration,
}

/// The annotation about the end that the agent asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StopMark {
    /// Becomes the reason on record.
    pub(crate) reason: ExitReason,
    /// The time of the request, in Unix milliseconds.
    pub(crate) at_ms: u64,
}

/// Reads a Pod; none if it is not one of ours.
pub(crate) fn seen(pod: &Pod) -> Option<Seen> {
    let meta = &pod.metadata;
    let annotation = |name: &str| meta.annotations.as_ref()?.get(name);
    let id = PodId::parse(meta.labels.as_ref()?.get(label::POD)?)?;
    let identity = serde_json::from_str(annotation(annotation::IDENTITY)?).ok()?;
    let stop = annotation(annotation::STOP).and_then(|text| serde_json::from_str(text).ok());
    let documents = annotation(annotation::DOCUMENTS)
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default();
    let spec = pod.spec.as_ref()?;
    let mut status = pod.status.clone().unwrap_or_default();
    let helpers = Helpers::of(spec, &status);
    helpers.correct(spec, &mut status);
    let restarts_count = spec.restart_policy.as_deref() == Some("OnFailure");
    let is_fenced = annotation(annotation::FENCE).is_some();
    let is_theirs = |container: &ContainerStatus| {
        let is_sidecar = is_fenced && [CONTAINER, INSTALLER].contains(&container.name.as_str());
        !is_sidecar && !helpers.includes(&container.name)
    };
    let failed_loads = helpers.loader.as_ref().map_or(0, |loader| loader.restarts);
    let inits = spec.init_containers.iter().flatten();
    let sidecars = inits.filter(|init| init.restart_policy.as_deref() == Some("Always"));
    let facts = Facts {
        sidecars: sidecars.map(|sidecar| sidecar.name.clone()).collect(),
        node: spec.node_name.clone(),
        gates: spec.scheduling_gates.iter().flatten().map(|gate| gate.name.clone()).collect(),
        deletion_asked_ms: meta.deletion_timestamp.as_ref().map(|at| {
            let grace = meta.deletion_grace_period_seconds.unwrap_or(0);
            millis(at).saturating_sub(u64::try_from(grace).unwrap_or(0) * 1000)
        }),
        stop,
        is_fenced,
        is_loading: helpers.is_loading(),
        fence: sidecar(&status).filter(|_| is_fenced).and_then(fence_end),
        containers: containers(pod, &status).into_iter().filter(is_theirs).collect(),
        status,
    };
    Some(Seen {
        id,
        identity,
        uid: meta.uid.clone()?,
        version: meta.resource_version.as_ref()?.parse().ok()?,
        address: facts.status.pod_ip.clone(),
        state: facts.state(),
        ready: ready(&facts.status),
        created_ms: meta.creation_timestamp.as_ref().map(millis),
        restarts: match restarts_count {
            true => facts.containers.iter().map(|container| container.restarts).sum::<u32>() + failed_loads,
            false => 0,
        },
        is_gated: facts.is_gated(),
        has_finalizer: meta.finalizers.iter().flatten().any(|name| name == marker::ATTEMPT_FINALIZER),
        ownership: Ownership::of(pod),
        grace: grace(pod),
        deletion: facts.deletion_asked_ms.map(|asked_ms| Deletion { asked_ms, grace: grace(pod) }),
        stop,
        documents,
        devices: requests::of_pod(pod).devices.into_keys().collect(),
        helpers,
        node: facts.node,
        containers: facts.containers,
    })
}

/// Returns the effective grace period. Even after a forced deletion, the kubelet uses the Pod's own.
fn grace(pod: &Pod) -> Duration {
    let own = pod.spec.as_ref().and_then(|spec| spec.termination_grace_period_seconds);
    let asked = pod.metadata.deletion_grace_period_seconds.unwrap_or(0);
    let seconds = own.unwrap_or(DEFAULT_GRACE_SECONDS.into()).max(asked);
    Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
}

/// Returns the Pod's `Ready` condition, once the kubelet has set it.
fn ready(status: &PodStatus) -> Option<bool> {
    let mut conditions = status.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == "Ready").map(|condition| condition.status == "True")
}

struct Facts {
    /// Names of the init containers that run beside the program.
    sidecars: Vec<String>,
    node: Option<String>,
    /// Scheduling gates: ours and those of the cluster's own queues.
    gates: Vec<String>,
    /// When the deletion was asked for, to the second.
    deletion_asked_ms: Option<u64>,
    stop: Option<StopMark>,
    is_fenced: bool,
    /// Whether the Pod waits for its working folder or datasets.
    is_loading: bool,
    /// The fence sidecar's termination message.
    fence: Option<FenceEnd>,
    /// Container statuses, excluding the fence sidecar and the helpers for files.
    containers: Vec<ContainerStatus>,
    status: PodStatus,
}

impl Facts {
    fn state(&self) -> PodState {
        let phase = self.status.phase.as_deref().unwrap_or("Pending");
        let is_over = phase == "Succeeded" || phase == "Failed";
        if self.node.is_none() {
            let will_not_run = is_over || self.deletion_asked_ms.is_some();
            return if will_not_run { self.not_started() } else { self.unbound() };
        }
        let runs = |container: &ContainerStatus| matches!(container.state, ContainerState::Running { .. });
        if self.deletion_asked_ms.is_some() && mutant!(deleted_pod_is_dead) {
            return PodState::Ended(self.end(phase));
        }
        let collected = self.condition(DISRUPTION).is_some_and(|found| reason_of(found) == "DeletionByPodGC");
        match is_over {
            true if self.containers.iter().any(runs) || (collected && !self.all_ended()) => {
                let why = "its Node is gone, and no kubelet reported its end".to_owned();
                PodState::Unknown { why }
            }
            true => PodState::Ended(self.end(phase)),
            false => self.started_or_pending(),
        }
    }

    fn all_ended(&self) -> bool {
        let ended = |container: &ContainerStatus| matches!(container.state, ContainerState::Ended(_));
        !self.containers.is_empty() && self.containers.iter().all(ended)
    }

    fn started_or_pending(&self) -> PodState {
        let started = |container: &&ContainerStatus| {
            container.restarts > 0 || !matches!(container.state, ContainerState::Waiting { .. })
        };
        if self.containers.iter().any(|container| started(&container)) {
            // The kubelet writes it once, so that it does not move when a container is started again.
            let started_at_ms = self.status.start_time.as_ref().map(millis).unwrap_or(0);
            return PodState::Running { started_at_ms };
        }
        if self.is_fenced && sidecar(&self.status).is_some_and(waits_for_deadline) {
            let message =
                "the fence's sidecar has no deadline yet: it asks the agent at the member's fence.address";
            return PodState::Pending { reason: "WaitsForDeadline".to_owned(), message: message.to_owned() };
        }
        if self.is_fenced && lacks_shell(&self.status) {
            let message = "the fence's sidecar cannot start in the program's image, which needs /bin/sh for it; \
                           set securityContext.runAsUser, or use partitionPolicy Keep";
            return PodState::Pending { reason: "FenceForbidden".to_owned(), message: message.to_owned() };
        }
        if self.is_loading {
            let message = "the agent is copying the working folder or datasets into the Pod".to_owned();
            return PodState::Pending { reason: "WaitsForData".to_owned(), message };
        }
        let waiting = kube_statuses(&self.status).find_map(|status| status.state.as_ref()?.waiting.as_ref());
        let reason = waiting.and_then(|waiting| waiting.reason.clone());
        PodState::Pending {
            reason: reason.unwrap_or_else(|| "ContainerCreating".to_owned()),
            message: waiting.and_then(|waiting| waiting.message.clone()).unwrap_or_default(),
        }
    }

    fn is_gated(&self) -> bool {
        self.gates.iter().any(|gate| gate == marker::START_GATE)
    }

    fn unbound(&self) -> PodState {
        if !self.gates.is_empty() && !self.is_gated() {
            let message = format!("the cluster has not admitted it yet: {}", self.gates.join(", "));
            return PodState::Pending { reason: GATED.to_owned(), message };
        }
        let conditions = self.status.conditions.iter().flatten();
        let scheduled = conditions.into_iter().find(|condition| condition.type_ == "PodScheduled");
        // The condition keeps this reason after the last gate is removed.
        let scheduled = scheduled.filter(|condition| condition.reason.as_deref() != Some(GATED));
        let reason = scheduled.and_then(|condition| condition.reason.clone());
        PodState::Pending {
            reason: reason.unwrap_or_else(|| "Scheduling".to_owned()),
            message: scheduled.and_then(|condition| condition.message.clone()).unwrap_or_default(),
        }
    }

    fn not_started(&self) -> PodState {
        let at_ms = self.deletion_asked_ms.unwrap_or(0);
        PodState::Ended(ExitRecord::new(
            ExitReason::NotStarted,
            self.status.message.clone().unwrap_or_default(),
            at_ms,
        ))
    }

    fn end(&self, phase: &str) -> ExitRecord {
        let ends =
            || self.containers.iter().filter_map(|container| ended(container).map(|end| (container, end)));
        let decides = |end: &ContainerEnd| end.code != Some(0);
        // An init container that failed, else the first main container that did, else the last to end.
        let main = ends().filter(|(container, _)| !container.init);
        // Sidecars are killed after the program's end: neither their exit codes nor their times decide.
        let program = || ends().filter(|(container, _)| !self.sidecars.contains(&container.name));
        let worst = program().find(|(_, end)| decides(end)).map(|(_, end)| end);
        let last = main.max_by_key(|(_, end)| end.finished_at_ms).map(|(_, end)| end);
        let end = if phase == "Succeeded" { last } else { worst.or(last) };
        let finished = ends().map(|(_, end)| end.finished_at_ms).max();
        let finished_at_ms = finished.or(self.deletion_asked_ms).unwrap_or(0);
        // The kubelet's times are whole seconds.
        let dead_at_ms = self.fence.and_then(|fence| fence.dead_at_ms);
        let finished_at_ms =
            dead_at_ms.filter(|at| at / 1000 >= finished_at_ms / 1000).unwrap_or(finished_at_ms);
        let program_ended_ms = last.map(|end| end.finished_at_ms).filter(|_| phase == "Succeeded");
        let (reason, cause, message) = self.reason(phase, end, program_ended_ms.unwrap_or(finished_at_ms));
        ExitRecord {
            started_at_ms: ends().filter_map(|(_, end)| end.started_at_ms).min(),
            code: end.and_then(|end| end.code),
            signal: end.and_then(|end| end.signal),
            stated_cause: Some(cause),
            containers: self.containers.clone(),
            ..ExitRecord::new(reason, message, finished_at_ms)
        }
    }

    /// Returns why the pod ended. An exit in or after the second of a stop request is attributed to that request: a
    /// trainer that writes a checkpoint on SIGTERM and exits with 0 has not completed.
    fn reason(
        &self,
        phase: &str,
        end: Option<&ContainerEnd>,
        finished_at_ms: u64,
    ) -> (ExitReason, EndCause, String) {
        let since = |asked_ms: u64| finished_at_ms / 1000 >= asked_ms / 1000;
        let said = || self.status.message.clone().unwrap_or_default();
        // Only a deletion sends the signal. A disruption budget may have refused it after the request was recorded.
        let is_undisturbed = phase == "Succeeded" && self.deletion_asked_ms.is_none();
        if let Some(stop) = self.stop.filter(|stop| since(stop.at_ms) && !is_undisturbed) {
            return (stop.reason, EndCause::Unnamed, String::new());
        }
        if self.fence.is_some_and(|fence| since(fence.fenced_at_ms)) {
            return (ExitReason::Fenced, EndCause::Unnamed, String::new());
        }
        let ended_it = |found: &&PodCondition| phase != "Succeeded" || self.interrupted(found, since);
        if let Some(found) = self.condition(TERMINATION).filter(ended_it) {
            let cause = EndCause::PreemptedByQueue;
            return (ExitReason::Lost, cause, cause.message(&described(found)));
        }
        if let Some(found) = self.condition(DISRUPTION).filter(ended_it) {
            let cause = EndCause::of_word(reason_of(found)).unwrap_or_default();
            return (ExitReason::Lost, cause, described(found));
        }
        if self.deletion_asked_ms.is_some_and(since) {
            // By the rules of Jobs, a manual deletion is not a disruption, because it carries no reason.
            return (ExitReason::Error, EndCause::Deleted, "its Pod was deleted on the cluster".to_owned());
        }
        match (phase, self.status.reason.as_deref(), end) {
            ("Succeeded", _, _) => (ExitReason::Completed, EndCause::Unnamed, String::new()),
            (_, Some("Evicted"), _) => (ExitReason::Evicted, EndCause::Unnamed, said()),
            (_, Some("DeadlineExceeded"), _) => (ExitReason::PodDeadlineExceeded, EndCause::Unnamed, said()),
            (_, _, Some(end)) => (end.reason, end.cause(), end.message.clone()),
            // The kubelet did not admit it.
            (_, reason, None) => {
                let cause = reason.and_then(EndCause::of_word).unwrap_or_default();
                (ExitReason::StartError, cause, format!("{}: {}", reason.unwrap_or("Failed"), said()))
            }
        }
    }

    /// Whether a disruption reached a program before it exited with 0. Finished Pods get the condition too when they are evicted,
    /// and a disruption without a deletion was never carried out.
    fn interrupted(&self, disruption: &PodCondition, ran_at: impl Fn(u64) -> bool) -> bool {
        // A kubelet ends only running pods, without a deletion, and writes its condition afterwards.
        if reason_of(disruption) == "TerminationByKubelet" || mutant!(evicted_completions_are_lost) {
            return true;
        }
        let marked_ms = disruption.last_transition_time.as_ref().map(millis);
        self.deletion_asked_ms.is_some_and(|asked_ms| ran_at(asked_ms.min(marked_ms.unwrap_or(asked_ms))))
    }

    /// The condition of this type, if it is true.
    fn condition(&self, name: &str) -> Option<&PodCondition> {
        self.status.conditions.iter().flatten().find(|found| found.type_ == name && found.status == "True")
    }
}

fn reason_of(condition: &PodCondition) -> &str {
    condition.reason.as_deref().unwrap_or(&condition.type_)
}

fn described(condition: &PodCondition) -> String {
    format!("{}: {}", reason_of(condition), condition.message.as_deref().unwrap_or_default())
}

fn ended(container: &ContainerStatus) -> Option<&ContainerEnd> {
    match &container.state {
        ContainerState::Ended(end) => Some(end),
        ContainerState::Waiting { .. } | ContainerState::Running { .. } => None,
    }
}

fn kube_statuses(status: &PodStatus) -> impl Iterator<Item = &KubeStatus> {
    let inits = status.init_container_statuses.iter().flatten();
    inits.chain(status.container_statuses.iter().flatten())
}

fn sidecar(status: &PodStatus) -> Option<&KubeStatus> {
    status.init_container_statuses.iter().flatten().find(|status| status.name == CONTAINER)
}

/// Returns whether the sidecar is running but has not passed its startup probe.
fn waits_for_deadline(sidecar: &KubeStatus) -> bool {
    let runs = sidecar.state.as_ref().is_some_and(|state| state.running.is_some());
    runs && sidecar.started != Some(true)
}

/// Returns whether a sidecar in the program's image failed before it could run `muster`.
fn lacks_shell(status: &PodStatus) -> bool {
    let is_in_programs_image = kube_statuses(status).any(|status| status.name == INSTALLER);
    let failed = |sidecar: &KubeStatus| {
        let states = [&sidecar.state, &sidecar.last_state].into_iter().flatten();
        let mut ends = states.filter_map(|state| state.terminated.as_ref());
        sidecar.started != Some(true) && ends.any(|end| end.exit_code != 0)
    };
    is_in_programs_image && sidecar(status).is_some_and(failed)
}

/// Parses the sidecar's termination message, even if it has restarted since.
fn fence_end(sidecar: &KubeStatus) -> Option<FenceEnd> {
    let ends = [&sidecar.state, &sidecar.last_state];
    let words =
        |state: &Option<KubeState>| FenceEnd::parse(state.as_ref()?.terminated.as_ref()?.message.as_deref()?);
    ends.into_iter().find_map(words)
}

fn containers(pod: &Pod, status: &PodStatus) -> Vec<ContainerStatus> {
    let inits = status.init_container_statuses.iter().flatten().map(|status| container(pod, status, true));
    let mains = status.container_statuses.iter().flatten().map(|status| container(pod, status, false));
    inits.chain(mains).collect()
}

fn container(pod: &Pod, status: &KubeStatus, init: bool) -> ContainerStatus {
    let terminated =
        |state: Option<&KubeState>| state.and_then(|state| state.terminated.as_ref()).map(container_end);
    let state = status.state.as_ref();
    let running = state.and_then(|state| state.running.as_ref());
    let waiting = state.and_then(|state| state.waiting.as_ref()).and_then(|waiting| waiting.reason.clone());
    ContainerStatus {
        name: status.name.clone(),
        init,
        restarts: u32::try_from(status.restart_count).unwrap_or(0),
        state: match (running, terminated(state)) {
            (Some(running), _) => {
                ContainerState::Running { since_ms: running.started_at.as_ref().map(millis).unwrap_or(0) }
            }
            (None, Some(end)) => ContainerState::Ended(end),
            (None, None) => {
                ContainerState::Waiting { reason: waiting.unwrap_or_else(|| "ContainerCreating".to_owned()) }
            }
        },
        last: terminated(status.last_state.as_ref()),
        ready: Some(status.ready),
        image_digest: super::image_id::of_container(pod, status),
    }
}

fn container_end(end: &ContainerStateTerminated) -> ContainerEnd {
    let code = end.exit_code;
    // Runtimes report a signal as exit code 128 + signal.
    let signal = end.signal.filter(|signal| *signal > 0).or((129..=192).contains(&code).then(|| code - 128));
    let reason = match end.reason.as_deref() {
        _ if code == 0 => ExitReason::Completed,
        Some("StartError" | "ContainerCannotRun") => ExitReason::StartError,
        _ => ExitReason::Error,
    };
    // The runtime writes the reason. The message is the program's own, and proves nothing.
    let cause = end.reason.as_deref().and_then(EndCause::of_word).unwrap_or_default();
    let before_wrapper =
        end.message.as_deref().and_then(|message| message.strip_suffix(crate::wrapper::ORDERLY));
    let said = [
        end.reason.as_deref().filter(|word| !matches!(*word, "Error" | "Completed")),
        before_wrapper.map_or(end.message.as_deref(), |own| Some(own).filter(|own| !own.is_empty())),
    ];
    ContainerEnd {
        started_at_ms: end.started_at.as_ref().map(millis).filter(|at| *at > 0),
        finished_at_ms: end.finished_at.as_ref().map(millis).unwrap_or(0),
        code: Some(code),
        signal,
        reason,
        stated_cause: Some(cause),
        message: said.into_iter().flatten().collect::<Vec<_>>().join(": "),
        is_orderly: before_wrapper.is_some(),
    }
}

pub(crate) fn millis(time: &Time) -> u64 {
    u64::try_from(time.0.as_millisecond()).unwrap_or(0)
}
