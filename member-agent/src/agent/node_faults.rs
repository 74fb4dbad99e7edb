//! Carries out the faults on Nodes, GPUs and pods that [`Strikes`] decides, on any backend.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use muster_backend as backend;
use muster_backend::Backend;
use muster_chaos_inject::{ActiveFault, Effects};
use muster_member_machine::{EndReason, Input, PodEnd, PodId, PodState, PodView};
use muster_model::{Capability, CapacityChange, EndCause, Epoch, FaultKind};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::{Agent, now};
use crate::mirror::{name_on_cluster, node_name};
use crate::progress::Frozen;
use crate::strikes::{Damage, LivePod, Member, Node, Strikes, Victims};

/// The interval between searches for victims, and between tries to end one.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// The agent's state for faults on Nodes, GPUs and pods.
pub(super) struct NodeFaults {
    /// The GPUs that have failed without a fault, by the positions of Node and GPU.
    pub(super) broken_gpus: BTreeSet<(u32, u32)>,
    active: watch::Receiver<Vec<Arc<ActiveFault>>>,
    next_look: Option<Instant>,
    strikes: Strikes,
    damage: Damage,
    /// The pods that were killed and have not ended yet, with the names of their faults.
    killed: BTreeMap<PodId, Arc<str>>,
    evictions: BTreeMap<PodId, AbortOnDropHandle<()>>,
    frozen: BTreeMap<PodId, Frozen>,
}

impl NodeFaults {
    pub(super) fn new(effects: &Effects) -> NodeFaults {
        let mut active = effects.subscribe();
        active.mark_changed();
        NodeFaults {
            broken_gpus: BTreeSet::new(),
            active,
            next_look: None,
            strikes: Strikes::default(),
            damage: Damage::default(),
            killed: BTreeMap::new(),
            evictions: BTreeMap::new(),
            frozen: BTreeMap::new(),
        }
    }

    pub(super) fn has_frozen(&self, attempt: Epoch) -> bool {
        self.frozen.keys().any(|pod| pod.epoch == attempt)
    }

    /// Turns the end of a pod that a fault killed into a loss.
    pub(super) fn name_cause(&mut self, pod: PodId, end: PodEnd) -> PodEnd {
        match self.killed.remove(&pod) {
            Some(fault) if end.reason == EndReason::Evicted => {
                let cause = EndCause::InjectedFault;
                let message = cause.message(&format!("killed by {fault}")).into();
                PodEnd { reason: EndReason::Lost, cause, message, ..end }
            }
            _ => end,
        }
    }
}

impl Agent {
    /// Gives the machine the member's capacity under the current notice and faults.
    pub(super) fn change_capacity(&mut self, capacity: Option<CapacityChange>) -> anyhow::Result<()> {
        self.capacity = capacity.unwrap_or_else(|| self.capacity.clone());
        *std::sync::Arc::make_mut(&mut self.capacity.hardware).images = self.backend.cached_images();
        let is_root_shared = self.backend.capabilities().has(Capability::SharedRoot);
        *self.capacity.capabilities = self.capacity.capabilities.with(Capability::SharedRoot, is_root_shared);
        let mut left = self.notice.iter().fold(self.capacity.clone(), CapacityChange::under_notice);
        self.add_exporter_signals(&mut left);
        self.step(Input::CapacityChanged(self.node_faults.damage.apply(left)))
    }

    /// Tells the hub when an image was pulled or deleted, or when a second team has come to share root.
    pub(super) fn follow_backend(&mut self) -> anyhow::Result<()> {
        let has_same_images = *self.capacity.hardware.images == self.backend.cached_images();
        let is_root_shared = self.backend.capabilities().has(Capability::SharedRoot);
        if has_same_images && is_root_shared == self.capacity.capabilities.has(Capability::SharedRoot) {
            return Ok(());
        }
        self.change_capacity(None)
    }

    pub(super) fn tell_failed_gpus(&mut self) -> anyhow::Result<()> {
        self.step(Input::GpusFailed { gpus: &self.node_faults.broken_gpus | &self.node_faults.damage.gpus })
    }

