//! The `Run` of each attempt: opened at the grant, kept at the current price, and closed with its cost at the end.

use std::sync::Arc;

use muster_model::{
    Accrual, Attempt, AttemptOutcome, AttemptPrice, Booking, CostMeter, Document, Epoch, Event, HourlyRate,
    Key, Meta, Object, Owner, Run, RunPhase, Status, TimeMs, Uid, UseTotals, kinds, level,
};

use super::Step;
use crate::digest::hash128;
use crate::ledger::{self, Bill};
use crate::state::exposure::unsaved_work;

/// Runs kept per job, the newest. A spread job also keeps those of its live shares.
pub(super) const RUNS_MAX: usize = 32;

/// The outcome, exit code and end time of an attempt.
pub(super) struct Ending {
    pub outcome: AttemptOutcome,
    pub exit_code: Option<i32>,
    pub at: TimeMs,
}

/// How a run ended.
pub(super) struct RunEnd {
    phase: RunPhase,
    exit_code: Option<i32>,
    at: TimeMs,
    gpu_use: Option<UseTotals>,
}

impl RunEnd {
    /// Converts an ending for the ledger, capping its time at `now`.
    pub(super) fn of(ending: &Ending, gpu_use: Option<UseTotals>, now: TimeMs) -> RunEnd {
        let phase = match ending.outcome {
            AttemptOutcome::Succeeded => RunPhase::Succeeded,
            AttemptOutcome::Failed(_) => RunPhase::Failed,
            AttemptOutcome::Stopped => RunPhase::Stopped,
            AttemptOutcome::Fenced => RunPhase::Fenced,
            AttemptOutcome::Lost => RunPhase::Lost,
        };
        RunEnd { phase, exit_code: ending.exit_code, at: ending.at.min(now), gpu_use }
    }
}

