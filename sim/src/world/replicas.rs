//! Starts, steps and stops replicas, and carries their raft messages.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use muster_consensus::log_store::{DiskFault, MemoryDisk, MemoryLogStore};
use muster_consensus::{
    Answer, CompactionPolicy, Driver, DriverConfig, Effects, Input, LogExtent, Membership, Outbound, Outbox,
    Outcome, ReadOutcome, ReplicaConfig, Role, Token,
};
use muster_reconcile::Input as ReconcileInput;

use super::World;
use super::event::Event;
use crate::base::{Life, REPLICA_NAMES, REPLICAS};
use crate::invariants::{RaftPosition, RestoredSnapshot, check_restored};
use crate::replicas::{
    AppliedBatch, Ended, HubMachine, LeaderTask, Outlet, Process, Repair, TaskInput, Waiter, index_of,
    replica_id,
};

/// Interval between raft ticks, raft's only notion of time. Twice the product's, to halve the heartbeats.
const TICK_MS: u64 = 100;

/// Returns how many ticks are batched unless a message arrives. A single tick mostly just advances a counter, and would
/// account for half of all turns. A leader's heartbeats are two ticks apart, a follower's timeouts six or more.
fn ticks_together(role: Role) -> usize {
    match role {
        Role::Leader => 2,
        Role::Follower | Role::Learner => 3,
        Role::Candidate => 1,
    }
}

/// Keeps messages apart: those that left before the fsync, and those after it.
struct Wire<'a> {
    disk: &'a MemoryDisk,
    syncs: u64,
    messages: Vec<(bool, Outbound)>,
}

impl Outbox for Wire<'_> {
    fn send(&mut self, message: Outbound) {
        let after_sync = self.disk.syncs() > self.syncs;
        self.messages.push((after_sync, message));
    }
}

fn config(seed: u64, is_founder: bool) -> DriverConfig {
    DriverConfig {
        replica: ReplicaConfig { seed, ..ReplicaConfig::default() },
        compaction: CompactionPolicy {
            snapshot_after_bytes: 1 << 20,
            small_snapshot_after_bytes: 1 << 20,
            snapshot_after_entries: 250,
            keep_entries: 40,
            keep_bytes: 1 << 20,
        },
        bootstrap: is_founder.then(|| Membership::of_voters((0..REPLICAS).map(replica_id))),
    }
}

impl World {
    /// Starts a replica's process from its disk.
    pub(crate) fn start_replica(&mut self, replica: usize) {
        if self.is_held_down(replica) {
            return;
        }
        let now = self.now;
        let clock = self.hosts[replica].clock.read(now);
        let outlet = Rc::<RefCell<Outlet>>::default();
        let node = &mut self.replicas[replica];
        let machine = HubMachine::new(Rc::clone(&outlet), Rc::clone(&self.apply_cache));
        let driver =
            match Driver::open(&config(self.seed, node.id == replica_id(replica)), node.disk.open(), machine)
            {
                Ok(driver) => driver,
                Err(error) => return self.replica_refuses(replica, &error),
            };
        if node.care == Some(Repair::Damaged) {
            return self.checks.fail("S16", format!("replica {replica} starts from a damaged folder"));
        }
        node.life += 1;
        let life = node.life;
        let status = driver.status();
        node.process = Some(Process {
            driver,
            outlet,
            inbox: Vec::new(),
            turn_is_due: false,
            job: None,
            waiting: BTreeMap::new(),
            next_token: 0,
            freshness: Default::default(),
            position: (status.role, status.term),
            looked_at: None,
            clock_offset: clock.real_ms.saturating_sub(clock.boot_ms),
            dies_in_turn: None,
            dies_at_write: None,
            dies_in_snapshot: None,
            busy_until: 0,
            task: LeaderTask::default(),
        });
        self.trace.line(now, REPLICA_NAMES[replica], "starts", format_args!("term {}", status.term));
        self.look_at_applied(replica);
        self.look_at_log(replica);
        let (tick, task) = (self.random.below(TICK_MS), self.random.below(100));
        self.queue.push(now + 1 + tick, Event::ReplicaTick { replica, life });
        self.queue.push(now + 1 + task, Event::TaskTick { replica, life });
        self.fault_host_begins(replica);
    }

