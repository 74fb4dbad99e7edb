//! Translates between PipelineRuns and the messages of Kubeflow Pipelines' REST API `v2beta1`, which `kfp.Client` speaks.
//!
//! An experiment is only a name among a run's annotations, so every experiment exists. An id is `NAMESPACE.NAME`.

use std::sync::Arc;

use muster_api::words::PipelinePhase;
use muster_kubeapi::kinds::{annotation, render};
use muster_model::{Object, annotation};
use muster_pipeline::name_prefix;
use serde::Deserialize;
use serde_json::{Value, json};

use super::runs::summary;

const DISPLAY_NAME: &str = "pipelines.kubeflow.org/run_name";
const EXPERIMENT: &str = "pipelines.kubeflow.org/experiment";
const DEFAULT_EXPERIMENT: &str = "Default";
/// The annotations of a Namespace with the options that the client cannot send, and their fields in a run's spec.
const DEFAULTS: [(&str, &str); 2] =
    [(annotation::PIPELINE_CACHE, "cache"), (annotation::PIPELINE_BUCKET_SECRET, "bucketSecret")];
const PAGE_MAX: usize = 200;

/// The query of a list.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ListQuery {
    namespace: Option<String>,
    experiment_id: Option<String>,
    page_token: Option<usize>,
    page_size: Option<usize>,
    sort_by: String,
    filter: Option<String>,
}

impl ListQuery {
    pub fn namespace(&self) -> &str {
        let of_experiment = self.experiment_id.as_deref().map(|id| split_id(id).0);
        of_experiment.or(self.namespace.as_deref()).unwrap_or("default")
    }

    fn predicates(&self) -> Result<Vec<Value>, String> {
        let Some(filter) = &self.filter else { return Ok(Vec::new()) };
        let filter: Value = serde_json::from_str(filter).map_err(|error| format!("filter: {error}"))?;
        Ok(filter["predicates"].as_array().cloned().unwrap_or_default())
    }
}

/// Returns the namespace and the name in an id.
pub fn split_id(id: &str) -> (&str, &str) {
    id.split_once('.').unwrap_or(("default", id))
}

pub fn experiment(namespace: &str, name: &str) -> Value {
    json!({"experiment_id": format!("{namespace}.{name}"), "display_name": name, "namespace": namespace, "storage_state": "AVAILABLE"})
}

/// Lists the experiment that a filter names, or else those of the runs.
pub fn experiments(runs: &[Arc<Object>], query: &ListQuery) -> Result<Value, String> {
    let predicates = query.predicates()?;
    let mut names =
        Vec::from_iter(predicates.iter().filter_map(|predicate| Some(text_of(predicate)?.to_owned())));
    if predicates.is_empty() {
        names.extend(runs.iter().map(|run| experiment_of(run)));
    }
    names.sort();
    names.dedup();
    let all = Vec::from_iter(names.iter().map(|name| experiment(query.namespace(), name)));
    Ok(json!({"total_size": all.len(), "experiments": all}))
}

/// Returns the PipelineRun for the request to create a run.
pub fn manifest(request: &Value, namespace: Option<&Object>) -> Result<Value, String> {
    let is_given = |value: &Value| !value.is_null() && *value != "";
    let config = &request["runtime_config"];
    if is_given(&request["pipeline_version_reference"]) {
        return Err("pipeline_id: the hub stores no pipelines; give the compiled file".to_owned());
    }
    let given = &request["pipeline_spec"];
    let mut spec =
        json!({"pipeline": given.get("pipeline_spec").unwrap_or(given), "parameters": config["parameters"]});
    if let Some(platform) = given.get("platform_spec") {
        spec["platform"] = platform.clone();
    }
    // It replaces the pipeline's own root, and gets the same warning.
    if is_given(&config["pipeline_root"]) && spec["pipeline"].is_object() {
        spec["pipeline"]["defaultPipelineRoot"] = config["pipeline_root"].clone();
    }
    if is_given(&request["service_account"]) {
        spec["serviceAccountName"] = request["service_account"].clone();
    }
    for (name, field) in DEFAULTS {
        if let Some(value) = namespace.and_then(|namespace| annotation(namespace, name)) {
            spec[field] = value.into();
        }
    }
    let display_name = request["display_name"].as_str().unwrap_or_default();
    let experiment = request["experiment_id"].as_str().map_or(DEFAULT_EXPERIMENT, |id| split_id(id).1);
    let metadata = json!({"generateName": name_prefix(display_name), "annotations": {DISPLAY_NAME: display_name, EXPERIMENT: experiment}});
    Ok(json!({"apiVersion": "muster.sh/v1alpha1", "kind": "PipelineRun", "metadata": metadata, "spec": spec}))
}

