//! The time limits of a change of the replicas.

use std::sync::Arc;

use http::StatusCode;
use muster_api::replica_set::ReplicaSet;
use muster_model::{Command, level};
use serde_json::json;

use super::world::{PATIENCE, World};
use crate::hub::hub_principal;
use crate::upkeep::replica_changes::{change_replicas, stored_set, write_set};
use crate::upkeep::upgrade::raise_to;

async fn start() -> World {
    let world = World::new().await;
    raise_to(&world.hub, level::REPLICA_CHANGES).await.unwrap();
    world
}

/// Stores a set as if it had been written some minutes ago.
async fn store_earlier(world: &World, mut set: ReplicaSet, minutes: u64) {
    let mut write = write_set(&world.hub.stale(), &mut set, hub_principal());
    let Command::Put(put) = &mut write else { panic!("{write:?}") };
    let earlier = set.changed_ms - minutes * 60_000;
    put.document.body = put.document.body.replace(&set.changed_ms.to_string(), &earlier.to_string()).into();
    world.hub.propose(write).await.unwrap();
}

#[tokio::test]
async fn an_invitation_ends_after_an_hour() {
    let world = start().await;
    let addresses = json!({"api": "127.0.0.1:11", "agents": "127.0.0.1:12", "raft": "127.0.0.1:13"});
    let invitation = world.ask("POST", "/muster/v1/replicas/new/add", addresses.to_string()).await;
    let request = json!({"token": invitation.text("/token")});
    let set = stored_set(&world.hub, &world.hub.stale()).unwrap();
    std::fs::write(world.folder.path().join("authority.sealed"), "").unwrap();
    for (minutes, code) in [(61, StatusCode::FORBIDDEN), (55, StatusCode::OK)] {
        store_earlier(&world, set.clone(), minutes).await;
        let answer = world.ask("POST", "/muster/v1/replicas/join", request.to_string()).await;
        assert_eq!(answer.code, code, "after {minutes} minutes: {answer:?}");
    }
}

#[tokio::test]
async fn a_removal_that_stays_unsafe_is_given_up() {
    let world = start().await;
    let hub = &world.hub;
    let only_voter_leaves = ReplicaSet { leaving: Some(1), ..ReplicaSet::clone(&hub.peers().set()) };
    store_earlier(&world, only_voter_leaves.clone(), 2).await;
    hub.peers().adopt(only_voter_leaves);
    tokio::spawn(change_replicas(Arc::clone(&world.uploads.store)));

    let mut view = hub.view();
    let ended = view.wait_for(|view| stored_set(hub, &view.state).unwrap().leaving.is_none());
    let state = tokio::time::timeout(PATIENCE, ended).await.unwrap().unwrap().state.clone();
    assert!(stored_set(hub, &state).unwrap().get(1).is_some());
}

#[cfg(debug_assertions)]
#[test]
fn mutants_that_ignore_a_time_limit_are_caught() {
    let caught_by: (&str, fn()) = ("invitations_never_expire", an_invitation_ends_after_an_hour);
    muster_model::mutants::assert_each_is_caught(&[caught_by]);
}
