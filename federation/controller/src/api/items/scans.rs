//! Lets the viewers of the console share scans of the state, so that their number costs little.
//!
//! A result is kept under the rights that it was made for. A user whose rights have changed therefore never gets an old one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use muster_api::overview::Overview;
use muster_kubeapi::access::Visibility;
use muster_kubeapi::status::Status;
use muster_model::{Key, mutant};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

/// How long a scan is shared.
const LIFETIME: Duration = Duration::from_secs(2);
/// How long the month's cost is shared. It reads the ledger, and changes slowly.
const MONTH_LIFETIME: Duration = Duration::from_secs(15);
/// The most results that one [`Shared`] keeps. Further ones are made for each request.
const RESULTS_MAX: usize = 256;
/// The most scans at a time, so that they leave cores for the hub's work.
const RUNNING_MAX: usize = 2;

/// The shared results of one replica.
pub struct Scans {
    pub pages: Shared<Arc<JobPage>>,
    pub overviews: Shared<Arc<Overview>>,
    pub months: Shared<Option<String>>,
    /// Whole answers, as JSON.
    pub answers: Shared<Bytes>,
    running: Arc<Semaphore>,
}

/// The order and the counts of one page of jobs. Its rows are read for each request.
pub struct JobPage {
    pub keys: Vec<Key>,
    pub total: u64,
    pub states: BTreeMap<String, u64>,
}

/// Recent results, by the viewer's rights and the request.
pub struct Shared<T> {
    lifetime: Duration,
    slots: Mutex<BTreeMap<(String, Visibility), Slot<T>>>,
}

struct Slot<T> {
    began: Instant,
    result: Arc<OnceCell<T>>,
}

impl Default for Scans {
    fn default() -> Scans {
        Scans {
            pages: Shared::new(LIFETIME),
            overviews: Shared::new(LIFETIME),
            months: Shared::new(MONTH_LIFETIME),
            answers: Shared::new(LIFETIME),
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
        }
    }
}

impl Scans {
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

impl<T: Clone> Shared<T> {
    fn new(lifetime: Duration) -> Shared<T> {
        Shared { lifetime, slots: Mutex::default() }
    }

    /// Returns a recent result for the same rights and request, or else makes one. Errors are not kept.
    pub async fn get(
        &self,
        visible: &Visibility,
        request: &str,
        make: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let result = self.slot(visible, request);
        result.get_or_try_init(|| make).await.cloned()
    }

    fn slot(&self, visible: &Visibility, request: &str) -> Arc<OnceCell<T>> {
        let mut slots = self.slots.lock();
        let now = Instant::now();
        // A slow scan stays while it runs, or else its viewers would start further ones.
        slots.retain(|_, slot| now - slot.began < self.lifetime || slot.is_running());
        let key = (request.to_owned(), visible.clone());
        if mutant!(scans_shared_between_teams)
            && let Some((_, slot)) = slots.iter().find(|((other, _), _)| other == request)
        {
            return Arc::clone(&slot.result);
        }
        if slots.len() >= RESULTS_MAX && !slots.contains_key(&key) {
            return Arc::default();
        }
        let slot = slots.entry(key).or_insert_with(|| Slot { began: now, result: Arc::default() });
        Arc::clone(&slot.result)
    }
}

impl<T> Slot<T> {
    fn is_running(&self) -> bool {
        !self.result.initialized() && Arc::strong_count(&self.result) > 1
    }
}
