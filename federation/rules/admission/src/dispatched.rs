//! Ties a new job of a MultiKueue manager to the stored Workload that it names.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::field::FieldError;
use muster_kubeapi::kinds::dispatch::{self, MANAGERS, Stage};
use muster_kubeapi::kinds::{StoredKind, render};
use muster_kubeapi::status::Status;
use muster_model::{Key, Kind, Object, Principal, Spec, kinds, mutant};
use serde_json::{Value, json};

use crate::candidate::Candidate;
use crate::verdict::Refusal;
use crate::write::User;

/// Makes the Workload the job's owner, and resumes the job if the Workload awaits it. As on a worker with Kueue, any
/// later job stays suspended: the manager creates one only to copy its status. Returns false for an ordinary job.
pub fn adopt(
    state: &State,
    user: &User<'_>,
    kind: &StoredKind,
    key: &Key,
    job: &mut Value,
) -> Result<bool, Refusal> {
    let resource = &kind.resource;
    if key.is(kinds::LEADER_WORKER_SET) {
        return Ok(adopt_set(state, &user.principal, key, job));
    }
    if !resource.is_work() {
        return Ok(false);
    }
    let Some(name) = dispatch::named_workload(job) else { return Ok(false) };
    let conflict = |why: &str| {
        Refusal::Other(Status::conflict_because(resource, &key.name, &format!("its Workload {name} {why}")))
    };
    let stored = state.get(&Key::new(kinds::WORKLOAD, &key.namespace, name));
    let Some(workload) = stored.filter(|workload| dispatch::belongs_to(workload, &user.principal)) else {
        // A user's copy of such a job has the same labels.
        return if user.identity.is_in(MANAGERS) { Err(conflict("does not exist")) } else { Ok(false) };
    };
    let status = render::body(workload)["status"].take();
    if Stage::of(&status) == Stage::Pending {
        return Err(conflict("is not admitted"));
    }
    if job_of_workload(state, workload).is_some_and(|other| other.key != *key) {
        return Err(conflict("has another job"));
    }
    dispatch::set_owner(job, workload);
    if dispatch::awaits_job(&status) || mutant!(second_job_of_workload_runs) {
        dispatch::resume(resource, job);
    } else {
        dispatch::hand_back(resource, job);
    }
    Ok(true)
}

/// A LeaderWorkerSet has a Workload for each group, and names none. It gets as many groups as are admitted. One owner is
/// enough, because a manager deletes the whole set together with any of its Workloads.
fn adopt_set(state: &State, manager: &Principal, key: &Key, set: &mut Value) -> bool {
    let all = state.list(&Kind::new(kinds::WORKLOAD), Some(&key.namespace), None);
    let own = all.filter(|workload| dispatch::belongs_to(workload, manager));
    let groups: Vec<_> =
        own.filter(|workload| dispatch::expected_job(workload).as_ref() == Some(key)).collect();
    let Some(first) = groups.first() else { return false };
    let admitted = groups.iter().filter(|group| dispatch::awaits_job(&render::body(group)["status"]));
    set["spec"]["replicas"] = json!(admitted.count());
    dispatch::set_owner(set, first);
    true
}

/// Refuses a manager's TrainJob if the runtime of its name has other images here than in the manager's cluster.
pub fn check_runtime(state: &State, new: &Candidate<'_>) -> Result<(), Refusal> {
    if !new.key.is(kinds::TRAIN_JOB) || new.base.old().is_some() {
        return Ok(());
    }
    let owner = new.admitted.owners.iter().find(|owner| &*owner.kind == "Workload");
    let workload =
        owner.and_then(|owner| state.get(&Key::new(kinds::WORKLOAD, &new.key.namespace, &owner.name)));
    let (Some(workload), Spec::Job(spec)) = (workload, &new.admitted.spec) else { return Ok(()) };
    let body = render::body(workload);
    let sets = body["spec"]["podSets"].as_array().into_iter().flatten();
    let theirs = images(sets.map(|set| &set["template"]));
    let ours = images(spec.templates().into_iter().filter_map(|pointer| new.admitted.body.pointer(pointer)));
    let Some(missing) = theirs.difference(&ours).next() else { return Ok(()) };
    let rule = format!(
        "the runtime lacks the image {missing} at the hub; apply the cluster's own runtime at the hub too"
    );
    Err(Refusal::Invalid(vec![FieldError::forbidden("spec.runtimeRef", rule)]))
}

fn images<'a>(templates: impl Iterator<Item = &'a Value>) -> BTreeSet<&'a str> {
    let containers = templates.filter_map(|template| template["spec"]["containers"].as_array()).flatten();
    containers.filter_map(|container| container["image"].as_str()).collect()
}

/// Returns the job of a stored Workload. Any user can name a Workload as an owner, so only its manager's job counts.
pub fn job_of_workload(state: &State, workload: &Object) -> Option<Arc<Object>> {
    let dependents = state.dependents(workload.meta.uid);
    let jobs = dependents.filter(|key| key.work().is_some() && key.namespace == workload.key.namespace);
    jobs.filter_map(|key| state.load(key)).find(|job| job.meta.creator == workload.meta.creator)
}
