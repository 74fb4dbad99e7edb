//! Ring buffers of recent changes by kind, which each watch reads at its own pace. A revision older than the ring gets
//! 410 Gone.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use muster_model::{Event, Key, Kind, Object, Revision, kinds};
use parking_lot::RwLock;
use tokio::sync::watch;

/// Changes kept of each kind. A change holds two objects, most of whose text is shared.
const RING_MAX: usize = 8_192;
/// Bytes of job progress kept in a ring. The versions of a spread job are many, and larger than others.
const PROGRESS_MAX_BYTES: usize = 4 << 20;
/// An estimate of the bytes that a version of a spread job shares with no other, without its lists.
const VERSION_BYTES: usize = 3 << 10;

/// One change of one object.
#[derive(Clone, Debug)]
pub struct Change {
    /// The object's name.
    pub key: Key,
    /// The object before the change.
    pub old: Option<Arc<Object>>,
    /// The object after the change.
    pub new: Option<Arc<Object>>,
    pub revision: Revision,
}

/// The requested revision is no longer in the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gone;

struct Ring {
    changes: VecDeque<Arc<Change>>,
    progress_bytes: usize,
    /// Every change after this revision is in the ring.
    complete_after: Revision,
    /// Subscribers of this kind wait here, so that other kinds do not wake them.
    moved: watch::Sender<()>,
    /// Whether the next [`WatchCache::wake`] notifies the subscribers.
    is_due: bool,
}

impl Ring {
    fn push(&mut self, change: Arc<Change>) {
        self.progress_bytes += progress_bytes(&change);
        self.changes.push_back(change);
        self.is_due = true;
        while self.changes.len() > RING_MAX || self.progress_bytes > PROGRESS_MAX_BYTES {
            let dropped = self.changes.pop_front().expect("it is not empty");
            self.complete_after = dropped.revision;
            self.progress_bytes -= progress_bytes(&dropped);
        }
    }

    /// A new ring is due, because it may be created between a reset and the publication of its state.
    fn new(complete_after: Revision, moved: watch::Sender<()>) -> Ring {
        Ring { changes: VecDeque::new(), progress_bytes: 0, complete_after, moved, is_due: true }
    }
}

fn progress_bytes(change: &Change) -> usize {
    let Some(spread) = change.new.as_ref().and_then(|new| new.spread()) else { return 0 };
    VERSION_BYTES + size_of_val(&spread.members[..]) + size_of_val(&spread.retries[..])
}

/// The rings of all kinds.
#[derive(Default)]
pub struct WatchCache {
    rings: RwLock<BTreeMap<Kind, Ring>>,
    /// Every change of a kind without a ring is after this.
    start: RwLock<Revision>,
}

impl WatchCache {
    /// Records the changes of one batch of entries. Subscribers learn of them at the next [`WatchCache::wake`].
    pub fn push(&self, events: &[Event]) {
        let mut rings = self.rings.write();
        let start = *self.start.read();
        let workloads = Kind::new(kinds::WORKLOAD);
        for event in events {
            let Event::Changed { key, old, new, revision } = event else { continue };
            if key.is(kinds::SHARE) {
                continue;
            }
            let change = Arc::new(Change {
                key: key.clone(),
                old: old.clone(),
                new: new.clone(),
                revision: *revision,
            });
            // The change of a job in a queue is also one of its Workload.
            let is_queued = old.iter().chain(new).any(|object| object.workload().is_some());
            for kind in [&key.kind].into_iter().chain(is_queued.then_some(&workloads)) {
                ring_of(&mut rings, kind, start).push(Arc::clone(&change));
            }
        }
    }

    /// Notifies the subscribers of the kinds that have changed. The state must be published first: a subscriber that
    /// is woken earlier reads the old state and then waits for a change that it has missed.
    pub fn wake(&self) {
        for ring in self.rings.write().values_mut().filter(|ring| ring.is_due) {
            ring.is_due = false;
            ring.moved.send_replace(());
        }
    }

    /// Subscribes to batches that may change this kind, including resets.
    pub fn moved(&self, kind: &Kind) -> watch::Receiver<()> {
        if let Some(ring) = self.rings.read().get(kind) {
            return ring.moved.subscribe();
        }
        let mut rings = self.rings.write();
        let start = *self.start.read();
        ring_of(&mut rings, kind, start).moved.subscribe()
    }

    /// Forgets all changes: the state was replaced by a snapshot of this revision.
    pub fn reset(&self, revision: Revision) {
        // The lock is held until `start` is set, so that no new ring claims to be complete since the old start.
        let mut rings = self.rings.write();
        for ring in rings.values_mut() {
            *ring = Ring::new(revision, ring.moved.clone());
        }
        *self.start.write() = revision;
    }

    /// At most `limit` changes of a kind after a revision, oldest first.
    pub fn since(&self, kind: &Kind, after: Revision, limit: usize) -> Result<Vec<Arc<Change>>, Gone> {
        let rings = self.rings.read();
        let Some(ring) = rings.get(kind) else {
            return if after < *self.start.read() { Err(Gone) } else { Ok(Vec::new()) };
        };
        if after < ring.complete_after && !muster_model::mutant!(watch_gap_unnoticed) {
            return Err(Gone);
        }
        let first = ring.changes.partition_point(|change| change.revision <= after);
        Ok(ring.changes.range(first..).take(limit).cloned().collect())
    }
}

fn ring_of<'a>(rings: &'a mut BTreeMap<Kind, Ring>, kind: &Kind, start: Revision) -> &'a mut Ring {
    rings.entry(kind.clone()).or_insert_with(|| Ring::new(start, watch::Sender::new(())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(kind: &str, revision: u64) -> Event {
        Event::Changed { key: Key::new(kind, "", "x"), old: None, new: None, revision: Revision(revision) }
    }

    #[test]
    fn a_watch_resumes_where_it_was_or_hears_that_it_cannot() {
        let cache = WatchCache::default();
        cache.reset(Revision(10));
        let pods = Kind::new("pods");
        assert!(cache.since(&pods, Revision(9), 10).is_err());
        assert_eq!(cache.since(&pods, Revision(10), 10).map(|found| found.len()), Ok(0));
        cache.push(&[change("pods", 11), change("jobs", 12), change("pods", 13)]);
        let found = cache.since(&pods, Revision(11), 10).expect("in the ring");
        assert_eq!(found.iter().map(|change| change.revision.0).collect::<Vec<_>>(), [13]);
        let many: Vec<Event> = (0..RING_MAX as u64).map(|i| change("pods", 14 + i)).collect();
        cache.push(&many);
        assert!(cache.since(&pods, Revision(12), 10).is_err(), "13 was dropped, and perhaps more");
        assert!(cache.since(&pods, Revision(13), 10).is_ok());
    }
}
