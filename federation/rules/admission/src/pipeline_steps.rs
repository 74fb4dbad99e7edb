//! Completes the Job of a pipeline's step with the settings that its author cannot write in `kfp`.

use muster_core::State;
use muster_kubeapi::kinds::labels;
use muster_kubeapi::manifests::surroundings;
use muster_kubeapi::pod_security::{ENFORCE, restrict};
use muster_kubeapi::refusal::check_level;
use muster_model::{Key, annotation, level};
use serde_json::Value;

use crate::verdict::Refusal;

/// Without a request, all steps of a long loop would start at once on one machine.
const CPU_REQUEST: &str = "250m";

/// Marks a new PipelineRun, so that its steps get completed pods. The steps of older runs all stay alike.
pub fn mark_run(object: &mut Value) {
    let can_be_annotated = matches!(object["metadata"]["annotations"], Value::Null | Value::Object(_));
    if object["kind"] == "PipelineRun" && object["metadata"].is_object() && can_be_annotated {
        let wish = &mut object["metadata"]["annotations"][annotation::SURROUNDINGS];
        if wish.is_null() {
            *wish = "true".into();
        }
    }
}

/// Refuses the settings of a run or a schedule that an older leader would ignore, or fail the run for.
pub fn check_settings(state: &State, object: &Value) -> Result<(), Refusal> {
    let spec = match object["kind"].as_str() {
        Some("PipelineRun") => &object["spec"],
        Some("PipelineSchedule") => &object["spec"]["runTemplate"]["spec"],
        _ => return Ok(()),
    };
    let config = spec["platform"]["platforms"]["kubernetes"]["pipelineConfig"].as_object();
    if config.is_some_and(|config| !config.is_empty()) || !spec["serviceAccountName"].is_null() {
        check_level(level::PIPELINE_HOLDS, state.feature_level())?;
    }
    Ok(())
}

/// Changes nothing in any other object. The defaults of a LimitRange go first.
pub fn complete(state: &State, namespace: &str, job: &mut Value) {
    if job["kind"] != "Job" || job["metadata"]["ownerReferences"][0]["kind"] != "PipelineRun" {
        return;
    }
    if surroundings::is_asked(&job["metadata"]) {
        surroundings::complete(&mut job["spec"]["template"]);
    }
    let pod = &mut job["spec"]["template"]["spec"];
    let resources = &mut pod["containers"][0]["resources"];
    if resources["requests"]["cpu"].is_null() && resources["limits"]["cpu"].is_null() {
        resources["requests"]["cpu"] = CPU_REQUEST.into();
    }
    let namespace = state.get(&Key::namespace(namespace));
    if namespace
        .is_some_and(|namespace| labels(namespace).get(ENFORCE).is_some_and(|level| level == "restricted"))
    {
        let own = pod["containers"][0]["securityContext"].as_object().cloned().unwrap_or_default();
        restrict(pod);
        for (field, value) in own {
            pod["containers"][0]["securityContext"][field] = value;
        }
    }
}
