//! Lists what uses a namespace's quota, and the requests that remove each item.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bytes::Bytes;
use muster_api::routes;
use muster_api::store::{StoreItem, StoreQuery, StoreUse, WeightsRoom};
use muster_files::Pack;
use muster_kubeapi::access::Action;
use muster_kubeapi::manifests::hugging_face::Address;
use muster_kubeapi::manifests::hugging_face::job::Fetch;
use muster_kubeapi::status::Status;
use muster_model::{Key, Rejection, Tree, kinds};
use muster_reconcile::fetches;
use muster_store::trees;
use muster_views::store::item;

use crate::api::http::call::Call;
use crate::api::http::proxy_out::at_leader;
use crate::api::http::query;
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered};
use crate::api::storage::caller::{Caller, StoreCall};
use crate::blocking;
use crate::store::{returned_folders, status_of, template_users, unreadable_trees};

const ITEMS_DEFAULT: u64 = 1_000;
const ITEMS_MAX: u64 = 100_000;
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
    let weights = Box::pin(room_for_weights(&store_call, &query)).await?;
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
        let returned = returned_folders(state, Some(namespace));
        let describe = |(key, tree): &(&Key, &Tree)| StoreItem {
            id: id_of(key),
            // Tiny packs count as whole blocks, which would look like an error here.
            own_bytes: measured.own_bytes[*key].min(tree.bytes),
            unreadable: unreadable.contains(key),
            ..item(state, key, tree, &templates, &returned)
        };
        chosen.iter().take(limit).map(describe).collect()
    });
    let quota_bytes = room.limits().quota_bytes;
    respond::answer(
        &routes::STORE_USE,
        &StoreUse { quota_bytes, used_bytes: measured.used_bytes, items, omitted, weights },
    )
}

async fn room_for_weights(call: &StoreCall<'_>, query: &StoreQuery) -> Result<Option<WeightsRoom>, Status> {
    let (Some(model), Some(source), Some(bytes)) = (&query.model, &query.source, query.source_bytes) else {
        return Ok(None);
    };
    let address = Address::parse(source).map_err(|rule| refusal::invalid("source", &rule))?;
    let new_bytes = fetches::new_bytes(&call.state, call.namespace, &Fetch::new(model, address), bytes);
    let outlook = call.uploads.room.outlook(&call.state, call.namespace).await.map_err(status_of)?;
    let can_fetch = fetches::are_possible(&call.state);
    Ok(Some(WeightsRoom { refusal: outlook.refusal(new_bytes), can_fetch }))
}

/// The names of outputs are long, and differ only at their ends.
fn id_of(key: &Key) -> String {
    let digest = Pack::of(key.name.as_bytes()).digest.to_string();
    digest.trim_start_matches("sha256:")[..ID_DIGITS].to_owned()
}
