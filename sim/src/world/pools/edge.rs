//! The leader's Terraform driver: executes the actions of `RunTracker` in order and polls once a second.

use std::collections::VecDeque;

use muster_consensus::{Input as RaftInput, Role};
use muster_leader::{RunAction, RunInput, RunTracker};
use muster_model::{Answer, Command, Delete, Key, Precondition, Principal, Propagation, TimeMs};

use super::{Caller, Leadership};
use crate::replicas::Waiter;
use crate::world::World;

/// The Terraform driver for one term of leadership.
pub(super) struct Edge {
    reign: Leadership,
    desk: RunTracker,
    began: u64,
    inputs: VecDeque<RunInput>,
    actions: VecDeque<RunAction>,
    /// The call whose answer the driver is waiting for.
    waits_for: Option<u64>,
}

impl World {
    /// Returns the replica's incarnation and term if it believes that it leads.
    pub(super) fn reign_of(&self, replica: usize) -> Option<Leadership> {
        let node = &self.replicas[replica];
        let (role, term, _) = node.process.as_ref()?.driver.position();
        (role == Role::Leader).then_some(Leadership { life: node.life, term })
    }

    /// Polls the driver; called once a second on the leader.
    pub(crate) fn edge_looks(&mut self, replica: usize) {
        let Some(reign) = self.reign_of(replica) else { return };
        let Some(pools) = &mut self.pools else { return };
        match &pools.edges[replica] {
            Some(edge) if edge.reign == reign => self.tell_edge(replica, RunInput::Look),
            _ => {
                // The first poll must see all entries that earlier leaders committed.
                let call = pools.call(Caller::Edge(replica));
                pools.edges[replica] = Some(Edge {
                    reign,
                    desk: RunTracker::new("/var/lib/muster/terraform"),
                    began: self.now,
                    inputs: VecDeque::new(),
                    actions: VecDeque::new(),
                    waits_for: Some(call),
                });
                self.ask(replica, Waiter::Pools(call), |token| RaftInput::Read { token });
            }
        }
    }

    /// Queues an input for the driver, behind its pending work.
    pub(super) fn tell_edge(&mut self, replica: usize, input: RunInput) {
        let Some(edge) = self.pools.as_mut().and_then(|pools| pools.edges[replica].as_mut()) else { return };
        // Skip the poll if another input is already queued.
        if !matches!((&input, edge.inputs.back()), (RunInput::Look, Some(_))) {
            edge.inputs.push_back(input);
        }
        self.edge_goes_on(replica);
    }

    fn edge_goes_on(&mut self, replica: usize) {
        loop {
            let Some(edge) = self.pools.as_mut().and_then(|pools| pools.edges[replica].as_mut()) else {
                return;
            };
            if edge.waits_for.is_some() {
                return;
            }
            if let Some(action) = edge.actions.pop_front() {
                self.do_for_edge(replica, action);
                continue;
            }
            let (Some(input), Some(process)) = (edge.inputs.pop_front(), &self.replicas[replica].process)
            else {
                return;
            };
            let now = TimeMs(self.now - edge.began);
            let state = process.driver.machine().view().0;
            edge.actions.extend(edge.desk.step(input, state, now));
        }
    }

    fn do_for_edge(&mut self, replica: usize, action: RunAction) {
        match action {
            RunAction::DropCredential(key) => self.edge_proposes(replica, delete(key)),
            RunAction::Propose(command) => self.edge_proposes(replica, Command::Burst(Box::new(command))),
            RunAction::Start(order) => self.start_run(replica, order),
            RunAction::LookForTerraform => {
                if let Some(edge) = self.pools.as_mut().and_then(|pools| pools.edges[replica].as_mut()) {
                    edge.inputs.push_front(RunInput::Found(Ok("1.11.4".to_owned())));
                }
            }
        }
    }

    fn edge_proposes(&mut self, replica: usize, command: Command) {
        let call = self.pools_propose(replica, Caller::Edge(replica), command);
        if let Some(edge) = self.pools.as_mut().and_then(|pools| pools.edges[replica].as_mut()) {
            edge.waits_for = call;
        }
    }

    /// Asks a replica whether its state may be read.
    pub(super) fn pools_read_at(&mut self, replica: usize, caller: Caller) {
        let Some(call) = self.pools.as_mut().map(|pools| pools.call(caller)) else { return };
        self.ask(replica, Waiter::Pools(call), |token| RaftInput::Read { token });
    }

    /// Proposes something at a replica whose answer goes to `caller`.
    pub(super) fn pools_propose(&mut self, replica: usize, caller: Caller, command: Command) -> Option<u64> {
        let call = self.pools.as_mut()?.call(caller);
        let bytes = self.entry(replica, command);
        self.ask(replica, Waiter::Pools(call), |token| RaftInput::Propose { token, bytes });
        Some(call)
    }

    /// Delivers the hub's answer to its caller; `None` if the outcome is unknown.
    pub(crate) fn pools_hear(&mut self, call: u64, answer: Option<Answer>) {
        let Some(caller) = self.pools.as_mut().and_then(|pools| pools.calls.remove(&call)) else { return };
        match caller {
            Caller::Run(run) => self.run_hears(run, answer),
            Caller::Machine(tag) => self.machine_hears(tag, answer),
            Caller::Edge(replica) => {
                let edge = self.pools.as_mut().and_then(|pools| pools.edges[replica].as_mut());
                if let Some(edge) = edge.filter(|edge| edge.waits_for == Some(call)) {
                    edge.waits_for = None;
                    self.edge_goes_on(replica);
                }
            }
        }
    }

    /// Handles a finished read. If it failed, the driver restarts at its next poll.
    pub(crate) fn pools_read(&mut self, replica: usize, call: u64, is_ready: bool) {
        let Some(pools) = &mut self.pools else { return };
        if let Some(Caller::Run(run)) = pools.calls.remove(&call) {
            return self.run_reads(run, is_ready);
        }
        let Some(edge) = pools.edges[replica].as_mut().filter(|edge| edge.waits_for == Some(call)) else {
            return;
        };
        edge.waits_for = None;
        match is_ready {
            true => self.tell_edge(replica, RunInput::Begin),
            false => pools.edges[replica] = None,
        }
    }
}

/// Removes something in the name of the hub.
pub(super) fn delete(key: Key) -> Command {
    Command::Delete(Delete {
        key,
        precondition: Precondition::default(),
        propagation: Propagation::Background,
        grace_s: None,
        principal: Principal::new("system:hub"),
    })
}
