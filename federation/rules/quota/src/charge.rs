//! Turns a job's requests into the amounts that its queue is charged.

use std::sync::Arc;

use muster_model::node_keys::{GPU_PRODUCT, HOSTNAME, OS};
use muster_model::{
    Amount, Assignment, Charge, ChargeLine, Cluster, GpuSource, Job, JobSpec, MemberName, MicroUsd,
    PendingReason, PodClaim, ResourceGroup, Resources, label, marker,
};

use crate::entry::Obstacle;
use crate::forest::Queue;
use crate::quotas::Quotas;

const PODS: &str = "pods";

/// Pod sets and their flavors. A pod set has one flavor for each resource group that it uses.
pub type Flavors = Vec<(u16, Arc<str>)>;

/// The amounts that a job needs, by pod set and resource.
#[derive(Clone, Debug)]
pub struct Needs<'a>(Vec<(u16, &'a str, u64)>);

/// One pod set's needs in one resource group. They get one flavor.
pub(crate) struct Slot<'a> {
    pub pod_set: u16,
    pub group: &'a ResourceGroup,
    pub amounts: Vec<(&'a Arc<str>, u64)>,
}

impl<'a> Needs<'a> {
    /// Sums the requests of `pods(set)` pods of each set. The first set with GPUs bears the price.
    pub fn new(
        spec: &'a JobSpec,
        requests: &[Resources],
        pods: impl Fn(u16) -> u32,
        hourly: MicroUsd,
    ) -> Needs<'a> {
        let (mut all, mut price) = (Vec::new(), Some(hourly.0.max(0).unsigned_abs()));
        for (set, request) in (0_u16..).zip(requests).filter(|(set, _)| pods(*set) > 0) {
            let Resources { gpu_milli, cpu_milli, memory_bytes } = *request;
            let [requested, claimed] = spec.gpu_milli_by_resource(set.into(), request);
            let own = [requested, claimed, ("cpu", cpu_milli), ("memory", memory_bytes), (PODS, 1_000)];
            let others = spec
                .constraints
                .queueing
                .iter()
                .flat_map(|it| &it.others)
                .filter(|other| other.pod_set == set);
            let each = own.into_iter().chain(others.map(|other| (&*other.resource, other.units)));
            let count = u64::from(pods(set));
            all.extend(
                each.filter(|(_, units)| *units > 0)
                    .map(|(name, units)| (set, name, units.saturating_mul(count))),
            );
            all.extend(price.take_if(|_| gpu_milli > 0).map(|price| (set, marker::USD_PER_HOUR, price)));
        }
        Needs(all)
    }

    /// Returns the needs of the pods that an assignment claims.
    pub fn of(spec: &'a JobSpec, assignment: &Assignment) -> Needs<'a> {
        Needs::new(spec, &assignment.requests, |set| assignment.pods_of(set.into()), assignment.hourly)
    }

    /// Groups the needs for which the queue has quota.
    pub(crate) fn slots<'q>(&self, queue: &Queue<'q>) -> Vec<Slot<'q>> {
        let mut slots = Vec::new();
        for of_set in self.0.chunk_by(|one, other| one.0 == other.0) {
            for group in &queue.spec.allotment.groups {
                let covered = |name: &str| group.resources.iter().find(|resource| ***resource == *name);
                let amounts: Vec<_> =
                    of_set.iter().filter_map(|(_, name, units)| Some((covered(name)?, *units))).collect();
                slots.extend((!amounts.is_empty()).then_some(Slot { pod_set: of_set[0].0, group, amounts }));
            }
        }
        slots
    }
}

impl Quotas {
    /// Checks that the queue has quota for every requested resource.
    ///
    /// # Errors
    /// Names the first resource without quota.
    pub fn check_covered(&self, queue: &Queue<'_>, needs: &Needs<'_>) -> Result<(), Obstacle> {
        let covered =
            || queue.spec.allotment.groups.iter().flat_map(|group| &group.resources).map(Arc::as_ref);
        let missing = needs
            .0
            .iter()
            .find(|(_, name, _)| covered().chain([PODS, marker::USD_PER_HOUR]).all(|known| known != *name));
        let Some((_, resource, _)) = missing.filter(|_| !self.policy().ignores_undeclared) else {
            return Ok(());
        };
        Err(Obstacle {
            reason: PendingReason::NoMatchingFlavor,
            message: format!("ClusterQueue {} has no quota for {resource}", queue.name),
            fix: format!(
                "add {resource} to its coveredResources, or set quotaCheckStrategy to IgnoreUndeclared in SchedulingPolicy default"
            ),
        })
    }

