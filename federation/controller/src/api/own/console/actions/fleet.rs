//! The actions on members, Nodes, queues and game days.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_api::actions::{ApiRequest, OfferedAction};
use muster_api::chaos::GameDayStep;
use muster_api::routes;
use muster_api::url::escape;
use muster_core::State;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Backend, DurationMs, GameDayPhase, Key, MemberName, Object, QuotaSpec, StopPolicy};
use serde_json::{Value, json};

use super::node_drain;
use super::offer::{counted, may, offer, patch, stopping};
use crate::api::http::call::Call;
use crate::api::objects::{lost, node_requests};
use crate::api::own::console::{listing, requests};
use crate::api::own::game_day_plans;

pub fn of_member(call: &Call, state: &State, object: &Object) -> Vec<OfferedAction> {
    let Some(cluster) = object.cluster() else { return Vec::new() };
    let name = &*object.key.name;
    let mut offers = Vec::new();
    if may(call, "patch", &object.key) {
        let is_cordoned = cluster.spec.unschedulable;
        offers.push(cordon(is_cordoned, patch(object, json!({"spec": {"unschedulable": !is_cordoned}}))));
    }
    if !may(call, "drain", &object.key) {
        return offers;
    }
    let owners = &cluster.status.drains;
    if !owners.contains(&call.user.principal().0) {
        let jobs = jobs_on(state, &MemberName::new(name));
        let request = requests::post(routes::DRAIN.uri(&[name], &()), json!({}));
        offers.push(stopping(call, offer("drain", "Drain", request, drain_effects(state, &jobs)), &jobs));
    }
    // The drain of a fault ends with that fault.
    for owner in owners.iter().filter(|owner| state.get(&Key::fault(owner)).is_none()) {
        let effect = if owners.len() > 1 || cluster.spec.unschedulable || cluster.status.draining {
            "It stays closed to new jobs, because it is also cordoned or drained by another owner."
        } else {
            "It takes new jobs again."
        };
        let request = requests::post(routes::UNDRAIN.uri(&[name], &()), json!({"owner": &**owner}));
        let offer = offer("undrain", &format!("End the drain by {owner}"), request, vec![effect.to_owned()]);
        offers.push(OfferedAction { choice: Some(owner.to_string()), ..offer });
    }
    offers
}

/// Returns the offers for a Node of a Kubernetes cluster. Other members are cordoned as a whole.
///
/// # Errors
/// 404 if no member that answers has the Node.
pub async fn of_node(call: &Call, key: &Key) -> Result<Vec<OfferedAction>, Status> {
    let found = node_requests::ask_all(&call.api, Some(&*key.name)).await;
    if found.nodes.is_empty() {
        return Err(Status::new(
            Reason::NotFound,
            format!("Node {:?} is at no member that answers", key.name),
        ));
    }
    // The API cannot tell Nodes of one name apart.
    let [node] = &found.nodes[..] else { return Ok(Vec::new()) };
    let state = call.api.hub.stale();
    let member = state.get(&Key::cluster(node.member.as_str())).and_then(|object| object.cluster());
    if member.is_none_or(|member| member.spec.backend != Backend::Kubernetes) || !may(call, "patch", key) {
        return Ok(Vec::new());
    }
    let told: Value = serde_json::from_str(&node.json).unwrap_or_default();
    let is_cordoned = told["spec"]["unschedulable"] == true;
    let path = format!("/api/v1/nodes/{}", escape(&key.name));
    let set_cordon = |wanted: bool| requests::merge_patch(&path, json!({"spec": {"unschedulable": wanted}}));
    let mut offers = vec![cordon(is_cordoned, set_cordon(!is_cordoned))];
    offers.extend(node_drain::of(call, node, set_cordon(true)).await?);
    Ok(offers)
}

pub fn of_queue(call: &Call, state: &State, object: &Object) -> Vec<OfferedAction> {
    let (policy, cluster_queue) = match object.quota().map(|quota| &quota.spec) {
        _ if !may(call, "patch", &object.key) => return Vec::new(),
        Some(QuotaSpec::ClusterQueue(queue)) => (queue.stop, &object.key.name),
        Some(QuotaSpec::LocalQueue(queue)) => (queue.stop, &queue.cluster_queue),
        _ => return Vec::new(),
    };
    let admitted = admitted(state, &object.key, cluster_queue);
    let running = counted(admitted.len(), "running job");
    let waiting = state.quotas().status(&object.key, state.time()).map_or(0, |status| status.pending);
    let waiting = counted(waiting as usize, "waiting job");
    let held = format!("The queue starts no job until it is resumed. It has {waiting}.");
    let set = |wanted: StopPolicy| {
        let request = patch(object, json!({"spec": {"stopPolicy": wanted.word()}}));
        let choice = Some(wanted.word().to_owned());
        match wanted {
            StopPolicy::None => offer(
                "resume",
                "Resume",
                request,
                vec![format!("The queue starts jobs again. It has {waiting}.")],
            ),
            StopPolicy::Hold => {
                let effects = vec![held.clone(), format!("It leaves its {running} alone.")];
                OfferedAction { choice, ..offer("stop", "Stop", request, effects) }
            }
            StopPolicy::HoldAndDrain => {
                let effects = vec![held.clone(), format!("It stops its {running}, to be queued again.")];
                let offer = OfferedAction { choice, ..offer("stop", "Stop and drain", request, effects) };
                stopping(call, offer, &admitted)
            }
        }
    };
    StopPolicy::ALL.into_iter().filter(|wanted| *wanted != policy).map(set).collect()
}

