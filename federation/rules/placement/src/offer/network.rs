//! Keeps a gang in one zone, and finds the fast network that it would leave unused (decision 0171).
//!
//! Pods in different zones talk slowly and pay for each byte, and fast networks end at a zone's border. A gang that no zone
//! could ever hold still spans several, unless the member gives gangs such a network.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_model::node_keys::ZONE;
use muster_model::{Attempt, Cluster, JobSpec, NodeLabels, Requirement, label, mutant};

use super::feasible::Offer;
use super::node_subsets::{NodeSubset, Zones};
use crate::packing::fit::Fit;

/// Divides the Nodes that a job may use by their zones. The Nodes without a zone count as one.
pub(super) fn by_zone(spec: &JobSpec, cluster: &Cluster, whole: NodeSubset) -> Vec<NodeSubset> {
    let labels = &cluster.status.node_labels;
    if !keeps_to_a_zone(spec, labels) {
        return vec![whole];
    }
    let count = cluster.status.nodes.free.len() as u32;
    let mut zones: Vec<BTreeSet<u32>> = labels.alike(ZONE, count).collect();
    zones.push(labels.satisfying(ZONE, &Requirement::Absent(ZONE.into()), count));
    let parts = zones.iter().filter_map(|zone| whole.within(zone));
    let mut subsets: Vec<_> =
        parts.map(|part| NodeSubset { apart: whole.apart, zones: Zones::One, ..part }).collect();
    if !has_gang_network(cluster) {
        subsets.push(NodeSubset { zones: Zones::Several, ..whole });
    }
    subsets
}

/// Keeps either the offers within one zone, if any could ever hold the gang, or those that span zones.
pub(super) fn drop_needless_spans(offers: &mut Vec<Offer>, could_hold: impl Fn(&Offer) -> bool) {
    if offers.iter().all(|offer| offer.zones != Zones::Several) {
        return;
    }
    let fits_one = offers.iter().any(|offer| offer.zones == Zones::One && could_hold(offer));
    let needless = if fits_one { Zones::Several } else { Zones::One };
    offers.retain(|offer| offer.zones != needless);
}

/// Returns the rule that keeps the new places of an attempt in the zone of its others, if they all lie in one.
pub fn own_zone(spec: &JobSpec, attempt: &Attempt, labels: &NodeLabels) -> Option<Requirement> {
    if !keeps_to_a_zone(spec, labels) {
        return None;
    }
    let claims = attempt.assignment.claims.iter();
    let zones: BTreeSet<Arc<str>> = claims.filter_map(|claim| labels.value_of(claim.node, ZONE)).collect();
    (zones.len() == 1).then(|| Requirement::In(ZONE.into(), Vec::from_iter(zones)))
}

/// Returns the warnings about the network between a gang's pods. `fit` has their Nodes, if there is room now.
pub fn warnings(spec: &JobSpec, cluster: &Cluster, offer: &Offer, fit: Option<&Fit>) -> Vec<String> {
    let mut warnings = Vec::new();
    let is_on_one_node = fit.is_some_and(|fit| fit.claims.iter().all(|it| it.node == fit.claims[0].node));
    if !has_peers(spec) || is_on_one_node {
        return warnings;
    }
    if offer.zones == Zones::Several {
        warnings.push("warning: no zone holds all pods, so they talk across zones".to_owned());
    }
    let node = fit.map_or_else(|| likely_node(cluster, offer), |fit| Some(fit.claims[0].node));
    let devices: Vec<&str> =
        node.iter().flat_map(|node| cluster.status.node_labels.network_devices(*node)).collect();
    let mut requested = spec.node_selector.0.iter().chain(spec.constraints.requirements());
    let is_requested = requested.any(|it| it.resource().is_some_and(|(name, _)| devices.contains(&name)));
    if !devices.is_empty() && !is_requested && !has_gang_network(cluster) {
        warnings.push(format!(
            "warning: the pods would talk over TCP and leave {} unused, until the member's entry has gangNetwork",
            devices.join(" and ")
        ));
    }
    warnings
}

fn keeps_to_a_zone(spec: &JobSpec, labels: &NodeLabels) -> bool {
    has_peers(spec) && labels.of_key(ZONE).nth(1).is_some() && !mutant!(gangs_span_zones)
}

/// Whether the pods of a job know each other's addresses, and so are likely to talk.
fn has_peers(spec: &JobSpec) -> bool {
    let is_spread = spec.constraints.independent || spec.rules.share_of.is_some();
    !is_spread && spec.completion.gang().is_some_and(|size| size > 1)
}

fn has_gang_network(cluster: &Cluster) -> bool {
    cluster.spec.labels.contains_key(label::GANG_NETWORK)
}

/// Returns one of the Nodes that a waiting gang could get.
fn likely_node(cluster: &Cluster, offer: &Offer) -> Option<u32> {
    let nodes = &cluster.status.nodes;
    let has_model = |node: &u32| {
        let shape = &nodes.shapes[usize::from(nodes.free[*node as usize].shape)];
        shape.gpu_model == offer.gpus.model
    };
    let is_allowed = |node: &u32| offer.nodes.as_ref().is_none_or(|only| only.contains(node));
    (0..nodes.free.len() as u32).filter(is_allowed).find(has_model)
}
