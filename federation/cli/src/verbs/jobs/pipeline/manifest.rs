//! Builds a PipelineRun from the compiler's documents and from flags. The hub checks all values.

use clap::Args;
use muster_kubeapi::manifests::pipeline_run::run_with;
use serde_json::{Value, json};

use crate::exit::Failure;

const HEADING: &str = "Pipeline";

/// The flags that become fields of a run.
#[derive(Args, Default, PartialEq)]
pub struct RunOptions {
    /// Value of a pipeline's parameter; lists and objects are JSON; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = pair, help_heading = HEADING)]
    param: Vec<(String, String)>,
    /// Results of other runs that steps reuse: of an image named by its digest, of the same tag, or none [default: digest]
    #[arg(long, value_parser = ["digest", "tag", "never"], help_heading = HEADING)]
    cache: Option<String>,
    /// Register a step's Model artifact as the next version when the run succeeds; may be repeated
    #[arg(long, value_name = "MODEL=STEP[:ARTIFACT]", value_parser = pair, help_heading = HEADING)]
    model: Vec<(String, String)>,
    /// Secret with which importers read buckets
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    bucket_secret: Option<String>,
    /// Expected size of a step's outputs, such as prepare=200Gi [default: that of its last run]
    #[arg(long, value_name = "STEP=SIZE", value_parser = pair, help_heading = HEADING)]
    step_size: Vec<(String, String)>,
    /// Expected run time of a step, such as train=6h [default: that of its last run]
    #[arg(long, value_name = "STEP=TIME", value_parser = pair, help_heading = HEADING)]
    step_time: Vec<(String, String)>,
}

impl RunOptions {
    pub fn add_to(&self, run: &mut Value) {
        let spec = &mut run["spec"];
        for (name, value) in &self.param {
            *field(spec, &["parameters", name]) = value.as_str().into();
        }
        for (step, size) in &self.step_size {
            *field(spec, &["steps", step, "outputSize"]) = size.as_str().into();
        }
        for (step, time) in &self.step_time {
            *field(spec, &["steps", step, "placement", "expectedDuration"]) = time.as_str().into();
        }
        if let Some(cache) = &self.cache {
            spec["cache"] = format!("{}{}", cache[..1].to_uppercase(), &cache[1..]).into();
        }
        if let Some(secret) = &self.bucket_secret {
            spec["bucketSecret"] = secret.as_str().into();
        }
        if !self.model.is_empty() {
            spec["models"] = self.model.iter().map(|(name, source)| registration(name, source)).collect();
        }
    }
}

/// Whether a file is meant for `muster pipeline`, even if the hub will refuse its format.
pub fn is_pipeline(documents: &[Value]) -> bool {
    documents.first().is_some_and(|first| {
        let is_of_argo =
            first["apiVersion"].as_str().is_some_and(|version| version.starts_with("argoproj.io"));
        first.get("pipelineInfo").is_some() || first["kind"] == "PipelineRun" || is_of_argo
    })
}

/// Takes the one or two documents of the compiler, or a PipelineRun.
pub fn of_documents(mut documents: Vec<Value>) -> Result<Value, Failure> {
    let spec = match &mut documents[..] {
        [run] if run["kind"] == "PipelineRun" && run["spec"].is_object() && run["metadata"].is_object() => {
            return Ok(run.take());
        }
        [pipeline] => json!({"pipeline": pipeline}),
        [pipeline, platform] => json!({"pipeline": pipeline, "platform": platform}),
        other => {
            let count = other.len();
            return Err(Failure::input(format!(
                "it has {count} documents; give one pipeline, as kfp.compiler.Compiler writes it"
            )));
        }
    };
    Ok(run_with(json!({}), spec))
}

/// Returns the schedule that creates such runs.
pub fn scheduled(mut run: Value, cron: &str, zone: Option<&str>) -> Value {
    let mut template = json!({"spec": run["spec"].take()});
    if let Some(labels) = run["metadata"].get("labels") {
        template["metadata"] = json!({"labels": labels});
    }
    let mut spec = json!({"schedule": cron, "runTemplate": template});
    if let Some(zone) = zone {
        spec["timeZone"] = zone.into();
    }
    json!({"apiVersion": run["apiVersion"], "kind": "PipelineSchedule", "metadata": run["metadata"], "spec": spec})
}

/// Creates the objects on the way to a field, also in place of values that a file has there.
fn field<'a>(object: &'a mut Value, path: &[&str]) -> &'a mut Value {
    path.iter().fold(object, |value, name| {
        if !value.is_object() {
            *value = json!({});
        }
        &mut value[name]
    })
}

fn registration(model: &str, source: &str) -> Value {
    match source.split_once(':') {
        Some((step, artifact)) => json!({"name": model, "step": step, "artifact": artifact}),
        None => json!({"name": model, "step": source}),
    }
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("write a name, then `=` and its value"),
    }
}
