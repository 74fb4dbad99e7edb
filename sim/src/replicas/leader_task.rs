//! The task around the pure leader, as the controller has it: fed from one inbox, in order, a little late.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use muster_leader::{DayPlan, Leader, Outcome, ProposalId, RoundId, SessionId};
use muster_model::{Epoch, MemberName, TimeMs, ToHub};

use super::hub_machine::AppliedBatch;

/// The task of one process.
#[derive(Default)]
pub struct LeaderTask {
    pub(crate) inbox: VecDeque<TaskInput>,
    pub(crate) is_due: bool,
    pub(crate) reign: Option<Leadership>,
    /// The leader's accepted streams, by session id.
    pub(crate) held: BTreeMap<SessionId, u64>,
    pub(crate) next_session: u64,
    pub(crate) ticks: u64,
}

/// The state of one term of leadership.
pub(crate) struct Leadership {
    pub(crate) leader: Box<Leader>,
    pub(crate) reconcilers: Box<muster_reconcile::Driver>,
    pub(crate) term: u64,
    pub(crate) delivered: u64,
    /// Epochs whose lapse it proposed.
    pub(crate) lapsed: BTreeSet<Epoch>,
}

/// An input to the leader task.
#[expect(clippy::large_enum_variant, reason = "inputs wait only in a short queue")]
pub enum TaskInput {
    /// Role or term changed.
    Role,
    /// Entries were applied.
    AppliedBatch(AppliedBatch),
    /// A read or proposal of the leader finished.
    Ended(Ended),
    /// A member opened a stream.
    Open {
        stream: u64,
        member: MemberName,
        certificate_from: TimeMs,
    },
    /// A member sent a message.
    From {
        stream: u64,
        message: ToHub,
    },
    /// A stream is gone.
    Closed {
        stream: u64,
    },
    Tick,
}

/// The result of a leader's read or proposal.
pub enum Ended {
    /// A ReadIndex round finished.
    Read {
        term: u64,
        round: RoundId,
        index: u64,
    },
    Proposal {
        term: u64,
        id: ProposalId,
        outcome: Outcome,
    },
    /// A read or proposal of the reconcilers finished.
    Reconcilers {
        term: u64,
        input: muster_reconcile::Input<'static>,
    },
}

impl LeaderTask {
    /// A game day's plan as the leader has it now, if it may run.
    pub(crate) fn day_plan(&self, day: &str) -> Option<DayPlan> {
        let planned = self.reign.as_ref()?.leader.day_plan(day)?.ok()?;
        planned.verdict.is_ok().then_some(planned)
    }

    /// Whether the leader has a session with a member.
    pub(crate) fn is_in_contact(&self, member: &MemberName) -> bool {
        self.reign.as_ref().is_some_and(|reign| reign.leader.session_of(member).is_some())
    }

    /// Returns the leader's accepted streams.
    pub(crate) fn held_streams(&self) -> impl Iterator<Item = u64> {
        self.held.values().copied()
    }
}