    /// Kills a replica's process. With `power_lost`, unsynced writes are lost too.
    pub(crate) fn stop_replica(&mut self, replica: usize, power_lost: bool) {
        let node = &mut self.replicas[replica];
        node.life += 1;
        let process = node.process.take();
        self.fault_host_dies(replica);
        let (Some(process), node) = (process, &mut self.replicas[replica]) else { return };
        if power_lost {
            node.disk.crash();
        } else {
            node.disk.settle();
        }
        drop(process);
        self.trace.line(
            self.now,
            REPLICA_NAMES[replica],
            "dies",
            format_args!("{}", if power_lost { "power lost" } else { "killed" }),
        );
        self.streams_of_replica_end(replica);
    }

    pub(crate) fn restart_replica_in(&mut self, replica: usize, ms: u64) {
        let life = self.replicas[replica].life;
        self.queue.push(self.now + ms, Event::StartReplica { replica, life });
    }

    pub(crate) fn replica_tick(&mut self, replica: usize, life: Life) {
        let next = self.hosts[replica].clock.true_ms_of(TICK_MS).max(1);
        self.queue.push(self.now + next, Event::ReplicaTick { replica, life });
        let Some(process) = &mut self.replicas[replica].process else { return };
        if process.inbox.len() + 1 < ticks_together(process.position.0) {
            return process.inbox.push(Input::Tick);
        }
        self.give(replica, Input::Tick);
    }

    /// Puts something into the inbox of the consensus thread.
    pub(crate) fn give(&mut self, replica: usize, input: Input) {
        let life = self.replicas[replica].life;
        let delay = self.random.below(2);
        let Some(process) = &mut self.replicas[replica].process else { return };
        process.inbox.push(input);
        if !std::mem::replace(&mut process.turn_is_due, true) {
            let at = (self.now + delay).max(process.busy_until);
            self.queue.push(at, Event::Turn { replica, life });
        }
    }

