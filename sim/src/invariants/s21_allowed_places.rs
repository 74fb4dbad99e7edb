//! S21: sovereignty and data rules hold for every placement. Each grant's placement constraints are rechecked against
//! the member as of the commit, and datasets reach only the members and the store that `allowedRegions` permits.
//! No plan uses a quarantined Node, and inferred evidence quarantines none.

use muster_core::State;
use muster_model::{
    Command, ContentDigest, Event, Evidence, Job, Key, MemberName, Object, PlacementSpec, TreePurpose, kinds,
};

use super::{JobChange, Violation, note};

/// Checks a new grant against the job's placement constraints.
pub(crate) fn check_place(change: JobChange<'_>, after: &State, found: &mut Vec<Violation>) {
    let epoch = |job: Option<&Job>| job?.attempt.as_ref().map(|attempt| attempt.epoch);
    let Some(job) = change.new_job().filter(|job| epoch(Some(job)) != epoch(change.old_job())) else {
        return;
    };
    let Some(assignment) = job.attempt.as_ref().map(|attempt| &attempt.assignment) else { return };
    let Some(spec) = job.spec.inline_placement() else { return };
    let object = after.get(&Key::cluster(assignment.member.as_str()));
    let Some(cluster) = object.and_then(|object| object.cluster()) else {
        return note(found, "S21", format!("{} was granted to a member that is not there", change.key));
    };
    if let Err(rule) = spec.cluster_selector.check(&cluster.spec.labels) {
        let seen = format!("{} asks for {rule}, it was granted to {}", change.key, assignment.member);
        note(found, "S21", seen);
    }
    for need in &assignment.data {
        let dataset = Key::new(kinds::DATASET, &change.key.namespace, &need.data.dataset);
        check_member(&dataset, &assignment.member, after, found);
    }
    if !allows_model(spec, job, assignment.gpu_model.as_ref()) {
        let seen = format!("{} was granted GPUs of model {:?}", change.key, assignment.gpu_model);
        note(found, "S21", seen);
    }
}

/// Checks the Nodes that a plan adds to a job, and the causes of the quarantines on its member.
pub(crate) fn check_quarantine(
    command: &Command,
    change: JobChange<'_>,
    after: &State,
    found: &mut Vec<Violation>,
) {
    let Some(attempt) = change.new_job().and_then(|job| job.attempt.as_ref()) else { return };
    let member = &attempt.assignment.member;
    let Some(cluster) = after.get(&Key::cluster(member.as_str())).and_then(|object| object.cluster()) else {
        return;
    };
    let before = change.old_job().and_then(|job| job.attempt.as_ref());
    for (node, record) in cluster.status.health.present() {
        let Some(cause) = &record.quarantine else { continue };
        if !matches!(cause.kind, Evidence::Signal | Evidence::Check | Evidence::Administrator) {
            note(found, "S21", format!("{} is quarantined because {}", record.name, cause.message));
        }
        let [had, has] = [before, Some(attempt)]
            .map(|it| it.is_some_and(|it| it.assignment.claims.iter().any(|claim| claim.node == node)));
        if has && !had && matches!(command, Command::CommitPlan(_)) {
            note(found, "S21", format!("{} was granted the quarantined Node {}", change.key, record.name));
        }
    }
}

/// Checks the transfers, trees and datasets that an entry changed.
pub(crate) fn check_data_places(events: &[Event], after: &State, found: &mut Vec<Violation>) {
    for event in events {
        let Event::Changed { key, new: Some(new), .. } = event else { continue };
        if let Some(transfer) = new.transfer().filter(|transfer| transfer.is_open()) {
            check_member(&transfer.dataset(&key.namespace), &transfer.target, after, found);
        }
        let of_tree = new.tree().and_then(|_| key.name.parse().ok());
        if let Some(digest) = of_tree.or_else(|| new.dataset()?.spec.digest) {
            check_store(&key.namespace, digest, after, found);
        }
    }
}

fn check_member(dataset: &Key, member: &MemberName, after: &State, found: &mut Vec<Violation>) {
    let spec = after.get(dataset).and_then(|object| object.dataset()).map(|dataset| &dataset.spec);
    let cluster = after.get(&Key::cluster(member.as_str())).and_then(|object| object.cluster());
    if spec.zip(cluster).is_some_and(|(spec, cluster)| !spec.allows(&cluster.spec.location)) {
        note(found, "S21", format!("{dataset} goes to {member}, outside of its regions"));
    }
}

/// A store without regions may be anywhere. A team's own bucket is not the hub's choice.
fn check_store(namespace: &str, digest: ContentDigest, after: &State, found: &mut Vec<Violation>) {
    let tree = after.tree(&Key::tree(namespace, digest));
    let Some(tree) = tree.filter(|tree| !matches!(tree.purpose, TreePurpose::Bucket(_))) else { return };
    for dataset in after.tree_users(namespace, digest).filter_map(Object::dataset) {
        let is_inside = !tree.places.is_empty() && tree.places.iter().all(|place| dataset.spec.allows(place));
        if !is_inside && !dataset.spec.allowed_regions.is_empty() {
            note(found, "S21", format!("the store has {digest}, outside of its dataset's regions"));
        }
    }
}

fn allows_model(spec: &PlacementSpec, job: &Job, model: Option<&muster_model::GpuModel>) -> bool {
    use muster_model::GpuChoices::{Any, AnyOf, Ordered};
    match (&spec.gpus, model) {
        (Any, Some(model)) => job.spec.gpu_model.as_ref().is_none_or(|wanted| wanted == model),
        (AnyOf(choices) | Ordered(choices), Some(model)) => {
            choices.iter().any(|choice| choice.model == *model)
        }
        (_, None) => job.spec.gpu_model.is_none(),
    }
}
