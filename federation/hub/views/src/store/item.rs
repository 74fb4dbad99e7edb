//! Describes one tree for `muster store`, with the requests that remove it.

use std::collections::BTreeSet;

use muster_api::routes;
use muster_api::store::{Deletion, StoreItem};
use muster_core::State;
use muster_model::{Key, Object, Tree, TreePurpose};

use super::contents::Contents;

/// All jobs of a sweep can share one working folder.
const OWNERS_MAX: usize = 20;

/// Describes a tree. `templates` has the working folder and the owner of each template, and `returned` each folder that a
/// pipeline has returned, with its run.
pub fn item(
    state: &State,
    key: &Key,
    tree: &Tree,
    templates: &BTreeSet<(Key, Key)>,
    returned: &BTreeSet<(Key, Key)>,
) -> StoreItem {
    let mut contents = Contents::of(state, key, tree);
    for (_, run) in returned.iter().filter(|(folder, _)| folder == key) {
        contents.owners.insert(Contents::name_of(run));
    }
    let mut is_in_template = false;
    for (_, owner) in templates.iter().filter(|(folder, _)| folder == key) {
        contents.owners.insert(Contents::name_of(owner));
        is_in_template = true;
    }
    let is_used = is_in_template || state.is_tree_used(key);
    StoreItem {
        name: key.name.to_string(),
        kind: contents.kind,
        owners: contents.owners.into_iter().take(OWNERS_MAX).collect(),
        pod: contents.pod,
        bytes: tree.bytes,
        expires: (!is_used).then(|| tree.expires.to_string()),
        removal: if is_in_template { Vec::new() } else { removal(state, key, tree).unwrap_or_default() },
        ..StoreItem::default()
    }
}

/// Returns the requests that remove a tree with its datasets and models, or `None` if something else needs it.
fn removal(state: &State, key: &Key, tree: &Tree) -> Option<Vec<Deletion>> {
    // Only a member may end its own upload.
    if tree.is_upload() && tree.purpose != TreePurpose::Folder {
        return None;
    }
    let mut users: Vec<&Object> = state.users_of_tree(key).collect();
    // An alias can keep a model's version. That refusal must come before any dataset is deleted.
    users.sort_by_key(|user| !user.is_model_version());
    let mut deletions = users.into_iter().map(|user| deletion_of(user, tree)).collect::<Option<Vec<_>>>()?;
    deletions
        .push(Deletion { path: routes::REMOVE_TREE.uri(&[&key.namespace, &key.name], &()), owner: None });
    Some(deletions)
}

fn deletion_of(user: &Object, tree: &Tree) -> Option<Deletion> {
    // A dataset also keeps the earlier versions that jobs read. Its deletion would take the present one too.
    if user.dataset()?.spec.digest != tree.root {
        return None;
    }
    let Key { namespace, name, .. } = &user.key;
    let path = match Contents::model_version(user) {
        Some((model, version)) => routes::DELETE_MODEL_VERSION.uri(&[namespace, model, version], &()),
        None => format!("/apis/muster.sh/v1alpha1/namespaces/{namespace}/datasets/{name}"),
    };
    Some(Deletion { path, owner: Some(Contents::name_of_user(user)) })
}
