//! Lists what uses a namespace's quota, and the requests that remove each item.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bytes::Bytes;
use muster_api::routes;
use muster_api::store::{Deletion, StoreItem, StoreQuery, StoreUse};
use muster_core::State;
use muster_files::Pack;
use muster_kubeapi::access::Action;
use muster_model::{Key, Object, Rejection, Tree, TreePurpose, kinds};
use muster_store::trees;

use crate::api::http::call::Call;
use crate::api::http::proxy_out::at_leader;
use crate::api::http::query;
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered};
use crate::api::storage::caller::{Caller, StoreCall};
use crate::blocking;
use crate::store::{Contents, status_of, template_users, unreadable_trees};

const ITEMS_DEFAULT: u64 = 1_000;
const ITEMS_MAX: u64 = 100_000;
/// All jobs of a sweep can share one working folder.
const OWNERS_MAX: usize = 20;
const ID_DIGITS: usize = 12;

/// The list has names and sizes, but no content. Each removal needs its own right.
pub fn right(namespace: &str) -> Action {
    Action::new("list", kinds::JOB).within(namespace)
}

pub async fn list(call: &Call, namespace: &str) -> Answered {
    let query: StoreQuery = query::of(call)?;
    // Only the leader knows the packs of open uploads.
    if let Some(answered) = at_leader(call, &Bytes::new()).await {
        return answered;
    }
    let store_call = StoreCall::begin(&call.api.uploads, Caller::User(call), namespace).await?;
    let state = &*store_call.state;
    if state.get(&Key::namespace(namespace)).is_none() {
        return Err(refusal::of_apply(&Rejection::NamespaceMissing(namespace.into())));
    }
    let room = &store_call.uploads.room;
    let measured = Box::pin(room.measure(state, namespace)).await.map_err(status_of)?;
    let unreadable: BTreeSet<Key> =
        unreadable_trees(store_call.store, state).into_iter().map(|(key, ..)| key).collect();

    let mut chosen: Vec<(&Key, &Tree)> = trees(state, Some(namespace)).collect();
    if let Some(id) = &query.id {
        chosen.retain(|(key, _)| id_of(key) == *id);
    }
    let limit = query.limit.unwrap_or(ITEMS_DEFAULT).min(ITEMS_MAX) as usize;
    let omitted = chosen.len().saturating_sub(limit) as u64;
    let items = blocking::scan(chosen.len() as u64, || {
        chosen.sort_by_cached_key(|(key, tree)| {
            Reverse((unreadable.contains(key), measured.own_bytes[*key], tree.bytes))
        });
        let templates = template_users(state, Some(namespace));
        let describe = |(key, tree): &(&Key, &Tree)| StoreItem {
            // Tiny packs count as whole blocks, which would look like an error here.
            own_bytes: measured.own_bytes[*key].min(tree.bytes),
            unreadable: unreadable.contains(key),
            ..item(state, key, tree, &templates)
        };
        chosen.iter().take(limit).map(describe).collect()
    });
    let quota_bytes = room.limits().quota_bytes;
    respond::answer(
        &routes::STORE_USE,
        &StoreUse { quota_bytes, used_bytes: measured.used_bytes, items, omitted },
    )
}

/// Describes a tree. `templates` has the working folder and the owner of each template.
fn item(state: &State, key: &Key, tree: &Tree, templates: &BTreeSet<(Key, Key)>) -> StoreItem {
    let mut contents = Contents::of(state, key, tree);
    let mut is_in_template = false;
    for (_, owner) in templates.iter().filter(|(folder, _)| folder == key) {
        contents.owners.insert(Contents::name_of(owner));
        is_in_template = true;
    }
    let is_used = is_in_template || state.is_tree_used(key);
    StoreItem {
        id: id_of(key),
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
    let mut deletions =
        state.users_of_tree(key).map(|user| deletion_of(user, tree)).collect::<Option<Vec<Deletion>>>()?;
    // An alias can keep a model's version. That refusal must come before any dataset is deleted.
    deletions.sort_by_key(|deletion| !deletion.path.starts_with("/muster/"));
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

/// The names of outputs are long, and differ only at their ends.
fn id_of(key: &Key) -> String {
    let digest = Pack::of(key.name.as_bytes()).digest.to_string();
    digest.trim_start_matches("sha256:")[..ID_DIGITS].to_owned()
}
