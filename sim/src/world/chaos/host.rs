//! The fault host of a process: executes the actions of its state machine.

use std::sync::Arc;

use muster_chaos_inject::{Action, FaultRecord, HostMachine, Input, is_held};
use muster_model::{FaultKind, FaultOrder};

use super::{Guard, target_of};
use crate::base::{HOST_NAMES, HOSTS, REPLICAS};
use crate::world::World;
use crate::world::event::Event;

/// Interval between a fault host's clock checks, as in the product.
pub(super) const LOOK_MS: u64 = 50;

impl World {
    /// Starts the fault host of a new process from the records in its folder.
    pub(crate) fn fault_host_begins(&mut self, host: usize) {
        if host >= HOSTS {
            return;
        }
        let moment = self.moment(host);
        let here = &mut self.chaos.hosts[host];
        let (machine, first) = HostMachine::recover(here.folder.values().cloned().collect(), &moment);
        here.machine = Some(machine);
        here.unwanted.clear();
        here.awake_since = self.now;
        for action in first {
            self.do_to_host(host, action);
        }
        if host < REPLICAS {
            self.tell_replica_its_orders(host);
        }
        self.look_again(host);
    }

    /// Clears the in-memory state of a dead process; its disk is kept.
    pub(crate) fn fault_host_dies(&mut self, host: usize) {
        let here = &mut self.chaos.hosts[host];
        here.machine = None;
        here.let_go = None;
        (here.looks, here.held_looks, here.is_closed) = (false, false, false);
        here.reports.clear();
    }

    /// Clears the fault records when the data folder is deleted or replaced.
    pub(crate) fn fault_folder_goes(&mut self, host: usize) {
        self.chaos.hosts[host].folder.clear();
    }

    /// Whether a fault keeps this process from starting now. If so, schedules another check.
    pub(crate) fn is_held_down(&mut self, host: usize) -> bool {
        let (moment, is_lifted) = (self.moment(host), self.chaos.is_lifted);
        let here = &mut self.chaos.hosts[host];
        let mut waits = false;
        for record in here.folder.values_mut() {
            let is_wanted = !is_lifted && !here.unwanted.contains(record.id.as_str());
            if is_held(record, &moment) && is_wanted {
                waits = true;
            } else if record.is_in_effect() && record.kind() == Some(FaultKind::Kill) {
                *record = record.clone().ended(moment.time());
            }
        }
        if waits {
            self.look_while_held(host);
        }
        waits
    }

    /// Gives a replica the fault orders that its own state holds for it.
    pub(crate) fn tell_replica_its_orders(&mut self, replica: usize) {
        let Some(process) = &self.replicas[replica].process else { return };
        let state = process.driver.machine().view().0;
        let orders = state.fault_orders(&target_of(replica), self.hub_time(replica));
        self.take_orders(replica, orders);
    }

    /// Delivers fault orders to a host.
    pub(crate) fn take_orders(&mut self, host: usize, orders: Vec<FaultOrder>) {
        if !orders.is_empty() {
            self.step_host(host, Input::Orders(orders));
        }
    }

    pub(super) fn step_host(&mut self, host: usize, input: Input) {
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            let moment = self.moment(host);
            let Some(machine) = &mut self.chaos.hosts[host].machine else { return };
            for action in machine.step(input, &moment) {
                let more = self.do_to_host(host, action);
                // The action may have killed the process.
                if self.chaos.hosts[host].machine.is_none() {
                    return;
                }
                inputs.extend(more);
            }
        }
        self.look_again(host);
    }

    fn do_to_host(&mut self, host: usize, action: Action) -> Option<Input> {
        match action {
            Action::Inject(record) => return Some(self.inject(host, record)),
            Action::Release { .. } => self.chaos.hosts[host].guard = None,
            Action::Note(record) => {
                self.trace.line(self.now, HOST_NAMES[host], "takes back", format_args!("{}", record.id));
                self.chaos.hosts[host].folder.insert(record.id.clone(), record);
            }
            Action::Remove { id } => {
                self.chaos.hosts[host].folder.remove(&*id);
                return Some(Input::Removed { id, done: true });
            }
            Action::Gate { closed } => self.move_gate(host, closed),
            Action::Report { id, uid, news } => self.report_fault(host, id, uid, news),
            Action::Ask => self.ask_for_orders(host),
        }
        None
    }

    fn inject(&mut self, host: usize, record: FaultRecord) -> Input {
        let id = Arc::<str>::from(record.id.as_str());
        if self.chaos.is_lifted {
            return Input::Injected { id, done: false };
        }
        let text = format_args!("{id} {:?}", record.kind());
        self.trace.line(self.now, HOST_NAMES[host], "injects", text);
        self.check_injected(host, &record);
        let kind = record.kind();
        self.chaos.hosts[host].folder.insert(record.id.clone(), record.clone());
        let done = match kind {
            Some(FaultKind::Partition) => host >= REPLICAS,
            Some(FaultKind::Kill) => {
                self.kill_on_purpose(host);
                true
            }
            Some(FaultKind::Pause) => self.hold_still(host, record),
            Some(_) | None => false,
        };
        Input::Injected { id, done }
    }

    /// Kills a process and schedules its restart, as a supervisor would.
    fn kill_on_purpose(&mut self, host: usize) {
        let soon = self.random.between(100, 1_500);
        match host.checked_sub(REPLICAS) {
            Some(member) => {
                self.stop_agent(member);
                self.restart_agent_in(member, soon);
            }
            None => {
                self.stop_replica(host, false);
                self.restart_replica_in(host, soon);
            }
        }
    }

    fn hold_still(&mut self, host: usize, record: FaultRecord) -> bool {
        let order = self.random.below(3);
        if self.pause(host, false, order).is_none() {
            return false;
        }
        let (number, life, boot_id) = (self.chaos.number(), self.life_of(host), self.moment(host).boot_id);
        self.chaos.hosts[host].guard = Some(Guard { number, record, life, boot_id });
        self.queue.push(self.now + LOOK_MS, Event::GuardLook { host, number });
        true
    }

    /// Ends a guard; the kernel then resumes the paused process.
    pub(crate) fn end_guard(&mut self, host: usize) {
        let Some(guard) = self.chaos.hosts[host].guard.take() else { return };
        if self.life_of(host) == guard.life {
            self.chaos.hosts[host].let_go = Some(guard.record.id.as_str().into());
        }
        self.resume(host);
    }

    fn move_gate(&mut self, host: usize, closed: bool) {
        self.chaos.hosts[host].is_closed = closed;
        let Some(member) = host.checked_sub(REPLICAS) else { return };
        match self.members[member].stream {
            Some(stream) if closed => {
                self.close_at_agent(stream);
                self.agent_step(member, muster_member_machine::Input::SessionLost { session: stream });
            }
            None if !closed => self.redial(member),
            _ => {}
        }
    }
}
