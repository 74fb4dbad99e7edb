//! Decides what happens to the configuration that the files lack.

use std::collections::BTreeMap;

use muster_model::mutant;
use serde_json::Value;

use super::classes::SHARED;
use super::fields::immutable_differences;
use super::objects::{Id, Objects, items};

/// The kinds of work and data in each namespace that the files lack, such as `jobs`.
pub type Contents = BTreeMap<String, Vec<String>>;

#[derive(Debug, Default)]
pub struct Removals {
    /// The objects to delete, each before those that it names.
    pub pruned: Vec<Value>,
    /// A sentence for each object that stays.
    pub kept: Vec<String>,
    /// A sentence for each object that is in use. With any of them, nothing may be pruned: a namespace that stays must
    /// not lose its quotas.
    pub obstacles: Vec<String>,
}

impl Removals {
    pub fn of(stored: &Objects, wanted: &Objects, contents: &Contents) -> Removals {
        let mut removals = Removals::default();
        for (id, object) in stored.configuration().rev().filter(|(id, _)| wanted.get(id).is_none()) {
            if let Some(reason) = reason_to_keep(id, object) {
                removals.kept.push(format!("{id} is not in the files, and stays: {reason}"));
            } else if let Some(reason) = obstacle(id, object, wanted, contents) {
                let step = format!("add it to the files, or run `{}`", delete_command(id));
                removals.obstacles.push(format!("{id} is not in the files, but {reason}; {step}"));
            } else {
                removals.pruned.push(object.clone());
            }
        }
        // A queue that moves to another ClusterQueue is deleted and created again.
        for (id, queue) in stored.of_kind("LocalQueue") {
            let is_replaced = wanted.get(id).is_some_and(|new| !immutable_differences(new, queue).is_empty());
            if is_replaced && let Some(reason) = obstacle(id, queue, wanted, contents) {
                let step = "wait until they have ended, or give the new queue another name";
                removals.obstacles.push(format!("{id} must be replaced, but {reason}; {step}"));
            }
        }
        removals
    }
}

fn reason_to_keep(id: &Id, object: &Value) -> Option<String> {
    if mutant!(prune_takes_members_and_data) {
        return None;
    }
    if SHARED.contains(&id.kind.as_str()) {
        return Some(format!("a team may need it; `{}` deletes it", delete_command(id)));
    }
    let mut conditions = items(&object["status"]["conditions"]);
    let has_joined =
        id.kind == "Cluster" && conditions.any(|it| it["type"] == "Joined" && it["status"] == "True");
    has_joined.then(|| format!("an agent has joined; `muster cluster remove {}` removes it", id.name))
}

fn obstacle(id: &Id, object: &Value, wanted: &Objects, contents: &Contents) -> Option<String> {
    if mutant!(prune_ignores_use) {
        return None;
    }
    let has = |counter: &str| object["status"][counter].as_u64().is_some_and(|count| count > 0);
    match id.kind.as_str() {
        "Namespace" => {
            let held = contents.get(&id.name).filter(|held| !held.is_empty())?;
            Some(format!("it holds {}", held.join(", ")))
        }
        "BurstPool" if has("active") => Some("it has machines".to_owned()),
        "ClusterQueue" | "LocalQueue" if has("pendingWorkloads") || has("reservingWorkloads") => {
            Some("it has jobs".to_owned())
        }
        _ => {
            let (user, _) = wanted.all().find(|(_, other)| depends_on(other, id))?;
            Some(format!("{user} names it"))
        }
    }
}

/// Whether a queue would admit no more jobs without this object, or a binding would check none.
fn depends_on(object: &Value, id: &Id) -> bool {
    let spec = &object["spec"];
    match id.kind.as_str() {
        "ResourceFlavor" => {
            let mut quotas = items(&spec["resourceGroups"]).flat_map(|group| items(&group["flavors"]));
            quotas.any(|quota| quota["name"] == id.name)
        }
        "ClusterQueue" => spec["clusterQueue"] == id.name,
        "Topology" => spec["topologyName"] == id.name,
        "ValidatingAdmissionPolicy" => spec["policyName"] == id.name,
        _ => false,
    }
}

fn delete_command(id: &Id) -> String {
    let flag = if id.namespace.is_empty() { "" } else { " -n " };
    format!("muster delete {} {}{flag}{}", id.kind.to_lowercase(), id.name, id.namespace)
}
