//! Drives the pure leader while this replica leads: feeds it inputs and executes its actions.
//!
//! ```text
//!  sessions, applied events, ticks, ends of reads and proposals --> Leader::step --> actions
//!                                                                      |
//!                            propose, read index, send, close  <-------+
//! ```
//!
//! Leader state is dropped with leadership: sessions are closed, and every member reports again to the next leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use muster_consensus::{Outcome, ReadOutcome, Role, RuntimeStatus};
use muster_leader::{Action, Config, Input, Leader, ProposalId, RoundId, SessionId};
use muster_model::{Answer, Command, Entry, Event, Key, MemberName, ToMember};
use muster_proto::federation::HubMessage;
use muster_proto::log;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::inbox::{LeaderInbox, Message, Opened, Taken};
use super::waiting::{Filter, Waiting};
use crate::blocking;
use crate::chaos::{self, Prober};
use crate::clock::{monotonic, now};
use crate::hub::{AppliedBatch, BatchReceiver, Hub, HubError};
use crate::identity::certificates::Certificates;
use crate::members::{HandshakeSlot, Mirrors, SessionOutbox, Sessions, TravellingDocuments};
use crate::secrets::Vault;

/// Messages that may wait for the task.
const INBOX_MAX: usize = 8_192;
/// Interval between leader ticks.
const TICK: Duration = Duration::from_millis(100);
/// Each round of heartbeats waits a millisecond for this many sessions. A large fleet's rounds would otherwise never pause.
const SESSIONS_PER_PAUSED_MS: usize = 500;

/// Interval between updates of the facts that the pure leader cannot compute.
const FACTS: Duration = Duration::from_secs(1);

/// The dependencies of the leader task.
pub struct LeaderParts {
    pub hub: Hub,
    /// Receives the applied batches.
    pub batches: BatchReceiver,
    /// Sessions by member, for logs.
    pub sessions: Sessions,
    /// Pod mirrors served to users.
    pub mirrors: Arc<Mirrors>,
    /// Settings of the pure leader.
    pub config: Config,
    /// The source of facts and readings for game days.
    pub prober: Prober,
    /// Decrypts the Secrets that pods reference.
    pub vault: Vault,
    /// Has the authorities that pods with hub access must trust.
    pub certificates: Certificates,
}

/// Completion of a request by the leader, tagged with its reign. Completions from earlier reigns are ignored.
enum Ended {
    Read { round: RoundId, index: u64, reign: u64 },
    Proposal { id: ProposalId, outcome: muster_leader::Outcome, reign: u64 },
}

/// A session as this task holds it.
struct OpenSession {
    member: MemberName,
    outbox: SessionOutbox,
    over: CancellationToken,
    /// The handshake slot, held from the member's hello until it has its full set.
    place: Option<HandshakeSlot>,
}

struct Task {
    parts: LeaderParts,
    status: watch::Receiver<RuntimeStatus>,
    leader: Option<Reign>,
    next_session: u64,
    /// Number of times that this replica began to lead.
    reigns: u64,
    held: BTreeMap<SessionId, OpenSession>,
    documents: TravellingDocuments,
    ended: (mpsc::UnboundedSender<Ended>, mpsc::UnboundedReceiver<Ended>),
    proposals: mpsc::UnboundedSender<Proposal>,
}

/// A proposal on its way into the log.
struct Proposal {
    id: ProposalId,
    reign: u64,
    bytes: Bytes,
}

/// One period of leadership.
struct Reign {
    leader: Leader,
    term: u64,
    /// Unlike the term, this also changes when the leader restarts after lost events.
    number: u64,
    /// The leader has seen all events up to this index, in its initial state or as input.
    told: u64,
}

/// Starts the task.
pub fn start(parts: LeaderParts, cancel: CancellationToken) -> LeaderInbox {
    let (sender, inbox) = mpsc::channel(INBOX_MAX);
    let status = parts.hub.consensus().roles();
    let ended = mpsc::unbounded_channel();
    let (proposals, queue) = mpsc::unbounded_channel();
    tokio::spawn(propose_in_order(parts.hub.clone(), queue, ended.0.clone()));
    let documents = TravellingDocuments::new(parts.vault.clone(), parts.certificates.clone());
    let task = Task {
        parts,
        status,
        leader: None,
        next_session: 0,
        reigns: 0,
        held: BTreeMap::new(),
        documents,
        ended,
        proposals,
    };
    tokio::spawn(task.run(inbox, cancel));
    LeaderInbox(sender)
}

