//! The faults that are in effect on one host, for the code that they affect: connections, disks, the store and Nodes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use muster_model::{Direction, FaultKind, FaultNews, FaultOptions, TimeMs};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::clock::wall_time;

/// The interval at which a blocked write checks whether its fault has ended.
const DISK_LOOK: Duration = Duration::from_millis(10);
/// A limited link passes its bytes in this many slices per second, so that connections take turns.
const SLICES_PER_SECOND: u64 = 20;
/// Timers fire late. A limited link may catch up by this much, so that it reaches its rate.
const CATCH_UP: Duration = Duration::from_millis(5);

/// The faults in effect on one host. Clones share them. A new value has none until a host is given it.
#[derive(Clone, Debug, Default)]
pub struct Effects(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    faults: watch::Sender<Vec<Arc<ActiveFault>>>,
    /// A connection reads only this flag while no fault affects it.
    has_link_fault: AtomicBool,
    is_stopping: AtomicBool,
}

/// A fault in effect. Its revert is confirmed when it is dropped, so code that has to undo something holds it until then.
#[derive(Debug)]
pub struct ActiveFault {
    /// The fault's name.
    pub id: Arc<str>,
    pub kind: FaultKind,
    pub options: FaultOptions,
    /// The fault's end by this machine's wall clock.
    pub ends: TimeMs,
    is_touched: AtomicBool,
    /// The times until which a limited link is taken, inbound and outbound.
    taken_until: Mutex<[Instant; 2]>,
    revert: watch::Sender<Option<FaultNews>>,
}

impl Effects {
    /// Returns the faults in effect, and their changes.
    pub fn subscribe(&self) -> watch::Receiver<Vec<Arc<ActiveFault>>> {
        self.0.faults.subscribe()
    }

    /// Whether a fault of this kind refuses an operation now. The fault then counts as having had an effect.
    pub fn refuses(&self, kind: FaultKind) -> bool {
        !self.touch(|fault| fault.kind == kind).is_empty()
    }

    /// Whether a fault on the link or the disk may hold up this host's work.
    pub fn may_stall(&self) -> bool {
        let is_on_disk =
            |fault: &Arc<ActiveFault>| matches!(fault.kind, FaultKind::SlowDisk | FaultKind::FullDisk);
        self.has_link_fault() || self.0.faults.borrow().iter().any(is_on_disk)
    }

    /// Blocks the thread for one write while the disk is slow or full. A failed write would end the process, and it could
    /// then not end the fault.
    pub fn wait_for_disk(&self) {
        let began = std::time::Instant::now();
        while !self.0.is_stopping.load(Ordering::Relaxed) {
            let delay = total_delay(&self.touch(|fault| fault.kind == FaultKind::SlowDisk));
            let left = if self.refuses(FaultKind::FullDisk) {
                DISK_LOOK
            } else {
                delay.saturating_sub(began.elapsed())
            };
            if left.is_zero() {
                return;
            }
            tokio::task::block_in_place(|| std::thread::sleep(left.min(DISK_LOOK)));
        }
    }

