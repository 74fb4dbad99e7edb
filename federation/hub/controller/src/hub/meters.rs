//! The counters and histograms of this replica. The ops port renders them.
//!
//! ```text
//!  router  --> requests
//!  machine --> counts of all jobs, census of unfinished jobs (every entry)
//!          --> tally of the fleet's events (only entries that this replica committed as the leader)
//! ```

mod census;
mod histogram;
mod job_counts;
mod sightings;
mod tally;

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use http::{Method, StatusCode};
use muster_consensus::{Role, RuntimeStatus};
use muster_core::State;
use muster_model::{Event, TimeMs, mutant};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use self::census::Census;
pub use self::census::{JobGroup, JobState, JobSums};
pub use self::histogram::Histogram;
pub use self::job_counts::{Counted, JobCounts};
pub use self::sightings::{SeenTls, Sightings};
pub use self::tally::{Tally, TeamTally};

/// The methods that get series of their own. Clients can send any word.
const METHODS: [&str; 6] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];

/// The measurements that cannot be read from the state, or only by a scan of all jobs.
#[derive(Debug, Default)]
pub struct Meters {
    status: OnceLock<watch::Receiver<RuntimeStatus>>,
    requests: Mutex<BTreeMap<&'static str, Requests>>,
    census: Mutex<Census>,
    job_counts: Mutex<JobCounts>,
    tally: Mutex<Tally>,
    backups: Mutex<Option<BackupStatus>>,
    sightings: Mutex<Sightings>,
}

/// The result of the last look at the scheduled backups.
#[derive(Clone, Debug, Default)]
pub struct BackupStatus {
    /// The time of the newest complete backup.
    pub newest: Option<TimeMs>,
    pub problem: Option<String>,
}

/// The answered requests of one method.
#[derive(Clone, Debug)]
pub struct Requests {
    pub by_code: BTreeMap<u16, u64>,
    pub durations: Histogram,
}

impl Meters {
    /// Records a request of the API, and the time until the head of its response.
    pub fn request(&self, method: &Method, code: StatusCode, elapsed: Duration) {
        let method = METHODS.into_iter().find(|known| *known == method.as_str()).unwrap_or("other");
        let mut all = self.requests.lock();
        let none = || Requests { by_code: BTreeMap::new(), durations: Histogram::of_latencies() };
        let requests = all.entry(method).or_insert_with(none);
        *requests.by_code.entry(code.as_u16()).or_default() += 1;
        requests.durations.observe(elapsed);
    }

    /// Returns the requests by method.
    pub fn requests(&self) -> BTreeMap<&'static str, Requests> {
        self.requests.lock().clone()
    }

    /// Returns the sums over the unfinished jobs. O(groups)
    pub fn jobs(&self) -> Vec<(JobGroup, JobSums)> {
        self.census.lock().sums()
    }

    /// Returns the counts of all jobs. O(namespaces)
    pub fn job_counts(&self) -> JobCounts {
        self.job_counts.lock().clone()
    }

    /// Returns the state of the scheduled backups, while this replica takes them.
    pub fn backups(&self) -> Option<BackupStatus> {
        self.backups.lock().clone()
    }

    pub fn sightings(&self) -> MutexGuard<'_, Sightings> {
        self.sightings.lock()
    }

    pub fn set_backups(&self, status: Option<BackupStatus>) {
        *self.backups.lock() = status;
    }

    /// Returns the events that were counted here.
    pub fn tally(&self) -> Tally {
        self.tally.lock().clone()
    }

    /// Tells the meters where to read this replica's role. They count no events before.
    pub(super) fn follow(&self, status: watch::Receiver<RuntimeStatus>) {
        self.status.get_or_init(|| status);
    }

    /// Records an entry of `term` that was proposed at `proposed`, and that led to `state`.
    pub(super) fn applied(&self, term: u64, proposed: TimeMs, events: &[Event], state: &State) {
        self.census.lock().update(events);
        self.job_counts.lock().update(events);
        let mut tally = self.tally.lock();
        // Only one process ever leads a term, so neither a follower nor a replay counts an entry again.
        if self.leads(term) || mutant!(every_replica_counts_events) {
            tally.commits.observe(Duration::from_millis(crate::clock::now().since(proposed).0));
            tally.count(events, state);
        }
        tally.forget_deleted(events);
    }

    /// Counts the jobs of a state that comes from a snapshot.
    pub(super) fn restored(&self, state: &State, job_counts: JobCounts) {
        *self.job_counts.lock() = job_counts;
        let census = Census::of(state);
        *self.census.lock() = census;
    }

    fn leads(&self, term: u64) -> bool {
        self.status.get().is_some_and(|status| {
            let status = status.borrow();
            status.replica.role == Role::Leader && status.replica.term == term
        })
    }
}
