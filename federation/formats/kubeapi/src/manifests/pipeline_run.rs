//! Makes the manifests of PipelineRuns.

use muster_pipeline::name_prefix;
use serde_json::{Value, json};

/// Returns a run with the options of an earlier one, and with its pipeline unless a corrected one is given.
pub fn retry_of(earlier: &Value, corrected: Option<&Value>) -> Value {
    let mut spec = earlier["spec"].as_object().cloned().unwrap_or_default();
    spec.remove("terminated");
    spec.insert("retryOf".to_owned(), earlier["metadata"]["name"].clone());
    if let Some(corrected) = corrected {
        spec.remove("platform");
        spec.extend(corrected["spec"].as_object().cloned().unwrap_or_default());
    }
    // The annotations have the time for which a schedule has started the run.
    let mut metadata = earlier["metadata"].as_object().cloned().unwrap_or_default();
    metadata.retain(|field, _| field == "labels" || field == "annotations");
    run_with(metadata.into(), spec.into())
}

/// Returns a run that is named after its pipeline.
pub fn run_with(mut metadata: Value, spec: Value) -> Value {
    metadata["generateName"] =
        name_prefix(spec["pipeline"]["pipelineInfo"]["name"].as_str().unwrap_or_default()).into();
    let mut run = json!({"apiVersion": "muster.sh/v1alpha1", "kind": "PipelineRun", "metadata": metadata});
    run["spec"] = spec;
    run
}
