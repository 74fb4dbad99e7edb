//! Examines a cluster as a Kubernetes member.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, anyhow};
use muster_backend::{NodeControl, NodeQuery, PodSpec, TeamCache};
use muster_backend_kubernetes::{Access, ClusterNodes, KubernetesBackend, KubernetesSettings};
use muster_model::{Cluster, ClusterStatus, GPU_RESOURCES, Nodes};
use serde_json::{Value, json};

use super::{Finding, job};
use crate::gpu_use::{Route, describe_exporters};
use crate::inventory::default_spec;

/// It is no valid name of a member, so no agent's Pods can be mistaken for the doctor's.
const OWNER: &str = "muster_doctor";
const PATIENCE: Duration = Duration::from_secs(30);

/// Reads Nodes and exporters, and runs one Pod of `image` in `namespace`. `state` is an empty folder.
///
/// # Errors
/// The cluster cannot be read.
pub async fn examine_cluster(
    state: &Path,
    access: &Access,
    namespace: &str,
    image: &str,
) -> anyhow::Result<Vec<Finding>> {
    let backend =
        KubernetesBackend::open(access, OWNER, state, KubernetesSettings::default(), TeamCache::default())
            .await?;
    backend.cluster_uid().await.map_err(|error| anyhow!("the API server cannot be read: {error}"))?;
    tokio::time::timeout(PATIENCE, backend.listed()).await.context("Nodes and Pods cannot be listed")?;
    let ClusterNodes { shapes, labels, hardware, .. } = backend.inventory().nodes()?;
    let status = ClusterStatus { nodes: Nodes::new(shapes), node_labels: labels, ..ClusterStatus::default() };
    let cluster = Cluster { spec: default_spec(OWNER), status };

    let mut findings = of_nodes(&backend, &cluster).await?;
    for signal in &hardware.signals {
        let name = backend.node_name(signal.node).unwrap_or_default();
        findings.push(Finding::new("Signal", Err(format!("Node {name} reports {}", signal.message))));
    }
    if let Some(line) = backend.proposed_network() {
        findings.push(Finding::new(
            "Network",
            Ok(format!("gangs use its devices if the member's entry has `{line}`")),
        ));
    }
    let route = if access.is_in_cluster() { Route::direct() } else { Route::ApiServer(backend.client()) };
    let mut exporters = describe_exporters(route, backend.exporters()).await;
    if exporters.is_empty() {
        exporters.push(Err(
            "none runs, so GPU use and XIDs are unknown; install dcgm-exporter or AMD's".to_owned()
        ));
    }
    findings.extend(exporters.into_iter().map(|result| Finding::new("Exporter", result)));

    let result = match pod(&backend, &cluster.status.nodes, namespace, image) {
        Some(pod) => job::run(&backend, pod).await,
        None => Err("no Node takes pods; see `kubectl get nodes`".to_owned()),
    };
    findings.push(Finding::new("Job", result));
    Ok(findings)
}

/// Returns one finding for each group of equal Nodes.
async fn of_nodes(backend: &KubernetesBackend, cluster: &Cluster) -> anyhow::Result<Vec<Finding>> {
    let runtimes = runtimes(backend).await?;
    let drivers = cluster.drivers();
    let mut groups = BTreeMap::<String, Vec<String>>::new();
    for node in 0..cluster.status.nodes.free.len() as u32 {
        let Some((name, shape)) = backend.node_name(node).zip(cluster.status.nodes.shape(node)) else {
            continue;
        };
        let mut facts = Vec::from_iter(runtimes.get(&name).cloned());
        if let Some(model) = &shape.gpu_model {
            facts.push(format!("{} free {model}", shape.allocatable.gpu_milli / 1000));
            facts.push(
                drivers.get(&node).map_or("driver unknown".to_owned(), |driver| format!("driver {driver}")),
            );
        }
        facts.extend((!shape.takes_pods()).then(|| "closed".to_owned()));
        groups.entry(facts.join("; ")).or_default().push(name);
    }
    let findings = groups.iter().map(|(facts, names)| {
        Finding::new("Nodes", Ok(format!("{} like {}: {facts}", names.len(), names[0])))
    });
    Ok(findings.collect())
}

/// Returns the versions of each Node's container runtime and kubelet.
async fn runtimes(backend: &KubernetesBackend) -> anyhow::Result<BTreeMap<String, String>> {
    let mut runtimes = BTreeMap::new();
    let mut after = None;
    loop {
        let page = backend.nodes(NodeQuery { name: None, after }).await?;
        for line in &page.nodes {
            let node: Value = serde_json::from_str(line)?;
            let [name, runtime, kubelet] = [
                "/metadata/name",
                "/status/nodeInfo/containerRuntimeVersion",
                "/status/nodeInfo/kubeletVersion",
            ]
            .map(|pointer| node.pointer(pointer).and_then(Value::as_str).unwrap_or("unknown"));
            runtimes.insert(name.to_owned(), format!("runtime {runtime}; kubelet {kubelet}"));
        }
        after = page.next;
        if after.is_none() {
            return Ok(runtimes);
        }
    }
}

/// Returns a pod for the Node with the most free GPUs. It asks for one if there is any.
fn pod(backend: &KubernetesBackend, nodes: &Nodes, namespace: &str, image: &str) -> Option<PodSpec> {
    let open = (0..nodes.free.len() as u32)
        .filter_map(|node| Some((node, nodes.shape(node).filter(|it| it.takes_pods())?)));
    let (node, shape) = open.max_by_key(|(_, shape)| shape.allocatable.gpu_milli)?;
    let mut pod = job::pod(namespace, backend.node_name(node)?, image);
    pod.template["spec"]["tolerations"] = json!([{"operator": "Exists", "effect": "NoSchedule"}]);
    if let Some(model) = shape.gpu_model.as_ref().filter(|_| shape.allocatable.gpu_milli >= 1000) {
        let resource = if model.as_str().contains('/') { model.as_str() } else { GPU_RESOURCES[0] };
        pod.template["spec"]["containers"][0]["resources"] = json!({"limits": {resource: "1"}});
    }
    Some(pod)
}