    /// Lets all writes pass once `shutdown` completes, so that a disk fault cannot keep the process from stopping.
    pub async fn release_disk_at(self, shutdown: impl Future<Output = ()>) {
        shutdown.await;
        self.0.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Waits as long as a TCP handshake or acknowledgement would, which needs both directions.
    pub async fn wait_for_round_trip(&self) {
        for direction in [Direction::Outbound, Direction::Inbound] {
            self.pass(direction, Instant::now(), 0).await;
        }
    }

    /// Replaces the faults in effect.
    pub(crate) fn set(&self, faults: Vec<Arc<ActiveFault>>) {
        let has_link_fault = faults.iter().any(|fault| fault.kind.shapes_link() || fault.is_silence());
        self.0.faults.send_replace(faults);
        self.0.has_link_fault.store(has_link_fault, Ordering::Release);
    }

    #[inline]
    pub(crate) fn has_link_fault(&self) -> bool {
        self.0.has_link_fault.load(Ordering::Acquire)
    }

    /// Returns the name of a fault that silences either direction.
    pub(crate) fn silence(&self) -> Option<Arc<str>> {
        self.0.faults.borrow().iter().find(|fault| fault.is_silence()).map(|fault| Arc::clone(&fault.id))
    }

    /// Waits until some of the bytes that entered the link at `entered` may leave it, and returns their number.
    pub(crate) async fn pass(&self, direction: Direction, entered: Instant, bytes: usize) -> usize {
        let mut changes = self.subscribe();
        loop {
            // No fault is held across a wait, because that would put off the confirmation of its revert.
            let Some((due, allowed)) = self.schedule(direction, entered, bytes) else {
                let _ = changes.changed().await;
                continue;
            };
            if due <= Instant::now() || timeout_at(due, changes.changed()).await.is_err() {
                return allowed;
            }
        }
    }

    /// Returns when how many bytes may pass, or `None` during a silence.
    fn schedule(&self, direction: Direction, entered: Instant, bytes: usize) -> Option<(Instant, usize)> {
        let faults = self.touch(|fault| {
            let is_on_link = fault.kind.shapes_link() || fault.is_silence();
            is_on_link && [Direction::Both, direction].contains(&fault.options.direction)
        });
        if faults.iter().any(|fault| fault.is_silence()) {
            return None;
        }
        let due = entered + total_delay(&faults);
        let limits = faults.iter().filter(|fault| fault.options.bytes_per_second > 0);
        let Some(narrowest) = limits.min_by_key(|fault| fault.options.bytes_per_second) else {
            return Some((due, bytes));
        };
        let (sent, allowed) = narrowest.take_slice(direction, bytes);
        Some((due.max(sent), allowed))
    }

    /// Returns the matching faults, and notes that they had an effect.
    fn touch(&self, matches: impl Fn(&ActiveFault) -> bool) -> Vec<Arc<ActiveFault>> {
        let found: Vec<_> = self.0.faults.borrow().iter().filter(|fault| matches(fault)).cloned().collect();
        found.iter().for_each(|fault| fault.touch());
        found
    }
}

impl ActiveFault {
    /// Creates a fault that has had no effect yet.
    pub fn new(id: &str, kind: FaultKind, options: FaultOptions, ends: TimeMs) -> ActiveFault {
        ActiveFault {
            id: id.into(),
            kind,
            options,
            ends,
            is_touched: AtomicBool::new(false),
            taken_until: Mutex::new([Instant::now(); 2]),
            revert: watch::Sender::new(None),
        }
    }

    /// Notes that the fault had an effect.
    pub fn touch(&self) {
        self.is_touched.store(true, Ordering::Relaxed);
    }

    /// Returns the report of the revert, which is `None` until the fault is dropped.
    pub fn revert(&self) -> watch::Receiver<Option<FaultNews>> {
        self.revert.subscribe()
    }

    fn is_silence(&self) -> bool {
        self.kind == FaultKind::Silence || (self.kind == FaultKind::ZoneLoss && self.options.nodes.is_empty())
    }

    /// Reserves the limited link for the first slice of `bytes`. Returns the end of the reservation and the slice's size.
    fn take_slice(&self, direction: Direction, bytes: usize) -> (Instant, usize) {
        let rate = self.options.bytes_per_second;
        let slice = rate.div_ceil(SLICES_PER_SECOND).min(bytes as u64);
        let mut both = self.taken_until.lock().unwrap_or_else(PoisonError::into_inner);
        let until = &mut both[usize::from(direction == Direction::Outbound)];
        let start = (*until).max(Instant::now() - CATCH_UP);
        *until = start + Duration::from_nanos(slice * 1_000_000_000 / rate);
        (*until, slice as usize)
    }
}

impl Drop for ActiveFault {
    fn drop(&mut self) {
        let missed = !*self.is_touched.get_mut();
        self.revert.send_replace(Some(FaultNews::Reverted { at: wall_time(), missed }));
    }
}

fn total_delay(faults: &[Arc<ActiveFault>]) -> Duration {
    faults.iter().map(|fault| Duration::from_millis(fault.options.delay.0)).sum()
}
