//! Faults of GPUs, Nodes and whole machines, which temporarily reduce a member's capacity.

use muster_member_machine::{EndReason, PodId};
use muster_model::{NodeSignal, Notice, TimeMs};

use super::target::Target;
use super::undo::Undo;
use crate::base::member_host;
use crate::members::{GPUS, NODES};
use crate::plan::{Fault, FaultKind};
use crate::world::World;
use crate::world::event::Event;

impl World {
    pub(super) fn hurt_hardware(&mut self, fault: &Fault, mut target: Target) -> Option<Undo> {
        use FaultKind::*;
        let member = target.member;
        match fault.kind {
            GpuFails => self.break_gpu(&mut target),
            NodeLost => self.lose_node(&mut target),
            SpotNotice120 => self.give_notice(member, 120_000, 120_000),
            SpotNotice30 => self.give_notice(member, 30_000, 30_000),
            SpotNotice0 => self.lose_member(member),
            PodKilled => self.hurt_pod(&mut target, EndReason::Error),
            ShimKilled => self.hurt_pod(&mut target, EndReason::Lost),
            PodUnknown => self.lose_sight(&mut target),
            PodsSeenLate => {
                self.members[member].seen_late_ms = target.random.between(500, 9_000);
                Some(Undo::SeeInTime(member))
            }
            SlowStarts => {
                self.members[member].start_late_ms = target.random.between(1_000, 20_000);
                Some(Undo::StartInTime(member))
            }
            other => other.unhandled(),
        }
    }

    /// Breaks a GPU (XID, ECC, or off the bus). Its pods fail at once; the inventory is read later.
    fn break_gpu(&mut self, target: &mut Target) -> Option<Undo> {
        let (node, gpu) =
            (target.random.index(NODES as usize) as u32, target.random.index(GPUS as usize) as u32);
        let here = &mut self.members[target.member];
        if here.agent.is_none() || !here.hardware.break_gpu(target.number, node, gpu) {
            return None;
        }
        // Some GPUs fail without a word from the driver.
        if target.random.chance(700) {
            let since = TimeMs(self.hosts[member_host(target.member)].clock.real(self.now));
            let message = format!("XID 79 on GPU {gpu}").into();
            here.hardware
                .signals
                .insert(target.number, NodeSignal { node, message, since, may_be_old: false });
        }
        let on_it = |id: &PodId| {
            here.pods.get(id).is_some_and(|pod| pod.is_on(node) && pod.start.gpus.contains(&gpu))
        };
        let struck: Vec<PodId> = here.pods.keys().copied().filter(on_it).collect();
        struck.into_iter().for_each(|pod| self.crash_pod(target.member, pod, EndReason::Error));
        self.inventory_changes(target.member);
        Some(Undo::Repair(target.member))
    }

    fn lose_node(&mut self, target: &mut Target) -> Option<Undo> {
        let node = target.random.index(NODES as usize) as u32;
        let here = &mut self.members[target.member];
        if here.agent.is_none() || !here.hardware.lose_node(target.number, node) {
            return None;
        }
        let on_it = |id: &PodId| here.pods.get(id).is_some_and(|pod| pod.is_on(node));
        let struck: Vec<PodId> = here.pods.keys().copied().filter(on_it).collect();
        struck.into_iter().for_each(|pod| self.crash_pod(target.member, pod, EndReason::Lost));
        self.inventory_changes(target.member);
        Some(Undo::Repair(target.member))
    }

    /// Schedules the agent's next inventory read.
    pub(super) fn inventory_changes(&mut self, member: usize) {
        let late = self.random.between(100, 2_500);
        self.queue.push(self.now + late, Event::Inventory { member });
    }

    /// Announces the end of a machine in `announced_ms`, which its agent finds at the next poll. The machine disappears after
    /// `gone_ms`, and returns after it was declared lost.
    pub(crate) fn give_notice(&mut self, member: usize, announced_ms: u64, gone_ms: u64) -> Option<Undo> {
        if self.members[member].agent.is_none() || self.members[member].notice.is_some() {
            return None;
        }
        let until = Some(TimeMs(self.hosts[member_host(member)].clock.real(self.now) + announced_ms));
        self.members[member].notice =
            Some(Notice { node: 0, is_final: true, until, cause: "Spot notice".into() });
        self.queue.push(self.now + self.random.between(1, 400), Event::Inventory { member });
        self.queue.push(self.now + gone_ms, Event::Vanish { member });
        Some(Undo::Nothing)
    }

    /// Removes a machine whose notice period has expired.
    pub(crate) fn vanish(&mut self, member: usize) {
        if self.members[member].notice.take().is_some() && self.lose_member(member).is_none() {
            self.inventory_changes(member);
        }
    }

    fn hurt_pod(&mut self, target: &mut Target, reason: EndReason) -> Option<Undo> {
        let pod = self.running_pod(target)?;
        self.crash_pod(target.member, pod, reason);
        Some(Undo::Nothing)
    }

    fn running_pod(&self, target: &mut Target) -> Option<PodId> {
        let running = self.members[target.member].pods.iter().filter(|(_, pod)| pod.runs());
        let running: Vec<PodId> = running.map(|(id, _)| *id).collect();
        (!running.is_empty()).then(|| *target.random.pick(&running))
    }

    /// Makes a running pod's state unknown to the backend for a while.
    fn lose_sight(&mut self, target: &mut Target) -> Option<Undo> {
        let pod = self.running_pod(target)?;
        let (member, life) = (target.member, self.members[target.member].life);
        let seen = Box::new(muster_member_machine::Observation::Unknown);
        self.queue.push(self.now + 1, Event::Observe { member, life, pod, seen });
        Some(Undo::ShowPod(member, pod))
    }
}
