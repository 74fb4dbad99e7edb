//! Clients that submit, suspend, resume, delete and read jobs, each under its own serial. They record the responses and
//! act as the test oracle.
//!
//! ```text
//!  op --try--> replica: leads? read, then propose --> Reply --> done, or the next try of the same op
//! ```
//!
//! An unanswered op is retried elsewhere with the same idempotency key. An unanswered try may still take effect, so its
//! object is excluded from checks that depend on the outcome.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use muster_model::{Command, Key, Object, Rejection, Revision, Uid};

use super::ask::Ask;
use super::random::Random;

/// Clients that work on jobs.
pub const CLIENTS: usize = 6;
/// The client that founds the federation and probes whether it accepts writes.
pub const FOUNDER: usize = CLIENTS;
/// The client that imports prices.
pub const IMPORTER: usize = FOUNDER + 1;
/// The client that requests chaos.
pub const CHAOS: usize = IMPORTER + 1;

/// When clients issue their first ops.
pub const FIRST_MS: u64 = 4_000;

/// One try of one op.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TryId {
    pub(super) client: usize,
    pub(super) op: u64,
    pub(super) number: u32,
}

/// A request on its way.
#[derive(Clone, Debug)]
pub struct Request {
    pub(super) id: TryId,
    pub(super) ask: Ask,
}

/// An answer on its way.
#[derive(Clone, Debug)]
pub struct Response {
    pub(super) id: TryId,
    pub(super) reply: Reply,
}

/// The result that a client receives.
#[derive(Clone, Debug)]
pub(super) enum Reply {
    Stored(Arc<Object>),
    /// No object of that name exists.
    Gone,
    /// The object was replaced, or has progressed too far for the request.
    TooLate,
    Done,
    Refused(Rejection),
    /// The try was not and will not be executed; carries a leader hint.
    Elsewhere(Option<usize>),
    /// The outcome is unknown.
    Unknown,
}

pub struct Client {
    pub(super) random: Random,
    pub(super) turn: u64,
    pub(super) op: Option<Op>,
    pub(super) next_op: u64,
    /// When the next op is due. Demand continues while the hub is down, so overdue ops follow in quick succession.
    pub(super) next_at: u64,
    pub(super) jobs: BTreeMap<Key, OwnJob>,
    pub(super) known: Revision,
    pub(super) leader: usize,
    /// Whether the next try goes to `leader`. After an unanswered try it goes to a random replica.
    pub(super) knows_whom: bool,
    pub(super) founding: Vec<Command>,
    /// Queued chaos requests.
    pub(super) asks: VecDeque<Ask>,
}

/// An op under way.
#[derive(Debug)]
pub(super) struct Op {
    pub(super) number: u64,
    pub(super) ask: Ask,
    pub(super) tries: u32,
    pub(super) resolved: u32,
    /// For each try, the oldest revision of the object that it may observe.
    pub(super) floors: Vec<Revision>,
}

/// A job as its client knows it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OwnJob {
    pub(super) uid: Option<Uid>,
    pub(super) suspended: bool,
    /// An unanswered try may still change the job.
    pub(super) haunted: bool,
}

impl Client {
    pub(super) fn new(random: Random) -> Client {
        Client {
            random,
            turn: 0,
            op: None,
            next_op: 0,
            next_at: FIRST_MS,
            jobs: BTreeMap::new(),
            known: Revision::default(),
            leader: 0,
            knows_whom: false,
            founding: Vec::new(),
            asks: VecDeque::new(),
        }
    }

    /// Whether the client has no current or queued op.
    pub(super) fn is_idle(&self) -> bool {
        self.op.is_none() && self.founding.is_empty() && self.asks.is_empty()
    }
}
