//! Streams between members and replicas, as TCP gives them: in order, late rather than lost, and broken at the two ends
//! at different times.
//!
//! ```text
//!  member --Dial--> replica --Open--> leader task        a cut link buffers written data until it is restored
//!         <-Accepted / Refused(hint)-                    a dead end is noticed when something is sent to it
//! ```

use std::collections::VecDeque;

use muster_model::{FaultOrder, TimeMs, ToHub, ToMember};

use crate::base::Life;
use crate::members::Certificate;

/// A connection between a member and a replica.
#[derive(Debug)]
pub struct Stream {
    pub(crate) member: usize,
    pub(crate) replica: usize,
    /// The certificate that the member presented.
    pub(crate) certificate: Certificate,
    pub(crate) agent_life: Life,
    pub(crate) hub_life: Life,
    pub(crate) agent: End,
    pub(crate) hub: End,
    pub(crate) up: Pipe<Up>,
    pub(crate) down: Pipe<Down>,
}

/// One end of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Dialling,
    Open,
    Closed,
}

/// The data in flight in one direction.
#[derive(Debug)]
pub(crate) struct Pipe<T> {
    pub(crate) queue: VecDeque<(u64, T)>,
    is_scheduled: bool,
}

/// An item sent by a member.
#[derive(Clone, Debug)]
pub enum Up {
    Message(Box<ToHub>),
    /// The member closed the stream.
    Fin,
}

/// An item sent by a replica.
#[derive(Clone, Debug)]
pub enum Down {
    /// The leader accepted the stream.
    Accepted,
    /// This replica does not lead; `hint` names the presumed leader.
    Refused {
        hint: Option<usize>,
    },
    /// The certificate has expired and is replaced by one issued at `from`.
    Renewed {
        from: TimeMs,
    },
    Message(ToMember),
    /// Orders for the member's fault host.
    Faults(Vec<FaultOrder>),
    /// The replica closed the stream.
    Fin,
}

impl Stream {
    /// The certificate that was shown.
    pub(crate) fn certificate(&self) -> Certificate {
        self.certificate
    }
}

impl<T> Pipe<T> {
    pub(crate) fn new() -> Pipe<T> {
        Pipe { queue: VecDeque::new(), is_scheduled: false }
    }

    /// Queues an item. Returns the time for a read, unless one is already scheduled.
    pub(crate) fn write(&mut self, now: u64, delay: u64, item: T) -> Option<u64> {
        let at = self.queue.back().map_or(now + delay, |(last, _)| (*last).max(now + delay));
        self.queue.push_back((at, item));
        (!std::mem::replace(&mut self.is_scheduled, true)).then_some(at)
    }

    /// Returns the next item and the time of the next read.
    pub(crate) fn read(&mut self, now: u64) -> (Option<T>, Option<u64>) {
        let item = self.queue.pop_front().map(|(_, item)| item);
        let next = self.queue.front().map(|(at, _)| (*at).max(now));
        self.is_scheduled = next.is_some();
        (item, next)
    }
}