/// Shows a run without its pipeline.
pub fn run(object: &Object) -> Value {
    let body = render::body(object);
    let run = summary(object, &body);
    // The client would wait forever for a run that is CANCELED. Kubeflow also reports a terminated one as FAILED.
    let state = match run.phase {
        PipelinePhase::Running if body["spec"]["terminated"] == true => "CANCELING",
        PipelinePhase::Running => "RUNNING",
        PipelinePhase::Succeeded => "SUCCEEDED",
        _ => "FAILED",
    };
    json!({
        "run_id": format!("{}.{}", run.namespace, run.name),
        "experiment_id": format!("{}.{}", run.namespace, experiment_of(object)),
        "display_name": annotation(object, DISPLAY_NAME).unwrap_or(run.name),
        "namespace": run.namespace,
        "storage_state": "AVAILABLE",
        "runtime_config": {"parameters": body["spec"]["parameters"]},
        "service_account": body["spec"]["serviceAccountName"],
        "created_at": run.created_at,
        "scheduled_at": run.created_at,
        "finished_at": run.finished_at,
        "state": state,
        "error": (state == "FAILED").then(|| json!({"code": 2, "message": run.message})),
    })
}

/// Filters, sorts and pages the runs of a namespace.
pub fn runs(mut objects: Vec<Arc<Object>>, query: &ListQuery) -> Result<Value, String> {
    if let Some((_, experiment)) = query.experiment_id.as_deref().map(split_id) {
        objects.retain(|object| experiment_of(object) == experiment);
    }
    objects.sort_by_key(|object| object.meta.created);
    let mut all = Vec::from_iter(objects.iter().map(|object| run(object)));
    for predicate in query.predicates()? {
        let kept: Result<Vec<bool>, String> = all.iter().map(|run| holds(&predicate, run)).collect();
        let mut kept = kept?.into_iter();
        all.retain(|_| kept.next() == Some(true));
    }
    let (field, direction) = query.sort_by.split_once(' ').unwrap_or((&query.sort_by, ""));
    if !["", "created_at"].contains(&field) {
        let field = field_of(field).map_err(|reason| format!("sort_by: {reason}"))?;
        all.sort_by_cached_key(|run| run[field].to_string());
    }
    if direction == "desc" {
        all.reverse();
    }
    let start = query.page_token.unwrap_or(0).min(all.len());
    let size = query.page_size.filter(|size| *size > 0).unwrap_or(PAGE_MAX).min(PAGE_MAX);
    let end = all.len().min(start + size);
    Ok(
        json!({"runs": all[start..end], "total_size": all.len(), "next_page_token": (end < all.len()).then(|| end.to_string())}),
    )
}

fn holds(predicate: &Value, run: &Value) -> Result<bool, String> {
    let field = field_of(predicate["key"].as_str().unwrap_or_default())
        .map_err(|reason| format!("filter: {reason}"))?;
    let own = run[field].as_str().unwrap_or_default();
    let operation = predicate["operation"].to_string();
    match (operation.trim_matches('"'), text_of(predicate)) {
        ("1" | "EQUALS", Some(text)) => Ok(own == text),
        ("2" | "NOT_EQUALS", Some(text)) => Ok(own != text),
        ("9" | "IS_SUBSTRING", Some(text)) => Ok(own.contains(text)),
        _ => {
            Err("filter: only EQUALS, NOT_EQUALS and IS_SUBSTRING with a stringValue are supported"
                .to_owned())
        }
    }
}

fn field_of(key: &str) -> Result<&str, String> {
    match key {
        "name" => Ok("display_name"),
        "display_name" | "run_id" | "state" | "storage_state" | "finished_at" => Ok(key),
        _ => Err(format!("{key:?} is not supported; use display_name, run_id, state or finished_at")),
    }
}

fn text_of(predicate: &Value) -> Option<&str> {
    predicate["stringValue"].as_str().or(predicate["string_value"].as_str())
}

fn experiment_of(run: &Object) -> String {
    annotation(run, EXPERIMENT).unwrap_or_else(|| DEFAULT_EXPERIMENT.to_owned())
}
