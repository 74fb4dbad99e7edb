//! Lets the viewers of the console share scans of the state, so that their number costs little.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use muster_kubeapi::status::Status;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

use super::roster::Roster;
use super::shared::{LIFETIME, Shared};

/// How long a result is shared that is costly and changes slowly.
const SLOW_LIFETIME: Duration = Duration::from_secs(15);
/// The most scans at a time, so that they leave cores for the hub's work.
const RUNNING_MAX: usize = 2;

/// The shared results of one replica.
pub struct Scans {
    pub months: Shared<Option<String>>,
    /// The reason and the fix of a job that can never start. The planner tries every member for it.
    pub never_starts: Shared<Option<(String, Option<String>)>>,
    /// Whole answers, as JSON.
    pub answers: Shared<Bytes>,
    /// The newest roster, and the time until which it answers requests.
    roster: Mutex<(Weak<Roster>, Instant)>,
    running: Arc<Semaphore>,
}

impl Default for Scans {
    fn default() -> Scans {
        Scans {
            months: Shared::new(SLOW_LIFETIME),
            never_starts: Shared::new(SLOW_LIFETIME),
            answers: Shared::new(LIFETIME),
            roster: Mutex::new((Weak::new(), Instant::now())),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
        }
    }
}

impl Scans {
    /// Returns a recent roster, or else makes one. Requests that arrive meanwhile wait for it.
    ///
    /// # Errors
    /// Those of `make`.
    pub async fn roster(
        &self,
        make: impl Future<Output = Result<Roster, Status>>,
    ) -> Result<Arc<Roster>, Status> {
        let asked = Instant::now();
        let mut newest = self.roster.lock().await;
        if asked < newest.1
            && let Some(roster) = newest.0.upgrade()
        {
            return Ok(roster);
        }
        let began = Instant::now();
        let roster = Arc::new(make.await?);
        *newest = (Arc::downgrade(&roster), began + roster.lifetime());
        tokio::spawn(keep(Arc::clone(&roster)));
        Ok(roster)
    }

    /// Runs a scan on the blocking thread pool, when it has its turn.
    ///
    /// # Errors
    /// 500 if the scan panicked.
    pub async fn run<T: Send + 'static>(
        &self,
        scan: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        let turn = Arc::clone(&self.running).acquire_owned().await.expect("the semaphore is never closed");
        let scanned = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            scan()
        });
        scanned.await.map_err(|error| Status::internal(&error.to_string()))
    }
}

/// Holds a roster for its lifetime. Without viewers, a replica thus keeps no old state in memory.
async fn keep(roster: Arc<Roster>) {
    tokio::time::sleep(roster.lifetime()).await;
}
