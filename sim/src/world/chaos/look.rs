//! Periodic clock checks by busy fault hosts, guards and held-down processes. Each is followed by a check that no fault
//! outlives its TTL.

use std::sync::Arc;

use muster_chaos_inject::{FaultRecord, Input, is_due};

use super::host::LOOK_MS;
use super::{FaultHost, Guard};
use crate::base::{EPOCH_MS, REPLICAS};
use crate::invariants::Overdue;
use crate::world::World;
use crate::world::event::Event;

/// Interval between the clock checks of a process that is held down at startup.
const HELD_LOOK_MS: u64 = 100;
/// Interval at which a held-down process or a guard polls the hub.
const ASK_MS: u64 = 500;

impl World {
    /// Schedules the host's next clock check, unless it is idle.
    pub(super) fn look_again(&mut self, host: usize) {
        let life = self.life_of(host);
        let here = &mut self.chaos.hosts[host];
        let is_busy = here.machine.as_ref().is_some_and(|machine| !machine.is_idle());
        if is_busy && !std::mem::replace(&mut here.looks, true) {
            self.queue.push(self.now + LOOK_MS, Event::FaultLook { host, life });
        }
    }

    pub(crate) fn fault_look(&mut self, host: usize) {
        let here = &mut self.chaos.hosts[host];
        here.looks = false;
        let input = here.let_go.take().map_or(Input::Tick, |id| Input::LetGo { id });
        self.step_host(host, input);
        let Some(machine) = &self.chaos.hosts[host].machine else { return };
        // Faults held by a guard are checked by that guard.
        let left: Vec<FaultRecord> = machine.in_effect().cloned().collect();
        left.iter().for_each(|record| self.check_in_time(host, record));
    }

    pub(super) fn look_while_held(&mut self, host: usize) {
        let life = self.life_of(host);
        if !std::mem::replace(&mut self.chaos.hosts[host].held_looks, true) {
            self.queue.push(self.now + HELD_LOOK_MS, Event::HeldLook { host, life });
        }
    }

    /// Lets a held-down process check whether it may start.
    pub(crate) fn held_look(&mut self, host: usize) {
        self.chaos.hosts[host].held_looks = false;
        self.ask_now_and_then(host);
        let held: Vec<FaultRecord> =
            self.chaos.hosts[host].folder.values().filter(|record| record.is_in_effect()).cloned().collect();
        match host.checked_sub(REPLICAS) {
            Some(member) => self.start_agent(member),
            None => self.start_replica(host),
        }
        if self.chaos.hosts[host].held_looks {
            held.iter().for_each(|record| self.check_in_time(host, record));
        }
    }

    pub(crate) fn guard_look(&mut self, host: usize, number: u64) {
        let (moment, life) = (self.moment(host), self.life_of(host));
        let here = &self.chaos.hosts[host];
        let Some(Guard { record, life: held, boot_id, .. }) =
            here.guard.as_ref().filter(|guard| guard.number == number)
        else {
            return;
        };
        let is_gone = *held != life || *boot_id != moment.boot_id;
        let is_due = is_due(record, &moment);
        if is_gone || is_due || here.unwanted.contains(record.id.as_str()) {
            return self.end_guard(host);
        }
        let record = record.clone();
        self.check_in_time(host, &record);
        self.ask_now_and_then(host);
        self.queue.push(self.now + LOOK_MS, Event::GuardLook { host, number });
    }

    fn ask_now_and_then(&mut self, host: usize) {
        if self.now >= self.chaos.hosts[host].asked_at + ASK_MS {
            self.chaos.hosts[host].asked_at = self.now;
            self.ask_for_orders(host);
        }
    }

    /// Checks that an injected fault is in the log and was approved.
    pub(super) fn check_injected(&mut self, host: usize, record: &FaultRecord) {
        let target = super::target_of(host);
        let id = Arc::<str>::from(record.id.as_str());
        self.checks.faults_end.injected(&id, &target, record.kind(), &mut self.checks.found);
    }

    /// Checks that a fault still in effect is not overdue.
    fn check_in_time(&mut self, host: usize, record: &FaultRecord) {
        self.note_hub_clocks();
        let FaultHost { awake_since, stopped, .. } = &self.chaos.hosts[host];
        let (host, now) = (super::target_of(host), self.now);
        let overdue = Overdue { id: &record.id, host, now, awake_since: *awake_since, stopped };
        self.checks.faults_end.still_in_effect(&overdue, &mut self.checks.found);
    }

    /// Records the offsets of the hub's clocks, which shift its end times for faults by as much.
    pub(crate) fn note_hub_clocks(&mut self) {
        let right = (EPOCH_MS + self.now) as i64;
        let clocks = (0..REPLICAS).map(|replica| self.hosts[replica].clock.real(self.now) as i64 - right);
        let log = self.newest_state().map(|state| state.time().0 as i64 - right);
        let off: Vec<i64> = clocks.chain(log).collect();
        self.checks.faults_end.clocks_are_off(&off);
    }

    /// Records that a hypervisor stopped the host's clocks for `ms`, which prolongs its faults.
    pub(crate) fn fault_host_stood_still(&mut self, host: usize, ms: u64) {
        self.chaos.hosts[host].stopped.push((self.now, ms));
    }

    /// Records that a host could not read any clock until now.
    pub(crate) fn fault_host_awakes(&mut self, host: usize) {
        self.chaos.hosts[host].awake_since = self.now;
    }
}
