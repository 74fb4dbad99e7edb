//! The Pod that is created for a pod of an attempt: the template as the user wrote it, and what Muster adds.
//!
//! Unknown fields of the template are kept: the document is changed as JSON, never read into a type.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use muster_backend::gang::{own_variables, torch_variables};
use muster_backend::{BackendError, PodSpec};
use muster_model::node_keys::GPU_PRODUCT;
use muster_model::{annotation, label, marker, mutant, variable};
use serde_json::{Map, Value, json};

use super::datasets;
use super::documents::names;
use super::gang::peers;
use super::template_fields::{array, malformed, object};
use crate::fence::Terms;
use crate::fencing::{Sidecar, add_sidecar};

/// The deadline under which a Pod is created.
#[derive(Clone, Debug)]
pub(crate) struct Fence {
    pub(crate) terms: Terms,
    pub(crate) sidecar: Sidecar,
}

/// Builds the Pod manifest, with tolerations for the `tainted` devices and datasets mounted from `dataset_volume`.
pub(crate) fn manifest(
    pod: &PodSpec,
    owner: &str,
    tainted: &[Arc<str>],
    fence: Option<&Fence>,
    dataset_volume: Option<&Value>,
) -> Result<Value, BackendError> {
    let template = pod.template.as_object().ok_or_else(|| malformed("spec.template", "must be an object"))?;
    let mut spec = object(template, "spec", "spec.template.spec")?;
    let mut labels = object(&meta(template)?, "labels", "spec.template.metadata.labels")?;
    if !mutant!(given_labels_from_the_beginning) {
        labels.retain(|name, _| !pod.given_labels.contains(name));
    }
    let annotations = object(&meta(template)?, "annotations", "spec.template.metadata.annotations")?;
    if let Some(volume) = dataset_volume {
        datasets::refuse_direct_use(pod, volume)?;
    }
    add_gate(&mut spec)?;
    drop_hub_selectors(&mut spec, owner);
    pin(&mut spec, &pod.node)?;
    for device in tainted {
        array(&mut spec, "tolerations")?.push(json!({"key": &**device, "operator": "Exists"}));
    }
    for list in ["initContainers", "containers"] {
        for container in array(&mut spec, list)? {
            add_environment(container, pod)?;
        }
    }
    if let Some(volume) = dataset_volume {
        datasets::add(&mut spec, pod, volume)?;
    }
    let mut own = own_annotations(pod)?;
    if let Some(Fence { terms, sidecar }) = fence {
        add_sidecar(&mut spec, pod, *terms, sidecar)?;
        own.insert(annotation::FENCE.to_owned(), json!(json!(terms).to_string()));
    }
    Ok(json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": pod.identity.name,
            "namespace": pod.identity.namespace,
            "labels": own_labels(pod, owner, labels),
            "annotations": with(annotations, own),
            "finalizers": [marker::ATTEMPT_FINALIZER],
        },
        "spec": spec,
    }))
}

