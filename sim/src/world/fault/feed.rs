//! Faults of the feed that prices come from.

use super::target::Target;
use super::undo::Undo;
use crate::clients::Trouble;
use crate::plan::{Fault, FaultKind};
use crate::world::World;

impl World {
    pub(super) fn hurt_feed(&mut self, fault: &Fault, mut target: Target) -> Option<Undo> {
        let trouble = match fault.kind {
            FaultKind::FeedStale => Trouble::Stale { as_of: self.feed_time(target.random.below(120_000)) },
            FaultKind::FeedSilent => Trouble::Silent,
            FaultKind::FeedMad => Trouble::Mad,
            FaultKind::FeedForeign => Trouble::Foreign,
            FaultKind::FeedAhead => Trouble::Ahead { days: target.random.between(2, 400) },
            other => other.unhandled(),
        };
        self.feed.hurt(target.number, trouble);
        Some(Undo::Sober)
    }
}
