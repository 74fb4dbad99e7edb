//! Ring buffers of recent changes by kind, which each watch reads at its own pace. A revision older than the ring gets
//! 410 Gone.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use muster_model::{DurationMs, Event, Key, Kind, Object, Revision, TimeMs, kinds};
use parking_lot::RwLock;
use tokio::sync::watch;

/// Changes kept of each kind. A change holds two objects, most of whose text is shared.
const RING_MAX: usize = 8_192;
/// The age at which a change is dropped, as Kubernetes compacts them. A ring would otherwise grow for hours.
const AGE_MAX: DurationMs = DurationMs::from_secs(300);
/// Changes kept at any age, so that a client of a quiet hub can resume after a long pause.
const RING_MIN: usize = 256;
/// Bytes of progress that a ring keeps. Progress is the many versions of Jobs, Runs and Clusters that shares cause.
const PROGRESS_MAX_BYTES: usize = 512 << 10;
/// The same limit while a client watches the kind, so that a slow one does not lose its watch.
const WATCHED_PROGRESS_MAX_BYTES: usize = 8 << 20;
/// An estimate of the bytes that a version of a spread job shares with no other, without its lists.
const JOB_VERSION_BYTES: usize = 3 << 10;
/// The same estimate for a Run or a Cluster.
const VERSION_BYTES: usize = 1_500;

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

/// Marks a kind as watched by a client until it is dropped.
pub type Watcher = Arc<()>;

struct Slot {
    change: Arc<Change>,
    progress_bytes: usize,
    added: TimeMs,
}

struct Ring {
    changes: VecDeque<Slot>,
    progress_bytes: usize,
    /// Each open watch holds a clone.
    watchers: Watcher,
    /// Every change after this revision is in the ring.
    complete_after: Revision,
    /// Subscribers of this kind wait here, so that other kinds do not wake them.
    moved: watch::Sender<()>,
    /// Whether the next [`WatchCache::wake`] notifies the subscribers.
    is_due: bool,
}

impl Ring {
    fn push(&mut self, slot: Slot) {
        let now = slot.added;
        self.progress_bytes += slot.progress_bytes;
        self.changes.push_back(slot);
        self.is_due = true;
        while self.has_surplus(now) {
            let dropped = self.changes.pop_front().expect("it is not empty");
            self.complete_after = dropped.change.revision;
            self.progress_bytes -= dropped.progress_bytes;
        }
    }

    fn has_surplus(&self, now: TimeMs) -> bool {
        let is_watched = Arc::strong_count(&self.watchers) > 1;
        let progress_max = if is_watched { WATCHED_PROGRESS_MAX_BYTES } else { PROGRESS_MAX_BYTES };
        let is_old = self.changes.front().is_some_and(|oldest| now.since(oldest.added) > AGE_MAX);
        let changes_max = if is_old { RING_MIN } else { RING_MAX };
        self.changes.len() > changes_max || self.progress_bytes > progress_max
    }

    /// A new ring is due, because it may be created between a reset and the publication of its state.
    fn new(complete_after: Revision, moved: watch::Sender<()>, watchers: Watcher) -> Ring {
        Ring { changes: VecDeque::new(), progress_bytes: 0, watchers, complete_after, moved, is_due: true }
    }
}

