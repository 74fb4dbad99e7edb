//! Lists the trees of a state.

use std::collections::BTreeSet;

use muster_core::State;
use muster_model::{Key, Kind, PackKey, Tree, TreePurpose, kinds, mutant};

/// Returns the trees and uploads of one namespace, or of all.
pub fn trees<'a>(state: &'a State, namespace: Option<&'a str>) -> impl Iterator<Item = (&'a Key, &'a Tree)> {
    let objects = state.list(&Kind::new(kinds::TREE), namespace, None);
    objects.filter_map(|object| Some((&object.key, object.tree()?)))
}

/// Returns the root packs of all committed trees.
pub fn roots(state: &State) -> BTreeSet<PackKey> {
    trees(state, None).filter_map(|(key, tree)| Some(PackKey::new(&key.namespace, tree.root?))).collect()
}

/// Returns the trees that give way to uploads, from the one that was used longest ago.
///
/// `templates` are the working folders of future jobs, which the state does not index. Outputs never give way, because
/// the store may have their only copy. Checkpoints give way last, and a slot's last one only after its success.
pub fn spare_trees(state: &State, templates: &BTreeSet<Key>) -> Vec<Key> {
    let mut spare = Vec::new();
    for (key, tree) in trees(state, None) {
        let is_result = match &tree.purpose {
            TreePurpose::Output(_) => !mutant!(outputs_give_way),
            TreePurpose::Checkpoint(checkpoint) => state.is_last_checkpoint(checkpoint),
            TreePurpose::Folder | TreePurpose::Bucket(_) | TreePurpose::Relay(_) => false,
        };
        if tree.is_upload() || is_result || templates.contains(key) || state.is_tree_used(key) {
            continue;
        }
        let last_use_ms = tree.expires.0.saturating_sub(tree.keep.0);
        let is_checkpoint = matches!(tree.purpose, TreePurpose::Checkpoint(_));
        spare.push((is_checkpoint, last_use_ms, key.clone()));
    }
    spare.sort();
    spare.into_iter().map(|(.., key)| key).collect()
}
