//! Scheduled events, ordered by time and then by sequence number.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use bytes::Bytes;
use muster_member_machine::{Observation, PodId};
use muster_model::{Epoch, IntentId, TimeMs, Uid};

use super::chaos::{FaultAnswer, FaultQuestion};
use crate::base::Life;
use crate::clients::{Request, Response};

/// A scheduled event.
#[derive(Debug)]
pub enum Event {
    /// A tick of raft's clock.
    ReplicaTick { replica: usize, life: Life },
    /// The consensus thread processes its inbox.
    Turn { replica: usize, life: Life },
    /// The leader task's clock.
    TaskTick { replica: usize, life: Life },
    /// The leader task processes its inbox.
    TaskTurn { replica: usize, life: Life },
    /// A snapshot is written.
    SnapshotWritten { replica: usize, life: Life },
    /// A raft message arrives.
    Peer { from: usize, to: usize, bytes: Bytes },
    /// A network event that arrived while its host was paused.
    Arrived { event: Box<Event> },
    /// The hub no longer has these jobs.
    Forget { member: usize, life: Life, uids: Vec<Uid> },
    /// The backend confirms that it can start pods.
    MayAccept { member: usize, life: Life, epoch: Epoch },
    /// Nothing blocks the move of an attempt any more.
    MayMove { member: usize, life: Life, epoch: Epoch },
    /// A client's request arrives.
    Request { replica: usize, request: Box<Request> },
    /// An answer arrives at a client.
    Response { response: Box<Response> },
    /// A client takes its next turn.
    Client { client: usize, turn: u64 },
    /// A member's stream asks to be opened.
    Dial { stream: u64 },
    /// The hub's end of a stream has something to read.
    StreamUp { stream: u64 },
    /// The member's end has something to read.
    StreamDown { stream: u64 },
    /// A member without a stream dials.
    Redial { member: usize, life: Life },
    /// A member's connection attempt times out.
    DialTimeout { stream: u64 },
    /// The agent's clock.
    AgentTick { member: usize, life: Life },
    /// The agent finishes the initial scan of its backend.
    Adopt { member: usize, life: Life },
    /// The backend reports a pod's state.
    Observe { member: usize, life: Life, pod: PodId, seen: Box<Observation> },
    /// A pod's shim checks the clock.
    Shim { member: usize, boot: u128, pod: PodId },
    /// A process starts again.
    StartReplica { replica: usize, life: Life },
    /// An agent starts again.
    StartAgent { member: usize, life: Life },
    /// An operator handles a machine that is down.
    DeclareLost { member: usize, life: Life },
    /// An operator repairs a replica that is down.
    CareForReplica { replica: usize, life: Life },
    /// An operator checks the members.
    LookAfterMembers,
    /// The agent reads its inventory again.
    Inventory { member: usize },
    /// A machine that got a notice is gone.
    Vanish { member: usize },
    /// A member has to join again.
    Rejoin { member: usize },
    /// A rejoining member checks whether its new certificate was issued.
    Rejoined { member: usize, from: TimeMs },
    /// A planned fault begins.
    Fault { number: usize },
    /// A planned fault ends.
    Mend { number: usize },
    /// A watcher reads its next changes.
    Watch { watcher: usize },
    /// A fault host checks its clock.
    FaultLook { host: usize, life: Life },
    /// A process that is held down at startup checks its clock.
    HeldLook { host: usize, life: Life },
    /// A guard checks its clock.
    GuardLook { host: usize, number: u64 },
    /// A fault host's report or poll arrives.
    FaultQuestion { from: usize, to: usize, question: Box<FaultQuestion> },
    /// An answer arrives at a fault host.
    FaultAnswer { from: usize, answer: Box<FaultAnswer> },
    /// A fault host's report times out.
    FaultTimeout { host: usize, life: Life, number: u64 },
    /// A burst pool event.
    Pool(PoolEvent),
}

/// A scheduled burst pool event.
#[derive(Clone, Copy, Debug)]
pub enum PoolEvent {
    /// A replica does the next part of a run: it starts a process, or asks the hub.
    Begin { replica: usize, run: u64 },
    /// A process of a run is done.
    Done { replica: usize, run: u64 },
    /// The cloud creates a machine for a run that was killed.
    MadeLate { run: u64 },
    /// The agent of a new machine asks to join.
    Join { slot: usize, tag: IntentId, tries: u32 },
    /// An operator checks whether jobs are waiting for a machine that is gone.
    LookAfter { tag: IntentId },
}

/// The part of a host that an event belongs to, which determines the pauses that delay it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// A process of Muster.
    Process,
    /// A shim: paused only with the whole host.
    Shim,
}

impl Event {
    /// Whether the event is a timer rather than a message.
    pub fn is_timer(&self) -> bool {
        matches!(
            self,
            Event::ReplicaTick { .. }
                | Event::TaskTick { .. }
                | Event::AgentTick { .. }
                | Event::Redial { .. }
                | Event::Shim { .. }
                | Event::FaultLook { .. }
        )
    }
}

/// An event's due time, sequence number and storage slot. Kept small because the heap moves it constantly.
type Due = Reverse<(u64, u64, usize)>;

/// The queue of scheduled events.
#[derive(Debug, Default)]
pub struct Queue {
    due: BinaryHeap<Due>,
    sequence: u64,
    events: Vec<Option<Event>>,
    /// Unused slots in `events`.
    free: Vec<usize>,
}

impl Queue {
    /// Schedules an event at `at_ms`, after all events already scheduled for that time.
    pub fn push(&mut self, at_ms: u64, event: Event) {
        let place = self.free.pop().unwrap_or(self.events.len());
        match self.events.get_mut(place) {
            Some(free) => *free = Some(event),
            None => self.events.push(Some(event)),
        }
        self.sequence += 1;
        self.due.push(Reverse((at_ms, self.sequence, place)));
    }

    /// Removes the next event if it is due by `until_ms`.
    pub fn pop(&mut self, until_ms: u64) -> Option<(u64, Event)> {
        let first = self.due.peek_mut().filter(|first| first.0.0 <= until_ms)?;
        let Reverse((at, _, place)) = PeekMut::pop(first);
        self.free.push(place);
        Some((at, self.events[place].take()?))
    }
}
