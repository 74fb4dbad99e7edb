//! Finds the trees that give way to uploads. Two kinds of folders stay although no index of the state knows their users.

use std::collections::BTreeSet;

use muster_core::State;
use muster_model::{Key, Kind, Object, TreePurpose, kinds, mutant};
use serde::Deserialize;

use super::templates::template_folders;

/// A run without its pipeline, which is large.
#[derive(Deserialize)]
struct Run {
    status: RunStatus,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RunStatus {
    outputs_tree: String,
}

/// Returns the trees that give way to an upload for this purpose, in their order. It reads all templates and runs.
pub fn spare_trees(state: &State, arriving: &TreePurpose) -> Vec<Key> {
    let mut kept = template_folders(state);
    if !mutant!(returned_outputs_give_way) {
        kept.extend(returned_folders(state, None).into_iter().map(|(folder, _)| folder));
    }
    muster_store::spare_trees(state, &kept, arriving)
}

/// Returns each folder that a pipeline has returned, with its run.
///
/// Such a folder is a result, like the outputs of a job: it expires, and a user may remove it, but nobody can send it again.
pub fn returned_folders(state: &State, namespace: Option<&str>) -> BTreeSet<(Key, Key)> {
    let runs = state.list(&Kind::new(kinds::PIPELINE_RUN), namespace, None);
    runs.filter_map(|run| Some((returned_folder(run)?, run.key.clone()))).collect()
}

fn returned_folder(run: &Object) -> Option<Key> {
    let fields = run.document.body_text(&run.key.name, &run.meta.uid.to_string());
    let Run { status } = serde_json::from_str(&format!("{{{fields}}}")).ok()?;
    Some(Key::tree(&run.key.namespace, status.outputs_tree.parse().ok()?))
}
