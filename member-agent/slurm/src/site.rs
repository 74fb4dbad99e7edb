//! A site's nodes and partitions, as the capacity of a member and as the places for its jobs.

mod nodes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{
    Added, CapacityChange, DurationMs, GpuModel, GpuSource, NodeShape, PodRoom, Resources, SitePartition,
    SiteQueue,
};

use self::nodes::Node;
pub(crate) use self::nodes::SINFO;
use crate::lane::Lane;
use crate::request::Needs;
use crate::rules::Rules;
use crate::settings::{Charge, SlurmSettings};

#[derive(Default)]
pub(crate) struct Site {
    nodes: Vec<Node>,
    pub(crate) rules: Rules,
    pub(crate) lanes: Vec<Lane>,
    /// Why partitions or namespaces have no lane.
    problems: BTreeSet<String>,
    /// The GPUs by model that the member's own jobs held when the nodes were read.
    pub(crate) own_gpus: BTreeMap<String, u64>,
    /// The partitions in which the jobs of others wait. `None` while that is unknown.
    pub(crate) awaited: Option<BTreeSet<String>>,
}

/// The part of a member's capacity that its site decides.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteReport {
    pub(crate) is_surveyed: bool,
    pub(crate) shapes: Vec<NodeShape>,
    pub(crate) queue: SiteQueue,
    pub(crate) trouble: String,
}

impl SiteReport {
    pub fn complete(&self, mut capacity: CapacityChange) -> CapacityChange {
        *Arc::make_mut(&mut capacity.hardware).queue = Some(self.queue.clone());
        let trouble = self.trouble.as_str().into();
        CapacityChange { shapes: self.shapes.clone(), gpu_source: GpuSource::Slurm, trouble, ..capacity }
    }
}

impl Lane {
    fn covers(&self, node: &Node) -> bool {
        *self.partition.name == node.partition
            && self.partition.gpu_model == node.gpu_model
            && self.gpu_type == node.gpu_type
    }
}

impl Site {
    /// Takes the output of `sinfo`, and finds the lanes anew. Known ones keep their trials.
    pub(crate) fn read_nodes(&mut self, output: &str, settings: &SlurmSettings) {
        self.nodes = nodes::read(output, settings);
        self.problems.clear();
        let known = std::mem::take(&mut self.lanes);
        for (namespace, charge) in &settings.namespaces {
            self.add_lanes(namespace, charge, settings);
        }
        self.lanes.truncate(SiteQueue::PARTITIONS_MAX);
        for lane in &mut self.lanes {
            if let Some(old) = known.iter().find(|old| old.is_like(lane)) {
                lane.trial.clone_from(&old.trial);
                lane.is_trial_due = old.is_trial_due;
            }
        }
    }

    fn add_lanes(&mut self, namespace: &str, charge: &Charge, settings: &SlurmSettings) {
        let mut kinds = BTreeMap::new();
        for node in &self.nodes {
            let is_wanted = charge.partition.as_ref().is_none_or(|wanted| *wanted == node.partition);
            if is_wanted && node.is_open {
                kinds.entry((&node.partition, &node.gpu_model, &node.gpu_type)).or_insert(node);
            }
        }
        if kinds.is_empty() {
            let which = charge
                .partition
                .as_ref()
                .map_or("every partition".to_owned(), |name| format!("partition {name}"));
            self.problems.insert(format!("{which} is down, has no working node, or does not exist"));
        }
        for node in kinds.into_values() {
            let lane = self.new_lane(node, namespace, charge, settings);
            match self.rules.closure(&node.partition, charge) {
                None => self.lanes.push(lane),
                // The lists only stand in until Slurm has answered.
                Some(problem) if self.rules.trials_check_access() => {
                    self.lanes.push(Lane { trial: Some(Err(problem)), ..lane })
                }
                Some(problem) => drop(self.problems.insert(problem)),
            }
        }
    }

    fn new_lane(&self, node: &Node, namespace: &str, charge: &Charge, settings: &SlurmSettings) -> Lane {
        let own_limit = settings.max_time.map(|time| DurationMs::from_secs(time.as_secs()));
        let limits = self.rules.limits(&node.partition, charge, node.time_limit).at_most(own_limit);
        let mut gpus_by_node = BTreeMap::<String, u64>::new();
        let mut has_other_gpus = false;
        for other in self.nodes.iter().filter(|other| other.partition == node.partition) {
            *gpus_by_node.entry(other.name.clone()).or_default() += other.has.gpu_milli / 1000;
            has_other_gpus |= other.gpu_model.is_some() && other.gpu_type != node.gpu_type;
        }
        let partition = SitePartition {
            namespace: namespace.into(),
            name: node.partition.as_str().into(),
            gpu_model: node.gpu_model.clone(),
            time_limit: limits.time,
            wait: DurationMs(0),
            is_observed: false,
            is_contested: Added(false),
            foreign_gpus: Added(0),
        };
        Lane {
            partition,
            charge: charge.clone(),
            gpu_type: node.gpu_type.clone(),
            jobs_max: limits.jobs,
            has_other_gpus,
            gpus_by_node: Arc::new(gpus_by_node),
            trial: None,
            is_trial_due: true,
            asks_by_task: false,
        }
    }

