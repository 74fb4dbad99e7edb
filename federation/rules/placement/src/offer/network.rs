//! Warns of a gang that would span zones, or leave a fast network unused (decision 0171).

use muster_model::{Cluster, JobSpec};

use super::feasible::Offer;
use super::zones::{Zones, has_gang_network, has_peers};
use crate::packing::fit::Fit;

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
