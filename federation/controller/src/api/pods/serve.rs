//! The Pod API, served from the leader's mirrors of the members' pods.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use muster_core::State;
use muster_kubeapi::kinds;
use muster_kubeapi::list::ListMeta;
use muster_kubeapi::negotiate::Endpoint;
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::{Resource, Verb};
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Kind, MemberName, TimeMs, kinds as model_kinds};
use muster_proto::federation::{ContainerEnd, ContainerMirror, ContainerState, PodMirror, PodPhase};
use serde_json::Value;

use super::{evictions, exec, logs};
use crate::api::http::call::Call;
use crate::api::http::lists::{self, Page};
use crate::api::http::respond::{self, Answered, Wanted};
use crate::api::http::{proxy_out, refusal};
use crate::api::items::item::{Filter, Item};
use crate::api::items::templates::{ContainerAsks, Template, Templates};
use crate::api::objects::lost;
use crate::api::watch::source::Source;
use crate::api::watch::stream::{self, Initial, Start};
use crate::members::MirroredPod;

pub fn are_pods(resource: &Resource) -> bool {
    resource.group.is_empty() && resource.plural == "pods"
}

/// A request about Pods, answered by the leader.
///
/// # Errors
/// 404, 405, 503 without a leader or without contact to the member.
pub async fn answer(call: &Call, request: &Request, body: &Bytes) -> Answered {
    if exec::is_exec(request) {
        return exec::answer(call, request).await;
    }
    if let Some(answered) = proxy_out::at_leader(call, body).await {
        return answered;
    }
    settled(call).await;
    match (request.verb, request.subresource.map_or("", |sub| sub.name)) {
        (Verb::Get, "log") => logs::log(call, request).await,
        (Verb::Create, "eviction") => evictions::evict(call, request, body).await,
        (Verb::Get, _) => get(call, request),
        (Verb::List, _) => list(call, request),
        (Verb::Watch, _) => follow(call, request),
        _ => Err(read_only()),
    }
}

/// 405 that says what to do instead.
pub fn read_only() -> Status {
    let why = "Pods here mirror what members run and cannot be changed; change, suspend or delete the Job that owns them, or \
               evict them with `kubectl drain NODE`";
    Status::new(Reason::MethodNotAllowed, why)
}

/// Waits until reconnecting members have reported their pods to a new leader, which starts with none.
pub async fn settled(call: &Call) {
    if call.api.mirrors.is_young() {
        let members: Vec<MemberName> =
            joined(&call.api.hub.stale()).into_iter().map(|(member, _)| member).collect();
        call.api.mirrors.settled(&members).await;
    }
}

/// Members that have joined, and when.
pub fn joined(state: &State) -> Vec<(MemberName, TimeMs)> {
    let clusters = state.list(&Kind::new(model_kinds::CLUSTER), None, None);
    let joined = clusters
        .filter_map(|object| Some((MemberName::new(&*object.key.name), object.cluster()?.status.joined_at?)));
    joined.collect()
}

/// The mirror that a request names.
///
/// # Errors
/// 404 if the pod does not exist.
pub fn find(call: &Call, request: &Request) -> Result<Arc<MirroredPod>, Status> {
    let (namespace, name) =
        (request.namespace.as_deref().unwrap_or_default(), request.name.as_deref().unwrap_or_default());
    call.api.mirrors.get(namespace, name).ok_or_else(|| Status::not_found(request.resource, name))
}

/// Checks the pod's uid, to rule out a later pod with the same name.
///
/// # Errors
/// 409 if the uid differs.
pub fn has_uid(request: &Request, pod: &MirroredPod, expected: &str) -> Result<(), Status> {
    let found = shown(pod, &Template::default()).uid().to_string();
    let changed = || refusal::uid_differs(request.resource, &pod.pod.name, expected, &found);
    if found == expected { Ok(()) } else { Err(changed()) }
}

/// Appends a Pod as JSON.
pub fn render_into(out: &mut String, pod: &MirroredPod, template: &Template) {
    kinds::pod_into(out, &shown(pod, template));
}

/// A Pod's cells in a Table.
pub fn cells(pod: &MirroredPod, template: &Template, now: TimeMs) -> Vec<Value> {
    kinds::pod_cells(&shown(pod, template), now)
}

