//! Divides the cost of a run among periods.
//!
//! A period gets the difference between the amounts that had accrued at its end and at its start. Consecutive periods
//! therefore add up to the total exactly, whatever the rounding.

use std::ops::Range;

use muster_core::OpenCost;
use muster_model::{Accrual, Booking, CostKind, CostLine, MicroUsd, Run, TimeMs, mutant};

/// The cost of one run over time.
#[derive(Clone, Debug)]
pub struct Spending<'a> {
    pub run: &'a Run,
    whole: Sums,
    accrual: Option<&'a Accrual>,
    /// The time in which compute is paid.
    paid: Range<TimeMs>,
    /// The moment of the one-off costs.
    one_off_at: TimeMs,
    /// The moment at which the run counts as an attempt.
    counted_at: TimeMs,
}

impl<'a> Spending<'a> {
    /// Returns the spending of a run that is over.
    pub fn booked(booking: &'a Booking) -> Spending<'a> {
        let end = booking.run.end.unwrap_or(booking.time).min(booking.time);
        Spending::new(&booking.run, booking.gpu_ms, booking.accrual.as_ref(), end)
    }

    /// Returns the spending of a live run up to `now`. The run counts as an attempt in any period that ends at `until`.
    pub fn open(cost: &'a OpenCost<'_>, now: TimeMs, until: TimeMs) -> Spending<'a> {
        let counted_at = now.min(TimeMs(until.0.saturating_sub(1)));
        Spending { counted_at, ..Spending::new(&cost.run, cost.gpu_ms, cost.accrual.as_ref(), now) }
    }

    fn new(run: &'a Run, gpu_ms: u64, accrual: Option<&'a Accrual>, end: TimeMs) -> Spending<'a> {
        let from = accrual.map_or_else(|| estimated_start(run, gpu_ms, end), |accrual| accrual.from);
        // No report shows a prefetch before its end, so an earlier time would change a period that is over.
        let one_off_at = if run.is_prefetch() { end } else { run.start.min(end) };
        Spending {
            run,
            whole: Sums::of(run, gpu_ms),
            accrual,
            paid: from.min(end)..end,
            one_off_at,
            counted_at: end,
        }
    }

    /// Returns the shortest period that holds the whole cost.
    pub fn span(&self) -> Range<TimeMs> {
        self.paid.start.min(self.one_off_at)..TimeMs(self.paid.end.0.saturating_add(1))
    }

    /// Returns the parts of the cost within a period, each with its start. `next_border` gives the end of a part.
    pub fn parts(
        &self,
        period: &Range<TimeMs>,
        next_border: impl Fn(TimeMs) -> TimeMs,
    ) -> impl Iterator<Item = (TimeMs, Sums)> {
        let span = self.span();
        let end = period.end.min(span.end);
        let mut start = period.start.max(span.start);
        let mut earlier = self.before(start);
        std::iter::from_fn(move || {
            if start >= end {
                return None;
            }
            let border = next_border(start).min(end);
            let accrued = self.before(border);
            let mut part = accrued;
            part.minus(&earlier);
            part.parts = 1;
            part.runs = if (start..border).contains(&self.counted_at) { self.whole.runs } else { 0 };
            part.simulated = self.whole.simulated;
            earlier = accrued;
            Some((std::mem::replace(&mut start, border), part))
        })
    }

    /// Returns the amounts that accrued before a time.
    fn before(&self, time: TimeMs) -> Sums {
        let whole = &self.whole;
        if time > self.paid.end {
            return *whole;
        }
        let mut sums = Sums::default();
        if time > self.one_off_at {
            sums.lines = whole.lines;
            sums.lines[CostKind::Compute as usize] = 0;
        }
        if time <= self.paid.start || mutant!(runs_count_whole_at_their_end) {
            return sums;
        }
        let elapsed = time.since(self.paid.start).0;
        let length = self.paid.end.since(self.paid.start).0;
        let by_time = |amount: u128| amount * u128::from(elapsed) / u128::from(length);
        sums.gpu_ms = by_time(whole.gpu_ms);
        sums.measured_gpu_ms = by_time(whole.measured_gpu_ms);
        sums.idle_gpu_ms = by_time(whole.idle_gpu_ms);
        sums.waited_gpu_ms = by_time(whole.waited_gpu_ms);
        // The lost work is the last that was done.
        sums.lost_gpu_ms = (sums.gpu_ms + whole.lost_gpu_ms).saturating_sub(whole.gpu_ms);
        let (part, all) = self.metered(time).unwrap_or((elapsed.into(), length.into()));
        sums.lines[CostKind::Compute as usize] = whole.line(CostKind::Compute) * part / all;
        sums.idle = whole.idle * part / all;
        sums
    }

    /// Returns the meter's readings at a time and at the end. A pool's overhead is only a part of what its meter reads.
    fn metered(&self, time: TimeMs) -> Option<(i128, i128)> {
        if mutant!(periods_ignore_prices) {
            return None;
        }
        let Accrual { from, meter } = self.accrual?;
        let all = meter.cost(*from, self.paid.end);
        (all > MicroUsd(0)).then(|| (meter.cost(*from, time).0.into(), all.0.into()))
    }
}

