//! Quota trees for `muster queue tree`, and a job's standing in its queue for `plan`, `why` and `queue`.

use http::StatusCode;
use muster_core::State;
use muster_model::{Amount, Key, Object};
use muster_placement::{Holder, QueueReport, Shortage};
use muster_quota::{CellId, NodeId, Usage};
use serde_json::{Value, json};

use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};

/// Lists all cohorts and ClusterQueues in depth-first order, with their exact usage.
///
/// # Errors
/// 503 without a leader.
pub async fn trees(call: &Call) -> Answered {
    let state = call.newest().await?;
    let nodes = state
        .quotas()
        .trees()
        .flat_map(|tree| (0..tree.current.tree.nodes.len()).map(|id| node(&state, &tree.current, id)));
    Ok(respond::json(StatusCode::OK, &json!({"items": nodes.collect::<Value>()})))
}

/// Returns the standing of a job from the state alone: its queue, and the place that it has.
pub fn stored_standing(state: &State, object: &Object) -> Option<QueueReport> {
    let (job, local) = (object.job()?, Key::local_queue(&object.key.namespace, &object.workload()?.queue));
    let mut report = QueueReport::new(state.quotas(), &local, job.priority);
    let reserved = job.reservation().map(|reservation| &reservation.assignment);
    report.place(
        reserved.or(state.main_attempt(object).map(|attempt| &attempt.assignment)).cloned().as_slice(),
    );
    report.obstacle = reserved.map(|_| report.waits_for_victims());
    Some(report)
}

pub fn standing(report: &QueueReport) -> Value {
    let name = |job: &Key| format!("{}/{}", job.namespace, job.name);
    let holder = |it: &Holder| {
        let amount = Amount::text(&it.resource, it.units);
        json!({"job": name(&it.job), "clusterQueue": &*it.queue, "resource": &*it.resource, "amount": amount, "borrows": it.borrows})
    };
    json!({
        "localQueue": &*report.local_queue,
        "clusterQueue": &*report.cluster_queue,
        "priority": report.priority,
        "share": report.share,
        "flavors": report.flavor_names(),
        "reason": report.obstacle.as_ref().map(|obstacle| obstacle.reason.word()),
        "missing": report.shortages.iter().map(shortage).collect::<Value>(),
        "holders": report.holders.iter().map(holder).collect::<Value>(),
        "victims": report.victims.iter().map(name).collect::<Value>(),
    })
}

fn shortage(it: &Shortage) -> Value {
    let [needed, free, sufficient] =
        [it.needed, it.free, it.sufficient()].map(|units| Amount::text(&it.resource, units));
    json!({"flavor": &*it.flavor, "resource": &*it.resource, "needed": needed, "free": free, "sufficientQuota": sufficient})
}

fn node(state: &State, usage: &Usage, id: NodeId) -> Value {
    let node = &usage.tree.nodes[id];
    let status = node.queue.as_ref().and_then(|_| state.quotas().status(&node.key, state.time()));
    json!({
        "kind": if node.queue.is_some() { "ClusterQueue" } else { "Cohort" },
        "name": &*node.key.name,
        "parent": node.parent.map(|parent| &*usage.tree.nodes[parent].key.name),
        "depth": usage.tree.path(id).count() - 1,
        "weight": Amount::text("", node.weight_milli),
        "share": usage.weighted_share(id),
        "status": node.inactive.as_ref().map_or("Active", |why| &why.reason),
        "problem": node.inactive.as_ref().map(|why| format!("{}; {}", why.message, why.fix)),
        "pending": status.as_ref().map(|status| status.pending),
        "admitted": status.as_ref().map(|status| status.admitted),
        "quotas": node.cells.values().map(|cell| quota(usage, *cell)).collect::<Value>(),
    })
}

fn quota(usage: &Usage, id: CellId) -> Value {
    let ((flavor, resource), cell) = (usage.tree.pair(id), &usage.tree.cells[id]);
    let amounts = [cell.subtree, usage.used(id), usage.borrowed(id), usage.lent(id), cell.most];
    let [own, used, borrowed, lent, max] = amounts.map(|units| Amount::text(resource, units));
    json!({"flavor": &**flavor, "resource": &**resource, "own": own, "used": used, "borrowed": borrowed, "lent": lent, "max": max})
}
