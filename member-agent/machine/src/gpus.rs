//! Assigns a Node's GPUs to pods. Whole GPUs are never shared; fractions share a GPU while they fit.

use std::collections::{BTreeMap, BTreeSet};

use muster_model::{CapacityChange, NodeShape, Resources};

/// Returns a member's capacity without the GPUs at these (Node, GPU) positions. Nodes keep their positions, because
/// claims refer to them by position.
pub fn capacity_without(whole: &CapacityChange, failed: &BTreeSet<(u32, u32)>) -> CapacityChange {
    let mut left = whole.clone();
    if failed.is_empty() {
        return left;
    }
    left.shapes.clear();
    let nodes = whole.shapes.iter().flat_map(|shape| std::iter::repeat_n(shape, shape.nodes as usize));
    for (node, shape) in (0..).zip(nodes) {
        let works = |gpu: u32| u64::from(gpu) < shape.allocatable.gpu_milli / 1000;
        let lost = failed.range((node, 0)..=(node, u32::MAX)).filter(|(_, gpu)| works(*gpu)).count() as u64;
        let gpu_milli = shape.allocatable.gpu_milli - 1000 * lost;
        let allocatable = Resources { gpu_milli, ..shape.allocatable };
        match left.shapes.last_mut() {
            Some(last)
                if (&last.gpu_model, last.allocatable, last.pods)
                    == (&shape.gpu_model, allocatable, shape.pods) =>
            {
                last.nodes += 1;
            }
            _ => left.shapes.push(NodeShape { allocatable, nodes: 1, ..shape.clone() }),
        }
    }
    left
}

/// The ways in which two GPUs are connected, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GpuLink {
    NvLink,
    PcieSwitch,
    NumaNode,
    /// Through the link between NUMA nodes, or in an unknown way.
    System,
}

/// The link of each pair of GPUs, with the lower number first. Empty if they are unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GpuLinks(pub BTreeMap<(u32, u32), GpuLink>);

impl GpuLinks {
    pub fn between(&self, one: u32, other: u32) -> GpuLink {
        self.0.get(&(one.min(other), one.max(other))).copied().unwrap_or(GpuLink::System)
    }

    /// Picks `count` of the free GPUs. Of equally connected groups it takes the one that parts the fewest good links.
    fn best_group(&self, free: &[u32], count: usize) -> Option<Vec<u32>> {
        let first = free.get(..count)?;
        if self.0.is_empty() || count == 0 || muster_model::mutant!(gpu_links_are_ignored) {
            return Some(first.to_vec());
        }
        let groups = free.iter().map(|seed| self.grow(*seed, free, count));
        groups.min_by_key(|group| {
            let rest: Vec<u32> = free.iter().copied().filter(|gpu| !group.contains(gpu)).collect();
            let mut parted = self.worst_first(group, &rest);
            parted.reverse();
            (self.worst_first(group, group), std::cmp::Reverse(parted))
        })
    }

    /// Adds the best connected GPU to a group until it has `count`.
    fn grow(&self, seed: u32, free: &[u32], count: usize) -> Vec<u32> {
        let mut group = vec![seed];
        for _ in 1..count {
            let others = free.iter().copied().filter(|gpu| !group.contains(gpu));
            group.extend(others.min_by_key(|gpu| self.worst_first(&[*gpu], &group)));
        }
        group.sort_unstable();
        group
    }

    /// Returns the links between two groups. A collective runs at the speed of the worst.
    fn worst_first(&self, group: &[u32], others: &[u32]) -> Vec<GpuLink> {
        let mut links = Vec::new();
        for one in group {
            links.extend(others.iter().filter(|other| *other != one).map(|other| self.between(*one, *other)));
        }
        links.sort_unstable_by(|one, other| other.cmp(one));
        links
    }
}

/// GPU usage on one Node, in thousandths per GPU.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GpuUse(BTreeMap<u32, u64>);

impl GpuUse {
    /// Counts a pod that holds `gpus` and asked for `gpu_milli`.
    pub(crate) fn add(&mut self, gpus: &[u32], gpu_milli: u64) {
        let mut left = gpu_milli;
        for gpu in gpus {
            let share = left.min(1000);
            *self.0.entry(*gpu).or_default() += share;
            left -= share;
        }
    }

    /// GPUs for a pod that asks for `gpu_milli` on a Node of `count` GPUs; `None` if they are not free.
    pub(crate) fn choose(&self, count: u32, gpu_milli: u64, links: &GpuLinks) -> Option<Vec<u32>> {
        let used = |gpu: &u32| self.0.get(gpu).copied().unwrap_or(0);
        let whole = usize::try_from(gpu_milli / 1000).ok()?;
        let fraction = gpu_milli % 1000;
        let free: Vec<u32> = (0..count).filter(|gpu| used(gpu) == 0).collect();
        let mut gpus = links.best_group(&free, whole)?;
        if fraction > 0 {
            let fits = |gpu: &u32| !gpus.contains(gpu) && used(gpu) + fraction <= 1000;
            // The fullest that fits keeps whole GPUs free for whole requests.
            gpus.push((0..count).filter(fits).max_by_key(|gpu| (used(gpu), std::cmp::Reverse(*gpu)))?);
        }
        Some(gpus)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_failed_is_taken_from_its_node_and_nodes_keep_their_positions() {
        let shape = |gpus: u64, nodes| NodeShape {
            gpu_model: Some(muster_model::GpuModel::new("A100")),
            allocatable: Resources { gpu_milli: gpus * 1000, cpu_milli: 8, memory_bytes: 9 },
            nodes,
            pods: muster_model::PodRoom::default(),
        };
        let whole = CapacityChange {
            member: muster_model::MemberName::new("m"),
            incarnation: muster_model::Incarnation { folder: 1, boot: 1 },
            shapes: vec![shape(8, 3), shape(4, 1)],
            agent_version: "1".into(),
            agent_level: 0,
            gpu_source: muster_model::GpuSource::Nvml,
            can_fence: true,
            fence_refusal: "".into(),
            node_labels: muster_model::NodeLabels::default(),
            trouble: "".into(),
            data_refusal: "".into(),
            capabilities: muster_model::Added::default(),
            file_support: muster_model::FileSupport::default(),
            notices: muster_model::Notices::default(),
            hardware: muster_model::Added::default(),
        };
        let left = |failed: &[(u32, u32)]| capacity_without(&whole, &failed.iter().copied().collect()).shapes;
        assert_eq!(left(&[]), whole.shapes);
        assert_eq!(left(&[(1, 0), (1, 7)]), [shape(8, 1), shape(6, 1), shape(8, 1), shape(4, 1)]);
        assert_eq!(left(&[(3, 3)]), [shape(8, 3), shape(3, 1)]);
        // There is no such GPU, and no such Node.
        assert_eq!(left(&[(3, 4), (4, 0)]), whole.shapes);
    }

    #[test]
    fn whole_gpus_are_never_shared_and_fractions_fill_up() {
        let mut node = GpuUse::default();
        let mut take = |gpu_milli| {
            let gpus = node.choose(4, gpu_milli, &GpuLinks::default())?;
            node.add(&gpus, gpu_milli);
            Some(gpus)
        };
        assert_eq!(take(0), Some(vec![]));
        assert_eq!(take(1000), Some(vec![0]));
        assert_eq!(take(300), Some(vec![1]));
        assert_eq!(take(700), Some(vec![1]));
        assert_eq!(take(300), Some(vec![2]));
        assert_eq!(take(2000), None);
        assert_eq!(take(1500), Some(vec![3, 2]));
        assert_eq!(take(1000), None);
    }
}
