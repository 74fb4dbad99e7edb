//! Burst pool endpoints beyond the object API: queries to the leader, and actions.

use bytes::Bytes;
use http::StatusCode;
use muster_kubeapi::status::Status;
use muster_leader::{PoolOutlook, PoolVerdict};
use muster_model::{
    Answer, BurstCommand, BurstPool, Command, Intent, Key, MemberName, PoolConditionKind, TimeMs, kinds,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, refusal};
use crate::clock::now;

/// Handles GET of a pool's current scaling decision and its reason.
///
/// # Errors
/// 404, 503 without a leader.
pub async fn why(call: &Call, name: &str) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, &Bytes::new()).await {
        return answered;
    }
    let key = Key::new(kinds::BURST_POOL, "", name);
    let state = call.newest().await?;
    let Some(pool) = state.get(&key).and_then(|object| object.burst_pool()) else {
        return Err(refusal::of_apply(&muster_model::Rejection::NotFound(key)));
    };
    let changed =
        || refusal::unavailable("the leader has just changed, or the pool has just gone; try again");
    let outlook = call.api.leader.pool_outlook(key).await.ok_or_else(changed)?;
    Ok(respond::json(StatusCode::OK, &told(name, pool, &outlook, now())))
}

fn told(name: &str, pool: &BurstPool, outlook: &PoolOutlook, now: TimeMs) -> Value {
    let (wanted, reason, fix) = match &outlook.verdict {
        PoolVerdict::Wanted(because) => (true, because.to_string(), None),
        PoolVerdict::NotWanted { reason, fix } => (false, reason.clone(), fix.clone()),
    };
    let demand = &outlook.demand;
    let terraform = pool.condition(PoolConditionKind::Terraform);
    json!({
        "pool": name,
        "wanted": wanted,
        "reason": reason,
        "fix": fix,
        "hourly": outlook.hourly.as_ref().ok().map(ToString::to_string),
        "priceCap": pool.spec.price_cap.to_string(),
        "waiting": {
            "jobs": demand.jobs,
            "fitNowhereElse": demand.homeless,
            "waitCostPerHour": demand.wait_cost_per_hour.to_string(),
            "first": demand.first.as_ref().map(|key| format!("{}/{}", key.namespace, key.name)),
        },
        "terraform": terraform.map(|told| told.message.to_string()),
        "active": pool.active().count(),
        "max": pool.spec.max,
        "costSoFar": pool.cost_at(now).to_string(),
        "members": pool.status.intents.iter().map(|intent| member(intent, now)).collect::<Vec<_>>(),
    })
}

fn member(intent: &Intent, now: TimeMs) -> Value {
    json!({
        "name": intent.member.as_str(),
        "intent": intent.id.to_string(),
        "phase": intent.phase.as_str(),
        "since": intent.since.to_string(),
        "cost": intent.cost_at(now).to_string(),
        "because": &*intent.because,
        "failure": intent.failure.as_deref(),
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DestroyRequest {
    #[serde(default)]
    member: Option<String>,
}

/// Handles the POST that requests destruction of a pool's members.
///
/// # Errors
/// 404, 422 for a member that the pool does not have.
pub async fn destroy(call: &Call, name: &str, body: &Bytes) -> Answered {
    let request: DestroyRequest = match body.is_empty() {
        true => DestroyRequest { member: None },
        false => serde_json::from_slice(body)
            .map_err(|error| Status::bad_request(format!("the body cannot be read: {error}")))?,
    };
    let pool = Key::new(kinds::BURST_POOL, "", name);
    let member = request.member.map(MemberName::new);
    let command = BurstCommand::Destroy { pool, member: member.clone(), principal: call.user.principal() };
    let object = match call.propose(Command::Burst(Box::new(command)), false).await? {
        Answer::Rejected(rejection) => return Err(refusal::of_apply(&rejection)),
        Answer::Stored(object) => object,
        _ => return Err(Status::internal("a pool was expected")),
    };
    let going = object.burst_pool().into_iter().flat_map(BurstPool::active).filter(|intent| intent.unwanted);
    let going: Vec<&str> = going.map(|intent| intent.member.as_str()).collect();
    Ok(respond::json(StatusCode::OK, &json!({"pool": name, "going": going})))
}