    /// Builds the charge for a job in these flavors. Returns `None` if a pod set lacks a flavor.
    pub fn charge(
        &self,
        queue: &Queue<'_>,
        local_queue: &Arc<str>,
        needs: &Needs<'_>,
        flavors: &Flavors,
    ) -> Option<Charge> {
        let (cluster_queue, local_queue) = (Arc::clone(queue.name), Arc::clone(local_queue));
        let mut charge = Charge { cluster_queue, local_queue, ..Charge::default() };
        for Slot { pod_set, group, amounts } in needs.slots(queue) {
            let is_listed = |flavor: &Arc<str>| group.flavors.iter().any(|one| one.flavor == *flavor);
            let (_, flavor) = flavors.iter().find(|(set, flavor)| *set == pod_set && is_listed(flavor))?;
            charge
                .tolerations
                .extend(self.flavor(flavor).into_iter().flat_map(|it| &it.tolerations).cloned());
            for (resource, units) in amounts {
                let amount = Amount { flavor: Arc::clone(flavor), resource: Arc::clone(resource), units };
                charge.lines.push(ChargeLine { pod_set, amount });
            }
        }
        charge.tolerations.sort();
        charge.tolerations.dedup();
        Some(charge)
    }

    /// Whether all claimed Nodes belong to the flavors of their pod sets.
    pub fn is_within(&self, flavors: &[(u16, Arc<str>)], assignment: &Assignment, cluster: &Cluster) -> bool {
        flavors.iter().all(|(set, flavor)| {
            let labels = || self.flavor(flavor).into_iter().flat_map(|flavor| &flavor.node_labels);
            let has_labels = |claim: &PodClaim| {
                labels().all(|(key, value)| {
                    node_label(&assignment.member, cluster, claim.node, key).as_ref() == Some(value)
                })
            };
            assignment.claims.iter().filter(|claim| claim.pod_set == *set).all(has_labels)
        })
    }

    /// Finds the flavors of an attempt that a restored hub adopts: those that contain its Nodes, and preferably have quota.
    pub fn flavors_in_use(
        &self,
        queue: &Queue<'_>,
        needs: &Needs<'_>,
        assignment: &Assignment,
        cluster: &Cluster,
    ) -> Flavors {
        let best = |slot: Slot<'_>| {
            let all = slot.group.flavors.iter().map(|one| (slot.pod_set, Arc::clone(&one.flavor)));
            all.min_by_key(|choice| {
                let free = |resource| {
                    queue
                        .tree
                        .cell(queue.node, &choice.1, resource)
                        .map_or(0, |cell| queue.accounts.current.free(cell))
                };
                let is_full =
                    slot.amounts.iter().any(|(resource, units)| free(resource) < i128::from(*units));
                (!self.is_within(std::slice::from_ref(choice), assignment, cluster), is_full)
            })
        };
        needs.slots(queue).into_iter().filter_map(best).collect()
    }
}

/// Returns the charge of a job's attempt for the pods that need quota now. The price stays, because the attempt keeps its Nodes.
pub fn needed_charge(job: &Job) -> Option<Charge> {
    // An attempt that has freed its resources never takes them again.
    let assignment = &job.attempt.as_ref().filter(|attempt| attempt.freed.is_none())?.assignment;
    let needs =
        Needs::new(&job.spec, &assignment.requests, |set| job.held_pods(set.into()), assignment.hourly);
    let mut charge = job.charge()?.clone();
    for line in charge.lines.iter_mut().filter(|line| *line.amount.resource != *marker::USD_PER_HOUR) {
        let need =
            needs.0.iter().find(|(set, name, _)| *set == line.pod_set && **name == *line.amount.resource);
        line.amount.units = need.map_or(0, |(.., units)| *units);
    }
    Some(charge)
}

/// Returns a Node's label as flavors see it. If no Node of the member has the key, the member's label applies.
pub fn node_label(member: &MemberName, cluster: &Cluster, node: u32, key: &str) -> Option<Arc<str>> {
    let Cluster { spec, status } = cluster;
    if status.node_labels.has_key(key) {
        return status.node_labels.value_of(node, key);
    }
    spec.labels.get(key).cloned().or_else(|| match key {
        label::CLUSTER => Some(Arc::clone(&member.0)),
        GPU_PRODUCT => Some(Arc::clone(&status.nodes.shape(node)?.gpu_model.as_ref()?.0)),
        HOSTNAME => Some(format!("{member}-{node}").into()),
        label::GPUS if status.gpu_source == GpuSource::Simulated => Some("simulated".into()),
        OS => Some("linux".into()),
        _ => None,
    })
}
