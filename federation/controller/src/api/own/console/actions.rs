//! Offers the actions that fit an object's state and the user's rights, each with a preview and its request.

mod fleet;
mod jobs;
mod node_drain;
mod offer;

use muster_api::actions::{ActionList, ActionsQuery, OfferedAction};
use muster_api::routes;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::Status;
use muster_model::{Key, Rejection, kinds};

use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{query, refusal};

const NODE: &str = "nodes";
/// The kinds with actions, beside jobs.
const KINDS: [(&str, &str); 5] = [
    (kinds::CLUSTER, "Cluster"),
    (NODE, "Node"),
    (kinds::CLUSTER_QUEUE, "ClusterQueue"),
    (kinds::LOCAL_QUEUE, "LocalQueue"),
    (kinds::GAME_DAY, "GameDay"),
];

/// Answers with the offers for the object that the query names.
///
/// # Errors
/// 400 for an incomplete query, 403 without the right to read the object, 404, 503 without a leader.
pub async fn answer(call: &Call) -> Answered {
    let key = key_of(query::of(call)?)?;
    authz::require(call, &Action::new("get", key.kind.as_str()).within(&key.namespace).named(&key.name))?;
    respond::answer(&routes::ACTIONS, &ActionList { actions: offers(call, key).await? })
}

async fn offers(call: &Call, key: Key) -> Result<Vec<OfferedAction>, Status> {
    if key.is(NODE) {
        return Box::pin(fleet::of_node(call, &key)).await;
    }
    let state = call.newest().await?;
    let Some(object) = state.load(&key) else { return Err(refusal::of_apply(&Rejection::NotFound(key))) };
    Ok(match key.kind.as_str() {
        _ if object.meta.deletion.is_some() => Vec::new(),
        kinds::CLUSTER => fleet::of_member(call, &state, &object),
        kinds::CLUSTER_QUEUE | kinds::LOCAL_QUEUE => fleet::of_queue(call, &state, &object),
        kinds::GAME_DAY => fleet::of_game_day(call, &state, &object).await,
        _ => Box::pin(jobs::of_job(call, &state, &object)).await,
    })
}

fn key_of(query: ActionsQuery) -> Result<Key, Status> {
    let missing = |field: &str| Status::bad_request(format!("{field}: missing; name the object"));
    let given = query.kind.ok_or_else(|| missing("kind"))?;
    let known = || kinds::WORK.into_iter().map(|(kind, _, word)| (kind, word)).chain(KINDS);
    let Some((kind, _)) = known().find(|(_, word)| word.eq_ignore_ascii_case(&given)) else {
        let words: Vec<&str> = known().map(|(_, word)| word).collect();
        return Err(Status::bad_request(format!(
            "kind: {given:?} has no actions; use one of {}",
            words.join(", ")
        )));
    };
    let name = query.name.ok_or_else(|| missing("name"))?;
    if !kinds::is_work(kind) && kind != kinds::LOCAL_QUEUE {
        return Ok(Key::new(kind, "", &name));
    }
    Ok(Key::new(kind, &query.namespace.ok_or_else(|| missing("namespace"))?, &name))
}