pub async fn of_game_day(call: &Call, state: &State, object: &Object) -> Vec<OfferedAction> {
    let name = &*object.key.name;
    match object.game_day().and_then(|day| day.status.run.as_deref()).map(|run| &run.phase) {
        _ if !may(call, "run", &object.key) => Vec::new(),
        Some(GameDayPhase::Running) => {
            let request = requests::post(routes::ABORT_GAME_DAY.uri(&[name], &()), json!({}));
            vec![offer(
                "abort",
                "Abort",
                request,
                vec!["The run ends, and its faults are reverted.".to_owned()],
            )]
        }
        Some(GameDayPhase::Stopping(_)) => Vec::new(),
        None | Some(GameDayPhase::Ended { .. }) => run(call, state, name).await.into_iter().collect(),
    }
}

/// Offers the current plan of a game day, if it may run. The hash makes the hub refuse any other plan.
async fn run(call: &Call, state: &State, name: &str) -> Option<OfferedAction> {
    let answer = call.api.leader.day_plan(name.into()).await?;
    let plan = game_day_plans::shown(name, &answer, state, &listing::visibility(call));
    let jobs: BTreeSet<Key> = answer.ok()?.runnable().ok()?.jobs.into_keys().collect();
    let describe = |step: &GameDayStep| {
        let after = DurationMs::from_secs(step.after_seconds).short();
        let lasts = DurationMs::from_secs(step.for_seconds).short();
        format!("After {after}, {} for {lasts}: {}.", step.kind, step.effect)
    };
    let mut effects: Vec<String> = plan.steps?.iter().map(describe).collect();
    let harm = plan.prediction?;
    effects.push(format!(
        "{} would fail for good, and {} GPU-hours are at risk.",
        counted(harm.failed as usize, "job"),
        harm.gpu_hours
    ));
    let request =
        requests::post(routes::RUN_GAME_DAY.uri(&[name], &()), json!({"planHash": plan.plan_hash?}));
    let offer = offer("run", "Run", request, effects);
    Some(stopping(call, OfferedAction { destructive: true, ..offer }, &jobs))
}

fn cordon(is_cordoned: bool, request: ApiRequest) -> OfferedAction {
    if is_cordoned {
        return offer(
            "uncordon",
            "Uncordon",
            request,
            vec!["It takes new jobs again, unless it is drained.".to_owned()],
        );
    }
    offer("cordon", "Cordon", request, vec!["It gets no new jobs. Running jobs continue.".to_owned()])
}

fn drain_effects(state: &State, jobs: &BTreeSet<Key>) -> Vec<String> {
    let mut effects = vec!["It gets no new jobs until you end the drain.".to_owned()];
    if jobs.is_empty() {
        effects.push("No job runs there now.".to_owned());
        return effects;
    }
    let stopped = counted(jobs.len(), "job");
    effects.push(format!("Stops {stopped}, to be placed elsewhere, as far as disruption budgets allow."));
    let unsaved =
        jobs.iter().filter_map(|job| state.get(job)).filter(|job| state.checkpoint_of(job).is_none()).count();
    if unsaved > 0 {
        effects.push(format!(
            "The work of unfinished pods is lost for {} without checkpoints.",
            counted(unsaved, "job")
        ));
    }
    effects
}

fn jobs_on(state: &State, member: &MemberName) -> BTreeSet<Key> {
    lost::attempts_on(state, member).map(|(holder, _)| holder.whole()).collect()
}

/// Returns the jobs that hold quota through a ClusterQueue, or through one of its LocalQueues.
fn admitted(state: &State, queue: &Key, cluster_queue: &Arc<str>) -> BTreeSet<Key> {
    let is_through = |holder: &Object| {
        let local = holder.job().and_then(|job| job.charge()).map(|charge| &charge.local_queue);
        queue.namespace.is_empty() || (holder.key.namespace == queue.namespace && local == Some(&queue.name))
    };
    state
        .quotas()
        .holders(cluster_queue)
        .filter(|holder| is_through(holder))
        .map(|holder| holder.job_key())
        .collect()
}
