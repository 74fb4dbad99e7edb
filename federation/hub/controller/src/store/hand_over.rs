//! Makes another replica the leader when this one has no room for files. [`muster_store::HandOver`] decides.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use muster_api::replica_set::ReplicaBacklog;
use muster_api::routes;
use muster_consensus::ReplicaId;
use muster_core::State;
use muster_model::{Answer, Command, Document, Key, PutMode, TimeMs, kinds, level};
use muster_store::{Candidate, HandOver, successor};
use serde_json::Value;

use super::handle::Store;
use crate::clock::now;
use crate::hub::{Hub, HubError, hub_principal, precondition, put};
use crate::random::random_uid;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Watches the leader's room during one term.
pub async fn hand_over_when_full(store: Arc<Store>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if let Err(error) = Box::pin(check(&store)).await {
            tracing::warn!(%error, "the leader has no room for files, and could not hand over");
        }
    }
}

async fn check(store: &Store) -> Result<(), HubError> {
    let hub = &store.hub;
    let Some(term) = hub.leads() else { return Ok(()) };
    let state = hub.stale();
    let hand_over = HandOver { term, time: now() };
    let can_be_stored = hub.feature_level() >= level::REPLICA_CHANGES;
    if !can_be_stored || !hand_over.is_due(store.room_bytes(), last_hand_over(&state)) {
        return Ok(());
    }
    let Some(id) = successor(&candidates(hub).await) else { return Ok(()) };
    // The record comes first, so that the successor has it. Apply refuses it if `state` lacked a newer one.
    if let Answer::Rejected(rejection) = hub.propose(record(&state, hand_over)).await? {
        return Err(HubError::Refused(rejection.to_string()));
    }
    tracing::warn!(successor = id, "handing over, because this replica has no room for files");
    hub.consensus().transfer_leadership(ReplicaId::new(id));
    Ok(())
}

/// Asks the other voters. One that is behind, or of a version that does not report its room, appears to have none.
async fn candidates(hub: &Hub) -> Vec<Candidate> {
    let voters = hub.peers().settled_names().into_keys().filter(|id| *id != hub.id());
    let questions: Vec<_> = voters.map(|id| hub.peers().get(id, &routes::REPLICA_BACKLOG)).collect();
    let answers = join_all(questions).await;
    answers.iter().flatten().map(candidate_of).collect()
}

fn candidate_of(backlog: &ReplicaBacklog) -> Candidate {
    Candidate {
        id: backlog.id,
        room_bytes: backlog.room_bytes,
        has_all_trees: backlog.trees == 0,
        has_wrong_clock: backlog.has_wrong_clock,
    }
}

fn last_hand_over(state: &State) -> Option<HandOver> {
    let body: &str = &state.get(&key())?.document.body;
    let fields: Value = serde_json::from_str(&format!("{{{body}}}")).ok()?;
    Some(HandOver { term: fields["term"].as_u64()?, time: TimeMs(fields["timeMs"].as_u64()?) })
}

fn record(state: &State, hand_over: HandOver) -> Command {
    let mode = match state.get(&key()) {
        Some(object) => PutMode::Replace(precondition(object)),
        None => PutMode::Create { uid: random_uid() },
    };
    let body = format!(r#""term":{},"timeMs":{}"#, hand_over.term, hand_over.time.0);
    let document = Document { body: body.into(), ..Document::default() };
    Command::Put(Box::new(put(key(), mode, document, hub_principal())))
}

fn key() -> Key {
    Key::new(kinds::REPLICAS, "", "hand-over")
}
