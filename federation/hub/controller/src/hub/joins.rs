//! Remembers the last accepted joins, for agents that never got their answer.
//!
//! A join spends its token. If the leader changes or the connection breaks before the answer, the agent asks again, perhaps
//! at another replica. Every replica applies the log, so each can recognise that join. A replica that has received the join
//! only as part of a snapshot cannot, and the agent then needs a new token.

use std::collections::VecDeque;

use muster_model::{Join, TimeMs, Uid};
use parking_lot::Mutex;

const JOINS_MAX: usize = 4_096;

/// The uid of each accepted join with its certificate's time of issue, oldest first.
#[derive(Default)]
pub struct RecentJoins(Mutex<VecDeque<(Uid, TimeMs)>>);

impl RecentJoins {
    /// Returns the time of issue of the certificate that the join with this uid was to get.
    pub fn certificate_from(&self, uid: Uid) -> Option<TimeMs> {
        let joins = self.0.lock();
        joins.iter().find(|(accepted, _)| *accepted == uid).map(|(_, from)| *from)
    }

    pub(super) fn push(&self, join: &Join) {
        let mut joins = self.0.lock();
        if joins.len() >= JOINS_MAX {
            joins.pop_front();
        }
        joins.push_back((join.uid, join.certificate_from));
    }
}