impl Task {
    async fn run(mut self, mut inbox: mpsc::Receiver<Message>, cancel: CancellationToken) {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut looks = tokio::time::interval(FACTS);
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        self.parts.batches.set_paused(true);
        self.follow_role();
        loop {
            tokio::select! {
                () = cancel.cancelled() => break,
                changed = self.status.changed() => match changed {
                    Ok(()) => self.follow_role(),
                    Err(_) => break,
                },
                batches = self.parts.batches.recv() => self.applied(&batches),
                Some(ended) = self.ended.1.recv() => self.ended(ended),
                Some(message) = inbox.recv() => self.message(message),
                Some(reading) = self.parts.prober.reading() => self.step(reading),
                _ = ticks.tick() => self.step(Input::Tick),
                _ = looks.tick() => {
                    self.tell_facts();
                    self.follow_keys();
                }
            }
        }
        self.step_down();
    }

    fn follow_role(&mut self) {
        let status = self.status.borrow_and_update().replica.clone();
        let term = (status.role == Role::Leader).then_some(status.term);
        if self.leader.as_ref().map(|reign| reign.term) == term {
            return;
        }
        self.step_down();
        if let Some(term) = term {
            self.step_up(term);
        }
    }

    fn step_up(&mut self, term: u64) {
        // Batches must flow before the view is read, so that none is missing after it.
        self.parts.batches.set_paused(false);
        let view = self.parts.hub.view().borrow().clone();
        self.parts.mirrors.reset(term);
        let state = view.state;
        self.parts.mirrors.follow(&state, &[]);
        let leader = blocking::scan(state.object_count(), || {
            Leader::new(term, &state, monotonic(), self.parts.config.clone())
        });
        self.reigns += 1;
        self.leader = Some(Reign { leader, term, number: self.reigns, told: view.applied });
        tracing::info!(term, "leads");
        tokio::spawn(found_default_namespace(self.parts.hub.clone()));
        self.step(Input::Tick);
        self.tell_facts();
    }

    fn step_down(&mut self) {
        self.parts.batches.set_paused(true);
        self.parts.prober.stop();
        if let Some(reign) = self.leader.take() {
            tracing::info!(term = reign.term, "leads no more");
            self.parts.mirrors.follow(&Arc::default(), &[]);
            // Freeing a long queue takes long.
            tokio::task::spawn_blocking(move || drop(reign));
        }
        for session in self.held.keys().copied().collect::<Vec<_>>() {
            self.drop_session(session);
        }
    }

    fn applied(&mut self, batches: &AppliedBatch) {
        let Some(reign) = &mut self.leader else { return };
        if batches.applied <= reign.told {
            return;
        }
        reign.told = batches.applied;
        match &batches.events {
            Some(events) if events.is_empty() => {}
            Some(events) => {
                self.forget_jobs(events);
                self.parts.mirrors.follow(&batches.state, events);
                let faulted = chaos::told_members(events);
                for member in &faulted {
                    chaos::tell(&self.parts.sessions, &batches.state, member);
                }
                let state = Arc::clone(&batches.state);
                self.step(Input::StateChanged { state, events: events.to_vec() });
                // The pods that a fault hits must be looked up before it removes them.
                if !faulted.is_empty() {
                    self.tell_facts();
                }
                for (session, message) in self.documents.changed(events, &batches.state) {
                    self.send(session, message);
                }
            }
            // Events were lost or replaced by a snapshot: restart the leader if this replica still leads.
            None => {
                self.step_down();
                self.follow_role();
            }
        }
    }

    fn send(&self, session: SessionId, message: HubMessage) {
        let Some(held) = self.held.get(&session) else { return };
        if !held.outbox.try_send(message) {
            tracing::warn!(member = %held.member, "does not read; session closed");
            held.over.cancel();
        }
    }

