//! Turns the copy of a Job into one pod that waits for a shell.

use muster_kubeapi::manifests::indexes::Indexes;
use muster_kubeapi::manifests::{retry, sweep};
use muster_model::annotation;
use muster_pod::{Container, TemplateMut};
use serde_json::{Value, json};

use crate::verbs::jobs::run::manifest::literal;
use crate::verbs::jobs::run::repeat::pods;
use crate::verbs::jobs::run::repeat::tree::{self, annotations, pod, program, remove, set_variable};
use crate::verbs::jobs::run::shell::KEEPER;
use crate::verbs::print::screen::{harmless, warn};

/// `index` is that of an array, or the rank in a gang. A gang shrinks to one pod, whose rank is 0.
pub fn make_interactive(job: &mut Value, index: Option<u32>) {
    pods::remove_index_launchers(job);
    if let Some(index) = index.filter(|_| retry::has_independent_indexes(job)) {
        fix_index(job, index);
    }
    pods::resize(job, 1);
    if Container(program(job)).sets("PET_NNODES") {
        set_variable(program(job), "PET_NNODES", "1");
    }
    remove_limits(job);
    // They would keep the job running after the shell's end.
    for other in pod(job)["containers"].as_array_mut().map(|all| all.split_off(1)).unwrap_or_default() {
        warn(&format!("muster: warning: the container {} is left out", harmless(&other["name"].to_string())));
    }
    let program = program(job);
    remove(program, &["args", "tty", "livenessProbe", "readinessProbe", "startupProbe"]);
    program["command"] = json!(["/bin/sh", "-c", literal(KEEPER)]);
    program["stdin"] = json!(true);
    program["stdinOnce"] = json!(true);
}

/// Removes the labels by which a Service would send requests to the shell. A headless one only gives pods their names.
pub fn leave_services(job: &mut Value, services: &[Value]) {
    let labels = &mut job["spec"]["template"]["metadata"]["labels"];
    for service in services.iter().filter(|service| service["spec"]["clusterIP"] != "None") {
        let Some(selector) = service["spec"]["selector"].as_object() else { continue };
        if selector.iter().all(|(name, value)| labels[name.as_str()] == *value) {
            remove(labels, &Vec::from_iter(selector.keys().map(String::as_str)));
        }
    }
}

/// Makes the index and its values plain variables, because a shell in the pod passes through no launcher.
fn fix_index(job: &mut Value, index: u32) {
    let axes = Indexes::of(job).axes;
    for (axis, value) in axes.iter().zip(sweep::values_at(&axes, index)) {
        set_variable(program(job), &axis.variable(), &literal(&value));
    }
    let index = index.to_string();
    for container in TemplateMut(&mut job["spec"]["template"]).containers() {
        set_variable(container, sweep::INDEX, &index);
        for variable in tree::items(&container["env"]) {
            if variable["valueFrom"]["fieldRef"].to_string().contains("job-completion-index") {
                set_variable(container, variable["name"].as_str().unwrap_or_default(), &index);
            }
        }
    }
    remove(&mut job["spec"], &["completionMode"]);
    remove(annotations(job), &[annotation::SWEEP, annotation::GANG]);
    // This selects the index's checkpoint.
    annotations(job)[annotation::INDEXES] = json!(index);
}

/// Removes everything that would delay, end or restart a person's shell.
fn remove_limits(job: &mut Value) {
    remove(&mut job["spec"], &["activeDeadlineSeconds", "backoffLimitPerIndex", "podFailurePolicy"]);
    job["spec"]["backoffLimit"] = json!(0);
    remove(pod(job), &["activeDeadlineSeconds"]);
    pod(job)["restartPolicy"] = json!("Never");
    let waits = [annotation::AFTER, annotation::AFTER_ANY, annotation::AFTER_FAILED, annotation::RESUME_FROM];
    remove(annotations(job), &waits);
    annotations(job)[annotation::HANG_TIMEOUT] = json!("off");
    // Slurm's options describe all nodes of the job, and the signal and the launcher are meant for its program.
    remove(
        tree::pod_annotations(job),
        &[annotation::SLURM_OPTIONS, annotation::SLURM_TASKS, annotation::SIGNAL, annotation::LAUNCHER],
    );
    tree::set_placement(job, "deadline", &Value::Null);
}
