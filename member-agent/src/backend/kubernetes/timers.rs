//! Timers that measure how long a condition has held for each pod.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::backend::PodId;

/// A stopwatch for each pod.
#[derive(Default)]
pub(super) struct Timers(Mutex<BTreeMap<PodId, Instant>>);

impl Timers {
    pub(super) fn start(&self, id: &PodId) {
        self.lock().insert(id.clone(), Instant::now());
    }

    pub(super) fn elapsed(&self, id: &PodId) -> Option<Duration> {
        self.lock().get(id).map(Instant::elapsed)
    }

    pub(super) fn stop(&self, id: &PodId) {
        self.lock().remove(id);
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<PodId, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