    /// Applies and reverts faults if they have changed, or if it is time to look for victims again.
    pub(super) fn follow_faults(&mut self) -> anyhow::Result<()> {
        let state = &mut self.node_faults;
        let is_due = state.next_look.is_some_and(|at| at <= Instant::now());
        if !is_due && !state.active.has_changed().unwrap_or(false) {
            return Ok(());
        }
        let mut faults = state.active.borrow_and_update().clone();
        faults.retain(|fault| fault.kind.takes_nodes());
        state.next_look = (!faults.is_empty()).then(|| Instant::now() + LOOK_AGAIN);
        let ended = state.strikes.follow(faults, now().time());
        let member = self.member_for_faults();
        let (damage, victims) = self.node_faults.strikes.decide(&member, now().time());
        // The Nodes close first, so that no new pods arrive while the old ones end.
        self.set_damage(damage)?;
        let (to_freeze, to_end) = victims.into_iter().partition(|(_, fault)| fault.kind == FaultKind::Hang);
        self.freeze_victims(to_freeze);
        self.end_victims(to_end);
        // This confirms the reverts.
        drop(ended);
        Ok(())
    }

    fn set_damage(&mut self, damage: Damage) -> anyhow::Result<()> {
        if damage == self.node_faults.damage {
            return Ok(());
        }
        // The machine adds the failed GPUs to the capacity to number them, so a GPU must never be in both.
        self.node_faults.damage.gpus.retain(|gpu| damage.gpus.contains(gpu));
        self.tell_failed_gpus()?;
        self.node_faults.damage = damage;
        self.change_capacity(None)?;
        self.tell_failed_gpus()
    }

    fn freeze_victims(&mut self, victims: Victims) {
        self.node_faults.frozen.retain(|pod, _| victims.contains_key(pod));
        for (pod, fault) in victims {
            let Some(watched) = self.watched(pod) else { continue };
            let freeze = || {
                Frozen::start(self.backend.clone(), self.folder.path().to_owned(), watched, move || {
                    fault.touch()
                })
            };
            self.node_faults.frozen.entry(pod).or_insert_with(freeze);
        }
    }

    fn end_victims(&mut self, victims: Victims) {
        let state = &mut self.node_faults;
        state.killed.retain(|pod, _| self.machine.pod(*pod).is_some_and(|view| view.pod.is_live()));
        state.evictions.retain(|pod, _| victims.contains_key(pod));
        for (pod, fault) in victims {
            let Some(id) = self.pods.id(pod) else { continue };
            if fault.kind == FaultKind::NodeDrain {
                let start = || AbortOnDropHandle::new(tokio::spawn(evict(self.backend.clone(), id)));
                state.evictions.entry(pod).or_insert_with(start);
            } else {
                state.killed.insert(pod, Arc::clone(&fault.id));
                self.pods.kill(pod);
            }
        }
    }

    fn member_for_faults(&self) -> Member {
        let name =
            |node| name_on_cluster(&*self.backend, node).unwrap_or_else(|| node_name(&self.member, node));
        let broken = &self.node_faults.broken_gpus;
        let shapes =
            self.capacity.shapes.iter().flat_map(|shape| std::iter::repeat_n(shape, shape.nodes as usize));
        let nodes = (0..).zip(shapes).map(|(position, shape)| {
            let working = (0..).filter(|gpu| !broken.contains(&(position, *gpu)));
            let gpus = working.take((shape.allocatable.gpu_milli / 1000) as usize).collect();
            Node { position, name: name(position), is_open: shape.takes_pods(), gpus }
        });
        let live_pod = |view: PodView<'_>| {
            // A cluster's scheduler may have chosen another Node than the claimed one.
            let bound_to = self.details.get(&view.id).and_then(|detail| detail.node.clone());
            // Faults know a Slurm site's Nodes only by their positions.
            let bound_to = bound_to.filter(|_| self.capacity.gpu_source != muster_model::GpuSource::Slurm);
            LivePod {
                id: view.id,
                job: view.attempt.uid,
                has_hang_timeout: view.attempt.spec.rules.hang_timeout.is_some(),
                node: bound_to.unwrap_or_else(|| name(view.pod.node)),
                gpus: view.pod.gpus.iter().map(|gpu| (view.pod.node, *gpu)).collect(),
                is_running: matches!(view.pod.state, PodState::Running { .. }),
            }
        };
        Member { nodes: nodes.collect(), pods: self.machine.live_pods().map(live_pod).collect() }
    }
}

/// Evicts a pod as soon as its disruption budgets allow. The end of the fault or of the pod cancels this.
async fn evict(backend: Arc<dyn Backend>, pod: backend::PodId) {
    let Some(cluster) = backend.node_control() else { return };
    while let Err(error) = cluster.evict(pod.clone(), None).await {
        tracing::info!(%pod, %error, "not evicted yet");
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}
