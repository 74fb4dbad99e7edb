//! The drain of one Node, in the steps of `kubectl drain`: a cordon, and then an eviction of each pod.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_api::actions::{ApiRequest, OfferedAction};
use muster_api::url::escape;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::Status;
use muster_model::{Key, kinds};
use muster_proto::federation::PodPhase;
use serde_json::json;

use super::offer::{counted, offer, stopping};
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::items::node_polls::MirroredNode;
use crate::api::own::console::requests;
use crate::api::pods::lookup;
use crate::members::MirroredPod;

/// Offers the drain if the Node has live pods, and the user may list and evict the pods of all namespaces.
///
/// # Errors
/// 503 while a new leader does not know the pods.
pub async fn of(
    call: &Call,
    node: &MirroredNode,
    cordon: ApiRequest,
) -> Result<Option<OfferedAction>, Status> {
    let evict = Action { subresource: "eviction".to_owned(), ..Action::new("create", kinds::POD) };
    // The evictions name the pods of every team.
    if !authz::has(call, &evict) || !authz::has(call, &Action::new("list", kinds::POD)) {
        return Ok(None);
    }
    lookup::settled(call).await?;
    let pods = live_pods(call, node).await?;
    if pods.is_empty() {
        return Ok(None);
    }
    let jobs: BTreeSet<Key> = pods.iter().map(|mirror| mirror.pod.job.whole()).collect();
    let evictions = pods.iter().map(|mirror| eviction(mirror)).collect();
    let offer = OfferedAction { evictions, ..offer("drain", "Drain", cordon, effects(&pods)) };
    Ok(Some(stopping(call, offer, &jobs)))
}

async fn live_pods(call: &Call, node: &MirroredNode) -> Result<Vec<Arc<MirroredPod>>, Status> {
    let member = node.member.clone();
    let name = node.name.clone();
    let (_, pods) = call.api.mirrors.list(None);
    let here = pods.filter(move |mirror| mirror.member == member && mirror.pod.node == name);
    let live = here.filter(|mirror| !matches!(mirror.pod.phase, PodPhase::Succeeded | PodPhase::Failed));
    call.api.scans.run(move || live.collect()).await
}

fn effects(pods: &[Arc<MirroredPod>]) -> Vec<String> {
    let evicted = counted(pods.len(), "pod");
    let mut effects = vec![
        "It gets no new jobs until you uncordon it.".to_owned(),
        format!(
            "Evicts {evicted}, as far as disruption budgets allow. Work that no checkpoint has saved is lost."
        ),
    ];
    let bare = pods.iter().filter(|mirror| mirror.stored.is_some()).count();
    if bare > 0 {
        effects.push(format!("Deletes {} that no job will replace.", counted(bare, "Pod")));
    }
    effects
}

fn eviction(mirror: &MirroredPod) -> ApiRequest {
    let namespace = escape(&mirror.pod.job.namespace);
    let path = format!("/api/v1/namespaces/{namespace}/pods/{}/eviction", escape(mirror.name()));
    let options = json!({"preconditions": {"uid": lookup::uid_of(mirror).to_string()}});
    requests::post(path, json!({"apiVersion": "policy/v1", "kind": "Eviction", "deleteOptions": options}))
}
