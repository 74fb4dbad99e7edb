//! Serves watchers from the replicas' watch caches.

use super::World;
use super::event::Event;
use super::sign::Sign;
use crate::base::{REPLICAS, Random};
use crate::invariants::Delivered;

/// Maximum number of changes per batch.
const PIECE_MAX: u64 = 60;

impl World {
    /// Reads a watcher's next batch.
    pub(crate) fn watcher_turn(&mut self, watcher: usize) {
        let here = &mut self.watchers[watcher];
        let limit = here.random.between(1, PIECE_MAX) as usize;
        let is_cut = here.random.chance(150);
        let replica = here.replica;
        let unreachable =
            self.replicas[replica].process.is_none() || self.hosts[replica].pause.is_some() || is_cut;
        let given = if unreachable { 0 } else { self.read_piece(watcher, limit) };
        let is_whole = given < limit;
        if !is_whole {
            self.sign(|| Sign::Piece { watcher });
        }
        let here = &mut self.watchers[watcher];
        // A watcher that is behind continues at once, or is cut off and resumes elsewhere.
        if unreachable || (!is_whole && here.random.chance(300)) {
            here.replica = here.random.index(REPLICAS);
            self.counts.watches_cut += u64::from(here.at.is_some());
        }
        let wait = if is_whole { here.random.between(200, 2_500) } else { here.random.between(1, 20) };
        self.queue.push(self.now + wait, Event::Watch { watcher });
    }

    /// Reads a batch from the watcher's replica and returns the number of changes.
    fn read_piece(&mut self, watcher: usize, limit: usize) -> usize {
        let here = &mut self.watchers[watcher];
        let Some(process) = &self.replicas[here.replica].process else { return 0 };
        let machine = process.driver.machine();
        let Some((revision, cursor)) = &mut here.at else {
            let listed = machine.view().0.revision();
            let watches = &self.checks.histories.watches;
            here.at = Some((listed, watches.begin(&here.kind, listed)));
            return 0;
        };
        let Ok(changes) = machine.watch_cache().since(&here.kind, *revision, limit) else {
            here.at = None;
            return 0;
        };
        for change in &changes {
            let (key, new) = (&change.key, change.new.as_ref());
            let delivered = Delivered { watcher, key, new, revision: change.revision };
            self.checks.histories.watches.delivered(cursor, delivered, &mut self.checks.found);
            *revision = change.revision;
        }
        self.counts.changes_watched += changes.len() as u64;
        changes.len()
    }

    /// Cuts a watcher off; it goes on at another replica.
    pub(crate) fn move_watcher(&mut self, watcher: usize, random: &mut Random) {
        let here = &mut self.watchers[watcher];
        here.replica = (here.replica + 1 + random.index(REPLICAS - 1)) % REPLICAS;
        self.counts.watches_cut += 1;
    }

    /// How many changes a watcher has not been given yet; none if it has to list first.
    pub(crate) fn missing_of_watcher(&self, watcher: usize) -> Option<usize> {
        let (_, cursor) = self.watchers[watcher].at.as_ref()?;
        Some(self.checks.histories.watches.missing(cursor))
    }

    /// Drains each watch at the end of the run and checks that no change was missed.
    pub(crate) fn finish_watches(&mut self) {
        let Some(leader) = self.leader() else { return };
        for watcher in 0..self.watchers.len() {
            self.watchers[watcher].replica = leader;
            while self.read_piece(watcher, PIECE_MAX as usize) > 0 {}
            let Some((_, cursor)) = &self.watchers[watcher].at else { continue };
            let missing = self.checks.histories.watches.missing(cursor);
            if missing > 0 {
                self.checks.fail("S3", format!("watcher {watcher} was never given {missing} changes"));
            }
        }
    }
}