    /// Tells members to drop the pods and logs of deleted jobs. A lost message is resent when the member next reports
    /// such a pod.
    fn forget_jobs(&self, events: &[Event]) {
        for event in events {
            let Event::Changed { key, old: Some(old), new: None, .. } = event else { continue };
            if key.work().is_none() {
                continue;
            }
            for (member, uids) in self.parts.mirrors.forget_job(old.meta.uid) {
                if let Some(outbox) = self.parts.sessions.outbox(&member) {
                    outbox.try_send(HubMessage::ForgetJobs { uids });
                } else {
                    self.parts.mirrors.remove_pods_on(&member, key, old.meta.uid);
                }
            }
        }
    }

    /// Feeds pending batches to the leader, so that its answers reflect every write that a caller has seen applied.
    fn catch_up(&mut self) {
        while let Some(batches) = self.parts.batches.try_recv() {
            self.applied(&batches);
        }
    }

    /// Handles a completed read or proposal. Earlier applied events and any loss of leadership are processed first, so
    /// a round confirmed by the next leader renews nothing here.
    fn ended(&mut self, ended: Ended) {
        self.follow_role();
        self.catch_up();
        let Some(reign) = &self.leader else { return };
        match ended {
            Ended::Read { round, index, reign: number } if reign.number == number => {
                assert!(reign.told >= index, "the state has reached the read index");
                self.step(Input::ReadDone { round });
            }
            Ended::Proposal { id, outcome, reign: number } if reign.number == number => {
                self.step(Input::ProposalDone { id, outcome });
            }
            Ended::Read { .. } | Ended::Proposal { .. } => {}
        }
    }

    fn message(&mut self, message: Message) {
        match message {
            Message::Open { opened, reply } => {
                let taken = self.open(opened);
                let _ = reply.send(taken);
            }
            Message::From { session, message, place } => {
                if let Some(held) = self.held.get_mut(&session) {
                    held.place = place.or(held.place.take());
                    self.step(Input::FromMember { session, message: *message });
                }
            }
            Message::Close { session } => {
                if self.held.contains_key(&session) {
                    self.drop_session(session);
                    self.step(Input::SessionClosed { session });
                }
            }
            Message::Explain { query, reply } => {
                self.catch_up();
                let explained = self.leader.as_ref().and_then(|reign| query.answer(&reign.leader));
                let _ = reply.send(explained);
            }
            Message::Pool { pool, reply } => {
                let outlook = self.leader.as_ref().and_then(|reign| reign.leader.pool_outlook(&pool));
                let _ = reply.send(outlook);
            }
            Message::Memory(reply) => {
                drop(reply.send(self.leader.as_ref().map(|it| it.leader.planner_memory())))
            }
            Message::Lease { member, reply } => {
                let lease = self.leader.as_ref().and_then(|reign| reign.leader.lease(&member));
                let _ = reply.send(lease);
            }
            Message::Queue { limit, explains_to, visible, queue, reply } => {
                let state = self.parts.hub.stale();
                let filter = Filter::new(&state, &visible, queue.as_deref());
                let _ = reply.send(
                    self.leader
                        .as_ref()
                        .map(|reign| Waiting::of(&reign.leader, limit, explains_to.as_ref(), &filter)),
                );
            }
            Message::DayPlan { day, reply } => {
                self.catch_up();
                self.tell_facts();
                let plan = self.leader.as_ref().and_then(|reign| reign.leader.day_plan(&day));
                let _ = reply.send(plan);
            }
        }
    }

    fn open(&mut self, opened: Opened) -> Option<Taken> {
        self.leader.as_ref()?;
        self.next_session += 1;
        let session = SessionId(self.next_session);
        let (member, certificate_from) = (opened.member.name.clone(), opened.member.not_before);
        let over = CancellationToken::new();
        self.parts.sessions.set(session, opened.outbox.clone(), opened.member);
        let held =
            OpenSession { member: member.clone(), outbox: opened.outbox, over: over.clone(), place: None };
        self.held.insert(session, held);
        chaos::tell(&self.parts.sessions, &self.parts.hub.stale(), &member);
        self.step(Input::SessionOpened { member, session, certificate_from });
        Some(Taken { session, over })
    }

    fn drop_session(&mut self, session: SessionId) {
        let Some(held) = self.held.remove(&session) else { return };
        self.parts.sessions.clear(&held.member, session);
        self.documents.closed(session);
        held.over.cancel();
    }