    /// Returns the lanes for an allocation, best first, or why there is none.
    pub(crate) fn lanes_for(&self, needs: &Needs, pods: usize) -> Result<Vec<&Lane>, String> {
        let model = needs.gpu_model.as_deref().map(GpuModel::new);
        let usable = self.lanes.iter().filter(|lane| lane.is_usable());
        let mut lanes: Vec<&Lane> =
            usable.filter(|lane| lane.partition.serves(&needs.namespace, model.as_ref())).collect();
        if lanes.is_empty() {
            return Err(self.explain());
        }
        lanes.retain(|lane| self.room(lane, needs) >= pods as u64);
        let duration = needs.duration_ms.map(DurationMs);
        lanes.sort_by_key(|lane| (lane.partition.rank(duration), lane.trial.is_none()));
        let best = lanes.first().ok_or("no single partition has enough working nodes of this size")?;
        // The hub has counted on the best lane's time. With less, a job without checkpoints would run and then fail.
        if let Some(duration) = duration.filter(|_| needs.progress_ms.is_none()) {
            let promised = best.partition.time_limit.map_or(duration, |limit| limit.min(duration));
            lanes.retain(|lane| lane.partition.time_limit.is_none_or(|limit| limit >= promised));
        }
        Ok(lanes)
    }

    /// Returns the number of pods that the empty nodes of a lane would hold.
    fn room(&self, lane: &Lane, needs: &Needs) -> u64 {
        let of_node = |node: &Node| {
            let Resources { gpu_milli, cpu_milli, memory_bytes } = node.has;
            let amounts = [
                (gpu_milli / 1000, needs.gpus),
                (cpu_milli / 1000, needs.cpus.max(1)),
                (memory_bytes >> 20, needs.memory_mib),
            ];
            let pods = amounts.into_iter().filter_map(|(has, each)| has.checked_div(each)).min().unwrap_or(0);
            if needs.is_by_node() { pods.min(1) } else { pods }
        };
        self.nodes.iter().filter(|node| node.is_open && lane.covers(node)).map(of_node).sum()
    }

    fn explain(&self) -> String {
        let refusals = self.lanes.iter().filter_map(|lane| lane.trial.clone()?.err());
        let all: Vec<String> = refusals.chain(self.problems.iter().cloned()).take(3).collect();
        let accounts = self.rules.accounts();
        format!(
            "{}; check slurm.namespaces in the member's entry (the user's accounts: {accounts})",
            all.join("; ")
        )
    }

    pub(crate) fn report(&self, settings: &SlurmSettings) -> SiteReport {
        let usable = self.lanes.iter().filter(|lane| lane.is_usable());
        let nodes = self.distinct_nodes();
        let awaited = self.awaited_nodes();
        let partitions = usable.map(|lane| SitePartition {
            is_contested: Added(
                self.nodes.iter().any(|node| lane.covers(node) && awaited.contains(&*node.name)),
            ),
            foreign_gpus: Added(
                lane.partition.gpu_model.as_ref().map_or(0, |model| self.foreign_gpus(&nodes, model)),
            ),
            ..lane.partition.clone()
        });
        let partitions: Vec<SitePartition> = partitions.collect();
        let trouble = if partitions.is_empty() { self.explain() } else { String::new() };
        let queue = SiteQueue { partitions, max_wait: DurationMs::from_secs(settings.max_wait.as_secs()) };
        SiteReport { is_surveyed: true, shapes: shapes(&nodes), queue, trouble }
    }

    /// Returns the nodes for which others may be waiting, in whichever partition.
    fn awaited_nodes(&self) -> BTreeSet<&str> {
        let is_awaited = |node: &&Node| self.awaited.as_ref().is_none_or(|all| all.contains(&node.partition));
        self.nodes.iter().filter(is_awaited).map(|node| node.name.as_str()).collect()
    }

    fn foreign_gpus(&self, nodes: &[(&Node, bool)], model: &GpuModel) -> u32 {
        let offered =
            nodes.iter().filter(|(node, is_usable)| *is_usable && node.gpu_model.as_ref() == Some(model));
        let used: u64 = offered.map(|(node, _)| node.used_gpus).sum();
        let own = self.own_gpus.get(model.as_str()).copied().unwrap_or(0);
        u32::try_from(used.saturating_sub(own)).unwrap_or(u32::MAX)
    }

    /// Returns each node once for all its partitions, and whether the user can get it in any.
    fn distinct_nodes(&self) -> Vec<(&Node, bool)> {
        let mut distinct = BTreeMap::<_, (&Node, bool)>::new();
        for node in &self.nodes {
            let is_usable =
                node.is_open && self.lanes.iter().any(|lane| lane.is_usable() && lane.covers(node));
            distinct.entry((&node.name, &node.gpu_type)).or_insert((node, false)).1 |= is_usable;
        }
        distinct.into_values().collect()
    }
}

/// Groups equal nodes. Closed ones follow the open ones of their group, so that all positions stay.
fn shapes(nodes: &[(&Node, bool)]) -> Vec<NodeShape> {
    let mut groups = BTreeMap::new();
    for &(node, is_usable) in nodes {
        let Resources { gpu_milli, cpu_milli, memory_bytes } = node.has;
        let key = (&node.gpu_model, gpu_milli, cpu_milli, memory_bytes, !is_usable);
        let allocatable = if is_usable { node.has } else { Resources::default() };
        let empty =
            NodeShape { gpu_model: node.gpu_model.clone(), allocatable, nodes: 0, pods: PodRoom::default() };
        groups.entry(key).or_insert(empty).nodes += 1;
    }
    groups.into_values().collect()
}

#[cfg(test)]
#[path = "site_tests.rs"]
mod tests;
