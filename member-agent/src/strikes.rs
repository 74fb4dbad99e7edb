//! Decides which Nodes, GPUs and pods the injected faults hit. It does no I/O and reads no clock.
//!
//! A fault changes only the capacity that the agent reports. Node objects and the Pods of others stay untouched, so
//! nothing needs undoing when this process ends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_chaos_inject::ActiveFault;
use muster_member_machine::PodId;
use muster_model::{
    CapacityChange, FaultKind, NodeRun, NodeShape, Notice, Notices, PodRoom, Resources, TimeMs, Uid,
};

/// The length of one turn of `pod-kill`.
const TURN_MS: u64 = 10_000;

/// The positions of a Node and of one of its GPUs.
type Gpu = (u32, u32);

/// The pods to end or freeze, each with its fault.
pub(crate) type Victims = BTreeMap<PodId, Arc<ActiveFault>>;

/// The member without the damage of faults.
pub(crate) struct Member {
    pub(crate) nodes: Vec<Node>,
    pub(crate) pods: Vec<LivePod>,
}

pub(crate) struct Node {
    pub(crate) position: u32,
    pub(crate) name: String,
    pub(crate) is_open: bool,
    /// The positions of its working GPUs.
    pub(crate) gpus: Vec<u32>,
}

pub(crate) struct LivePod {
    pub(crate) id: PodId,
    pub(crate) job: Uid,
    pub(crate) node: String,
    pub(crate) gpus: Vec<Gpu>,
    pub(crate) is_running: bool,
    pub(crate) has_hang_timeout: bool,
}

/// The capacity that faults take away, by the positions of Nodes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Damage {
    pub(crate) gpus: BTreeSet<Gpu>,
    closed: BTreeSet<u32>,
    notices: BTreeMap<u32, Notice>,
}

/// The faults on Nodes, GPUs and pods, oldest first.
#[derive(Default)]
pub(crate) struct Strikes(Vec<Strike>);

/// One fault, and the choices that it has made.
struct Strike {
    fault: Arc<ActiveFault>,
    began: TimeMs,
    /// The named or chosen Nodes.
    nodes: BTreeSet<Arc<str>>,
    gpu: Option<Gpu>,
    /// The last single pod that was chosen.
    pod: Option<PodId>,
    /// The last turn in which `pod-kill` found a pod.
    turn: Option<u64>,
}

impl Damage {
    /// Returns the capacity that is left.
    pub(crate) fn apply(&self, mut capacity: CapacityChange) -> CapacityChange {
        if *self == Damage::default() {
            return capacity;
        }
        let shapes =
            capacity.shapes.iter().flat_map(|shape| std::iter::repeat_n(shape, shape.nodes as usize));
        let mut runs = Vec::new();
        let mut notices = Vec::new();
        for (node, shape) in (0..).zip(shapes) {
            let mut shape = NodeShape { nodes: 1, ..shape.clone() };
            let failed = self.gpus.range((node, 0)..=(node, u32::MAX)).count() as u64;
            shape.allocatable.gpu_milli = shape.allocatable.gpu_milli.saturating_sub(1000 * failed);
            if self.closed.contains(&node) {
                shape.allocatable = Resources::default();
                shape.pods = PodRoom::default();
            }
            runs.push(NodeRun { first: node, shape });
            // An injected notice must not hide that a cloud really takes the machine.
            let notice = match capacity.notices.of(node) {
                Some(real) if real.is_final => Some(real),
                real => self.notices.get(&node).or(real),
            };
            notices.extend(notice.cloned());
        }
        capacity.shapes = NodeRun::over(&[], &runs).expect("the runs have no gap");
        capacity.notices = Notices(notices);
        capacity
    }
}

impl Strikes {
    /// Takes the faults that are in effect now, and returns those that have ended.
    pub(crate) fn follow(&mut self, faults: Vec<Arc<ActiveFault>>, now: TimeMs) -> Vec<Arc<ActiveFault>> {
        let has_ended = |strike: &mut Strike| faults.iter().all(|fault| fault.id != strike.fault.id);
        let ended = self.0.extract_if(.., has_ended).map(|strike| strike.fault).collect();
        for fault in faults {
            if self.0.iter().all(|strike| strike.fault.id != fault.id) {
                let nodes = fault.options.nodes.iter().cloned().collect();
                self.0.push(Strike { fault, began: now, nodes, gpu: None, pod: None, turn: None });
            }
        }
        ended
    }

    /// Returns the damage of all faults, and the pods that must end.
    pub(crate) fn decide(&mut self, member: &Member, now: TimeMs) -> (Damage, Victims) {
        let mut damage = Damage::default();
        let mut victims = Victims::new();
        for strike in &mut self.0 {
            match strike.fault.kind {
                FaultKind::PodKill => strike.choose_pod(member, now),
                FaultKind::GpuFailure => strike.fail_gpu(member, &mut damage),
                FaultKind::Hang => strike.choose_hung_pod(member),
                FaultKind::BadNode if strike.nodes.is_empty() => {
                    strike.nodes.extend(strike.choose_node(member, &damage))
                }
                FaultKind::BadNode => {}
                _ => strike.close_nodes(member, &mut damage),
            }
            for pod in member.pods.iter().filter(|pod| strike.ends(pod)) {
                // A freeze reports its effect itself, since a container may have no process that can be stopped.
                if strike.fault.kind != FaultKind::Hang {
                    strike.fault.touch();
                }
                // A kill does not wait for an eviction.
                if strike.fault.kind != FaultKind::NodeDrain || !victims.contains_key(&pod.id) {
                    victims.insert(pod.id, Arc::clone(&strike.fault));
                }
            }
        }
        (damage, victims)
    }
}

