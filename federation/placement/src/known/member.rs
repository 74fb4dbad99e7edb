//! A member as the planner sees it.

use std::sync::Arc;

use muster_model::{
    BurstPoolSpec, Cluster, ClusterStatus, Document, Key, MemberName, Meta, Nodes, Object, Readiness,
    Revision, Status, TimeMs, TypedVersion, Uid,
};

use crate::reason::rejected::Rejected;

/// A member as the hub committed it.
#[derive(Clone, Debug)]
pub struct Member(pub(super) Arc<Object>);

impl Member {
    /// Creates the empty member that a burst pool would add. Added Nodes have the labels and taints of their `host`.
    pub(crate) fn of_pool(pool: &BurstPoolSpec, host: Option<&Member>, now: TimeMs) -> Member {
        let status = ClusterStatus {
            joined_at: Some(now),
            ready: Readiness::Ready { since: now },
            nodes: Nodes::new(pool.shapes.clone()),
            can_fence: true,
            ..ClusterStatus::default()
        };
        let cluster =
            Cluster { spec: host.map_or(&pool.member, |host| &host.cluster().spec).clone(), status };
        let meta = Meta {
            uid: Uid(0),
            created: TimeMs(0),
            generation: 1,
            revision: Revision::default(),
            deletion: None,
            finalizers: Vec::new(),
            owners: Vec::new(),
            idempotency: None,
            typed_version: TypedVersion::FIRST,
        };
        let (key, document) = (Key::cluster("imagined"), Document::default());
        Member(Arc::new(Object { key, meta, document, status: Status::Cluster(Box::new(cluster)) }))
    }

    /// Spec and status.
    pub fn cluster(&self) -> &Cluster {
        self.0.cluster().expect("only clusters are taken in")
    }

    pub fn name(&self) -> MemberName {
        MemberName(Arc::clone(&self.0.key.name))
    }

    pub fn is_in_contact(&self) -> bool {
        matches!(self.cluster().status.ready, Readiness::Ready { .. })
    }

    /// Whether the member's deletion was requested.
    pub fn is_being_deleted(&self) -> bool {
        self.0.meta.deletion.is_some()
    }
}

/// Whether the member takes jobs now.
pub fn takes_jobs(member: &Member) -> Result<(), Rejected> {
    let cluster = member.cluster();
    match cluster.status.ready {
        _ if cluster.is_draining() => {
            Err(Rejected::Drained { member: member.name(), owners: cluster.status.drains.clone() })
        }
        _ if cluster.is_cordoned() => Err(Rejected::Cordoned),
        Readiness::Ready { .. } => Ok(()),
        Readiness::Unknown => Err(Rejected::NotReady(None)),
        Readiness::Lapsed { since } => Err(Rejected::NotReady(Some(since))),
    }
}
