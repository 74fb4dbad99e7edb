//! Steps each replica's leader task and performs the leader's outputs.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use muster_consensus::{Input as RaftInput, Role};
use muster_leader::{Action, Config, Input, Leader, SessionId};
use muster_model::{Command, DurationMs, Entry, FenceReason, MemberName, TimeMs, ToHub, ToMember};
use muster_proto::log;
use muster_reconcile::Input as ReconcileInput;

use super::World;
use super::event::Event;
use super::identities::in_the_name_of;
use super::reconcilers::new_reconcilers;
use super::sign::Sign;
use crate::base::{Life, REPLICA_NAMES};
use crate::clients::CommandText;
use crate::invariants::FenceBeforeGrant;
use crate::network::Down;
use crate::plan::Scenario;
use crate::replicas::{AppliedBatch, Ended, Leadership, TaskInput, Waiter, index_of};
use crate::report::leader_input_name;

/// Interval between leader ticks.
const TICK_MS: u64 = 400;
/// Number of ticks between updates of the facts that only the leader's driver knows.
const FACTS_TICKS: u64 = 3;

impl World {
    pub(crate) fn task_tick(&mut self, replica: usize, life: Life) {
        let next = self.hosts[replica].clock.true_ms_of(TICK_MS).max(1);
        self.queue.push(self.now + next, Event::TaskTick { replica, life });
        if let Some(process) = &mut self.replicas[replica].process
            && process.task.reign.is_some()
        {
            process.task.inbox.push_back(TaskInput::Tick);
        }
        self.wake_task(replica);
    }

    /// Queues an input for the task.
    pub(crate) fn tell_task(&mut self, replica: usize, input: TaskInput) {
        if let Some(process) = &mut self.replicas[replica].process {
            process.task.inbox.push_back(input);
        }
        self.wake_task(replica);
    }

    /// Schedules a turn if the task's inbox is not empty.
    pub(crate) fn wake_task(&mut self, replica: usize) {
        let life = self.replicas[replica].life;
        let delay = self.random.below(3);
        let Some(process) = &mut self.replicas[replica].process else { return };
        if !process.task.inbox.is_empty() && !std::mem::replace(&mut process.task.is_due, true) {
            self.queue.push(self.now + delay, Event::TaskTurn { replica, life });
        }
    }

