//! The status of this replica and of all replicas, for `muster replicas`.

use std::time::Duration;

use bytes::Bytes;
use muster_consensus::{ReplicaId, Role};
use serde_json::{Value, json};

use crate::api::http::call::{Call, read_body};
use crate::api::http::proxy_out;
use crate::clock::now;
use crate::upkeep::clocks::REPLICA_PATH;

/// Timeout for another replica's status.
const REPLICA_PATIENCE: Duration = Duration::from_secs(2);

pub(super) fn own_replica(call: &Call) -> Value {
    let status = call.api.hub.status().borrow().clone();
    let view = call.api.hub.view().borrow().clone();
    let role = match status.replica.role {
        Role::Leader => "leader",
        Role::Follower | Role::Candidate => "follower",
        Role::Learner => "learner",
    };
    json!({
        "name": call.api.name_of(call.api.hub.id()),
        "role": role,
        "term": status.replica.term,
        "leader": status.replica.leader.map(|id| call.api.name_of(id)),
        "applied": view.applied,
        "committed": status.replica.committed,
        "digest": format!("{:032x}", view.state.digest()),
        "clockOffMs": call.api.hub.clock_off_ms(),
        "timeMs": now().0,
        "featureLevel": muster_proto::log::FEATURE_LEVEL,
        "featureLevelSinceMs": call.api.hub.level_since().0,
        "version": env!("CARGO_PKG_VERSION"),
    })
}

/// Returns the status of all replicas.
pub async fn replicas_json(call: &Call) -> Value {
    let others = call.api.replicas.keys().filter(|id| **id != call.api.hub.id());
    let others = others.map(|id| other_replica(call, *id));
    let mut all = futures::future::join_all(others).await;
    all.push(own_replica(call));
    all.sort_by_key(|replica| replica["name"].as_str().unwrap_or_default().to_owned());
    // Take the leader from the replica with the newest term, so that an old leader is never shown with a newer term.
    let newest = all.iter().max_by_key(|replica| (replica["term"].as_u64(), replica["leader"].is_string()));
    let (term, leader) =
        newest.map(|replica| (replica["term"].clone(), replica["leader"].clone())).unwrap_or_default();
    for replica in &mut all {
        // Remove fields that are only used between replicas.
        for field in ["leader", "term", "timeMs", "featureLevelSinceMs"] {
            replica.as_object_mut().map(|map| map.remove(field));
        }
    }
    let level = call.api.hub.stale().feature_level();
    json!({"leader": leader, "term": term, "featureLevel": level, "replicas": all})
}

/// Returns another replica's status, or marks it unreachable if it does not answer in time.
async fn other_replica(call: &Call, id: ReplicaId) -> Value {
    let asked = async {
        let response = proxy_out::ask(call, id, "GET", REPLICA_PATH.to_owned(), Bytes::new()).await.ok()?;
        let bytes = read_body(response.into_body(), 1 << 20).await.ok()?;
        serde_json::from_slice::<Value>(&bytes).ok().filter(|value| value.get("name").is_some())
    };
    let silent = || json!({"name": call.api.name_of(id), "role": "unreachable", "applied": null, "committed": null, "digest": null, "clockOffMs": null});
    tokio::time::timeout(REPLICA_PATIENCE, asked).await.ok().flatten().unwrap_or_else(silent)
}
