//! The objects that a MultiKueue manager dispatches to the hub: a stored Workload, and the job that names it
//! (decision 0173).
//!
//! The Workload owns its job. That reference ties the job to one life of the Workload, whose name the manager uses again
//! after each eviction.

use muster_model::{Job, Key, Object, Principal, TimeMs, annotation, kinds};
use serde_json::{Value, json};

pub use super::labels::{CLASS, MIN_PARALLELISM, QUEUE};
use crate::access::split_audit_name;
use crate::field::FieldError;
use crate::kinds::stored::select;
use crate::kinds::stored::written_status::holding;
use crate::resource::Resource;

/// The group of the credentials that `muster team connect` issues.
pub const MANAGERS: &str = "system:muster:managers";
/// The label by which a manager recognises its objects.
pub const ORIGIN: &str = "kueue.x-k8s.io/multikueue-origin";
/// The condition with which a manager asks for its job to be stopped.
pub const STOP_REQUEST: &str = "DeactivationTarget";
/// The hub's own condition, which says that a job has named the Workload.
pub const JOB_CREATED: &str = "JobCreated";

/// Kueue 0.17 writes this as a label, and later releases as an annotation.
const PREBUILT: &str = "kueue.x-k8s.io/prebuilt-workload-name";
const OWNER_KIND: &str = "kueue.x-k8s.io/job-owner-gvk";
const OWNER_NAME: &str = "kueue.x-k8s.io/job-owner-name";
const KUEUE_PREFIX: &str = "kueue.x-k8s.io/";
const ADMISSION_GATE: &str = "kueue.x-k8s.io/admission";
const TOKEN_VOLUME_PREFIX: &str = "kube-api-access-";

/// The progress of a stored Workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Pending,
    Admitted,
    /// The hub has given the job back. The manager deletes the Workload next.
    Evicted,
    Finished,
}

impl Stage {
    pub fn of(status: &Value) -> Stage {
        let stages = [Stage::Finished, Stage::Evicted, Stage::Admitted];
        stages.into_iter().find(|stage| holding(status, stage.word()).is_some()).unwrap_or(Stage::Pending)
    }

    /// Returns the stage's name, which is also that of its condition.
    pub fn word(self) -> &'static str {
        match self {
            Stage::Pending => "Pending",
            Stage::Admitted => "Admitted",
            Stage::Evicted => "Evicted",
            Stage::Finished => "Finished",
        }
    }
}

/// Whether a new job of this Workload may run. Only the first one does, so that a manager cannot repeat work by
/// creating the job again.
pub fn awaits_job(status: &Value) -> bool {
    let is_used = [JOB_CREATED, STOP_REQUEST].iter().any(|name| holding(status, name).is_some());
    Stage::of(status) == Stage::Admitted && !is_used
}

/// Whether a manager may create objects of this kind, which is named as in the model.
pub fn is_dispatched_kind(kind: &str) -> bool {
    kinds::is_work(kind) || [kinds::WORKLOAD, kinds::LEADER_WORKER_SET].contains(&kind)
}

/// Returns the name of the Workload that a manager has put on a job.
pub fn named_workload(job: &Value) -> Option<&str> {
    let metadata = &job["metadata"];
    metadata["labels"].get(ORIGIN)?;
    metadata["annotations"][PREBUILT].as_str().or(metadata["labels"][PREBUILT].as_str())
}

/// Returns the name of the stored Workload that owns a job.
pub fn owning_workload(job: &Object) -> Option<&str> {
    let owner = job.meta.owners.iter().find(|owner| &*owner.kind == "Workload")?;
    select::labels(job).contains_key(ORIGIN).then_some(&owner.name)
}

/// Whether this is a finished job that its manager has deleted.
pub fn is_left(job: &Object) -> bool {
    let is_finished = job.job().is_some_and(Job::is_finished);
    is_finished && select::annotation(job, annotation::LEFT_BY_MANAGER) == Some(job.meta.uid.to_string())
}

/// Whether a manager has created an object, and has not deleted it. Whoever impersonates the manager counts as it.
pub fn belongs_to(object: &Object, manager: &Principal) -> bool {
    let Some(creator) = &object.meta.creator.0 else { return false };
    let is_same_user = split_audit_name(creator.as_str()).0 == split_audit_name(manager.as_str()).0;
    let is_derived = object.key.is(kinds::WORKLOAD) && object.job().is_some();
    is_same_user && !is_derived && !is_left(object)
}

/// Returns the key that a Workload's job is expected to have. Kueue names a Workload `KIND-JOB-HASH`, and shortens long
/// names, so only the job's own reference is certain. `None` if the hub has no such kind, or the name has another form.
pub fn expected_job(workload: &Object) -> Option<Key> {
    let Key { namespace, name, .. } = &workload.key;
    if let Some(kind) = select::annotation(workload, OWNER_KIND) {
        let name = select::annotation(workload, OWNER_NAME)?;
        return kind
            .ends_with("=LeaderWorkerSet")
            .then(|| Key::new(kinds::LEADER_WORKER_SET, namespace, &name));
    }
    let (without_hash, _) = name.rsplit_once('-')?;
    Key::new(kinds::WORKLOAD, namespace, without_hash).job_of_workload()
}

