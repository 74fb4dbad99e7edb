//! Builds a job that resembles the one behind a Workload, so that the planner can judge it before it exists.
//!
//! A Workload has the job's pod templates, queue and priority class, but not its annotations. The real job may therefore
//! wait although its probe could start. It is then handed back.

use std::sync::Arc;

use muster_admission::ClaimResolver;
use muster_core::State;
use muster_kubeapi::kinds::{dispatch, render};
use muster_model::{JobSpec, Key, Spec, kinds};
use serde_json::{Value, json};

use super::facts::Facts;
use crate::writes::{Uids, create};

/// A job that is never stored.
#[derive(Clone, Debug, PartialEq)]
pub struct Probe {
    pub key: Key,
    pub spec: Arc<JobSpec>,
}

/// Returns the probe of a Workload, or the reason why the hub would not take its job.
pub fn probe(facts: &Facts, state: &State) -> Result<Probe, String> {
    if let Some(reason) = dispatch::unsupported(&facts.workload) {
        return Err(reason.to_owned());
    }
    let spec = render::body(&facts.workload)["spec"].take();
    if spec["active"] == false {
        return Err("it is not active".to_owned());
    }
    let (key, manifest) = manifest(facts, &spec);
    let put = create(key.clone(), manifest, state, &mut Uids::new(facts.workload.meta.uid.0))?;
    let Spec::Job(mut spec) = put.spec else { return Err("its pod sets form no job".to_owned()) };
    if !spec.constraints.device_claims.is_empty() {
        spec = Arc::new(ClaimResolver::new(state).resolve(&key.namespace, &spec));
    }
    Ok(Probe { key, spec })
}

/// A Job or a Pod becomes a Job. All other kinds start their pods together, as a JobSet does.
fn manifest(facts: &Facts, spec: &Value) -> (Key, Value) {
    let is_of = |kind: &str| facts.expected_job.as_ref().is_some_and(|job| job.is(kind));
    let sets = spec["podSets"].as_array().into_iter().flatten().filter(|set| set["count"] != 0);
    let mut jobs: Vec<Value> = sets.map(|set| job_spec(set, is_of(kinds::RAY_JOB))).collect();
    let is_single = jobs.len() == 1 && (is_of(kinds::JOB) || is_of(kinds::POD));
    let kind = if is_single { kinds::JOB } else { kinds::JOB_SET };
    let name = format!("workload-{:08x}", facts.workload.meta.uid.0 >> 96);
    let key = Key::new(kind, &facts.key().namespace, &name);

    let mut manifest = json!({"metadata": {"name": name, "namespace": &*key.namespace}});
    for (label, value) in [(dispatch::QUEUE, &facts.queue), (dispatch::CLASS, &facts.class)] {
        if let Some(value) = value {
            manifest["metadata"]["labels"][label] = json!(value);
        }
    }
    if is_single {
        manifest["spec"] = jobs.remove(0);
        if let Some(minimum) = spec["podSets"][0]["minCount"].as_u64() {
            manifest["metadata"]["annotations"][dispatch::MIN_PARALLELISM] = json!(minimum.to_string());
        }
    } else {
        let replicated = |(index, job)| json!({"name": format!("set{index}"), "template": {"spec": job}});
        manifest["spec"]["replicatedJobs"] = jobs.into_iter().enumerate().map(replicated).collect();
    }
    (key, manifest)
}

fn job_spec(set: &Value, is_ray: bool) -> Value {
    let mut pod = set["template"]["spec"].clone();
    dispatch::remove_additions(&mut pod);
    pod["restartPolicy"] = json!("Never");
    if is_ray {
        // The hub writes the commands of Ray's containers, and a member without images takes no pod that lacks one.
        for container in
            pod["containers"].as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut)
        {
            container.entry("command").or_insert_with(|| json!(["ray"]));
        }
    }
    let mut template = json!({"spec": pod});
    if let Some(annotations) = set["template"]["metadata"].get("annotations") {
        template["metadata"]["annotations"] = annotations.clone();
    }
    let count = set["count"].as_u64().unwrap_or(1);
    json!({"parallelism": count, "completions": count, "template": template})
}
