//! The simulated cloud, whose machines carry their intent's tag. It follows the module contract: an existing machine is
//! found by its tag, and a removed one is never recreated.

use std::sync::Arc;

use muster_model::{BurstPoolSpec, DocumentHash, IntentId, Key, MemberName};

use super::Pools;
use super::run::Part;
use crate::base::{MEMBER_NAMES, POOL_SLOTS, member_host};
use crate::invariants::{PoolMachine, check_machine_made, check_machine_removed};
use crate::members::Member;
use crate::plan::FaultKind;
use crate::world::World;
use crate::world::event::{Event, PoolEvent};

/// How long a machine takes until its agent runs.
const BOOT_MS: (u64, u64) = (800, 6_000);

/// A machine in the simulated cloud.
pub(super) struct Machine {
    pub(super) pool: Key,
    pub(super) member: MemberName,
    pub(super) spec: Arc<BurstPoolSpec>,
    /// The pool slot that the machine occupies.
    pub(super) slot: usize,
    /// The join token of the machine's agent.
    pub(super) token: DocumentHash,
    /// The hub has refused that token, so the machine never runs a job.
    pub(super) is_refused: bool,
}

impl Pools {
    /// Whether there is a machine of this tag.
    pub(super) fn has_machine(&self, tag: IntentId) -> bool {
        self.machines.contains_key(&tag)
    }

    /// All machines, as checks see them.
    pub(crate) fn machines(&self) -> Vec<PoolMachine> {
        let seen = |(tag, machine): (&IntentId, &Machine)| PoolMachine {
            tag: *tag,
            pool: machine.pool.clone(),
            member: machine.member.clone(),
        };
        self.machines.iter().map(seen).collect()
    }

    /// Returns the total number of machines created.
    pub(crate) fn machines_made(&self) -> u64 {
        self.made
    }
}

impl World {
    /// Applies the effects of one part of a run to the cloud.
    pub(super) fn do_part(&mut self, run: u64, part: Part) -> Result<(), String> {
        match part {
            Part::Create => self.apply(run),
            Part::Destroy => {
                let tag = self.tag_in_state(run);
                self.may_destroy()?;
                tag.into_iter().for_each(|tag| self.remove_machine(tag));
                Ok(())
            }
            Part::RemoveTagged => {
                self.may_destroy()?;
                let tag = self.run(run).map(|run| run.order.tag());
                tag.into_iter().for_each(|tag| self.remove_machine(tag));
                Ok(())
            }
            Part::List => {
                self.list_machines(run);
                Ok(())
            }
            Part::Sweep => {
                let strays = self.run(run).map(|run| run.tagged.clone()).unwrap_or_default();
                strays.into_iter().for_each(|tag| self.remove_machine(tag));
                Ok(())
            }
            Part::Credential
            | Part::Token
            | Part::Plan
            | Part::Lock
            | Part::Write
            | Part::Unlock
            | Part::DropState
            | Part::ReadIntents
            | Part::DropCredential => Ok(()),
        }
    }

    /// Simulates `terraform apply`.
    fn apply(&mut self, run: u64) -> Result<(), String> {
        if self.pool_fault_fires(FaultKind::ApplyFails) {
            return Err("the provider refuses".to_owned());
        }
        self.make_machine(run)?;
        match self.pool_fault_fires(FaultKind::ApplyDies) {
            true => Err("killed between the create and the write of the state".to_owned()),
            false => Ok(()),
        }
    }

    fn may_destroy(&mut self) -> Result<(), String> {
        match self.pool_fault_fires(FaultKind::DestroyFails) {
            true => Err("the provider refuses".to_owned()),
            false => Ok(()),
        }
    }

    /// Lists the machines that have the pool's tag.
    fn list_machines(&mut self, run: u64) {
        let Some(pools) = &mut self.pools else { return };
        let Some(found) = pools.runs.get_mut(&run) else { return };
        let of_pool = pools.machines.iter().filter(|(_, machine)| machine.pool == found.order.key);
        found.tagged = of_pool.map(|(tag, _)| *tag).collect();
    }

    /// Creates a run's machine unless it already exists.
    pub(super) fn make_machine(&mut self, run: u64) -> Result<(), String> {
        let Some(pools) = &mut self.pools else { return Ok(()) };
        let Some(found) = pools.runs.get(&run) else { return Ok(()) };
        let (tag, order) = (found.order.tag(), &found.order);
        let Some(intent) = order.work.intent() else { return Ok(()) };
        if pools.gone.contains(&tag) {
            return Err(format!("{tag} was removed: it is not made again"));
        }
        if pools.machines.contains_key(&tag) {
            return Ok(());
        }
        let is_taken = |slot: &usize| pools.machines.values().any(|machine| machine.slot == *slot);
        let slot = POOL_SLOTS.into_iter().find(|slot| !is_taken(slot)).filter(|_| pools.full.is_empty());
        let slot = slot.ok_or("the cloud has no capacity left")?;
        let (member, token) = (intent.member.clone(), found.token);
        let (pool, spec) = (order.key.clone(), Arc::clone(&order.pool.spec));
        let machine = Machine { pool, member: member.clone(), spec, slot, token, is_refused: false };
        pools.machines.insert(tag, machine);
        pools.made += 1;
        let number = u128::from(pools.number());
        let boots = pools.random.between(BOOT_MS.0, BOOT_MS.1);
        self.trace.line(self.now, "cloud", "makes", format_args!("{tag} {member} as {}", MEMBER_NAMES[slot]));
        let life = self.members[slot].life;
        self.members[slot] = Member::new_machine(slot, member, life, number);
        self.hosts[member_host(slot)].clock.reboot(self.now);
        if let Some(late) = self.boots_late(tag, boots) {
            self.queue.push(self.now + late, Event::Pool(PoolEvent::Join { slot, tag, tries: 0 }));
        }
        let machines = self.pools.as_ref().map(|pools| pools.machines()).unwrap_or_default();
        if let Some(state) = self.newest_state() {
            let mut found = Vec::new();
            check_machine_made(tag, &machines, state, &mut found);
            self.checks.found.extend(found);
        }
        Ok(())
    }

    /// Removes a machine with all that runs there, and never makes it again.
    fn remove_machine(&mut self, tag: IntentId) {
        let live = self.live_pods();
        let Some(pools) = &mut self.pools else { return };
        pools.gone.insert(tag);
        let Some(machine) = pools.machines.remove(&tag) else { return };
        self.trace.line(self.now, "cloud", "removes", format_args!("{tag} {}", machine.member));
        if let Some(state) = self.newest_state() {
            let mut found = Vec::new();
            let live = live.iter().filter(|pod| pod.member == machine.slot);
            check_machine_removed(&machine.member, live, state, &mut found);
            self.checks.found.extend(found);
        }
        self.switch_off(machine.slot);
    }

    /// Powers a machine off and removes its pods.
    pub(super) fn switch_off(&mut self, slot: usize) {
        self.power_lost(slot);
        self.members[slot].pods.clear();
    }
}
