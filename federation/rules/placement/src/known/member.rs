//! A member as the planner sees it.

use std::sync::Arc;

use muster_model::{
    Added, AgentLevel, Availability, BurstPoolSpec, Capability, Cluster, ClusterStatus, Document,
    GPU_RESOURCES, Key, MemberName, Meta, Nodes, Object, PoolLessons, Readiness, Status, TimeMs, Uid,
    Unavailable, gke_queued, level,
};

use crate::packing::packer::Packer;
use crate::packing::typical::Typical;
use crate::reason::rejected::Rejected;

/// A member as the hub committed it.
#[derive(Clone, Debug)]
pub struct Member(pub(super) Arc<Object>);

impl Member {
    /// Creates the empty member that a burst pool would add. Added Nodes have the labels and taints of their `host`.
    pub(crate) fn of_pool(pool: &BurstPoolSpec, host: Option<&Member>, now: TimeMs) -> Member {
        // Added Nodes are served by the agent of their host. A new member is assumed to get a current one.
        let current = AgentLevel(level::FEATURE_LEVEL);
        let of_new = pool.member.backend.capabilities();
        let of_new = of_new.with(Capability::HubAccess, of_new.has(Capability::Programs));
        let usual = host.map_or(of_new, |host| host.cluster().capabilities());
        let status = ClusterStatus {
            agent_level: host.map_or(current, |host| host.cluster().status.agent_level),
            file_support: host.map(|host| host.cluster().status.file_support.clone()).unwrap_or_default(),
            capabilities: Added(usual.with(Capability::Amd64, true).with(Capability::NonRoot, true)),
            joined_at: Some(now),
            ready: Readiness::Ready { since: now },
            nodes: Nodes::new(pool.shapes.clone()),
            can_fence: true,
            ..ClusterStatus::default()
        };
        let mut spec = host.map_or(&pool.member, |host| &host.cluster().spec).clone();
        let mut key = Key::cluster("imagined");
        if pool.is_autoscaled() {
            spec.labels.extend(pool.member.labels.clone());
            // A pod that asks for a GPU tolerates the taint of that name, and the agent adds a toleration of GKE's.
            let is_tolerated = |key: &str| GPU_RESOURCES.contains(&key) || key == gke_queued::TAINT;
            let taints = pool.member.taints.iter().filter(|taint| !is_tolerated(&taint.key));
            spec.taints.extend(taints.cloned());
            // Jobs may select the member by its name.
            if let Some(host) = host {
                key = host.0.key.clone();
            }
        }
        let cluster = Cluster { spec, status };
        let meta = Meta::new(Uid(0), TimeMs(0));
        let document = Document::default();
        Member(Arc::new(Object { key, meta, document, status: Status::Cluster(Box::new(cluster)) }))
    }

    /// Gives a pool's future member the abilities of its last one.
    pub(crate) fn with_lessons(mut self, lessons: &PoolLessons) -> Member {
        let Some(known) = &lessons.abilities else { return self };
        if muster_model::mutant!(pools_ignore_abilities) {
            return self;
        }
        if let Status::Cluster(cluster) = &mut Arc::make_mut(&mut self.0).status {
            let status = &mut cluster.status;
            *status.capabilities = known.capabilities;
            status.can_fence = known.can_fence;
            status.data_refusal.0 = Arc::clone(&known.data_refusal);
            status.file_support = known.file_support.clone();
        }
        self
    }

    /// Spec and status.
    pub fn cluster(&self) -> &Cluster {
        self.0.cluster().expect("only clusters are taken in")
    }

    /// Returns its Nodes, ranked by their faults.
    pub(crate) fn packer(&self, typical: &Typical) -> Packer {
        let status = &self.cluster().status;
        Packer::new(&status.nodes, typical).with_faults(&status.health)
    }

    pub fn name(&self) -> MemberName {
        MemberName(Arc::clone(&self.0.key.name))
    }

    pub fn is_in_contact(&self) -> bool {
        matches!(self.cluster().status.ready, Readiness::Ready { .. })
    }

    /// Whether its serving replicas stay. Those of a silent or drained member get successors.
    pub(crate) fn keeps_replicas(&self) -> bool {
        let status = &self.cluster().status;
        self.is_in_contact() && status.trouble.0.is_none() && status.drains.is_empty()
    }

    /// Whether the member's deletion was requested.
    pub fn is_being_deleted(&self) -> bool {
        self.0.meta.deletion.is_some()
    }
}

/// Whether the member takes jobs now.
pub fn takes_jobs(member: &Member) -> Result<(), Rejected> {
    let Some(obstacle) = Availability::of(&member.0).and_then(Availability::obstacle) else { return Ok(()) };
    Err(match obstacle {
        Unavailable::Terminating => Rejected::BeingDeleted,
        Unavailable::Drained => {
            Rejected::Drained { member: member.name(), owners: member.cluster().status.drains.clone() }
        }
        Unavailable::Cordoned => Rejected::Cordoned,
        Unavailable::NeverInContact => Rejected::NotReady(None),
        Unavailable::OutOfContact(since) => Rejected::NotReady(Some(since)),
        Unavailable::Unreachable(since) => Rejected::Unreachable(since),
    })
}