/// Returns the reason why the hub cannot run a Workload's job as its manager expects.
pub fn unsupported(workload: &Object) -> Option<&'static str> {
    let is_marked = |name: &str| select::annotation(workload, name).is_some_and(|value| value == "true");
    // Kueue also marks each group of a LeaderWorkerSet, whose Workload names its owner.
    let has_owner = select::annotation(workload, OWNER_KIND).is_some();
    if is_marked("kueue.x-k8s.io/is-group-workload") && !has_owner {
        return Some("the hub does not start a group of Pods together; use a JobSet");
    }
    if is_marked("kueue.x-k8s.io/elastic-job") {
        return Some(
            "the hub does not follow the slices of an elastic job; remove kueue.x-k8s.io/elastic-job",
        );
    }
    let is_of_other_kind = has_owner && expected_job(workload).is_none();
    is_of_other_kind
        .then_some("the hub does not run jobs of this kind; `muster team connect` lists those that it does")
}

/// Makes a Workload the owner of a new job.
pub fn set_owner(job: &mut Value, workload: &Object) {
    job["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "kueue.x-k8s.io/v1beta2",
        "kind": "Workload",
        "name": &*workload.key.name,
        "uid": workload.meta.uid.to_string(),
    }]);
}

/// Resumes a new job, which its manager has sent suspended or with a gate.
pub fn resume(resource: &Resource, job: &mut Value) {
    if resource.kind == "Pod" {
        remove_additions(&mut job["spec"]);
    } else {
        *suspend_field(resource, job) = json!(false);
    }
}

/// Suspends a job that goes back to its manager. A Pod must be new, because a stored one takes no further gate.
pub fn hand_back(resource: &Resource, job: &mut Value) {
    job["metadata"]["annotations"][annotation::HANDED_BACK] = json!("true");
    if resource.kind == "Pod" {
        job["spec"]["schedulingGates"] = json!([{"name": ADMISSION_GATE}]);
    } else {
        *suspend_field(resource, job) = json!(true);
    }
}

fn suspend_field<'a>(resource: &Resource, job: &'a mut Value) -> &'a mut Value {
    let path = resource.quirks.suspend_pointer.split('/').skip(1);
    path.fold(job, |parent, field| &mut parent[field])
}

/// Whether a job is suspended because it goes back to its manager, and not by a user or a policy of the hub.
pub fn is_handed_back(object: &Object) -> bool {
    let is_suspended = object.job().is_some_and(|job| job.spec.suspend && !job.is_finished());
    is_suspended && select::annotation(object, annotation::HANDED_BACK).is_some()
}

/// Returns the `startTime` that a Job shows. A manager copies it to its own Job, where Kubernetes forbids any change
/// unless that is suspended. A preemption at the hub would otherwise make each later status invalid there.
pub(crate) fn start_time(object: &Object, job: &Job) -> Option<TimeMs> {
    if owning_workload(object).is_none() {
        return job.start_time;
    }
    (!is_handed_back(object)).then_some(object.meta.created)
}

/// Removes the parts of a Pod's spec that the manager's cluster has added: Kueue's gates, and the token of that cluster.
/// A member that is a cluster adds its own token.
pub fn remove_additions(spec: &mut Value) {
    remove_named(spec, "schedulingGates", KUEUE_PREFIX);
    remove_named(spec, "volumes", TOKEN_VOLUME_PREFIX);
    for list in ["initContainers", "containers"] {
        for container in spec.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            remove_named(container, "volumeMounts", TOKEN_VOLUME_PREFIX);
        }
    }
}

fn remove_named(parent: &mut Value, list: &str, prefix: &str) {
    let Some(items) = parent.get_mut(list).and_then(Value::as_array_mut) else { return };
    items.retain(|item| !item["name"].as_str().is_some_and(|name| name.starts_with(prefix)));
}

/// Checks a Workload that a manager writes.
pub(super) fn validate(workload: &Value, _: Option<&Value>) -> Vec<FieldError> {
    let mut errors = Vec::new();
    if workload["metadata"]["labels"].get(ORIGIN).is_none() {
        let advice = "only a MultiKueue manager creates Workloads; create the job itself, and the hub derives its Workload";
        errors.push(FieldError::required(format!("metadata.labels[{ORIGIN}]"), advice));
    }
    let sets = workload["spec"]["podSets"].as_array().map(Vec::as_slice).unwrap_or_default();
    if sets.is_empty() {
        errors.push(FieldError::required("spec.podSets", "the hub plans a Workload by its pod sets"));
    }
    for (index, set) in sets.iter().enumerate() {
        if !set["template"]["spec"].is_object() {
            errors.push(FieldError::required(format!("spec.podSets[{index}].template.spec"), ""));
        }
    }
    errors
}
