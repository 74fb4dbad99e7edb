//! Carries out changes of the replicas. [`muster_leader::replica_change`] decides each step.
//!
//! ```text
//!  request --> the stored set names a change --> the leader changes raft's membership --> the stored set is settled
//! ```
//!
//! The stored set therefore has the address of every replica in raft's membership.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use muster_api::replica_set::{ReplicaBacklog, ReplicaSet};
use muster_api::routes;
use muster_consensus::{MembershipChange, ReplicaId};
use muster_core::State;
use muster_leader::replica_change::{Backlog, Change, Obstacle, Step, Survey};
use muster_model::{Command, Document, DurationMs, Key, Principal, PutMode, TimeMs, kinds, mutant};
use muster_store::roots;

use crate::clock::now;
use crate::history::StreamName;
use crate::hub::{Hub, HubError, hub_principal, precondition, put};
use crate::random::random_uid;
use crate::store::{Store, removal_of};

const STEP_INTERVAL: Duration = Duration::from_millis(200);
/// The time after which a blocked removal is given up, so that the replica that blocks it can be removed instead.
const REMOVAL_PATIENCE: DurationMs = DurationMs::from_secs(60);
/// The start of the stored document, whose only field is the set.
const FIELD: &str = "\"set\":";

/// Returns the set in this state. A restored hub ignores that of the lost hub.
pub fn stored_set(hub: &Hub, state: &State) -> Option<ReplicaSet> {
    let text = state.get(&key())?.document.body.strip_prefix(FIELD)?;
    let set: ReplicaSet = serde_json::from_str(text).ok()?;
    (set.group == hub.peers().set().group).then_some(set)
}

/// Gives the set its next version, and returns the write. Apply refuses it if the set has changed since `state`.
pub fn write_set(state: &State, set: &mut ReplicaSet, by: Principal) -> Command {
    set.version += 1;
    set.changed_ms = now().0;
    let mode = match state.get(&key()) {
        Some(object) => PutMode::Replace(precondition(object)),
        None => PutMode::Create { uid: random_uid() },
    };
    let body = format!("{FIELD}{}", muster_api::to_json(&*set));
    Command::Put(Box::new(put(key(), mode, Document { body: body.into(), ..Document::default() }, by)))
}

/// Returns what this replica lacks of a state.
pub fn backlog(store: &Store, state: &State) -> ReplicaBacklog {
    let gaps: usize = StreamName::ALL.iter().map(|name| store.hub.history().gaps(*name).len()).sum();
    // The set of the peers may not have caught up with this state.
    let removal = stored_set(&store.hub, state).as_ref().and_then(removal_of);
    let trees = store.copies.lock().backlog(&roots(state), removal);
    ReplicaBacklog {
        id: store.hub.id().get(),
        trees: trees.missing,
        unverified_trees: trees.unverified,
        history_gaps: gaps as u64,
        has_wrong_clock: store.hub.status().borrow().replica.is_held_back,
        room_bytes: store.room_bytes(),
    }
}

/// Asks all replicas for their backlog.
pub async fn survey(store: &Store) -> Survey {
    let hub = &store.hub;
    let questions = hub.peers().others().into_iter().map(|id| hub.peers().get(id, &routes::REPLICA_BACKLOG));
    let mut answers = join_all(questions).await;
    answers.push(Some(backlog(store, &hub.stale())));
    // An answer counts for the id that it names, because a removed replica may still answer under its successor's name.
    let entry = |ReplicaBacklog { id, trees, unverified_trees, history_gaps, has_wrong_clock, .. }| {
        (id, Backlog { trees, unverified_trees, history_gaps, has_wrong_clock })
    };
    let membership = hub.status().borrow().replica.membership.clone();
    Survey {
        leader: hub.leader().map_or(0, ReplicaId::get),
        voters: membership.voters.into_iter().map(ReplicaId::get).collect(),
        learners: membership.learners.into_iter().map(ReplicaId::get).collect(),
        current: answers.into_iter().flatten().map(entry).collect(),
    }
}

/// Describes the change that is under way.
pub async fn describe_change(store: &Store) -> Option<String> {
    let set = store.hub.peers().set();
    let change = change_of(&set)?;
    let name = &set.changing()?.name;
    let verb = if set.joining.is_some() { "joining" } else { "leaving" };
    Some(match survey(store).await.next_step(change) {
        Ok(_) => format!("{name} is {verb}"),
        Err(obstacle) => format!("{name} is {verb}: {obstacle}"),
    })
}

/// Advances each change during one term.
pub async fn change_replicas(store: Arc<Store>) {
    let mut sets = store.hub.peers().subscribe();
    let mut last_verification = TimeMs::default();
    while sets.wait_for(|set| set.changing().is_some()).await.is_ok() {
        if let Err(error) = Box::pin(advance(&store, &mut last_verification)).await {
            tracing::warn!(%error, "change of the replicas: no step made; trying again");
        }
        tokio::time::sleep(STEP_INTERVAL).await;
    }
}

/// Makes the next step of the change. `last_verification` is the last time at which a removal
/// waited for the check of the files, which can take much longer than `REMOVAL_PATIENCE`.
pub async fn advance(store: &Store, last_verification: &mut TimeMs) -> Result<(), HubError> {
    let hub = &store.hub;
    let state = hub.linearizable().await?;
    let Some(mut set) = stored_set(hub, &state) else { return Ok(()) };
    let Some(change) = change_of(&set) else { return Ok(()) };
    let step = survey(store).await.next_step(change);
    match step {
        Ok(Step::AddLearner(id)) => change_membership(hub, MembershipChange::AddLearner, id).await,
        Ok(Step::Promote(id)) => change_membership(hub, MembershipChange::Promote, id).await,
        Ok(Step::Remove(id)) => change_membership(hub, MembershipChange::Remove, id).await,
        Ok(Step::HandOver(id)) => hub.consensus().transfer_leadership(ReplicaId::new(id)),
        Ok(Step::Finish) => {
            set.replicas.retain(|replica| Some(replica.id) != set.leaving);
            return end_change(hub, &state, set).await;
        }
        Err(Obstacle::VerifyingTrees(_)) => *last_verification = now(),
        Err(_) => {}
    }
    let is_blocked = matches!(step, Err(_) | Ok(Step::HandOver(_))) && !mutant!(blocked_removal_stays);
    let blocked_since = TimeMs(set.changed_ms).max(*last_verification);
    if set.leaving.is_some() && is_blocked && now().since(blocked_since) > REMOVAL_PATIENCE {
        tracing::warn!(?step, "the removal of a replica is given up");
        return end_change(hub, &state, set).await;
    }
    Ok(())
}

async fn change_membership(hub: &Hub, change: fn(ReplicaId) -> MembershipChange, id: u64) {
    let change = change(ReplicaId::new(id).expect("ids start at 1"));
    // The next survey shows whether it has to be repeated.
    let outcome = hub.consensus().change_membership(change).await;
    tracing::info!(?change, ?outcome, "membership change proposed");
}

async fn end_change(hub: &Hub, state: &State, set: ReplicaSet) -> Result<(), HubError> {
    let mut settled = ReplicaSet { joining: None, leaving: None, token_hash: None, ..set };
    hub.propose(write_set(state, &mut settled, hub_principal())).await.map(drop)
}

fn change_of(set: &ReplicaSet) -> Option<Change> {
    set.joining.map(Change::Join).or(set.leaving.map(Change::Leave))
}

fn key() -> Key {
    Key::new(kinds::REPLICAS, "", "hub")
}
