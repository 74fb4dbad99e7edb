//! Inputs and actions of the leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_core::State;
use muster_model::{Answer, Command, Epoch, Event, ImpactPods, MemberName, Probe, TimeMs, ToHub, ToMember};

/// Id of a member's stream, assigned by the edge. Ids increase and are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// One ReadIndex round, numbered by the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RoundId(pub u64);

/// One proposal, numbered by the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProposalId(pub u64);

/// An input to the leader.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "inputs wait only in a short queue")]
pub enum Input {
    /// Entries were applied.
    StateChanged {
        /// The state after the entries.
        state: Arc<State>,
        /// Events of the entries, in order.
        events: Vec<Event>,
    },
    /// A member opened a stream with a certificate that this hub issued to it.
    SessionOpened {
        member: MemberName,
        session: SessionId,
        /// When the certificate was issued.
        certificate_from: TimeMs,
    },
    /// A message arrived.
    FromMember { session: SessionId, message: ToHub },
    /// A stream is gone.
    SessionClosed { session: SessionId },
    /// This replica was leader when the round began or later, and the state given last has reached its read index.
    ReadDone { round: RoundId },
    /// A proposal has finished.
    ProposalDone { id: ProposalId, outcome: Outcome },
    /// Facts for game days, sent by the edge about once a second.
    ChaosFacts(ChaosFacts),
    /// The edge has checked a probe of the current game day.
    Probed { probe: Probe, reading: Reading },
    /// Time passed. At least ten times a second.
    Tick,
}

/// Outcome of a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The proposal was committed and applied.
    Answered(Answer),
    /// The proposal was refused or superseded, or its fate is unknown.
    Unknown,
}

/// An action that the driver performs for the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a step returns few actions, and none is stored")]
pub enum Action {
    /// Put this into the log; answer with [`Input::ProposalDone`].
    Propose { id: ProposalId, command: Command },
    /// Begin a ReadIndex round; answer with [`Input::ReadDone`], or not at all.
    StartRead { round: RoundId },
    /// Send a message.
    Send { session: SessionId, message: ToMember },
    /// Send the member the reason and close the stream.
    Close {
        session: SessionId,
        /// Human-readable reason for closing.
        reason: Arc<str>,
    },
}

/// Facts from the edge that are not in the committed state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChaosFacts {
    /// Voting replicas of the hub.
    pub replicas: Vec<Arc<str>>,
    /// The next time of each schedule that is not held.
    pub next: BTreeMap<Arc<str>, TimeMs>,
    /// The name of this replica.
    pub leader: Arc<str>,
    /// The replicas that have just answered. They are asked only during a run.
    pub answering: Vec<Arc<str>>,
    /// The game days that are in a blackout, with its end.
    pub blackouts: BTreeMap<Arc<str>, TimeMs>,
    /// The pods of those impacts that do not name theirs yet.
    pub pods: Vec<ImpactPods>,
    /// The longest life among the pods of each replaced attempt, as far as its member has reported them.
    pub replaced: BTreeMap<Epoch, PodLife>,
}

/// The end of a pod, by its member's report. A longer life is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodLife {
    Ended(TimeMs),
    Running,
}

/// The result of one check by a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reading {
    Holds,
    /// The condition is violated, with what was seen.
    Fails(Arc<str>),
    /// The check gave no sample, with the reason.
    Unknown(Arc<str>),
}
