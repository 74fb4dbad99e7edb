//! Computes the Node subsets of a member that a job may use: Nodes that match its `nodeSelector` and whose taints it
//! tolerates. If pods are to stay together, there is one subset per rack, zone or other label value.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_model::node_keys::{ARCH, ARM64, HOSTNAME};
use muster_model::{
    Capability, Cluster, ClusterStatus, JobSpec, NodeAffinity, NodeLabels, NodeShape, Nodes, Requirement,
    Selector, Taint, label, mutant,
};

use super::affinity::{NodeSet, allowed, selected};
use super::devices::{restricts, with_devices};
use super::health::without_excluded;
use super::zones::{self, Zones};
use crate::known::member::Member;
use crate::reason::rejected::Rejected;
use crate::request::demand::{Demand, pods};

/// A subset of Nodes that must hold all pods of a job.
#[derive(Clone, Debug, Default)]
pub struct NodeSubset {
    /// The allowed Nodes; `None` allows all.
    pub nodes: Option<Arc<BTreeSet<u32>>>,
    /// The part of these Nodes that each pod set may use; empty if all sets may use all of them.
    pub by_set: Vec<Arc<BTreeSet<u32>>>,
    /// Whether pods that prefer one topology domain may be spread over several.
    pub apart: bool,
    pub zones: Zones,
}

/// Returns the Node subsets of a member that a job may use.
pub fn subsets(demand: &Demand, member: &Member) -> Result<Vec<NodeSubset>, Rejected> {
    let ClusterStatus { nodes, node_labels, .. } = &member.cluster().status;
    let whole = allowed_nodes(demand, member)?;
    let Some((label, is_must)) = one_value(demand) else {
        return Ok(by_zone(&demand.spec, member.cluster(), whole));
    };
    if !node_labels.are_told() {
        return without_labels(demand, member, whole);
    }
    let alike = node_labels.alike(label, nodes.free.len() as u32);
    let mut subsets: Vec<NodeSubset> = alike.filter_map(|alike| whole.within(&alike)).collect();
    if !is_must {
        subsets.extend(by_zone(&demand.spec, member.cluster(), NodeSubset { apart: true, ..whole }));
    }
    if subsets.is_empty() {
        return Err(Rejected::NodeLabels(Requirement::Same(Arc::clone(label))));
    }
    Ok(subsets)
}

/// Divides the Nodes that a gang may use by their zones.
fn by_zone(spec: &JobSpec, cluster: &Cluster, whole: NodeSubset) -> Vec<NodeSubset> {
    if !zones::keeps_to_a_zone(spec, &cluster.status.node_labels) {
        return vec![whole];
    }
    let mut subsets = Vec::new();
    for part in zones::nodes_by_zone(cluster).iter().filter_map(|zone| whole.within(zone)) {
        subsets.push(NodeSubset { apart: whole.apart, zones: Zones::One, ..part });
    }
    if !zones::has_gang_network(cluster) {
        subsets.push(NodeSubset { zones: Zones::Several, ..whole });
    }
    subsets
}

/// Returns the subsets of a member whose Nodes differ only in their names.
fn without_labels(demand: &Demand, member: &Member, whole: NodeSubset) -> Result<Vec<NodeSubset>, Rejected> {
    let cluster = member.cluster();
    let Some(label) = &demand.spec.constraints.demands.topology else { return Ok(vec![whole]) };
    if cluster.spec.labels.contains_key(label) || mutant!(topology_needs_no_labels) {
        return Ok(vec![whole]);
    }
    // A Slurm site chooses the machines itself.
    if **label != *HOSTNAME || cluster.has(Capability::OwnQueue) {
        return Err(Rejected::NoTopology(Arc::clone(label)));
    }
    let nodes = 0..cluster.status.nodes.free.len() as u32;
    let single: Vec<NodeSubset> = nodes.filter_map(|node| whole.within(&BTreeSet::from([node]))).collect();
    if single.is_empty() { Err(Rejected::NoTopology(Arc::clone(label))) } else { Ok(single) }
}

/// The Nodes that the job's selector, its tolerations and the affinity and devices of each pod set allow.
fn allowed_nodes(demand: &Demand, member: &Member) -> Result<NodeSubset, Rejected> {
    let spec = &demand.spec;
    let count = member.cluster().status.nodes.free.len() as u32;
    let common = without_closed_groups(member, selected(member, &spec.node_selector)?)?;
    let mut by_set = Vec::new();
    let (affinities, any) = (&spec.constraints.affinities, NodeAffinity::default());
    let restricted = if restricts(demand, member) { spec.pod_sets.len() } else { affinities.len() };
    for (number, set) in spec.pod_sets.iter().enumerate().take(restricted) {
        let mut nodes = common.clone();
        if set.count > 0 {
            nodes = allowed(member, affinities.get(number).unwrap_or(&any), &nodes)?;
            nodes = with_devices(demand, member, number, nodes)?;
        }
        by_set.push(usable(demand, member, nodes)?);
    }
    if by_set.windows(2).all(|pair| pair[0] == pair[1]) {
        let nodes = by_set.pop().map_or_else(|| usable(demand, member, common), Ok)?;
        return Ok(NodeSubset { nodes: nodes.map(Arc::new), ..NodeSubset::default() });
    }
    let listed = |nodes: NodeSet| Arc::new(nodes.unwrap_or_else(|| (0..count).collect()));
    let by_set: Vec<_> = by_set.into_iter().map(listed).collect();
    let all = by_set.iter().flat_map(|nodes| nodes.iter().copied()).collect();
    Ok(NodeSubset { nodes: Some(Arc::new(all)), by_set, ..NodeSubset::default() })
}