    pub(crate) fn task_turn(&mut self, replica: usize) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        process.task.is_due = false;
        let inputs = std::mem::take(&mut process.task.inbox);
        for input in inputs {
            self.task_input(replica, input);
        }
    }

    fn task_input(&mut self, replica: usize, input: TaskInput) {
        match input {
            TaskInput::Role => self.follow_role(replica),
            TaskInput::AppliedBatch(happened) => self.tell_leader(replica, happened),
            TaskInput::Ended(ended) => self.tell_end(replica, ended),
            TaskInput::Open { stream, member, certificate_from } => {
                self.open_at_leader(replica, stream, member, certificate_from);
            }
            TaskInput::From { stream, message } => {
                if let Some(session) = self.session_of(replica, stream) {
                    self.sign_beat(replica, stream, &message);
                    self.lead(replica, Input::FromMember { session, message });
                }
            }
            TaskInput::Closed { stream } => {
                if let Some(session) = self.session_of(replica, stream) {
                    self.let_go(replica, session);
                    self.lead(replica, Input::SessionClosed { session });
                }
            }
            TaskInput::Tick => {
                self.lead(replica, Input::Tick);
                self.lead_facts(replica);
                self.reconcile(replica, ReconcileInput::Tick);
            }
        }
    }

    fn lead_facts(&mut self, replica: usize) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        process.task.ticks += 1;
        if process.task.reign.is_some() && process.task.ticks.is_multiple_of(FACTS_TICKS) {
            self.tell_chaos_facts(replica);
            if self.pools.is_some() {
                self.edge_looks(replica);
            }
        }
    }

    fn sign_beat(&mut self, replica: usize, stream: u64, message: &ToHub) {
        let member = self.streams.get(&stream).map(|open| open.member);
        if let (Some(member), ToHub::Heartbeat { .. }) = (member, message) {
            self.sign(|| Sign::BeatAtHub { replica, member });
        }
    }

    fn follow_role(&mut self, replica: usize) {
        let now = self.leader_clock(replica);
        let Some(process) = &mut self.replicas[replica].process else { return };
        let (role, term, _) = process.driver.position();
        let term = (role == Role::Leader).then_some(term);
        if process.task.reign.as_ref().map(|reign| reign.term) == term {
            return;
        }
        self.step_down(replica);
        let (Some(term), Some(process)) = (term, &mut self.replicas[replica].process) else { return };
        let (state, applied) = process.driver.machine().view();
        let leader = Box::new(Leader::new(term, state, now, config(self.scenario)));
        let reconcilers = new_reconcilers(state, self.seed, term);
        process.task.reign =
            Some(Leadership { leader, reconcilers, term, delivered: applied, lapsed: BTreeSet::new() });
        self.trace.line(
            self.now,
            REPLICA_NAMES[replica],
            "leads",
            format_args!("term {term} from {applied}"),
        );
        self.lead(replica, Input::Tick);
        self.reconcile(replica, ReconcileInput::Tick);
    }

    fn step_down(&mut self, replica: usize) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        if process.task.reign.take().is_none() {
            return;
        }
        let held = std::mem::take(&mut process.task.held);
        self.trace.line(self.now, REPLICA_NAMES[replica], "steps down", format_args!(""));
        for stream in held.into_values() {
            self.close_at_hub(stream);
        }
    }

    fn tell_leader(&mut self, replica: usize, happened: AppliedBatch) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        let Some(reign) = &mut process.task.reign else { return };
        if happened.applied <= reign.delivered {
            return;
        }
        reign.delivered = happened.applied;
        let state = Arc::clone(&happened.state);
        self.reconcile(replica, ReconcileInput::StateChanged { state, events: happened.events.as_deref() });
        match happened.events {
            Some(events) if events.is_empty() => {}
            Some(events) => {
                self.tell_changed_faults(replica, &events);
                self.lead(replica, Input::StateChanged { state: happened.state, events });
            }
            None => self.step_down(replica),
        }
    }

    fn tell_end(&mut self, replica: usize, ended: Ended) {
        let Some(process) = &self.replicas[replica].process else { return };
        let Some(reign) = &process.task.reign else { return };
        match ended {
            Ended::Read { term, round, index } if term == reign.term => {
                assert!(reign.delivered >= index, "the leader has all events up to the read index");
                self.lead(replica, Input::ReadDone { round });
            }
            Ended::Proposal { term, id, outcome } if term == reign.term => {
                self.lead(replica, Input::ProposalDone { id, outcome });
            }
            Ended::Reconcilers { term, input } if term == reign.term => self.reconcile(replica, input),
            Ended::Read { .. } | Ended::Proposal { .. } | Ended::Reconcilers { .. } => {}
        }
    }

    fn open_at_leader(&mut self, replica: usize, stream: u64, member: MemberName, certificate_from: TimeMs) {
        let Some(process) = &mut self.replicas[replica].process else { return };
        if process.task.reign.is_none() {
            let hint = process.driver.position().2.map(index_of);
            return self.send_down(stream, Down::Refused { hint });
        }
        process.task.next_session += 1;
        let session = SessionId(process.task.next_session);
        process.task.held.insert(session, stream);
        self.send_down(stream, Down::Accepted);
        self.lead(replica, Input::SessionOpened { member, session, certificate_from });
    }

    pub(crate) fn stream_of(&self, replica: usize, session: SessionId) -> Option<u64> {
        self.replicas[replica].process.as_ref()?.task.held.get(&session).copied()
    }

    pub(crate) fn session_of(&self, replica: usize, stream: u64) -> Option<SessionId> {
        let held = &self.replicas[replica].process.as_ref()?.task.held;
        held.iter().find(|(_, held)| **held == stream).map(|(session, _)| *session)
    }

    fn let_go(&mut self, replica: usize, session: SessionId) {
        if let Some(process) = &mut self.replicas[replica].process {
            process.task.held.remove(&session);
        }
    }

    fn leader_clock(&self, replica: usize) -> TimeMs {
        let boot_ms = self.hosts[replica].clock.boot(self.now);
        self.replicas[replica].process.as_ref().map_or(TimeMs(0), |process| process.clock(boot_ms))
    }

    pub(crate) fn lead(&mut self, replica: usize, input: Input) {
        let now = self.leader_clock(replica);
        let Some(process) = &mut self.replicas[replica].process else { return };
        let Some(reign) = &mut process.task.reign else { return };
        let term = reign.term;
        let heard = leader_input_name(&input);
        let actions = reign.leader.step(input, now);
        self.counts.coverage.leader(heard, &actions);
        let mut acknowledged = Vec::new();
        for action in &actions {
            match action {
                // Log order alone ends an unaccepted attempt, so it may be renewed until then.
                Action::Propose { command: Command::FenceAttempts { attempts, reason, .. }, .. }
                    if *reason != FenceReason::NotAccepted =>
                {
                    reign.lapsed.extend(attempts.iter().map(|(_, epoch)| *epoch));
                }
                Action::Send { session, message: ToMember::Ack { epochs, .. } } => {
                    acknowledged.push(*session);
                    FenceBeforeGrant::acknowledged(&reign.lapsed, epochs, &mut self.checks.found);
                }
                _ => {}
            }
        }
        acknowledged.into_iter().for_each(|session| self.check_acknowledged(replica, session));
        actions.into_iter().for_each(|action| self.act_for_leader(replica, term, action));
    }

    fn act_for_leader(&mut self, replica: usize, term: u64, action: Action) {
        match action {
            Action::Propose { id, command } => {
                self.trace.line(
                    self.now,
                    REPLICA_NAMES[replica],
                    "proposes",
                    format_args!("{}", CommandText(&command)),
                );
                if matches!(&command, Command::CommitPlan(plan) if !plan.assignments.is_empty()) {
                    self.sign(|| Sign::Assigns { replica });
                }
                let member = in_the_name_of(&command).cloned();
                let bytes = self.entry(replica, command);
                if let Some(member) = member {
                    self.check_proposed(&member, &bytes);
                }
                self.ask(replica, Waiter::Proposal { term, id }, |token| RaftInput::Propose { token, bytes });
            }
            Action::StartRead { round } => {
                self.ask(replica, Waiter::Round { term, round }, |token| RaftInput::Read { token });
            }
            Action::Send { session, message } => {
                if let Some(stream) = self.stream_of(replica, session) {
                    self.send_down(stream, Down::Message(message));
                }
            }
            Action::Close { session, reason } => {
                if let Some(stream) = self.stream_of(replica, session) {
                    self.trace.line(
                        self.now,
                        REPLICA_NAMES[replica],
                        "closes",
                        format_args!("stream {stream}: {reason}"),
                    );
                    self.send_down(stream, Down::Message(ToMember::Close { reason }));
                    self.close_at_hub(stream);
                    self.tell_task(replica, TaskInput::Closed { stream });
                }
            }
        }
    }

    /// An entry with this replica's time of day.
    pub(crate) fn entry(&self, replica: usize, command: Command) -> Bytes {
        let time = TimeMs(self.hosts[replica].clock.real(self.now));
        Bytes::from(log::encode_entry(&Entry { time, command }))
    }
}

/// Returns the product's config, except that a burst pool does not back off for ten minutes after failed members.
///
/// A few prices per entry make a change of the book take several entries. The scenarios about raft and fences have none, so
/// that the seeds in `mutants.rs` keep their histories.
fn config(scenario: Scenario) -> Config {
    let follows_prices = matches!(scenario, Scenario::SpreadJobs | Scenario::Queues | Scenario::BurstPools);
    let reprice_limit = if follows_prices { 3 } else { 0 };
    Config { burst_backoff_max: DurationMs::from_secs(40), reprice_limit, ..Config::default() }
}
