//! The ledger books each attempt once, with its cost, when it ends. Bookings are hash-chained like audit records, so
//! the head in the state is enough to detect a missing, duplicated or altered one. The cost of live attempts is not
//! booked but computed on demand.

use muster_model::{
    Accrual, Assignment, Attempt, Booking, CostKind, CostLine, CostMeter, DurationMs, MicroUsd, RentedGpus,
    Resources, RunPhase, Submission, TimeMs, UseTotals,
};
use sha2::{Digest, Sha256};

use crate::audit::ChainHead;

/// The cost of an attempt up to a given time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bill {
    /// The cost lines, compute first.
    pub lines: Vec<CostLine>,
    /// GPU-milliseconds that the compute line pays for.
    pub gpu_ms: u64,
}

impl Bill {
    /// Computes an attempt's bill up to `at`. Compute counts from the reported start, one-off lines from the grant.
    pub fn of(attempt: &Attempt, at: TimeMs) -> Bill {
        let ran = attempt.state.started().map_or(DurationMs(0), |since| attempt.held_until(at).since(since));
        let gpus_milli = granted(attempt).gpu_milli;
        let compute = CostLine { kind: CostKind::Compute, amount: attempt.compute_cost(at) };
        let lines = std::iter::once(compute).chain(attempt.assignment.one_off.iter().cloned()).collect();
        Bill { lines, gpu_ms: ran.0.saturating_mul(gpus_milli) / 1000 }
    }

    /// The sum of its lines.
    pub fn total(&self) -> MicroUsd {
        self.lines.iter().map(|line| line.amount).sum()
    }
}

/// Returns the requests of all pods of an assignment together.
pub fn requests(assignment: &Assignment) -> Resources {
    crate::apply::claimed(assignment).fold(Resources::default(), |sum, taken| sum.plus(&taken.amount))
}

/// Returns the requests of all pods of an attempt together, also after it has freed them.
pub fn granted(attempt: &Attempt) -> Resources {
    let sets = attempt.granted_requests().iter().enumerate();
    let of_sets = sets.map(|(set, request)| request.times(attempt.assignment.pods_of(set).into()));
    of_sets.fold(Resources::default(), |sum, of_set| sum.plus(&of_set))
}

/// Returns the part of an attempt's compute cost up to `at` that pays for these rented GPUs.
pub fn rent(attempt: &Attempt, gpus: &RentedGpus, at: TimeMs) -> MicroUsd {
    let cost = attempt.compute_cost(at) + -attempt.compute_cost(gpus.since.min(at));
    cost.scaled(gpus.gpu_milli.into(), granted(attempt).gpu_milli.max(1).into())
}

/// Returns the course of an attempt's compute cost, once it has started.
pub fn accrual(attempt: &Attempt) -> Option<Accrual> {
    let from = attempt.state.started()?;
    let meter =
        attempt.meter.as_deref().cloned().unwrap_or_else(|| CostMeter::new(attempt.assignment.hourly));
    Some(Accrual { from, meter })
}

/// Makes a booking the next link of the chain. It gets its sequence number and its hash here.
pub fn append(head: &mut ChainHead, mut booking: Booking) -> Booking {
    head.sequence += 1;
    booking.sequence = head.sequence;
    booking.chain = booking_link(&booking, head.hash);
    head.hash = booking.chain;
    booking
}

/// Computes a booking's chain hash: SHA-256 over the previous hash and the fields in order, with length-prefixed
/// strings.
pub fn booking_link(booking: &Booking, previous: [u8; 32]) -> [u8; 32] {
    let run = &booking.run;
    let mut hash = Sha256::new();
    hash.update(previous);
    let numbers = [booking.sequence, booking.time.0, booking.revision.0, booking.gpu_ms, run.epoch.0];
    let times = [run.start.0, run.end.map_or(0, |end| end.0), run.lost_gpu_ms, phase_number(run.phase)];
    let exit_code = run.exit_code.map_or(u64::MAX, |code| u64::from(code.cast_unsigned()));
    for number in numbers.into_iter().chain(times).chain([exit_code]) {
        hash.update(number.to_be_bytes());
    }
    hash.update(run.job_uid.0.to_be_bytes());
    for text in [&*run.job.namespace, &*run.job.name, run.cluster.as_str()] {
        add_text(&mut hash, text);
    }
    for line in &run.cost {
        hash.update([line.kind as u8]);
        hash.update(line.amount.0.to_be_bytes());
    }
    if let Some(submission) = &run.submission {
        add_submission(&mut hash, submission);
    }
    if let Some(totals) = &run.gpu_use {
        add_use(&mut hash, totals);
    }
    if let Some(accrual) = &booking.accrual {
        add_accrual(&mut hash, accrual);
    }
    hash.finalize().into()
}

fn add_accrual(hash: &mut Sha256, accrual: &Accrual) {
    let Accrual { from, meter: CostMeter { accrued, rates } } = accrual;
    hash.update(from.0.to_be_bytes());
    hash.update(accrued.0.to_be_bytes());
    hash.update((rates.len() as u64).to_be_bytes());
    for rate in rates {
        hash.update(rate.since.0.to_be_bytes());
        hash.update(rate.hourly.0.to_be_bytes());
    }
}

fn add_submission(hash: &mut Sha256, submission: &Submission) {
    let Submission { user, queue, cluster_queue, at, requests, gpu_model } = submission;
    let gpu_model = gpu_model.as_ref().map_or("", |model| model.as_str());
    for text in [&**user, &**queue, &**cluster_queue, gpu_model] {
        add_text(hash, text);
    }
    for number in [at.0, requests.gpu_milli, requests.cpu_milli, requests.memory_bytes] {
        hash.update(number.to_be_bytes());
    }
}

fn add_use(hash: &mut Sha256, totals: &UseTotals) {
    let UseTotals {
        measured_gpu_ms,
        active_gpu_ms,
        idle_gpu_ms,
        peak_memory_bytes,
        is_simulated,
        waited_gpu_ms,
    } = *totals;
    for number in [measured_gpu_ms, active_gpu_ms, idle_gpu_ms, peak_memory_bytes, is_simulated.into()] {
        hash.update(number.to_be_bytes());
    }
    if waited_gpu_ms.is_set() {
        hash.update(waited_gpu_ms.to_be_bytes());
    }
}

fn add_text(hash: &mut Sha256, text: &str) {
    hash.update((text.len() as u64).to_be_bytes());
    hash.update(text.as_bytes());
}

fn phase_number(phase: RunPhase) -> u64 {
    phase as u64
}
