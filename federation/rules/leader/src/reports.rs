//! Batches members' attempt reports. Each session has one entry in flight; later reports go into the next. A report is
//! confirmed to the member only once it is committed.

use std::collections::{BTreeMap, BTreeSet};

use muster_core::State;
use muster_model::{AttemptReport, Epoch, Key, ReportedState, TimeMs, level};

use crate::input::SessionId;

/// Maximum number of attempts with queued reports; beyond it the member has to resend.
const MAX_WAITING: usize = 10_000;

/// Reports of one session.
#[derive(Clone, Debug, Default)]
pub struct ReportTracker {
    waiting: Batch,
    under_way: Option<Batch>,
}

/// Reports that go into one entry, the newest of each attempt, and the messages that brought them.
#[derive(Clone, Debug, Default)]
struct Batch {
    reports: BTreeMap<(Key, Epoch), AttemptReport>,
    messages: BTreeSet<(SessionId, u64)>,
}

impl ReportTracker {
    /// Queues a message's reports. A resent message only updates the content.
    pub fn arrived(&mut self, session: SessionId, seq: u64, reports: Vec<AttemptReport>) {
        if self.waiting.reports.len() + reports.len() > MAX_WAITING {
            return;
        }
        for report in reports {
            self.waiting.take(report);
        }
        self.waiting.messages.insert((session, seq));
    }

    /// Whether there is nothing to propose.
    pub fn is_idle(&self) -> bool {
        self.waiting.messages.is_empty()
    }

    /// Returns the next batch to propose, unless one is in flight. Reports of unknown attempts are dropped as stale:
    /// the hub has applied everything committed before it acknowledged the session's hello.
    pub fn next(&mut self, state: &State, now: TimeMs) -> Option<Vec<AttemptReport>> {
        if self.under_way.is_some() || self.waiting.messages.is_empty() {
            return None;
        }
        self.waiting.reports.retain(|_, report| is_live(state, report));
        if state.feature_level() < level::ACCEPTED_ATTEMPTS {
            self.waiting.reports.values_mut().for_each(|report| say_running(report, now));
        }
        if state.feature_level() < level::WAITING_REASONS {
            self.waiting.reports.values_mut().for_each(|report| report.waiting = None);
        }
        if state.feature_level() < level::CLAIM_EXCHANGES {
            self.waiting.reports.values_mut().for_each(|report| report.closed.clear());
        }
        if state.feature_level() < level::FREED_GPUS {
            self.waiting.reports.values_mut().for_each(forget_transfers);
        }
        if state.feature_level() < level::GPU_USE {
            self.waiting.reports.values_mut().for_each(|report| report.gpu_use = None);
        }
        if state.feature_level() < level::NODE_HEALTH {
            self.waiting.reports.values_mut().for_each(|report| report.faults = None);
        }
        let batch = std::mem::take(&mut self.waiting);
        let reports = batch.reports.values().cloned().collect();
        self.under_way = Some(batch);
        Some(reports)
    }

    /// Finishes the applied batch and returns the messages to confirm.
    pub fn taken(&mut self) -> BTreeSet<(SessionId, u64)> {
        self.under_way.take().map(|batch| batch.messages).unwrap_or_default()
    }

    /// Requeues a failed batch; newer reports of the same attempts take precedence.
    pub fn failed(&mut self) {
        let Some(failed) = self.under_way.take() else { return };
        let newer = std::mem::replace(&mut self.waiting, failed);
        self.waiting.messages.extend(newer.messages);
        newer.reports.into_values().for_each(|report| self.waiting.take(report));
    }
}

/// Clears a report's fields on GPUs during transfers. The attempt then holds its GPUs until its end.
fn forget_transfers(report: &mut AttemptReport) {
    report.freed_at = None;
    if let Some(totals) = &mut report.gpu_use {
        *totals.waited_gpu_ms = 0;
    }
    report.gpu_use.take_if(|totals| totals.measured_gpu_ms == 0);
}

impl Batch {
    /// Keeps the newest report of an attempt, but never replaces an `Ended` one.
    fn take(&mut self, report: AttemptReport) {
        let slot = (report.job.clone(), report.epoch);
        let ended =
            self.reports.get(&slot).is_some_and(|known| matches!(known.state, ReportedState::Ended { .. }));
        if !ended {
            self.reports.insert(slot, report);
        }
    }
}

/// Rewrites `Accepted` as `Running` for replicas that do not support acceptance.
fn say_running(report: &mut AttemptReport, now: TimeMs) {
    if report.state == ReportedState::Accepted {
        report.state = ReportedState::Running { since: now };
    }
}

fn is_live(state: &State, report: &AttemptReport) -> bool {
    let object = state.holder(&report.job, report.uid);
    let attempt = object.and_then(|object| object.attempt());
    attempt.is_some_and(|attempt| attempt.epoch == report.epoch)
}
