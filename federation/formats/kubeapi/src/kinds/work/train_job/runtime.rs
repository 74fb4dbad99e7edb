//! The runtime that a TrainJob names: a JobSet of which one job is the trainer's, and how its nodes find each other.
//!
//! A stored runtime is copied into the TrainJob on creation, as a separate patch, so later changes to the runtime do
//! not affect the job. Trainer's bundled runtimes need not be stored.

use muster_model::marker;
use serde_json::{Map, Value, json};

use crate::kinds::fields::at::{At, object_in};

pub(super) const PATCHES: &str = "runtimePatches";
/// Name of the trainer's job and of its container.
pub(crate) const NODE: &str = "node";

const CLUSTER_KIND: &str = "ClusterTrainingRuntime";
const NAMESPACE_KIND: &str = "TrainingRuntime";
/// The label that marks a job template as the trainer's.
pub(crate) const STEP: &str = "trainer.kubeflow.org/trainjob-ancestor-step";
const FRAMEWORK: &str = "trainer.kubeflow.org/framework";
/// Runtimes that come with Trainer (2.3): name, framework and image.
const KNOWN: [(&str, &str, &str); 3] = [
    ("torch-distributed", "torch", "pytorch/pytorch:2.13.0-cuda13.0-cudnn9-runtime"),
    ("jax-distributed", "jax", "nvcr.io/nvidia/jax:25.10-py3"),
    ("xgboost-distributed", "xgboost", "ghcr.io/kubeflow/trainer/xgboost-runtime"),
];

/// Names of the runtimes that need not be stored.
pub(super) fn known() -> String {
    KNOWN.map(|(name, ..)| name).join(", ")
}

/// Returns the bundled runtimes as objects, with the labels that Kubeflow's SDK requires.
pub(crate) fn bundled_runtimes() -> Vec<Value> {
    let manifest = |known: &(&str, &str, &str)| {
        let (name, framework, image) = *known;
        let mut spec = bundled_spec(framework, image);
        spec["mlPolicy"]["numNodes"] = json!(1);
        spec["template"]["spec"]["replicatedJobs"][0]["template"]["metadata"] =
            json!({"labels": {STEP: "trainer"}});
        json!({"metadata": {"name": name, "labels": {FRAMEWORK: framework}}, "spec": spec})
    };
    KNOWN.iter().map(manifest).collect()
}

/// Returns the TrainJob's `TrainingRuntimeSpec`, or `None` if the runtime is unknown.
pub(super) fn runtime(spec: &Map<String, Value>) -> Option<Value> {
    let patches = spec.get(PATCHES).and_then(Value::as_array).into_iter().flatten();
    if let Some(stored) = patches.into_iter().find(|patch| patch["manager"] == marker::RUNTIME) {
        return Some(stored["trainingRuntimeSpec"].clone());
    }
    let reference = spec.get("runtimeRef")?;
    let (_, framework, image) =
        KNOWN.iter().find(|(name, ..)| reference["name"] == *name && reference["kind"] == CLUSTER_KIND)?;
    Some(bundled_spec(framework, image))
}

fn bundled_spec(framework: &str, image: &str) -> Value {
    let pod = json!({"spec": {"containers": [{"name": NODE, "image": image}]}});
    json!({
        "mlPolicy": {framework: {}},
        "template": {"spec": {"replicatedJobs": [{"name": NODE, "template": {"spec": {"template": pod}}}]}},
    })
}

/// Whether a job of a runtime is the trainer's.
pub(crate) fn is_trainer(job: &Value) -> bool {
    job["name"] == NODE || job["template"]["metadata"]["labels"][STEP] == "trainer"
}

/// Returns the kind and name in a TrainJob's `runtimeRef`; `None` if the kind is not a runtime.
pub(super) fn named_runtime(train_job: &Value) -> Option<(&str, &str)> {
    let reference = At::root(train_job, "").down(&["spec", "runtimeRef"]);
    let kind = reference.field("kind").some_text().unwrap_or(CLUSTER_KIND);
    let is_runtime = kind == CLUSTER_KIND || kind == NAMESPACE_KIND;
    is_runtime.then_some((kind, reference.field("name").some_text()?))
}

/// Copies a stored runtime into a TrainJob, replacing any earlier copy.
pub(super) fn take_runtime(train_job: &mut Value, runtime: &Value) {
    let patch = json!({"manager": marker::RUNTIME, "trainingRuntimeSpec": runtime["spec"]});
    put_patch(train_job, Some(patch));
}

/// Carries the original runtime over to an updated TrainJob.
pub(super) fn keep_runtime(train_job: &mut Value, old: &Value) {
    let patches = old["spec"][PATCHES].as_array().into_iter().flatten();
    put_patch(train_job, patches.into_iter().find(|patch| patch["manager"] == marker::RUNTIME).cloned());
}

fn put_patch(train_job: &mut Value, patch: Option<Value>) {
    let Some(spec) = train_job.as_object_mut().and_then(|top| object_in(top, "spec")) else { return };
    let there = spec.get(PATCHES).and_then(Value::as_array).cloned().unwrap_or_default();
    let others = there.into_iter().filter(|other| other["manager"] != marker::RUNTIME);
    let all: Vec<Value> = patch.into_iter().chain(others).collect();
    if !all.is_empty() {
        spec.insert(PATCHES.to_owned(), all.into());
    }
}
