//! Remembers the last accepted joins, for agents that never got their answer.
//!
//! A join spends its token. If the leader changes or the connection breaks before the answer, the agent asks again, perhaps
//! at another replica. Every replica applies the log, so each can recognise that join. A replica that has received the join
//! only as part of a snapshot cannot, and the agent then needs a new token.

use std::collections::VecDeque;

use muster_model::{DurationMs, TimeMs, Uid, mutant};
use parking_lot::Mutex;

const JOINS_MAX: usize = 4_096;
/// How long a join can be repeated. Machines keep their spent tokens, which must not outlast a rotation of the authority,
/// nor give an agent a certificate that has expired.
const AGE_MAX: DurationMs = DurationMs::from_secs(600);

/// The uid of each accepted join with its certificate's time of issue, oldest first.
#[derive(Default)]
pub struct RecentJoins(Mutex<VecDeque<(Uid, TimeMs)>>);

impl RecentJoins {
    /// Returns the time of issue of the certificate that the join with this uid was to get, unless that is long ago.
    pub fn certificate_from(&self, uid: Uid, now: TimeMs) -> Option<TimeMs> {
        let joins = self.0.lock();
        let (_, from) = joins.iter().find(|(accepted, _)| *accepted == uid)?;
        let has_expired = now.since(*from) > AGE_MAX && !mutant!(joins_never_expire);
        (!has_expired).then_some(*from)
    }

    pub(super) fn push(&self, uid: Uid, certificate_from: TimeMs) {
        let mut joins = self.0.lock();
        if joins.len() >= JOINS_MAX {
            joins.pop_front();
        }
        joins.push_back((uid, certificate_from));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_newest_joins_are_known_and_only_for_ten_minutes() {
        let joins = RecentJoins::default();
        let from = TimeMs(5_000);
        for number in 0..=JOINS_MAX {
            joins.push(Uid(number as u128), from);
        }
        assert_eq!(joins.certificate_from(Uid(0), from), None);
        for (now, expected) in [(0, Some(from)), (605_000, Some(from)), (605_001, None)] {
            assert_eq!(joins.certificate_from(Uid(1), TimeMs(now)), expected, "at {now} ms");
        }
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_whose_joins_never_expire_is_caught() {
        let test: fn() = only_the_newest_joins_are_known_and_only_for_ten_minutes;
        muster_model::mutants::assert_each_is_caught(&[("joins_never_expire", test)]);
    }
}
