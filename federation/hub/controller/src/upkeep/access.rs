//! Maintains the default and aggregated ClusterRoles, and deletes ended credentials and old signing requests. Runs on the leader.

use std::time::Duration;

use muster_core::State;
use muster_kubeapi::access::{CLUSTER_ROLES, Credential, role_updates};
use muster_kubeapi::kinds::{SIGNING_REQUESTS, StoredKind, admit, render};
use muster_model::{Command, DurationMs, Key, Kind, Object, PutMode, TimeMs, kinds, level};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::clock::now;
use crate::hub::{Hub, delete, hub_principal, precondition};
use crate::identity::validity::{NOTICE, Validity};
use crate::random::random_uid;

/// The longest and the shortest pause between passes.
const PAUSE_MAX: Duration = Duration::from_secs(60);
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The longest pause after a slow pass.
const REST_MAX: Duration = Duration::from_millis(500);
/// Maximum writes of one pass.
const BATCH: usize = 256;
/// How long a brief credential stays after its end, so that its user learns the reason for a refusal.
const EXPIRED_KEPT: DurationMs = DurationMs::HOUR;
const SIGNING_REQUEST_KEPT: DurationMs = DurationMs::from_secs(24 * 3600);

/// Runs a pass whenever a ClusterRole changes, and once a minute.
pub async fn maintain_access(hub: Hub) {
    let (roles, mut view) = (Kind::new(CLUSTER_ROLES), hub.view());
    while view.wait_for(|view| view.state.feature_level() >= level::ACCESS).await.is_ok() {
        let (mut moved, began) = (hub.moved(&roles), Instant::now());
        let is_settled = pass(&hub).await;
        // Thousands of roles make a pass slow, so the pause grows with it.
        tokio::time::sleep(began.elapsed().clamp(PAUSE_MIN, REST_MAX)).await;
        if is_settled {
            drop(tokio::time::timeout(PAUSE_MAX, moved.changed()).await);
        }
    }
}

/// Proposes the due changes, and returns whether there were none.
async fn pass(hub: &Hub) -> bool {
    let Ok(state) = hub.linearizable().await else { return false };
    let commands = tokio::task::spawn_blocking(move || due(&state, now())).await.unwrap_or_default();
    let answers = futures::future::join_all(commands.into_iter().map(|command| hub.propose(command))).await;
    if let Some(Err(error)) = answers.iter().find(|answer| answer.is_err()) {
        tracing::warn!(%error, "roles or credentials are not up to date; trying again");
    }
    answers.is_empty()
}

pub(crate) fn due(state: &State, now: TimeMs) -> Vec<Command> {
    let all = |kind| state.list(&Kind::new(kind), None, None);
    let kind = StoredKind::of(&Kind::new(CLUSTER_ROLES)).expect("ClusterRoles are served");
    let roles = role_updates(all(CLUSTER_ROLES).map(|role| render::value(kind, role)));
    let credentials = all(kinds::CREDENTIAL).filter(|record| is_forgotten(state, record, now));
    let requests = all(SIGNING_REQUESTS).filter(|object| {
        object.meta.deletion.is_none() && object.meta.created.plus(SIGNING_REQUEST_KEPT) <= now
    });
    let deletions = credentials.chain(requests).map(|object| delete(object, hub_principal()));
    roles.into_iter().filter_map(|role| write_role(state, kind, role)).chain(deletions).take(BATCH).collect()
}

fn is_forgotten(state: &State, record: &Object, now: TimeMs) -> bool {
    let Some(credential) = Credential::read(record) else { return false };
    let is_brief = Validity::of_record(record, &credential).is_none_or(Validity::is_brief);
    let kept = if is_brief { EXPIRED_KEPT } else { NOTICE };
    let earlier = TimeMs(now.0.saturating_sub(kept.0));
    credential.check(earlier, |key| state.get(key).map(AsRef::as_ref)).is_err()
}

fn write_role(state: &State, kind: &StoredKind, mut role: Value) -> Option<Command> {
    let key = Key::new(CLUSTER_ROLES, "", role["metadata"]["name"].as_str()?);
    let old = state.get(&key);
    let uid = old.map_or_else(random_uid, |old| old.meta.uid);
    role["metadata"]["uid"] = json!(uid.to_string());
    let mode = old.map_or(PutMode::Create { uid }, |old| PutMode::Replace(precondition(old)));
    let admitted = admit(kind, role, None)
        .inspect_err(|errors| tracing::warn!(%key, ?errors, "the role is invalid"))
        .ok()?;
    Some(Command::Put(Box::new(admitted.put(key, mode, hub_principal(), None))))
}
