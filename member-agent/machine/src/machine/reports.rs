//! Attempt reports, resent until the hub commits them, one message at a time.

use std::collections::BTreeSet;

use muster_model::{AttemptReport, Epoch, ReportedState, ToHub};

use super::Machine;
use crate::action::{Action, Out};
use crate::clock::Clock;
use crate::record::Record;

/// Delay before an unacknowledged message is resent with up-to-date reports.
const SEND_AGAIN_MS: u64 = 5_000;
/// Maximum number of reports per message.
const MAX_REPORTS: usize = 500;

/// Pending reports. Only one message is in flight, so changes are batched while the hub is busy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outbox {
    next_seq: u64,
    pub(crate) in_flight: Option<InFlight>,
    /// Attempts whose report differs from the last committed one.
    pub(crate) unreported: BTreeSet<Epoch>,
}

/// A message that the hub has not acknowledged yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InFlight {
    seq: u64,
    sent: Clock,
    reports: Vec<AttemptReport>,
}

impl Machine {
    /// Rebuilds the report of an attempt.
    pub(crate) fn update_report(&mut self, epoch: Epoch) {
        let is_queued = self.has_own_queue();
        let Some(attempt) = self.attempts.get_mut(&epoch) else { return };
        attempt.report = attempt.has_report().then(|| attempt.make_report(is_queued));
        // The acceptance must be committed before anything starts. After that, a start that is only decided is not
        // worth a commit: the hello reports it.
        let waiting = |report: &Option<AttemptReport>| report.as_ref()?.waiting.clone();
        let is_news = attempt.taken.is_none()
            || attempt.is_known_to_run()
            || waiting(&attempt.report) != waiting(&attempt.taken);
        if is_news && attempt.report.is_some() && attempt.report != attempt.taken {
            self.outbox.unreported.insert(epoch);
        } else {
            self.outbox.unreported.remove(&epoch);
        }
    }

    pub(crate) fn send_reports(&mut self, now: Clock, out: &mut Out) {
        let Some(session) = self.confirmed_session() else { return };
        let waits = |in_flight: &InFlight| now.since(in_flight.sent) < SEND_AGAIN_MS;
        if self.outbox.unreported.is_empty() || self.outbox.in_flight.as_ref().is_some_and(waits) {
            return;
        }
        let epochs = self.outbox.unreported.iter().take(MAX_REPORTS);
        let reports: Vec<AttemptReport> =
            epochs.filter_map(|epoch| self.attempts.get(epoch)?.report.clone()).collect();
        self.outbox.next_seq += 1;
        let seq = self.outbox.next_seq;
        self.outbox.in_flight = Some(InFlight { seq, sent: now, reports: reports.clone() });
        out.act(Action::Send { session, message: ToHub::Reports { seq, reports } });
    }

    /// The hub committed a message of reports.
    pub(crate) fn reports_taken(&mut self, seq: u64, out: &mut Out) {
        let Some(taken) = self.outbox.in_flight.take_if(|in_flight| in_flight.seq == seq) else { return };
        for report in taken.reports {
            let epoch = report.epoch;
            let Some(attempt) = self.attempts.get_mut(&epoch) else { continue };
            if matches!(report.state, ReportedState::Ended { .. }) {
                out.persist(Record::Taken { epoch });
            }
            attempt.taken = Some(report);
            self.dirty.insert(epoch);
        }
    }
}
