//! The fields of a Job that each flag of `muster run` stands for. `run`'s own code computes their values.

use muster_kubeapi::kinds::quantity;
use muster_model::node_keys::ARCH;
use muster_model::{ImageUse, Keep, annotation};
use muster_pod::{Template, TemplateMut};
use serde_json::{Value, json};

use super::flags::Given;
use super::tree::{self, annotated, annotations, items, pod, pod_annotations, program, remove, set};
use crate::exit::Failure;
use crate::verbs::follow::logs::parse_duration;
use crate::verbs::jobs::run::manifest::literal;
use crate::verbs::jobs::run::options::HubFacts;
use crate::verbs::jobs::run::secrets::OwnSecret;
use crate::verbs::jobs::run::{JobArgs, Submission};
use crate::verbs::print::screen::warn;

pub const GPU: &str = "nvidia.com/gpu";

#[derive(Clone, Copy)]
enum Field {
    Annotation(&'static str),
    Label(&'static str),
    Placement(&'static str),
    Pod(&'static str),
    PodAnnotation(&'static str),
    Request(&'static str),
    /// A function that changes the first Job, given the one that `run` would make.
    Merged(fn(&mut Value, &mut Value)),
}

/// Returns nothing for the flags of `pods`, and for those that do not describe the Job.
fn fields(flag: &str) -> &'static [Field] {
    use Field::{Annotation, Label, Merged, Placement, Pod, PodAnnotation, Request};
    match flag {
        "gpus" => &[Merged(gpus)],
        "cpus" => &[Request("cpu")],
        "memory" => &[Request("memory")],
        "image" => &[Merged(image)],
        "require_image" | "args" => &[Merged(require_image)],
        "pull_secret" => &[Pod("imagePullSecrets")],
        "workdir" => &[Annotation(annotation::WORKDIR), Merged(forget_commit)],
        "setup" => &[Annotation(annotation::SETUP)],
        "keep" => &[Annotation(annotation::KEEP)],
        "no_cache" => &[PodAnnotation(annotation::CACHE)],
        "volume" => &[Annotation(annotation::VOLUMES)],
        "model" => &[Annotation(annotation::MODELS)],
        "secret" | "env_file" | "secret_env" => &[Merged(secrets)],
        "data" => &[Placement("datasets")],
        "region" => &[Placement("clusterSelector")],
        "cuda" => &[Placement("cuda")],
        "arch" => &[Merged(architecture)],
        "spot" => &[Placement("spot")],
        "max_hourly_cost" => &[Placement("maxHourlyCost")],
        "time" => &[Pod("activeDeadlineSeconds"), Placement("expectedDuration"), Merged(lift_job_limit)],
        "deadline" => &[Placement("deadline")],
        "fence_after" => &[Placement("partitionPolicy"), Placement("fenceAfter")],
        "checkpoint_every" | "checkpoint_path" => &[Placement("checkpoint")],
        "checkpoint_dir" => &[Annotation(annotation::CHECKPOINT_DIR), Merged(failure_rules)],
        "checkpoint_marker" => &[Annotation(annotation::CHECKPOINT_MARKER)],
        "checkpoint_settle" => &[Annotation(annotation::CHECKPOINT_SETTLE)],
        "resume_from" => &[Annotation(annotation::RESUME_FROM)],
        "grace" => &[Pod("terminationGracePeriodSeconds")],
        "launcher" => &[PodAnnotation(annotation::LAUNCHER)],
        "signal" => &[PodAnnotation(annotation::SIGNAL)],
        "queue" => &[Label("kueue.x-k8s.io/queue-name")],
        "priority" => &[Label("kueue.x-k8s.io/priority-class")],
        "hub_access" => &[Annotation(annotation::HUB_ACCESS)],
        "after" => &[Annotation(annotation::AFTER)],
        "after_any" => &[Annotation(annotation::AFTER_ANY)],
        "after_failed" => &[Annotation(annotation::AFTER_FAILED)],
        "input" => &[Annotation(annotation::INPUTS)],
        "output_size" => &[Annotation(annotation::OUTPUT_SIZE)],
        "hang_timeout" => &[Annotation(annotation::HANG_TIMEOUT)],
        "retry_on" => &[Merged(failure_rules)],
        _ => &[],
    }
}

pub fn concerns_placement(given: &Given) -> bool {
    given.has("gpus") || given.ids().flat_map(fields).any(|field| matches!(field, Field::Placement(_)))
}

/// Adds the job's settings on which the given flags depend, and refuses flags that still lack one.
pub fn complete(flags: &mut JobArgs, job: &Value, given: &Given) -> Result<(), Failure> {
    let options = &mut flags.pod.options;
    let declared = &tree::placement(job)["checkpoint"];
    if !given.has("checkpoint_dir") {
        options.checkpoints.checkpoint_dir = annotated(job, annotation::CHECKPOINT_DIR).map(str::to_owned);
    }
    if !given.has("checkpoint_path") {
        options.checkpoint_path = declared["path"].as_str().map(str::to_owned);
    } else if !given.has("checkpoint_every") {
        options.checkpoint_every = declared["interval"].as_str().and_then(|text| parse_duration(text).ok());
    }
    let has_folder = options.checkpoints.checkpoint_dir.is_some();
    let has_image = given.has("image") || Template::new(&job["spec"]["template"]).names_its_image();
    let needs: [(&[&str], bool, &str); 4] = [
        (
            &["checkpoint_marker", "checkpoint_settle", "resume_from"],
            has_folder,
            "has no checkpoint folder; add --checkpoint-dir",
        ),
        (
            &["checkpoint_path"],
            !has_folder,
            "has a checkpoint folder, which Muster stores itself; leave the flag out",
        ),
        (&["checkpoint_path"], options.checkpoint_every.is_some(), "has no interval; add --checkpoint-every"),
        (&["require_image", "pull_secret", "args"], has_image, "names no image; add --image"),
    ];
    for (ids, is_met, reason) in needs {
        if let Some(flag) = given.first_of(ids).filter(|_| !is_met) {
            return Err(Failure::usage(format!("{flag}: the job {reason}")));
        }
    }
    Ok(())
}

/// Changes the fields of the given flags, and returns the new Secret, if there is one.
pub fn apply(
    job: &mut Value,
    flags: &JobArgs,
    facts: &HubFacts,
    given: &Given,
) -> Result<Option<OwnSecret>, Failure> {
    let Submission { manifest: mut wanted, secret, .. } = flags.submission(facts, Keep::CHANGED)?;
    let wanted = &mut wanted;
    for field in given.ids().flat_map(fields) {
        match *field {
            Field::Annotation(name) => set(annotations(job), name, &annotations(wanted)[name]),
            Field::Label(name) => {
                set(&mut job["metadata"]["labels"], name, &wanted["metadata"]["labels"][name])
            }
            Field::Placement(name) => tree::set_placement(job, name, &tree::placement(wanted)[name]),
            Field::Pod(name) => set(pod(job), name, &pod(wanted)[name]),
            Field::PodAnnotation(name) => set(pod_annotations(job), name, &pod_annotations(wanted)[name]),
            Field::Request(name) => request(job, name, &program(wanted)["resources"]["requests"][name]),
            Field::Merged(merge) => merge(job, wanted),
        }
    }
    // A plain variable would hide the Secret's.
    if let (Some(secret), Some(variables)) = (&secret, program(job)["env"].as_array_mut()) {
        variables.retain(|variable| !secret.has(variable["name"].as_str().unwrap_or_default()));
    }
    for (name, value) in &flags.pod.env {
        tree::set_variable(program(job), name, &literal(value));
    }
    Ok(secret)
}

/// Reads a quantity, which a manifest may write as a number.
pub fn milli(amount: &Value) -> Option<u64> {
    quantity::milli(amount.to_string().trim_matches('"')).ok()
}

fn request(job: &mut Value, name: &str, amount: &Value) {
    let resources = &mut program(job)["resources"];
    resources["requests"][name] = amount.clone();
    if milli(&resources["limits"][name]).is_some_and(|limit| Some(limit) < milli(amount)) {
        resources["limits"][name] = amount.clone();
    }
}

/// A bare number keeps the job's type of GPU.
fn gpus(job: &mut Value, wanted: &mut Value) {
    let new = program(wanted)["resources"].clone();
    let count = &new["limits"][GPU];
    let resources = &mut program(job)["resources"];
    let old_count = milli(&resources["limits"][GPU]).unwrap_or(0) / 1000;
    remove(&mut resources["requests"], &[GPU]);
    set(&mut resources["limits"], GPU, count);
    if resources["requests"]["cpu"].is_null() && resources["limits"]["cpu"].is_null() {
        set(&mut resources["requests"], "cpu", &new["requests"]["cpu"]);
    }
    let types = &tree::placement(wanted)["gpus"];
    if count.is_null() || !types.is_null() {
        tree::set_placement(job, "gpus", types);
    }
    let one_per_gpu = json!({"name": "PET_NPROC_PER_NODE", "value": old_count.max(1).to_string()});
    if items(&program(job)["env"]).contains(&one_per_gpu) {
        tree::set_variable(program(job), "PET_NPROC_PER_NODE", &count.as_u64().unwrap_or(1).to_string());
    }
}

fn image(job: &mut Value, wanted: &mut Value) {
    remove(program(job), &["image"]);
    for container in TemplateMut(&mut job["spec"]["template"]).containers().filter(|it| it["image"].is_null())
    {
        container["image"] = program(wanted)["image"].clone();
    }
    if pod_annotations(job)[annotation::IMAGE] == ImageUse::UNNAMED {
        remove(pod_annotations(job), &[annotation::IMAGE]);
    }
}

fn require_image(job: &mut Value, _: &mut Value) {
    pod_annotations(job)[annotation::IMAGE] = json!(ImageUse::REQUIRED);
}

fn forget_commit(job: &mut Value, _: &mut Value) {
    remove(annotations(job), &[annotation::GIT_COMMIT, annotation::GIT_DIRTY]);
}

/// A manifest's limit for the whole Job would end it before the new limit of its pods.
fn lift_job_limit(job: &mut Value, _: &mut Value) {
    remove(&mut job["spec"], &["activeDeadlineSeconds"]);
}

/// Named Secrets are added. A job owns only one Secret, so a new one replaces the old.
fn secrets(job: &mut Value, wanted: &mut Value) {
    let new = items(&program(wanted)["envFrom"]);
    let mut sources = items(&program(job)["envFrom"]);
    if let Some(own) = annotated(wanted, annotation::OWN_SECRET) {
        if let Some(old) = annotated(job, annotation::OWN_SECRET).filter(|old| *old != own) {
            warn("muster: the new values replace all that the job had from --secret-env and --env-file");
            sources.retain(|source| source["secretRef"]["name"] != old);
        }
        annotations(job)[annotation::OWN_SECRET] = json!(own);
    }
    sources.retain(|source| !new.contains(source));
    sources.extend(new);
    program(job)["envFrom"] = json!(sources);
}

/// The job's other rules for Nodes stay.
fn architecture(job: &mut Value, wanted: &mut Value) {
    let new = node_terms(wanted)[0]["matchExpressions"][0].clone();
    let mut terms = items(node_terms(job));
    if terms.is_empty() {
        terms.push(json!({}));
    }
    for term in &mut terms {
        let mut rules = items(&term["matchExpressions"]);
        rules.retain(|rule| rule["key"] != ARCH);
        rules.push(new.clone());
        term["matchExpressions"] = json!(rules);
    }
    *node_terms(job) = json!(terms);
    remove(&mut pod(job)["nodeSelector"], &[ARCH]);
}

fn node_terms(job: &mut Value) -> &mut Value {
    &mut pod(job)["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
}

/// The job's rules for exit codes stay, unless there are new ones.
fn failure_rules(job: &mut Value, wanted: &mut Value) {
    let mut rules = items(&wanted["spec"]["podFailurePolicy"]["rules"]);
    if let Some(rule) = rules.iter_mut().find(|rule| rule["onExitCodes"].is_object()) {
        rule["onExitCodes"]["containerName"] = program(job)["name"].clone();
        rule["action"] =
            json!(if job["spec"]["backoffLimitPerIndex"].is_null() { "FailJob" } else { "FailIndex" });
    } else {
        let old = items(&job["spec"]["podFailurePolicy"]["rules"]);
        rules.extend(old.into_iter().filter(|rule| rule["onExitCodes"].is_object()));
    }
    job["spec"]["podFailurePolicy"] = json!({"rules": rules});
    // Kubernetes allows such rules only with these settings.
    job["spec"]["podReplacementPolicy"] = json!("Failed");
    pod(job)["restartPolicy"] = json!("Never");
}
