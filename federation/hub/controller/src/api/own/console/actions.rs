//! Serves the console's actions. `muster-views` builds them; this module supplies plans, Nodes, pods and dry runs.

use muster_api::actions::{ActionList, OfferedAction};
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Capability, Key, Object, Rejection, kinds};
use muster_proto::federation::PodPhase;
use muster_views::console::actions::fleet::{self, GameDayOffer};
use muster_views::console::actions::nodes::{self, LivePod};
use muster_views::console::actions::{Asker, NODE, jobs, key_of, results};
use serde_json::Value;

use super::dry_run::dry_run;
use super::listing;
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{query, refusal};
use crate::api::items::node_polls::MirroredNode;
use crate::api::objects::node_requests;
use crate::api::pods::lookup;
use crate::clock::now;

/// Answers with the offers for the object that the query names.
///
/// # Errors
/// 400 for an incomplete query, 403 without the right to read the object, 404, 503 without a leader.
pub async fn answer(call: &Call) -> Answered {
    let key = key_of(query::of(call)?)?;
    authz::require(call, &Action::new("get", key.kind.as_str()).within(&key.namespace).named(&key.name))?;
    let asker = Asker {
        principal: call.user.principal(),
        visible: listing::visibility(call),
        has: &|action| authz::has(call, action),
        now: now(),
    };
    let actions = Box::pin(offers(call, &asker, key)).await?;
    respond::answer(&routes::ACTIONS, &ActionList { actions })
}

async fn offers(call: &Call, asker: &Asker<'_>, key: Key) -> Result<Vec<OfferedAction>, Status> {
    if key.is(NODE) {
        return Box::pin(of_node(call, asker, &key)).await;
    }
    let state = call.newest().await?;
    let Some(object) = state.load(&key) else { return Err(refusal::of_apply(&Rejection::NotFound(key))) };
    Ok(match key.kind.as_str() {
        _ if object.meta.deletion.is_some() => Vec::new(),
        kinds::CLUSTER => fleet::of_member(asker, &state, &object),
        kinds::CLUSTER_QUEUE | kinds::LOCAL_QUEUE => fleet::of_queue(asker, &state, &object),
        kinds::GAME_DAY => of_game_day(call, asker, &state, &object).await.into_iter().collect(),
        kinds::PIPELINE_RUN => Vec::from_iter(results::of_pipeline_run(asker, &object)),
        kinds::MODEL => Vec::from_iter(results::of_model(asker, &object, &query::of(call)?)),
        _ => Box::pin(without_refused_priorities(call, jobs::of_job(asker, &state, &object))).await,
    })
}

async fn without_refused_priorities(call: &Call, offers: Vec<OfferedAction>) -> Vec<OfferedAction> {
    let mut kept = Vec::new();
    for offer in offers {
        if offer.name != jobs::PRIORITY || Box::pin(dry_run(call, &offer.request)).await.is_ok() {
            kept.push(offer);
        }
    }
    kept
}

async fn of_game_day(call: &Call, asker: &Asker<'_>, state: &State, day: &Object) -> Option<OfferedAction> {
    match fleet::of_game_day(asker, day) {
        GameDayOffer::Nothing => None,
        GameDayOffer::Abort(offer) => Some(*offer),
        GameDayOffer::Run => {
            let plan = call.api.leader.day_plan(day.key.name.clone()).await?;
            fleet::game_day_run(asker, state, &day.key.name, plan)
        }
    }
}

/// # Errors
/// 404 if no member that answers has the Node, 503 while a new leader does not know the pods.
async fn of_node(call: &Call, asker: &Asker<'_>, key: &Key) -> Result<Vec<OfferedAction>, Status> {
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
    let member = state.get(&Key::cluster(node.member.as_str()));
    let quarantine = member.and_then(|member| nodes::quarantine(asker, member, &key.name));
    let member = member.and_then(|object| object.cluster());
    if member.is_none_or(|member| !member.has(Capability::NodeControl)) || !asker.may("patch", key) {
        return Ok(Vec::from_iter(quarantine));
    }
    let told: Value = serde_json::from_str(&node.json).unwrap_or_default();
    let mut offers = vec![nodes::cordon(&key.name, told["spec"]["unschedulable"] == true)];
    if nodes::may_drain(asker) {
        offers.extend(nodes::drain(asker, &key.name, &live_pods(call, node).await?));
    }
    offers.extend(quarantine);
    Ok(offers)
}

async fn live_pods(call: &Call, node: &MirroredNode) -> Result<Vec<LivePod>, Status> {
    lookup::settled(call).await?;
    let member = node.member.clone();
    let name = node.name.clone();
    let (_, pods) = call.api.mirrors.list(None);
    let here = pods.filter(move |mirror| mirror.member == member && mirror.pod.node == name);
    let live = here.filter(|mirror| !matches!(mirror.pod.phase, PodPhase::Succeeded | PodPhase::Failed));
    let described = live.map(|mirror| LivePod {
        job: mirror.pod.job.clone(),
        name: mirror.name().to_owned(),
        uid: lookup::uid_of(&mirror),
        is_bare: mirror.stored.is_some(),
    });
    call.api.scans.run(move || described.collect()).await
}