/// Returns the start of a run whose booking does not record it: the GPU time tells for how long it ran.
fn estimated_start(run: &Run, gpu_ms: u64, end: TimeMs) -> TimeMs {
    if run.is_prefetch() {
        return end;
    }
    let gpu_milli = run.submission.as_ref().map_or(0, |submission| submission.requests.gpu_milli);
    match gpu_ms.saturating_mul(1000).checked_div(gpu_milli) {
        Some(ran_ms) => TimeMs(end.0.saturating_sub(ran_ms)),
        None => run.start,
    }
}

/// Totals of bookings, in integers wide enough never to overflow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sums {
    /// Number of parts of attempts and pool members. A row exists while it has any.
    pub parts: u64,
    /// Number of attempts, each in the period of its end.
    pub runs: u64,
    /// Micro-dollars by [`CostKind`].
    pub lines: [i128; 5],
    /// GPU-milliseconds that were paid for.
    pub gpu_ms: u128,
    /// GPU-milliseconds of work that was lost.
    pub lost_gpu_ms: u128,
    /// GPU-milliseconds that were held while files moved.
    pub waited_gpu_ms: u128,
    /// GPU-milliseconds that have samples.
    pub measured_gpu_ms: u128,
    /// GPU-milliseconds that were idle.
    pub idle_gpu_ms: u128,
    /// Micro-dollars of the compute line that were spent on idle GPUs.
    pub idle: i128,
    /// Number of parts whose samples were simulated.
    pub simulated: u64,
}

impl Sums {
    /// Returns the totals of one run.
    fn of(run: &Run, gpu_ms: u64) -> Sums {
        let used = run.gpu_use.as_deref().copied().unwrap_or_default();
        let mut sums = Sums {
            parts: 1,
            runs: u64::from(!run.is_pool_overhead()),
            gpu_ms: gpu_ms.into(),
            lost_gpu_ms: run.lost_gpu_ms.into(),
            waited_gpu_ms: (*used.waited_gpu_ms).into(),
            // The agent's clock and the hub's differ a little, and a part must not exceed the whole.
            measured_gpu_ms: used.measured_gpu_ms.min(gpu_ms).into(),
            idle_gpu_ms: used.idle_gpu_ms.min(gpu_ms).into(),
            idle: run.idle_cost(gpu_ms).0.into(),
            simulated: u64::from(used.is_simulated),
            ..Sums::default()
        };
        sums.add_lines(&run.cost);
        sums
    }

    /// Adds the lines of a bill.
    pub fn add_lines(&mut self, lines: &[CostLine]) {
        for line in lines {
            self.lines[line.kind as usize] += i128::from(line.amount.0);
        }
    }

    /// All lines together, in micro-dollars.
    pub fn total(&self) -> i128 {
        self.lines.iter().sum()
    }

    /// Returns the total for one cost kind, in micro-dollars.
    pub fn line(&self, kind: CostKind) -> i128 {
        self.lines[kind as usize]
    }

    /// Adds `other` to these totals.
    pub fn plus(&mut self, other: &Sums) {
        self.parts += other.parts;
        self.runs += other.runs;
        self.lines.iter_mut().zip(other.lines).for_each(|(line, more)| *line += more);
        self.gpu_ms += other.gpu_ms;
        self.lost_gpu_ms += other.lost_gpu_ms;
        self.waited_gpu_ms += other.waited_gpu_ms;
        self.measured_gpu_ms += other.measured_gpu_ms;
        self.idle_gpu_ms += other.idle_gpu_ms;
        self.idle += other.idle;
        self.simulated += other.simulated;
    }

    /// Subtracts `other` from these totals.
    pub fn minus(&mut self, other: &Sums) {
        self.parts = self.parts.saturating_sub(other.parts);
        self.runs = self.runs.saturating_sub(other.runs);
        self.lines.iter_mut().zip(other.lines).for_each(|(line, less)| *line -= less);
        self.gpu_ms = self.gpu_ms.saturating_sub(other.gpu_ms);
        self.lost_gpu_ms = self.lost_gpu_ms.saturating_sub(other.lost_gpu_ms);
        self.waited_gpu_ms = self.waited_gpu_ms.saturating_sub(other.waited_gpu_ms);
        self.measured_gpu_ms = self.measured_gpu_ms.saturating_sub(other.measured_gpu_ms);
        self.idle_gpu_ms = self.idle_gpu_ms.saturating_sub(other.idle_gpu_ms);
        self.idle -= other.idle;
        self.simulated = self.simulated.saturating_sub(other.simulated);
    }
}