/// Removes the Nodes that are tainted or quarantined, or whose driver or processor does not suit the job.
fn usable(demand: &Demand, member: &Member, nodes: NodeSet) -> Result<NodeSet, Rejected> {
    let status = &member.cluster().status;
    let nodes = without_arm(demand, member, nodes)?;
    let untainted = without_tainted(demand, &status.node_labels, nodes, status.nodes.free.len() as u32)?;
    without_excluded(demand, member, untainted)
}

fn without_arm(demand: &Demand, member: &Member, nodes: NodeSet) -> Result<NodeSet, Rejected> {
    let takes_any_image =
        || member.cluster().spec.labels.get(label::MULTI_ARCH).is_some_and(|value| **value == *"true");
    if !demand.avoids_arm || !member.cluster().has_architecture(ARM64) || takes_any_image() {
        return Ok(nodes);
    }
    let others = Selector(vec![Requirement::NotIn(ARCH.into(), vec![ARM64.into()])]);
    allowed(member, &NodeAffinity { terms: vec![others] }, &nodes).map_err(|_| Rejected::AvoidsArm)
}

/// Removes the Nodes that a burst pool is still adding or already removing.
fn without_closed_groups(member: &Member, nodes: NodeSet) -> Result<NodeSet, Rejected> {
    let status = &member.cluster().status;
    let closed = status.closed_group_nodes();
    if closed.is_empty() {
        return Ok(nodes);
    }
    let left = &nodes.unwrap_or_else(|| (0..status.nodes.free.len() as u32).collect()) - &closed;
    if left.is_empty() { Err(Rejected::NodesClosed) } else { Ok(Some(left)) }
}

/// Removes the Nodes with untolerated taints from `nodes`, where `None` means all Nodes.
fn without_tainted(
    demand: &Demand,
    labels: &NodeLabels,
    nodes: Option<BTreeSet<u32>>,
    count: u32,
) -> Result<Option<BTreeSet<u32>>, Rejected> {
    let tainted = labels.tainted(|taint| demand.spec.tolerates(taint), count);
    if mutant!(node_taints_ignored) {
        return Ok(nodes);
    }
    let Some(tainted) = tainted else { return Ok(nodes) };
    let all = nodes.unwrap_or_else(|| (0..count).collect());
    let left: BTreeSet<u32> = all.difference(&tainted).copied().collect();
    match all.first().filter(|_| left.is_empty()).and_then(|node| hostile(demand, labels, *node)) {
        Some(taint) => Err(Rejected::NodeTaint(taint)),
        None => Ok(Some(left)),
    }
}

fn hostile(demand: &Demand, labels: &NodeLabels, node: u32) -> Option<Taint> {
    labels.taints_of(node).find(|taint| !demand.spec.tolerates(taint))
}

/// Returns a taint that keeps the job off Nodes with acceptable GPUs, if any.
pub fn taint_on_gpus(demand: &Demand, member: &Member) -> Option<Taint> {
    let ClusterStatus { nodes, node_labels, .. } = &member.cluster().status;
    let tainted = node_labels.tainted(|taint| demand.spec.tolerates(taint), nodes.free.len() as u32)?;
    let would_do = |node: &u32| {
        let shape = nodes.free.get(*node as usize).and_then(|node| nodes.shapes.get(usize::from(node.shape)));
        let model = shape.and_then(|shape| shape.gpu_model.clone());
        model.is_some_and(|model| {
            !demand.gpu_uses(&[model], member.cluster().has(Capability::GpuVendors)).is_empty()
        })
    };
    hostile(demand, node_labels, tainted.into_iter().find(would_do)?)
}

/// Returns the label whose value all pods should share, and whether that is required. `None` for a single pod.
pub fn one_value(demand: &Demand) -> Option<(&Arc<str>, bool)> {
    if pods(demand) <= 1 {
        return None;
    }
    if let Some(label) = &demand.spec.constraints.demands.topology {
        return Some((label, true));
    }
    demand.spec.node_selector.0.iter().find_map(|requirement| match requirement {
        Requirement::Same(label) => Some((label, true)),
        Requirement::SameIfPossible(label) => Some((label, false)),
        _ => None,
    })
}

impl NodeSubset {
    /// The part that lies in one rack or zone; `None` if that leaves a pod set without Nodes.
    pub(super) fn within(&self, alike: &BTreeSet<u32>) -> Option<NodeSubset> {
        let part = |nodes: &BTreeSet<u32>| Some(Arc::new(nodes & alike)).filter(|part| !part.is_empty());
        let by_set = self.by_set.iter().map(|nodes| part(nodes)).collect::<Option<_>>()?;
        let nodes = part(self.nodes.as_deref().unwrap_or(alike))?;
        Some(NodeSubset { nodes: Some(nodes), by_set, ..NodeSubset::default() })
    }

    /// The shapes of the Nodes that one pod set may use, or any set (`None`).
    pub fn shapes<'a>(&self, set: Option<usize>, nodes: &'a Nodes) -> Vec<&'a NodeShape> {
        let Some(only) = set.and_then(|set| self.by_set.get(set)).or(self.nodes.as_ref()) else {
            return nodes.shapes.iter().filter(|shape| shape.nodes > 0).collect();
        };
        let there = only.iter().filter_map(|node| nodes.free.get(*node as usize));
        let shapes: BTreeSet<u16> = there.map(|node| node.shape).collect();
        shapes.into_iter().filter_map(|shape| nodes.shapes.get(usize::from(shape))).collect()
    }
}
