//! The rules that keep a gang in one zone (decision 0171).
//!
//! Pods in different zones talk slowly and pay for each byte, and fast networks end at a zone's border. A gang that no zone
//! could ever hold still spans several, unless the member gives gangs such a network.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_model::node_keys::ZONE;
use muster_model::{Attempt, Cluster, JobSpec, NodeLabels, Requirement, label, mutant};

/// The relation of a subset of Nodes to the zones of its member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Zones {
    /// The member has one zone, or the job's pods do not care.
    #[default]
    Any,
    /// It was cut down to one zone.
    One,
    /// It serves only a gang that no single zone could hold.
    Several,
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

/// Returns the Nodes of each zone. Those without a zone count as one.
pub(super) fn nodes_by_zone(cluster: &Cluster) -> Vec<BTreeSet<u32>> {
    let labels = &cluster.status.node_labels;
    let count = cluster.status.nodes.free.len() as u32;
    let mut zones: Vec<BTreeSet<u32>> = labels.alike(ZONE, count).collect();
    zones.push(labels.satisfying(ZONE, &Requirement::Absent(ZONE.into()), count));
    zones
}

/// Whether the job is a gang, and the member has several zones.
pub(super) fn keeps_to_a_zone(spec: &JobSpec, labels: &NodeLabels) -> bool {
    if mutant!(gangs_span_zones) {
        return false;
    }
    has_peers(spec) && labels.of_key(ZONE).nth(1).is_some()
}

/// Whether the pods of a job know each other's addresses, and so are likely to talk.
pub(super) fn has_peers(spec: &JobSpec) -> bool {
    let is_spread = spec.constraints.independent || spec.rules.share_of.is_some();
    !is_spread && spec.completion.gang().is_some_and(|size| size > 1)
}

pub(super) fn has_gang_network(cluster: &Cluster) -> bool {
    cluster.spec.labels.contains_key(label::GANG_NETWORK)
}
