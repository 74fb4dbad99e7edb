//! Validates RayJobs: first by the rules of the CRD and operator, then the resulting pods.

use serde_json::{Map, Value};

use super::as_job_set::{as_job_set, hosts};
use super::default::default;
use super::submitter::{submits_by_itself, with_restrictions};
use crate::field::FieldError;
use crate::kinds::fields::at::At;

/// Spec fields that an update may change.
const MUTABLE: [&str; 4] =
    ["suspend", "shutdownAfterJobFinishes", "ttlSecondsAfterFinished", "deletionStrategy"];

const AUTOSCALING: &str = "enableInTreeAutoscaling";
/// Fields of the Ray cluster that KubeRay acts on and the hub does not, each with the consequence.
const IGNORED: [(&str, &str); 6] = [
    (AUTOSCALING, "each worker group keeps its replicas"),
    ("tlsOptions", "Ray's traffic is not encrypted"),
    ("networkPolicy", "no NetworkPolicy is created"),
    ("gcsFaultToleranceOptions", "a failed head ends the attempt"),
    ("authOptions.secretName", "the token is the job's uid"),
    ("authOptions.enableK8sTokenAuth", "the token is the job's uid"),
];
/// The same for the fields of the head's group and of each group of workers.
const IGNORED_IN_GROUPS: [(&str, &str); 3] = [
    ("resources", "set them in rayStartParams"),
    ("labels", "set them in rayStartParams"),
    ("suspend", "the group runs; remove it instead"),
];

/// Returns a warning for each place where the job would behave differently under KubeRay.
pub(super) fn warnings(object: &Value) -> Vec<String> {
    let spec = &object["spec"];
    let cluster = &spec["rayClusterSpec"];
    let mut warnings = ignored(cluster, "", &IGNORED);
    warnings.extend(ignored(&cluster["headGroupSpec"], ".headGroupSpec", &IGNORED_IN_GROUPS));
    for (index, group) in cluster["workerGroupSpecs"].as_array().into_iter().flatten().enumerate() {
        warnings.extend(ignored(group, &format!(".workerGroupSpecs[{index}]"), &IGNORED_IN_GROUPS));
    }
    if !submits_by_itself(&spec["submitterPodTemplate"]) {
        warnings.push(
            "spec.submitterPodTemplate has its own command, whose exit ends the job and decides its success: \
             let it wait for Ray's job and fail with it, or remove the command"
                .to_owned(),
        );
    }
    warnings
}

/// Returns the warnings for those of the fields that are set in `part`, which is at `path` in the Ray cluster.
fn ignored(part: &Value, path: &str, fields: &[(&str, &str)]) -> Vec<String> {
    let mut warnings = Vec::new();
    for (field, consequence) in fields {
        let value = field.split('.').fold(part, |value, name| &value[name]);
        let is_empty = value.as_object().is_some_and(Map::is_empty);
        if !value.is_null() && *value != false && !is_empty {
            warnings.push(format!("spec.rayClusterSpec{path}.{field} has no effect: {consequence}"));
        }
    }
    warnings
}

/// Validates a RayJob on create or update.
pub(super) fn validate(object: &Value, old: Option<&Value>) -> Vec<FieldError> {
    let spec = At::root(object, "").field("spec");
    let cluster = spec.field("rayClusterSpec");
    let mut errors = Vec::new();
    let mut refuse = |field: At<'_>, why: &str| errors.push(field.invalid(why));
    if spec.field("clusterSelector").is_set() {
        refuse(
            spec.field("clusterSelector"),
            "is not supported: each job gets a Ray cluster of its own; give rayClusterSpec",
        );
    }
    if spec.field("submissionMode").text() == "InteractiveMode" {
        refuse(
            spec.field("submissionMode"),
            "is not supported: give an entrypoint, which is submitted for you",
        );
    }
    if cluster.field(AUTOSCALING).is_true() {
        for group in cluster.field("workerGroupSpecs").items().filter(|group| hosts(group) == 0) {
            refuse(group.field("replicas"), "must be at least 1, because no autoscaler adds workers");
        }
    }
    if spec.field("activeDeadlineSeconds").int().is_some_and(|seconds| seconds <= 0) {
        refuse(spec.field("activeDeadlineSeconds"), "must be greater than 0");
    }
    if !cluster.is_set() {
        errors.push(cluster.required("the Ray cluster that runs the job"));
    }
    if spec.field("entrypoint").text().trim().is_empty() {
        errors.push(spec.field("entrypoint").required("the command that Ray runs"));
    }
    if errors.is_empty() {
        errors.extend(as_job_set(object).validate());
    }
    if let Some(mut old) = old.cloned() {
        // Default the old object again, since older versions generated a different submitter command.
        default(&mut old);
        // An exported copy keeps the stored submitter, while the original manifest gets a restricted one.
        let restricted = with_restrictions(&old["spec"]);
        if restricted == object["spec"]["submitterPodTemplate"] {
            old["spec"]["submitterPodTemplate"] = restricted;
        }
        unchanged(&At::root(&old, "").field("spec"), &spec, &mut errors);
    }
    errors
}

/// Rejects changes to any spec field outside `MUTABLE`.
fn unchanged(old: &At<'_>, new: &At<'_>, errors: &mut Vec<FieldError>) {
    let names =
        |spec: &At<'_>| spec.map().into_iter().flat_map(|map| map.keys().cloned()).collect::<Vec<_>>();
    let (was, mut all) = (names(old), names(new));
    all.extend(was.into_iter().filter(|name| new.field(name).value.is_null()));
    for name in all.iter().filter(|name| !MUTABLE.contains(&name.as_str())) {
        if old.field(name).value != new.field(name).value {
            errors.push(new.field(name).invalid("field is immutable"));
        }
    }
}