/// Runs and Clusters count only in a batch that changes shares.
fn progress_bytes(change: &Change, has_shares: bool) -> usize {
    match change.new.as_ref().and_then(|new| new.spread()) {
        Some(spread) => {
            JOB_VERSION_BYTES + size_of_val(&spread.members[..]) + size_of_val(&spread.retries[..])
        }
        None if has_shares && (change.key.is(kinds::RUN) || change.key.is(kinds::CLUSTER)) => VERSION_BYTES,
        None => 0,
    }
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
    pub fn push(&self, events: &[Event], now: TimeMs) {
        let mut rings = self.rings.write();
        let start = *self.start.read();
        let workloads = Kind::new(kinds::WORKLOAD);
        let has_shares =
            events.iter().any(|event| matches!(event, Event::Changed { key, .. } if key.is(kinds::SHARE)));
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
                let slot = Slot {
                    change: Arc::clone(&change),
                    progress_bytes: progress_bytes(&change, has_shares),
                    added: now,
                };
                ring_of(&mut rings, kind, start).push(slot);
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

    /// Registers a client's watch of a kind.
    pub fn watcher(&self, kind: &Kind) -> Watcher {
        let mut rings = self.rings.write();
        let start = *self.start.read();
        Arc::clone(&ring_of(&mut rings, kind, start).watchers)
    }

    /// Forgets all changes: the state was replaced by a snapshot of this revision.
    pub fn reset(&self, revision: Revision) {
        // The lock is held until `start` is set, so that no new ring claims to be complete since the old start.
        let mut rings = self.rings.write();
        for ring in rings.values_mut() {
            *ring = Ring::new(revision, ring.moved.clone(), Arc::clone(&ring.watchers));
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
        let first = ring.changes.partition_point(|slot| slot.change.revision <= after);
        Ok(ring.changes.range(first..).take(limit).map(|slot| Arc::clone(&slot.change)).collect())
    }
}

fn ring_of<'a>(rings: &'a mut BTreeMap<Kind, Ring>, kind: &Kind, start: Revision) -> &'a mut Ring {
    rings.entry(kind.clone()).or_insert_with(|| Ring::new(start, watch::Sender::new(()), Watcher::default()))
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
        cache.push(&[change("pods", 11), change("jobs", 12), change("pods", 13)], TimeMs(0));
        let found = cache.since(&pods, Revision(11), 10).expect("in the ring");
        assert_eq!(found.iter().map(|change| change.revision.0).collect::<Vec<_>>(), [13]);
        let many: Vec<Event> = (0..RING_MAX as u64).map(|i| change("pods", 14 + i)).collect();
        cache.push(&many, TimeMs(0));
        assert!(cache.since(&pods, Revision(12), 10).is_err(), "13 was dropped, and perhaps more");
        assert!(cache.since(&pods, Revision(13), 10).is_ok());
    }

    #[test]
    fn the_progress_of_shares_is_kept_briefly_unless_a_client_watches_it() {
        let reaches_back = |has_shares: bool, is_watched: bool| {
            let (cache, runs) = (WatchCache::default(), Kind::new(kinds::RUN));
            let _watcher = is_watched.then(|| cache.watcher(&runs));
            let mut batch: Vec<Event> = (1..=2_000).map(|revision| change(kinds::RUN, revision)).collect();
            batch.extend(has_shares.then(|| change(kinds::SHARE, 2_001)));
            cache.push(&batch, TimeMs(0));
            assert!(cache.since(&runs, Revision(1_700), 1).is_ok(), "a watch can follow its list");
            cache.since(&runs, Revision(0), 1).is_ok()
        };
        assert!(!reaches_back(true, false));
        assert!(reaches_back(true, true) && reaches_back(false, false));
    }

    #[test]
    fn old_changes_are_dropped_except_for_the_newest() {
        let (cache, pods, start) = (WatchCache::default(), Kind::new("pods"), TimeMs(0));
        let batch: Vec<Event> = (1..=1_000).map(|revision| change("pods", revision)).collect();
        cache.push(&batch, start);
        cache.push(&[change("pods", 1_001)], start.plus(AGE_MAX));
        assert!(cache.since(&pods, Revision(0), 1).is_ok());

        cache.push(&[change("pods", 1_002)], start.plus(DurationMs::HOUR));
        let last_dropped = 1_002 - RING_MIN as u64;
        assert!(cache.since(&pods, Revision(last_dropped - 1), 1).is_err());
        assert!(cache.since(&pods, Revision(last_dropped), 1).is_ok());
    }
}
