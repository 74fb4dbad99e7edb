//! Lists the trees of a state.

use std::collections::BTreeSet;

use muster_core::State;
use muster_model::{ExtraPart, Key, Kind, PackKey, Tree, TreePurpose, kinds, mutant};

/// Returns the trees and uploads of one namespace, or of all.
pub fn trees<'a>(state: &'a State, namespace: Option<&'a str>) -> impl Iterator<Item = (&'a Key, &'a Tree)> {
    let objects = state.list(&Kind::new(kinds::TREE), namespace, None);
    objects.filter_map(|object| Some((&object.key, object.tree()?)))
}

/// Returns the root packs of all committed trees.
pub fn roots(state: &State) -> BTreeSet<PackKey> {
    trees(state, None).filter_map(|(key, tree)| Some(PackKey::new(&key.namespace, tree.root?))).collect()
}

/// The order in which spare trees give way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    /// The changed files of working folders, which nobody has asked for.
    Files,
    /// Folders that their users can send again.
    Copies,
    /// Logs come after the files, because they name those that were dropped.
    Logs,
    Checkpoints,
}

/// Returns the trees that give way to an upload for this purpose, in their turns and then from the one that was used
/// longest ago.
///
/// `kept` are folders whose users the state does not index, such as those of future jobs. Outputs, named files and final
/// checkpoints never give way, because the store may have their only copy. Nor does a slot's last checkpoint before its
/// success. Files that give way themselves displace no checkpoint.
pub fn spare_trees(state: &State, kept: &BTreeSet<Key>, arriving: &TreePurpose) -> Vec<Key> {
    let mut spare = Vec::new();
    for (key, tree) in trees(state, None).filter(|(_, tree)| !tree.is_upload()) {
        let turn = match &tree.purpose {
            TreePurpose::Folder | TreePurpose::Bucket(_) | TreePurpose::Relay(_) => Turn::Copies,
            TreePurpose::Output(_) if mutant!(outputs_give_way) => Turn::Copies,
            TreePurpose::Extra(extra) if extra.part == ExtraPart::Log => Turn::Logs,
            TreePurpose::Extra(extra) if extra.is_optional() || mutant!(named_files_give_way) => Turn::Files,
            TreePurpose::Checkpoint(checkpoint) if !state.is_last_checkpoint(checkpoint) => Turn::Checkpoints,
            TreePurpose::Output(_) | TreePurpose::Extra(_) | TreePurpose::Checkpoint(_) => continue,
            TreePurpose::Awaited(_) => continue,
        };
        let is_stronger = turn == Turn::Checkpoints && arriving.is_optional();
        if is_stronger || kept.contains(key) || state.is_tree_used(key) {
            continue;
        }
        let last_use_ms = tree.expires.0.saturating_sub(tree.keep.0);
        spare.push((turn, last_use_ms, key.clone()));
    }
    spare.sort();
    spare.into_iter().map(|(.., key)| key).collect()
}