    /// Sends consensus a request whose result goes to `waiter`.
    pub(crate) fn ask(&mut self, replica: usize, waiter: Waiter, input: impl FnOnce(Token) -> Input) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        process.next_token += 1;
        let token = Token(process.next_token);
        process.waiting.insert(token, waiter);
        self.give(replica, input(token));
    }

    pub(crate) fn peer_arrived(&mut self, from: usize, to: usize, bytes: bytes::Bytes) {
        self.give(to, Input::Peer { from: self.replicas[from].id, bytes });
    }

    pub(crate) fn turn(&mut self, replica: usize) {
        let node = &mut self.replicas[replica];
        let Some(process) = &mut node.process else { return };
        process.turn_is_due = false;
        let mut inputs = std::mem::take(&mut process.inbox);
        // A crash before the fsync is simulated as a failed fsync.
        let dies = process.dies_in_turn.take();
        if dies.is_some_and(|how| how.is_multiple_of(2)) {
            node.disk.inject(DiskFault::FailedSync);
        }
        let mut wire = Wire { disk: &node.disk, syncs: node.disk.syncs(), messages: Vec::new() };
        let mut effects = Effects::default();
        let result = process.driver.handle(inputs.drain(..), &mut wire, &mut effects);
        process.inbox = inputs;
        let mut messages = wire.messages;
        if let Some(how) = dies {
            messages.truncate(how as usize / 2 % (messages.len() + 1));
        }
        self.look_at_applied(replica);
        self.look_at_log(replica);
        self.send_to_peers(replica, messages);
        if dies.is_some() || result.is_err() {
            self.trace.line(self.now, REPLICA_NAMES[replica], "ends", format_args!("in a turn"));
            let (chance, down) = (self.random.chance(700), self.random.between(20, 3_000));
            let planned = self.replicas[replica].process.as_ref().and_then(|process| process.dies_at_write);
            let power_lost = planned.unwrap_or(chance);
            self.stop_replica(replica, power_lost);
            return self.restart_replica_in(replica, down);
        }
        self.after_turn(replica, effects);
    }

    fn send_to_peers(&mut self, replica: usize, messages: Vec<(bool, Outbound)>) {
        let slow = self.replicas[replica].slow_ms;
        let sync = self.random.between(0, 4) + self.random.below(slow + 1);
        if let Some(process) = self.replicas[replica].process.as_mut().filter(|_| slow > 0) {
            process.busy_until = self.now + sync;
        }
        for (after_sync, message) in messages {
            let to = index_of(message.to);
            let begin = self.now + if after_sync { sync } else { 0 };
            self.trace.message(self.now, REPLICA_NAMES[replica], REPLICA_NAMES[to], &message.bytes);
            for delay in self.network.datagram().into_iter().flatten() {
                let bytes = message.bytes.clone();
                self.queue.push(begin + delay, Event::Peer { from: replica, to, bytes });
            }
        }
    }

    fn after_turn(&mut self, replica: usize, effects: Effects<MemoryLogStore, HubMachine>) {
        if let Some(job) = effects.snapshot_job {
            let (life, delay) = (self.replicas[replica].life, self.random.between(5, 400));
            if let Some(process) = &mut self.replicas[replica].process {
                process.job = Some(job);
                self.queue.push(self.now + delay, Event::SnapshotWritten { replica, life });
            }
        }
        let before = self.random.chance(500);
        if before {
            self.tell_role(replica);
        }
        let faults_moved = self.tell_happened(replica);
        for answer in effects.answers {
            self.answer(replica, answer);
        }
        if !before {
            self.tell_role(replica);
        }
        self.wake_task(replica);
        if faults_moved {
            self.tell_replica_its_orders(replica);
        }
    }

    pub(crate) fn snapshot_written(&mut self, replica: usize) {
        if self.dies_in_snapshot(replica) {
            return;
        }
        let job = self.replicas[replica].process.as_mut().and_then(|process| process.job.take());
        if let Some(job) = job {
            let index = job.index();
            self.trace.line(self.now, REPLICA_NAMES[replica], "snapshot", format_args!("at {index}"));
            self.give(replica, Input::SnapshotWritten(job.run()));
        }
    }

    /// Role and term go to the leader task when they changed.
    fn tell_role(&mut self, replica: usize) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        let (role, term, _) = process.driver.position();
        if process.position == (role, term) {
            return;
        }
        process.position = (role, term);
        process.task.inbox.push_back(TaskInput::Role);
        self.trace.line(self.now, REPLICA_NAMES[replica], "role", format_args!("{role:?} in term {term}"));
        if role == Role::Leader {
            let extent = process.driver.replica().log_extent();
            self.checks.raft.leads(term, raft_position(replica, extent), &mut self.checks.found);
        }
    }

    /// Forwards applied batches to the leader task. Returns whether a fault may have changed.
    fn tell_happened(&mut self, replica: usize) -> bool {
        let Some(process) = &mut self.replicas[replica].process else { return false };
        let happened = std::mem::take(&mut process.outlet.borrow_mut().happened);
        let faults_moved = happened.iter().any(AppliedBatch::moves_faults);
        process.task.inbox.extend(happened.into_iter().map(TaskInput::AppliedBatch));
        faults_moved
    }

    /// Passes applied entries to the checks, even if the process then dies.
    fn look_at_applied(&mut self, replica: usize) {
        let Some(process) = &self.replicas[replica].process else { return };
        let mut outlet = process.outlet.borrow_mut();
        let steps = std::mem::take(&mut outlet.steps);
        let restored = std::mem::take(&mut outlet.restored);
        drop(outlet);
        for (index, digest) in restored {
            self.trace.line(
                self.now,
                REPLICA_NAMES[replica],
                "installs",
                format_args!("snapshot at {index}"),
            );
            let restored = RestoredSnapshot { replica, index, digest };
            check_restored(restored, &self.checks.same_bytes, &mut self.checks.found);
        }
        for step in steps {
            self.check_step(replica, &step);
        }
    }

    /// Passes the replica's changed log to the checks.
    fn look_at_log(&mut self, replica: usize) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        let extent = process.driver.replica().log_extent();
        if process.looked_at.replace(extent) == Some(extent) {
            return;
        }
        let newest_first = process.driver.replica().log_entries().rev();
        self.checks.raft.looked_at(raft_position(replica, extent), newest_first, &mut self.checks.found);
    }

    fn answer(&mut self, replica: usize, answer: Answer<muster_model::Answer>) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        let (role, led, _) = process.driver.position();
        match answer {
            Answer::Proposal { token, outcome } => match process.waiting.remove(&token) {
                Some(Waiter::Proposal { term, id }) => {
                    let outcome = match outcome {
                        Outcome::Committed { answer, .. } => muster_leader::Outcome::Answered(answer),
                        Outcome::Refused(..) | Outcome::Superseded | Outcome::Unknown => {
                            muster_leader::Outcome::Unknown
                        }
                    };
                    process.task.inbox.push_back(TaskInput::Ended(Ended::Proposal { term, id, outcome }));
                }
                Some(Waiter::ReconcilerWrite { term, id }) => {
                    let input = ReconcileInput::ProposalDone { id, answer: answer_of(outcome) };
                    process.task.inbox.push_back(TaskInput::Ended(Ended::Reconcilers { term, input }));
                }
                Some(Waiter::Write(attempt)) => self.write_ended(replica, attempt, outcome),
                Some(Waiter::Fault(number)) => self.fault_report_ended(replica, number, &outcome),
                Some(Waiter::Pools(call)) => self.pools_hear(call, answer_of(outcome)),
                Some(
                    Waiter::Round { .. }
                    | Waiter::Read(..)
                    | Waiter::Rights { .. }
                    | Waiter::ReconcilerRead { .. },
                )
                | None => {}
            },
            Answer::Read { token, outcome } => match process.waiting.remove(&token) {
                Some(Waiter::Round { term, round }) => {
                    let ReadOutcome::Ready { index } = outcome else { return };
                    // A round confirms heartbeats only if this replica still led when it ended: another leader's read
                    // index does not show which replica the members are connected to.
                    if role == Role::Leader && led == term {
                        process.task.inbox.push_back(TaskInput::Ended(Ended::Read { term, round, index }));
                    }
                }
                Some(Waiter::Rights { began }) => {
                    if matches!(outcome, ReadOutcome::Ready { .. }) {
                        process.freshness.confirm(began);
                    }
                }
                Some(Waiter::ReconcilerRead { term }) => {
                    let input = ReconcileInput::ReadDone {
                        is_confirmed: matches!(outcome, ReadOutcome::Ready { .. }),
                    };
                    process.task.inbox.push_back(TaskInput::Ended(Ended::Reconcilers { term, input }));
                }
                Some(Waiter::Read(attempt)) => self.read_ended(replica, attempt, outcome),
                Some(Waiter::Pools(call)) => {
                    self.pools_read(replica, call, matches!(outcome, ReadOutcome::Ready { .. }));
                }
                Some(
                    Waiter::Proposal { .. }
                    | Waiter::Write(..)
                    | Waiter::Fault(..)
                    | Waiter::ReconcilerWrite { .. },
                )
                | None => {}
            },
            Answer::Membership { .. } => {}
        }
    }
}

/// Returns the answer to a proposal that is known to be committed.
fn answer_of(outcome: Outcome<muster_model::Answer>) -> Option<muster_model::Answer> {
    match outcome {
        Outcome::Committed { answer, .. } => Some(answer),
        Outcome::Refused(..) | Outcome::Superseded | Outcome::Unknown => None,
    }
}

fn raft_position(replica: usize, extent: LogExtent) -> RaftPosition {
    let LogExtent { term, committed, snapshot_index, .. } = extent;
    RaftPosition { replica, term, committed, snapshot_index }
}
