//! One member down to its Nodes and GPUs.
//!
//! The hub knows claims by Node, but not by GPU, so the order of a Node's GPUs means nothing.

use std::collections::BTreeMap;

use muster_api::fleet::{FleetGpu, FleetNode, MemberDetail};
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_kubeapi::status::Status;
use muster_model::{
    Attempt, Availability, Backend, Cluster, FleetUse, GpuUse, IDLE_PERCENT, Key, MemberName, Rejection,
};
use muster_proto::federation::NodesRequest;
use serde_json::Value;

use super::fleet::Members;
use super::listing;
use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::api::http::respond::Answered;
use crate::api::objects::{lost, node_requests};
use crate::api::own::gpu_counts::job_ref;

const NODES_MAX: usize = 5_000;
/// The most GPUs that are shown for one Node. Time slicing can multiply them.
const GPUS_MAX: u64 = 256;

/// Answers with one member.
///
/// # Errors
/// 404, 503 without a leader.
pub async fn answer(call: &Call, name: &str) -> Answered {
    let visible = listing::visibility(call);
    listing::shared_answer(
        call,
        &call.api.scans.answers,
        &visible,
        Box::pin(detail(call, &visible, MemberName::new(name))),
    )
    .await
}

async fn detail(call: &Call, visible: &Visibility, name: MemberName) -> Result<MemberDetail, Status> {
    let state = call.newest().await?;
    let fleet = call.api.hub.gpu_use();
    let key = Key::cluster(name.as_str());
    let missing = || refusal::of_apply(&Rejection::NotFound(key.clone()));
    let object = state.get(&key).ok_or_else(missing)?;
    let cluster = object.cluster().ok_or_else(missing)?;
    let brief = super::fleet::briefs(&state, &fleet, [object]).pop().ok_or_else(missing)?;
    let member = Members::new(&state, &fleet, visible).describe(&brief).ok_or_else(missing)?;
    let availability = Availability::of(object).unwrap_or_default();
    let mut node_list = Vec::new();
    if visible.shows(&Key::new("nodes", "", "")) {
        node_list = nodes(&name, cluster, availability, allocated(&state, &fleet, visible, &name, cluster));
    }
    let has_closed = node_list.iter().any(|node| node.status == "NotReady");
    if has_closed && cluster.spec.backend == Backend::Kubernetes && availability.is_in_contact() {
        mark_cordoned(call, &name, &mut node_list).await;
    }
    Ok(MemberDetail {
        member,
        agent_version: cluster.status.agent_version.to_string(),
        labels: cluster.spec.labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect(),
        node_list,
    })
}

/// Returns the GPUs that attempts hold, by the position of their Node.
fn allocated(
    state: &State,
    fleet: &FleetUse,
    visible: &Visibility,
    member: &MemberName,
    cluster: &Cluster,
) -> BTreeMap<u32, Vec<FleetGpu>> {
    let names = cluster.status.node_names(member);
    let mut by_node = BTreeMap::<u32, Vec<FleetGpu>>::new();
    for (holder, attempt) in lost::attempts_on(state, member) {
        let job = visible.shows(&holder.whole()).then(|| job_ref(holder));
        let mut samples: Vec<&GpuUse> = fleet.of(attempt).into_iter().flat_map(|used| &used.gpus).collect();
        for claim in &attempt.assignment.claims {
            let Some(name) = names.get(claim.node as usize) else { continue };
            let request = attempt.assignment.requests.get(usize::from(claim.pod_set));
            let milli = request.map_or(0, |request| request.gpu_milli.saturating_mul(claim.pods.into()));
            for _ in 0..milli.div_ceil(1000).min(GPUS_MAX) {
                let percent = take_sample(&mut samples, name).and_then(GpuUse::percent);
                let state = state_of(attempt, percent).to_owned();
                by_node.entry(claim.node).or_default().push(FleetGpu { state, percent, job: job.clone() });
            }
        }
    }
    by_node
}

/// Takes a sample from this Node, or else any, because a cluster's scheduler may have chosen another Node.
fn take_sample<'a>(samples: &mut Vec<&'a GpuUse>, node: &str) -> Option<&'a GpuUse> {
    let position = samples.iter().position(|sample| *sample.node == *node).unwrap_or(0);
    (position < samples.len()).then(|| samples.remove(position))
}

fn state_of(attempt: &Attempt, percent: Option<u8>) -> &'static str {
    match percent {
        _ if attempt.silence.is_some() => "unreachable",
        None => "unmeasured",
        Some(..=IDLE_PERCENT) => "idle",
        Some(_) => "busy",
    }
}

fn nodes(
    member: &MemberName,
    cluster: &Cluster,
    availability: Availability,
    mut allocated: BTreeMap<u32, Vec<FleetGpu>>,
) -> Vec<FleetNode> {
    let (held, open) = match availability.obstacle() {
        _ if !availability.is_in_contact() => ("unreachable", "unreachable"),
        Some(_) => ("reserved", "closed"),
        None => ("reserved", "free"),
    };
    let unused = |state: &str| FleetGpu { state: state.to_owned(), percent: None, job: None };
    let mut all = Vec::new();
    let names = cluster.status.node_names(member).into_iter().take(NODES_MAX).map(|name| name.to_string());
    for ((position, name), node) in (0_u32..).zip(names).zip(&cluster.status.nodes.free) {
        let Some(shape) = cluster.status.nodes.shape(position) else { continue };
        let mut gpus = allocated.remove(&position).unwrap_or_default();
        if shape.takes_pods() {
            let total = shape.allocatable.gpu_milli.div_ceil(1000).min(GPUS_MAX) as usize;
            gpus.resize(total.saturating_sub((node.free.gpu_milli / 1000) as usize), unused(held));
            gpus.resize(total, unused(open));
        } else if name.is_empty() && gpus.is_empty() {
            continue;
        }
        let status = match cluster.status.notices.of(position) {
            Some(_) => "SpotNotice",
            None if shape.takes_pods() && availability.is_in_contact() => "Ready",
            None => "NotReady",
        };
        let model = shape.gpu_model.as_ref().map(ToString::to_string);
        all.push(FleetNode { name, status: status.to_owned(), model, gpus });
    }
    all
}

/// Asks a cluster which of its closed Nodes are cordoned. The hub only knows that they take no pods.
async fn mark_cordoned(call: &Call, member: &MemberName, nodes: &mut [FleetNode]) {
    let Ok(lines) = node_requests::ask_one(&call.api, member, NodesRequest::default()).await else { return };
    for line in lines.split(|byte| *byte == b'\n') {
        let told: Value = serde_json::from_slice(line).unwrap_or_default();
        if told["spec"]["unschedulable"] == true
            && let Some(node) = nodes.iter_mut().find(|node| told["metadata"]["name"] == node.name.as_str())
            && node.status == "NotReady"
        {
            "Cordoned".clone_into(&mut node.status);
        }
    }
}
