//! Finds the serving replicas of Services, for gateways and for users. Each is a stored Pod that the Service selects.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_api::gateway::{ReplicaRoute, ServiceRoute};
use muster_core::State;
use muster_kubeapi::kinds::{Exposure, job_state, labels, render};
use muster_model::{Key, Object, Serving, SilenceCause, kinds};
use serde_json::Value;

/// The kind of Services.
pub const SERVICE: &str = "services";

/// A Service with a selector and a port.
pub struct Selection {
    pub key: Key,
    pub route: ServiceRoute,
    /// The unfinished Pods that it selects.
    pub pods: Vec<Arc<Pod>>,
}

/// A stored Pod with its labels.
pub struct Pod {
    pub object: Arc<Object>,
    labels: BTreeMap<String, String>,
}

impl Pod {
    pub fn deployment(&self) -> String {
        self.labels.get(Serving::DEPLOYMENT_LABEL).cloned().unwrap_or_default()
    }
}

/// Returns those of the Services that gateways serve. O(Services × Pods) for each namespace.
pub fn select<'a>(state: &State, services: impl Iterator<Item = &'a Arc<Object>>) -> Vec<Selection> {
    let mut pods = BTreeMap::new();
    let selected = services.filter_map(|service| {
        let namespace = &service.key.namespace;
        let pods = pods.entry(namespace).or_insert_with(|| pods_in(state, namespace));
        selection(state, service, pods)
    });
    selected.collect()
}

fn pods_in(state: &State, namespace: &str) -> Vec<Arc<Pod>> {
    let all = state.in_namespace(kinds::POD, namespace).into_iter();
    let unfinished = all.filter(|pod| pod.job().is_some_and(|job| !job.is_finished()));
    unfinished.map(|object| Arc::new(Pod { labels: labels(&object), object })).collect()
}

fn selection(state: &State, service: &Object, all: &[Arc<Pod>]) -> Option<Selection> {
    let key = service.key.clone();
    let spec = &render::body(service)["spec"];
    let selector = spec["selector"].as_object().filter(|selector| !selector.is_empty())?;
    let target = spec["ports"][0].get("targetPort")?;
    let is_selected = |pod: &&Arc<Pod>| {
        selector.iter().all(|(name, value)| pod.labels.get(name).is_some_and(|own| value == own))
    };
    let pods: Vec<Arc<Pod>> = all.iter().filter(is_selected).cloned().collect();
    let mut replicas = Vec::new();
    let mut unwatched = Vec::new();
    let mut obstacle = None;
    for pod in &pods {
        match route_to(state, pod, target) {
            Ok(replica) if silence(&pod.object).is_some() => unwatched.push(replica),
            Ok(replica) => replicas.push(replica),
            Err(reason) => obstacle = obstacle.or_else(|| Some(format!("{}: {reason}", pod.object.key.name))),
        }
    }
    // An agent inside its cluster reaches Pods without the API server, but cannot tell whether they are still ready.
    if replicas.is_empty() {
        replicas = unwatched;
    }
    let reason = match obstacle {
        _ if !replicas.is_empty() => String::new(),
        Some(obstacle) => obstacle,
        None => "no Pod has the labels of its selector".to_owned(),
    };
    let Exposure { is_public, weights } = Exposure::of(service);
    let id = format!("{}/{}", key.namespace, key.name);
    Some(Selection { key, route: ServiceRoute { id, public: is_public, weights, replicas, reason }, pods })
}

fn silence(pod: &Object) -> Option<SilenceCause> {
    Some(pod.attempt()?.silence.as_ref()?.cause)
}

/// Returns the way to a Pod, or the reason why it gets no requests.
fn route_to(state: &State, pod: &Pod, target: &Value) -> Result<ReplicaRoute, String> {
    let object = &pod.object;
    let job = object.job().ok_or("it is no job")?;
    let in_state = || format!("its state is {}", job_state(object, job));
    let attempt = object.attempt().ok_or_else(in_state)?;
    let lacks_agent = silence(object).is_some_and(|cause| cause != SilenceCause::ApiServer);
    if object.meta.deletion.is_some() || attempt.is_stopping() || lacks_agent {
        return Err(in_state());
    }
    if job.pods.ready == 0 {
        return Err(attempt
            .waiting
            .as_ref()
            .map_or("it is not ready yet", |waiting| &waiting.message)
            .to_owned());
    }
    let undeclared = || format!("no container declares the port {target}; add it to `ports`");
    let port = declared_port(&render::body(object), target).ok_or_else(undeclared)?;
    let member = attempt.assignment.member.as_str();
    let cluster =
        state.get(&Key::cluster(member)).and_then(|cluster| cluster.cluster()).ok_or("its member is gone")?;
    Ok(ReplicaRoute {
        name: object.key.name.to_string(),
        deployment: pod.deployment(),
        member: member.to_owned(),
        certificates_from_ms: cluster.status.certificates_from.0,
        epoch: attempt.epoch.0.to_string(),
        port,
    })
}

/// Finds a port by its name or number. On a process member, any other port would be that of another program.
fn declared_port(pod: &Value, target: &Value) -> Option<u16> {
    let containers = ["containers", "initContainers"]
        .into_iter()
        .filter_map(|list| pod["spec"][list].as_array())
        .flatten();
    let mut ports = containers.filter_map(|container| container["ports"].as_array()).flatten();
    let port = ports.find(|port| port["name"] == *target || port["containerPort"] == *target)?;
    port["containerPort"].as_u64()?.try_into().ok()
}