impl Step<'_> {
    /// Opens the run of the attempt the job has.
    pub(super) fn open_run(&mut self, object: &Arc<Object>) {
        if self.state.is_scratch {
            return;
        }
        let Some(attempt) = object.attempt() else { return };
        let key = Key::run(&object.key, attempt.epoch);
        let run = self.state.new_run(object, attempt);
        let meta = self.run_meta(object, attempt.epoch);
        self.store(Object { key, meta, document: Document::default(), status: Status::Run(Box::new(run)) });
        self.bound_runs(object);
    }

    fn run_meta(&self, job: &Object, epoch: Epoch) -> Meta {
        let (api_version, kind) = job.job_key().work().expect("runs are of jobs");
        let owner = Owner {
            api_version: api_version.into(),
            kind: kind.into(),
            name: job.job_key().name,
            uid: job.job_uid(),
            controller: true,
            block_deletion: false,
        };
        Meta {
            generation: 0,
            owners: vec![owner],
            ..Meta::new(Uid(hash128(&(job.meta.uid, epoch))), self.time)
        }
    }

    /// Marks the run of the job's current attempt as running, and gives it the attempt's cost and current rate.
    pub(super) fn mark_run_running(&mut self, object: &Object) {
        let Some(attempt) = object.attempt() else { return };
        let Some(start) = attempt.state.started() else { return };
        let changed = attempt.meter.as_ref().map_or(start, |meter| meter.rate().since);
        let rate = HourlyRate { since: changed.max(start), hourly: attempt.hourly() };
        let has_rate = self.state.feature_level >= level::LIVE_COSTS;
        self.change_run(&Key::run(&object.key, attempt.epoch), |run| {
            run.phase = RunPhase::Running;
            if has_rate {
                run.cost = Bill::of(attempt, rate.since).lines;
                run.rate = Some(rate);
            }
        });
    }

    /// Gives a live attempt a new price from now on.
    pub(super) fn reprice_attempt(&mut self, price: &AttemptPrice) {
        if !self.is_live(&price.job, price.epoch) {
            return;
        }
        let Some(object) = self.state.load(&price.job) else { return };
        let rate = HourlyRate { since: self.time, hourly: price.hourly };
        let rates_max = self.rates_max();
        // The price may have been proposed before the attempt freed its GPUs.
        let is_repriced = |attempt: &Attempt| attempt.freed.is_none() && attempt.hourly() != rate.hourly;
        let object = self.change_job(&object, |job| {
            if let Some(attempt) = job.attempt.as_mut().filter(|attempt| is_repriced(attempt)) {
                let first = CostMeter::new(attempt.assignment.hourly);
                let start = attempt.state.started();
                attempt.meter.get_or_insert_with(|| Box::new(first)).set(rate, start, rates_max);
            }
        });
        self.mark_run_running(&object);
    }

    /// Returns the most rates that a meter keeps at the hub's level.
    pub(super) fn rates_max(&self) -> usize {
        let is_detailed = self.state.feature_level >= level::DETAILED_BOOKINGS;
        if is_detailed { CostMeter::RATES_MAX } else { CostMeter::OLD_RATES_MAX }
    }

    /// Closes the run of an attempt that ended, and books it. The `Run` may be gone already: a namespace, or a job in
    /// foreground deletion, takes its runs along while the attempt still ends. It is booked all the same.
    pub(super) fn close_run(&mut self, object: &Object, attempt: &Attempt, end: &RunEnd) {
        let bill = Bill::of(attempt, end.at);
        let cut = !matches!(end.phase, RunPhase::Succeeded | RunPhase::Failed);
        let unsaved_gpu_ms = if cut { unsaved_work(attempt, end.at).gpu_ms } else { 0 };
        let run = Run {
            phase: end.phase,
            end: Some(end.at.max(attempt.granted_at)),
            exit_code: end.exit_code,
            cost: bill.lines,
            lost_gpu_ms: bill.gpu_ms.min(unsaved_gpu_ms + repeated_gpu_ms(attempt)),
            gpu_use: end.gpu_use.map(Box::new),
            ..self.state.new_run(object, attempt)
        };
        let stored = run.clone();
        self.change_run(&Key::run(&object.key, attempt.epoch), |there| *there = stored);
        if cut && muster_model::mutant!(cut_attempts_not_booked) {
            return;
        }
        self.book(run, bill.gpu_ms, ledger::accrual(attempt));
        self.pay_rent(attempt, end.at);
    }

    /// Adds a run that is over to the ledger.
    pub(super) fn book(&mut self, run: Run, gpu_ms: u64, accrual: Option<Accrual>) {
        let is_detailed = self.state.feature_level >= level::DETAILED_BOOKINGS;
        let unlinked = Booking {
            sequence: 0,
            time: self.time,
            revision: self.state.revision,
            run,
            gpu_ms,
            accrual: if is_detailed { accrual } else { None },
            chain: [0; 32],
        };
        let booking = ledger::append(&mut self.state.ledger, unlinked);
        self.events.push(Event::Booked(Box::new(booking)));
    }

    fn change_run(&mut self, key: &Key, change: impl FnOnce(&mut Run)) {
        let Some(there) = self.state.load(key) else { return };
        let mut object = Object::clone(&there);
        let Status::Run(run) = &mut object.status else { return };
        change(run);
        self.store(object);
    }

    /// Deletes a job's oldest runs beyond `RUNS_MAX`.
    fn bound_runs(&mut self, job: &Object) {
        let start = (job.meta.uid, Key::new(kinds::RUN, "", ""));
        let runs =
            self.state.indexes.dependents.range(start..).take_while(|(owner, _)| *owner == job.meta.uid);
        let mut runs: Vec<Key> =
            runs.filter(|(_, key)| key.is(kinds::RUN)).map(|(_, key)| key.clone()).collect();
        if runs.len() <= RUNS_MAX {
            return;
        }
        runs.sort_by_cached_key(|key| self.state.load(key).map(|object| object.meta.created));
        for key in runs.iter().rev().skip(RUNS_MAX) {
            self.remove(key);
        }
    }
}

/// Returns the GPU time that failed pods of an attempt spent after their last checkpoints.
fn repeated_gpu_ms(attempt: &Attempt) -> u64 {
    let Some((progress, start)) = attempt.progress.zip(attempt.state.started()) else { return 0 };
    Bill::of(attempt, start.plus(progress.lost)).gpu_ms
}