fn shown(mirrored: &MirroredPod, template: &Template) -> kinds::PodMirror {
    let pod = &mirrored.pod;
    kinds::PodMirror {
        namespace: pod.job.namespace.to_string(),
        name: pod.name.clone(),
        job: pod.job.name.to_string(),
        job_kind: pod.job.work().unwrap_or_default(),
        job_uid: pod.job_uid,
        epoch: pod.epoch.0,
        // A child job's pod carries its index within that job in its own labels.
        index: pod.index.filter(|_| pod.labels.is_empty()),
        cluster: mirrored.member.to_string(),
        node: pod.node.clone(),
        container: pod.container.clone(),
        phase: match pod.phase {
            PodPhase::Pending => kinds::PodPhase::Pending,
            PodPhase::Running => kinds::PodPhase::Running,
            PodPhase::Succeeded => kinds::PodPhase::Succeeded,
            PodPhase::Failed => kinds::PodPhase::Failed,
            PodPhase::Unknown => kinds::PodPhase::Unknown,
        },
        ready: pod.ready,
        labels: labels(pod, template),
        annotations: template.annotations.clone(),
        image: template.image.clone(),
        streams: template.streams_of(&pod.container),
        asks: template.asks_of(&pod.container).resources,
        whole: template.whole.clone(),
        // Older members do not report the creation time.
        created: pod.created.or(template.granted).or(pod.started),
        settings: template.settings.clone(),
        started: pod.started,
        finished: pod.finished,
        exit_code: pod.exit_code,
        signal: pod.signal,
        reason: pod.reason.clone(),
        message: pod.message.clone(),
        gpus: pod.gpus.clone(),
        restarts: pod.restarts,
        containers: pod.containers.iter().map(|container| container_of(container, template)).collect(),
        version: mirrored.version,
    }
}

/// Merges the template's labels with the pod's own, which take precedence.
fn labels(pod: &PodMirror, template: &Template) -> Vec<(String, String)> {
    let is_own = |name: &String| pod.labels.iter().any(|(own, _)| own == name);
    let given = template.labels.iter().filter(|(name, _)| !is_own(name));
    given.chain(&pod.labels).cloned().collect()
}

fn container_of(container: &ContainerMirror, template: &Template) -> kinds::ContainerMirror {
    let state = match &container.state {
        ContainerState::Waiting { reason, message } => {
            kinds::ContainerState::Waiting { reason: reason.clone(), message: message.clone() }
        }
        ContainerState::Running { since } => kinds::ContainerState::Running { since: Some(*since) },
        ContainerState::Terminated(end) => kinds::ContainerState::Terminated(end_of(end)),
    };
    let ContainerAsks { resources: asks, is_sidecar } = template.asks_of(&container.name);
    kinds::ContainerMirror {
        name: container.name.clone(),
        image: template.images.get(&container.name).cloned().unwrap_or_default(),
        streams: template.streams_of(&container.name),
        init: container.init,
        state,
        last: container.last.as_ref().map(end_of),
        restarts: container.restarts,
        ready: container.ready,
        asks,
        is_sidecar,
    }
}

fn end_of(end: &ContainerEnd) -> kinds::ContainerEnd {
    kinds::ContainerEnd {
        started: end.started,
        finished: Some(end.finished),
        exit_code: end.exit_code.unwrap_or(1),
        signal: end.signal,
        reason: end.reason.clone(),
        message: end.message.clone(),
    }
}

fn get(call: &Call, request: &Request) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let pod = find(call, request)?;
    respond::object(request.resource, &wanted, StatusCode::OK, &Templates::new(&call.api.hub).item(pod))
}

fn list(call: &Call, request: &Request) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Collection, &request.query)?;
    let (version, items) = matching(call, request);
    let page = Page { meta: ListMeta::at(version), items };
    let response = lists::respond(request.resource, &wanted, page, &call.ticket)?;
    Ok(respond::with_warnings(response, out_of_contact(call).as_slice()))
}

/// Warnings about the members whose Pods are out of date, or missing after a change of leader.
fn out_of_contact(call: &Call) -> Vec<String> {
    let state = call.api.hub.stale();
    let warning = |(member, _): (MemberName, _)| match state.silence(&member) {
        Some(silence) => Some(silence.of_member(&member, Some(crate::hub::now()))),
        None if call.api.sessions.outbox(&member).is_some() => None,
        None => {
            Some(format!("out of contact: {member}; Pods there are shown as they last were, or not at all"))
        }
    };
    lost::bounded(joined(&state).into_iter().filter_map(warning))
}

fn matching(call: &Call, request: &Request) -> (u64, Vec<Item>) {
    let filter = Filter::new(request.namespace.as_deref(), &request.options);
    let (version, pods) = call.api.mirrors.list(request.namespace.as_deref());
    let mut templates = Templates::new(&call.api.hub);
    (version, pods.into_iter().map(|pod| templates.item(pod)).filter(|item| filter.matches(item)).collect())
}

fn follow(call: &Call, request: &Request) -> Answered {
    let gone = || refusal::unavailable("the leader has just changed; try again");
    let source = Source::pods(&call.api).ok_or_else(gone)?;
    let start = Start::of(&request.options);
    let initial = match start {
        Start::After(after) => Initial { items: Vec::new(), after },
        Start::Everything | Start::Now => {
            let (after, items) = matching(call, request);
            let items = if start == Start::Everything { items } else { Vec::new() };
            Initial { items, after }
        }
    };
    stream::respond(call, request, source, initial)
}