/// Labels of the template that the Pod gets when it starts.
pub(crate) fn late_labels(pod: &PodSpec) -> Map<String, Value> {
    let labels = pod.template["metadata"]["labels"].as_object().into_iter().flatten();
    let late = labels.filter(|(name, _)| pod.given_labels.contains(name));
    late.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Checks that a Pod still has the additions needed to record its start and observe its end.
///
/// # Errors
/// A sentence that lists the parts that webhooks removed.
pub(crate) fn intact(pod: &Pod) -> Result<(), String> {
    let mut gates = pod.spec.iter().flat_map(|spec| spec.scheduling_gates.iter().flatten());
    let label = |name| ("label", name, pod.labels().contains_key(name));
    let needed = [
        ("scheduling gate", marker::START_GATE, gates.any(|gate| gate.name == marker::START_GATE)),
        (
            "finalizer",
            marker::ATTEMPT_FINALIZER,
            pod.finalizers().iter().any(|name| name == marker::ATTEMPT_FINALIZER),
        ),
        ("annotation", annotation::IDENTITY, pod.annotations().contains_key(annotation::IDENTITY)),
        label(label::OWNER),
        label(label::POD),
        label(label::EPOCH),
    ];
    let lost = needed.iter().filter(|(_, _, is_there)| !is_there);
    let lost: Vec<String> = lost.map(|(kind, name, _)| format!("{kind} {name}")).collect();
    match lost.is_empty() {
        true => Ok(()),
        false => Err(format!(
            "a webhook of the cluster removes required fields from Muster's Pods: {}",
            lost.join(", ")
        )),
    }
}

/// Merges the template's labels with ours. A job name in the template wins, so pods of child jobs keep the child's
/// name.
fn own_labels(pod: &PodSpec, owner: &str, given: Map<String, Value>) -> Map<String, Value> {
    let identity = &pod.identity;
    let uid8: String = identity.job_uid.chars().filter(|character| *character != '-').take(8).collect();
    let mut labels = vec![
        (label::OWNER, owner.to_owned()),
        (label::POD, pod.id.to_string()),
        (label::EPOCH, identity.epoch.clone()),
        (label::GRANT, format!("{uid8}-{}", identity.epoch)),
        ("batch.kubernetes.io/controller-uid", identity.job_uid.clone()),
        ("controller-uid", identity.job_uid.clone()),
    ];
    labels
        .extend(identity.index.map(|index| ("batch.kubernetes.io/job-completion-index", index.to_string())));
    let own = labels.into_iter().map(|(name, value)| (name.to_owned(), Value::String(value))).collect();
    let mut all = with(given, own);
    for name in ["batch.kubernetes.io/job-name", "job-name"].into_iter().filter(|_| !pod.is_bare()) {
        all.entry(name).or_insert_with(|| Value::String(identity.job.clone()));
    }
    all
}

fn own_annotations(pod: &PodSpec) -> Result<Map<String, Value>, BackendError> {
    let identity = serde_json::to_string(&pod.identity);
    let identity = identity.map_err(|error| malformed("metadata", &error.to_string()))?;
    let mut own = Map::from_iter([(annotation::IDENTITY.to_owned(), Value::String(identity))]);
    let named = names(pod);
    if !named.is_empty() {
        let named =
            serde_json::to_string(&named).map_err(|error| malformed("metadata", &error.to_string()))?;
        own.insert(annotation::DOCUMENTS.to_owned(), Value::String(named));
    }
    if let Some(index) = pod.identity.index {
        let name = "batch.kubernetes.io/job-completion-index".to_owned();
        own.insert(name, Value::String(index.to_string()));
    }
    Ok(own)
}

/// Returns the environment variables that Muster guarantees to a job.
fn environment(pod: &PodSpec) -> BTreeMap<String, String> {
    let identity = &pod.identity;
    let mut own = BTreeMap::from([
        (variable::EPOCH.to_owned(), identity.epoch.clone()),
        (variable::JOB.to_owned(), format!("{}/{}", identity.namespace, identity.job)),
    ]);
    own.extend(identity.index.map(|index| ("JOB_COMPLETION_INDEX".to_owned(), index.to_string())));
    own.extend(pod.data.iter().flat_map(|data| data.variables(&datasets::path(data))));
    own.extend(pod.gang.iter().flat_map(|gang| own_variables(gang, &peers(pod, gang))));
    own
}

/// Adds Muster's variables. They come first, so that template values can refer to them, and replace variables of the
/// same name.
fn add_environment(container: &mut Value, pod: &PodSpec) -> Result<(), BackendError> {
    let container = container.as_object_mut().ok_or_else(|| malformed("containers", "must be objects"))?;
    let mut own = environment(pod);
    let given = container.remove("env").unwrap_or_else(|| json!([]));
    let given = given.as_array().ok_or_else(|| malformed("containers.env", "must be a list"))?;
    let is_ours = |entry: &&Value| own.iter().any(|(name, _)| entry["name"] == *name);
    let rest: Vec<Value> = given.iter().filter(|entry| !is_ours(entry)).cloned().collect();
    let is_given = |name: &String| rest.iter().any(|entry| entry["name"] == *name);
    own.extend(
        torch_variables(&own, pod.identity.gpus.len()).into_iter().filter(|(name, _)| !is_given(name)),
    );
    let ours = own.iter().map(|(name, value)| json!({"name": name, "value": value}));
    let all: Vec<Value> = ours.chain(rest).collect();
    container.insert("env".to_owned(), Value::Array(all));
    Ok(())
}

fn add_gate(spec: &mut Map<String, Value>) -> Result<(), BackendError> {
    array(spec, "schedulingGates")?.push(json!({"name": marker::START_GATE}));
    Ok(())
}

/// Removes the selectors that only the hub can evaluate. The cluster's Nodes lack the member's label, and its API server refuses
/// a `nodeName` beside a scheduling gate.
fn drop_hub_selectors(spec: &mut Map<String, Value>, member: &str) {
    spec.remove("nodeName");
    if let Some(constraints) = spec.get_mut("topologySpreadConstraints").and_then(Value::as_array_mut) {
        constraints.retain(|constraint| constraint["topologyKey"] != label::CLUSTER);
    }
    if let Some(labels) = spec.get_mut("nodeSelector").and_then(Value::as_object_mut) {
        labels.remove(label::CLUSTER);
    }
    let terms = "/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
    let terms = spec.get_mut("affinity").and_then(|affinity| affinity.pointer_mut(terms)?.as_array_mut());
    let is_met = |expression: &Value| {
        let is_listed = expression["values"].as_array().is_some_and(|values| values.contains(&json!(member)));
        expression["key"] == label::CLUSTER
            && (expression["operator"] == "Exists" || expression["operator"] == "In" && is_listed)
    };
    for term in terms.into_iter().flatten() {
        if let Some(expressions) = term.get_mut("matchExpressions").and_then(Value::as_array_mut) {
            expressions.retain(|expression| !is_met(expression));
        }
    }
}

/// Removes a template's selectors of the GPU product, for a Node without that label. The hub has chosen the Node by the
/// product that the agent reported.
pub(crate) fn drop_product_selectors(template: &mut Value) {
    if let Some(labels) = template.pointer_mut("/spec/nodeSelector").and_then(Value::as_object_mut) {
        labels.remove(GPU_PRODUCT);
    }
    let terms =
        "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
    for term in template.pointer_mut(terms).and_then(Value::as_array_mut).into_iter().flatten() {
        if let Some(expressions) = term.get_mut("matchExpressions").and_then(Value::as_array_mut) {
            expressions.retain(|expression| expression["key"] != GPU_PRODUCT);
        }
    }
}

/// Pins the Pod to the Node that the hub assigned. The cluster's scheduler still decides whether it fits.
fn pin(spec: &mut Map<String, Value>, node: &str) -> Result<(), BackendError> {
    let bad = || malformed("spec.template.spec.affinity", "must match the Kubernetes API schema");
    let on_node = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    let affinity = spec.entry("affinity").or_insert_with(|| json!({}));
    let affinity = affinity.as_object_mut().ok_or_else(bad)?;
    let of_nodes =
        affinity.entry("nodeAffinity").or_insert_with(|| json!({})).as_object_mut().ok_or_else(bad)?;
    let required =
        of_nodes.entry("requiredDuringSchedulingIgnoredDuringExecution").or_insert_with(|| json!({}));
    let required = required.as_object_mut().ok_or_else(bad)?;
    let terms = array(required, "nodeSelectorTerms")?;
    if terms.is_empty() {
        terms.push(json!({}));
    }
    for term in terms {
        array(term.as_object_mut().ok_or_else(bad)?, "matchFields")?.push(on_node.clone());
    }
    Ok(())
}

fn meta(template: &Map<String, Value>) -> Result<Map<String, Value>, BackendError> {
    object(template, "metadata", "spec.template.metadata")
}

fn with(mut given: Map<String, Value>, own: Map<String, Value>) -> Map<String, Value> {
    given.extend(own);
    given
}