    /// Passes the leader's game-day timer the facts that it cannot compute itself.
    fn tell_facts(&mut self) {
        let Some(Reign { leader, .. }) = &self.leader else {
            self.parts.hub.set_drifts(BTreeMap::new());
            return;
        };
        let drifts = leader.drifts().map(|(member, drift)| (member.clone(), drift));
        self.parts.hub.set_drifts(drifts.collect());
        let state = self.parts.hub.stale();
        for member in chaos::late_members(&state) {
            chaos::tell(&self.parts.sessions, &state, &member);
        }
        let facts = self.parts.prober.facts(&state, &self.parts.mirrors);
        self.step(Input::ChaosFacts(facts));
    }

    fn follow_keys(&mut self) {
        let state = self.parts.hub.stale();
        for (session, message) in self.documents.keys_changed(&state) {
            self.send(session, message);
        }
    }

    fn step(&mut self, input: Input) {
        let Some(reign) = &mut self.leader else { return };
        let number = reign.number;
        let actions = reign.leader.step(input, monotonic());
        for action in actions {
            self.act(action, number);
        }
    }

    fn act(&mut self, action: Action, reign: u64) {
        match action {
            Action::Propose { id, command } => self.propose(id, command, reign),
            Action::StartRead { round } => self.read(round, reign),
            Action::Send { session, message } => {
                let state = self.parts.hub.stale();
                for documents in self.documents.before(session, &message, &state) {
                    self.send(session, documents);
                }
                let is_greeted = matches!(message, ToMember::Full { .. });
                self.send(session, HubMessage::ToMember(message));
                if is_greeted && let Some(held) = self.held.get_mut(&session) {
                    held.place = None;
                }
            }
            Action::Close { session, reason } => {
                let Some(held) = self.held.get(&session) else { return };
                tracing::info!(member = %held.member, %reason, "session closed");
                held.outbox.try_send(HubMessage::ToMember(ToMember::Close { reason }));
                held.over.cancel();
            }
        }
    }

    fn propose(&self, id: ProposalId, command: Command, reign: u64) {
        let entry = Entry { time: now(), command };
        // The other end lives as long as this task.
        let _ = self.proposals.send(Proposal { id, reign, bytes: Bytes::from(log::encode_entry(&entry)) });
    }

    fn read(&self, round: RoundId, reign: u64) {
        let (hub, ended) = (self.parts.hub.clone(), self.ended.0.clone());
        let pause = Duration::from_millis((self.held.len() / SESSIONS_PER_PAUSED_MS) as u64);
        tokio::spawn(async move {
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
            // The leader retries a failed read.
            if let ReadOutcome::Ready { index } = hub.consensus().read_index().await {
                let _ = ended.send(Ended::Read { round, index, reign });
            }
        });
    }
}

/// Submits proposals to consensus in queue order, each before the next is taken.
async fn propose_in_order(
    hub: Hub,
    mut queue: mpsc::UnboundedReceiver<Proposal>,
    ended: mpsc::UnboundedSender<Ended>,
) {
    while let Some(Proposal { id, reign, bytes }) = queue.recv().await {
        let handle = hub.consensus().clone();
        let mut proposed = Box::pin(async move { handle.propose(bytes).await });
        // The first poll submits the proposal.
        let first = futures::poll!(&mut proposed);
        let ended = ended.clone();
        tokio::spawn(async move {
            let outcome = match first {
                std::task::Poll::Ready(outcome) => outcome,
                std::task::Poll::Pending => proposed.await,
            };
            let outcome = match outcome {
                Outcome::Committed { answer, .. } => muster_leader::Outcome::Answered(answer),
                Outcome::Refused(_) | Outcome::Superseded | Outcome::Unknown => {
                    muster_leader::Outcome::Unknown
                }
            };
            let _ = ended.send(Ended::Proposal { id, outcome, reign });
        });
    }
}

/// Creates the namespace `default` if it is missing.
async fn found_default_namespace(hub: Hub) {
    let Ok(state) = hub.linearizable().await else { return };
    let key = Key::namespace("default");
    if state.get(&key).is_none() {
        // Another leader may race with this one; the loser gets `AlreadyExists`.
        let result: Result<Answer, HubError> = hub.propose(muster_kubeapi::kinds::default_namespace()).await;
        if let Err(error) = result {
            tracing::warn!(%error, "the namespace default could not be made; the next leader tries again");
        }
    }
}
