//! The status of this replica and of all replicas, for `muster replicas`.

use muster_consensus::{ReplicaId, Role};
use serde_json::{Value, json};

use crate::api::http::call::Call;
use crate::clock::now;
use crate::upkeep::clocks::REPLICA_PATH;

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
    let silent = || json!({"name": call.api.name_of(id), "role": "unreachable", "applied": null, "committed": null, "digest": null, "clockOffMs": null});
    call.api
        .hub
        .peers()
        .get_json(id, REPLICA_PATH)
        .await
        .filter(|value| value.get("name").is_some())
        .unwrap_or_else(silent)
}
