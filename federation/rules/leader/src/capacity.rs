//! Commits changes of a member's capacity: at most once a second, but losses immediately.

use muster_model::{
    CapacityChange, ClusterStatus, Command, FileSupport, NodeLabels, NodeRun, NodeShape, NodesChange,
    NodesDiff, Notices, PodRoom, Resources, TimeMs, level, mutant,
};

use crate::config::Config;

/// Tracks a member's reported capacity until it is committed.
#[derive(Clone, Debug, Default)]
pub struct CapacityTracker {
    wanted: Option<CapacityChange>,
    proposed: Option<TimeMs>,
    under_way: bool,
}

impl CapacityTracker {
    /// Records a capacity report.
    pub fn arrived(&mut self, change: CapacityChange) {
        self.wanted = Some(change);
    }

    /// Whether there is nothing to propose, whatever is committed.
    pub fn is_idle(&self) -> bool {
        self.wanted.is_none()
    }

    /// Returns the command to propose now, as a diff if only Nodes changed. Fields above the current feature level wait
    /// until it rises.
    pub fn next(
        &mut self,
        committed: &ClusterStatus,
        level: u32,
        now: TimeMs,
        config: &Config,
    ) -> Option<Command> {
        if self.under_way {
            return None;
        }
        let mut change = self.wanted.clone()?;
        let before = change.clone();
        lower_to(level, &mut change);
        let waits = change != before;
        let nodes = NodesDiff::between(&committed.nodes.shapes, &change.shapes);
        let only_nodes = is_committed_but_for_nodes(&change, committed);
        if only_nodes && nodes.is_empty() {
            self.wanted = self.wanted.take().filter(|_| waits);
            return None;
        }
        let early = self.proposed.is_some_and(|at| now.since(at) < config.capacity_interval);
        if early && !nodes.is_loss && !is_loss(&change, committed) {
            return None;
        }
        self.proposed = Some(now);
        self.under_way = true;
        let CapacityChange { member, incarnation, .. } = change;
        Some(match only_nodes && nodes.fewer == 0 && level >= level::NODE_CHANGES {
            true => Command::ChangeNodes(NodesChange { member, incarnation, runs: nodes.runs }),
            false => Command::ChangeCapacity(CapacityChange { member, incarnation, ..change }),
        })
    }

    /// Handles the end of a proposal. A refused report is dropped; otherwise it is compared with the state again.
    pub fn done(&mut self, refused: bool) {
        self.under_way = false;
        if refused {
            self.wanted = None;
        }
    }
}

/// Clears the fields that need a higher feature level.
fn lower_to(level: u32, change: &mut CapacityChange) {
    if level < level::BATCH_SCRIPTS
        && let Some(queue) = std::sync::Arc::make_mut(&mut change.hardware).queue.as_mut()
    {
        queue.forget_others();
    }
    if level < level::NODE_LABELS && !mutant!(unheld_taints_are_none) {
        close_tainted(change);
    }
    if level < level::NODE_LABELS {
        change.node_labels = NodeLabels::default();
    }
    if level < level::MEMBER_TROUBLE {
        change.trouble = "".into();
    }
    if level < level::DATA_REFUSAL {
        change.data_refusal = "".into();
    }
    if level < level::VOLUMES {
        change.file_support.volumes.clear();
    }
    if level < level::FILES {
        change.file_support = FileSupport::default();
    }
    if level < level::IMAGES {
        std::sync::Arc::make_mut(&mut change.hardware).images.clear();
    }
    if level < level::DIRECT_DATA {
        *change.capabilities = change.capabilities.with(muster_model::Capability::DirectFiles, false);
    }
    if level < level::CAPABILITIES {
        change.capabilities = muster_model::Added::default();
    }
    if level < level::NODE_HEALTH {
        change.hardware = muster_model::Added::default();
    }
    if level < level::SPOT {
        change.notices = Notices::default();
    }
    if level < level::POD_LIMITS {
        forget_pod_room(&mut change.shapes);
    }
    if level < level::CHECKPOINT_FOLDERS {
        change.agent_level = 0;
    }
}

/// Clears the pod limits of Nodes, as in reports from older members.
pub fn forget_pod_room(shapes: &mut [NodeShape]) {
    shapes.iter_mut().for_each(|shape| shape.pods = PodRoom::default());
}

/// Closes tainted Nodes to all jobs. Until taints can be committed, placement cannot check which jobs tolerate them.
fn close_tainted(change: &mut CapacityChange) {
    let nodes = change.shapes.iter().map(|shape| shape.nodes).sum();
    let closed =
        NodeShape { gpu_model: None, allocatable: Resources::default(), nodes: 1, pods: PodRoom::default() };
    let tainted = change.node_labels.tainted(|_| false, nodes).unwrap_or_default();
    let runs: Vec<NodeRun> =
        tainted.into_iter().map(|first| NodeRun { first, shape: closed.clone() }).collect();
    change.shapes = NodeRun::over(&change.shapes, &runs).unwrap_or_default();
}

fn is_committed_but_for_nodes(wanted: &CapacityChange, committed: &ClusterStatus) -> bool {
    committed.incarnation.as_ref() == Some(&wanted.incarnation)
        && committed.agent_version == wanted.agent_version
        && (committed.agent_level.0 == wanted.agent_level || mutant!(agent_levels_stay_unknown))
        && committed.gpu_source == wanted.gpu_source
        && committed.can_fence == wanted.can_fence
        && committed.fence_refusal == wanted.fence_refusal
        && committed.node_labels == wanted.node_labels
        && committed.trouble.message() == &*wanted.trouble
        && committed.data_refusal.0 == wanted.data_refusal
        && committed.file_support == wanted.file_support
        && committed.capabilities == wanted.capabilities
        && committed.notices == wanted.notices
        && committed.hardware == wanted.hardware
}

/// Whether the member lost a committed capability, Nodes aside. Losses are urgent because placement may still rely on
/// them. A new incarnation counts as loss of the old one.
fn is_loss(wanted: &CapacityChange, committed: &ClusterStatus) -> bool {
    committed.incarnation.as_ref() != Some(&wanted.incarnation)
        || wanted.agent_level < committed.agent_level.0
        || (committed.can_fence && !wanted.can_fence)
        || wanted.hardware.signals.len() > committed.hardware.signals.len()
        || (committed.file_support.refusal.is_empty() && !wanted.file_support.refusal.is_empty())
        || wanted.notices.newly_final(&committed.notices).next().is_some()
        || has_stricter_partitions(wanted, committed)
}

/// Whether a Slurm site has changed a time limit, or other users have begun to wait there.
fn has_stricter_partitions(wanted: &CapacityChange, committed: &ClusterStatus) -> bool {
    let Some((new, old)) = wanted.hardware.queue.as_ref().zip(committed.hardware.queue.as_ref()) else {
        return false;
    };
    let mut pairs = new.partitions.iter().zip(&old.partitions);
    pairs.any(|(new, old)| new.time_limit != old.time_limit || (*new.is_contested && !*old.is_contested))
}