impl Strike {
    fn picks_node(&self) -> bool {
        matches!(self.fault.kind, FaultKind::NodeDrain | FaultKind::NodeKill | FaultKind::BadNode)
    }

    fn covers(&self, node: &str) -> bool {
        self.nodes.contains(node) || (self.nodes.is_empty() && !self.picks_node())
    }

    fn may_hit(&self, pod: &LivePod) -> bool {
        self.fault.options.jobs.as_ref().is_none_or(|jobs| jobs.contains(&pod.job))
    }

    /// Whether the fault ends this pod. Under a notice, the machine stops the pods itself.
    fn ends(&self, pod: &LivePod) -> bool {
        match self.fault.kind {
            FaultKind::NodeDrain | FaultKind::NodeKill => self.covers(&pod.node) && self.may_hit(pod),
            FaultKind::ZoneLoss => self.covers(&pod.node),
            FaultKind::BadNode => pod.is_running && self.covers(&pod.node) && self.may_hit(pod),
            _ => self.pod == Some(pod.id),
        }
    }

    fn close_nodes(&mut self, member: &Member, damage: &mut Damage) {
        if self.picks_node() && self.nodes.is_empty() {
            self.nodes.extend(self.choose_node(member, damage));
        }
        for node in member.nodes.iter().filter(|node| self.covers(&node.name)) {
            self.fault.touch();
            damage.closed.insert(node.position);
            if self.fault.kind == FaultKind::SpotNotice {
                let cause = format!("{} ({})", Notice::INJECTED, self.fault.id).into();
                let notice =
                    Notice { node: node.position, is_final: true, until: Some(self.fault.ends), cause };
                damage.notices.entry(node.position).or_insert(notice);
            }
        }
    }

    /// Chooses a Node that runs a pod to hit, or else an open one.
    fn choose_node(&self, member: &Member, damage: &Damage) -> Option<Arc<str>> {
        let used: BTreeSet<&String> =
            member.pods.iter().filter(|pod| self.may_hit(pod)).map(|pod| &pod.node).collect();
        let spared = || member.nodes.iter().filter(|node| !damage.closed.contains(&node.position));
        let busy = self.pick(spared().filter(|node| used.contains(&node.name)));
        let node = busy.or_else(|| self.pick(spared().filter(|node| node.is_open)))?;
        Some(node.name.as_str().into())
    }

    /// Chooses at most one pod per turn. A job without a running pod passes its turn to nobody, so that no job loses more
    /// pods than a plan has predicted.
    fn choose_pod(&mut self, member: &Member, now: TimeMs) {
        let turn = now.since(self.began).0 / TURN_MS;
        if self.turn >= Some(turn) || now >= self.fault.ends {
            return;
        }
        if let Some(pod) = self.pick(self.candidates(member, turn).into_iter()) {
            self.pod = Some(pod.id);
            self.turn = Some(turn);
        }
    }

    /// Only a job with a hang timeout is hit, so that it recovers even if this process ends before the fault does.
    fn choose_hung_pod(&mut self, member: &Member) {
        let watched = self.candidates(member, 0).into_iter().filter(|pod| pod.has_hang_timeout);
        self.pod = self.pod.or_else(|| self.pick(watched).map(|pod| pod.id));
    }

    fn fail_gpu(&mut self, member: &Member, damage: &mut Damage) {
        if self.gpu.is_none() {
            let working = |pod: &LivePod| pod.gpus.iter().copied().find(|gpu| !damage.gpus.contains(gpu));
            let user = self.pick(self.candidates(member, 0).into_iter().filter(|pod| working(pod).is_some()));
            self.pod = user.map(|pod| pod.id);
            self.gpu = user.and_then(working).or_else(|| self.free_gpu(member, damage));
        }
        if let Some(gpu) = self.gpu {
            self.fault.touch();
            damage.gpus.insert(gpu);
        }
    }

    fn free_gpu(&self, member: &Member, damage: &Damage) -> Option<Gpu> {
        let used: BTreeSet<&Gpu> = member.pods.iter().flat_map(|pod| &pod.gpus).collect();
        let nodes = member.nodes.iter().filter(|node| self.covers(&node.name));
        let mut gpus = nodes.flat_map(|node| node.gpus.iter().map(|gpu| (node.position, *gpu)));
        gpus.find(|gpu| !used.contains(gpu) && !damage.gpus.contains(gpu))
    }

    /// Returns the running pods on the fault's Nodes. With a list of jobs, they belong to the job whose turn it is.
    fn candidates<'a>(&self, member: &'a Member, turn: u64) -> Vec<&'a LivePod> {
        let has_turn = |pod: &LivePod| match &self.fault.options.jobs {
            Some(jobs) => jobs.get(turn as usize % jobs.len().max(1)) == Some(&pod.job),
            None => true,
        };
        member.pods.iter().filter(|pod| pod.is_running && self.covers(&pod.node) && has_turn(pod)).collect()
    }

    /// Picks an element deterministically from the fault's name.
    fn pick<T>(&self, from: impl Iterator<Item = T>) -> Option<T> {
        let mut from: Vec<T> = from.collect();
        let number = self
            .fault
            .id
            .bytes()
            .fold(0usize, |number, byte| number.wrapping_mul(31).wrapping_add(byte.into()));
        (!from.is_empty()).then(|| from.swap_remove(number % from.len()))
    }
}

#[cfg(test)]
#[path = "strikes_tests.rs"]
mod tests;
