//! A namespace's spending limit per calendar month, in UTC.

use crate::{Added, DurationMs, MicroUsd, TimeMs};

/// The settings of a `Budget`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BudgetSpec {
    /// The spending at which no further job starts.
    pub monthly_limit: MicroUsd,
    /// The percentage of the limit at which the hub warns.
    pub warn_at_percent: u32,
    /// The balance with which a new budget starts. Only the command that creates it has one.
    pub opening: Added<OpeningBalance>,
}

/// A namespace's spending of one month so far. The ledger is not part of the state, so the proposer sums it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct OpeningBalance {
    /// The time of the sum.
    pub at: TimeMs,
    /// The spending from the start of that month.
    pub spent: MicroUsd,
}

/// A budget and its account. Spending grows evenly between two changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Budget {
    /// The limit and the threshold.
    pub spec: BudgetSpec,
    /// The start of the month, or the later creation of a budget that had no opening balance.
    pub counted_since: TimeMs,
    /// The time up to which `spent` is counted.
    pub at: TimeMs,
    /// The spending of this month.
    pub spent: MicroUsd,
    /// The price of the running attempts.
    pub hourly: MicroUsd,
}

impl BudgetSpec {
    /// Creates settings without an opening balance.
    pub const fn new(monthly_limit: MicroUsd, warn_at_percent: u32) -> BudgetSpec {
        let opening = Added(OpeningBalance { at: TimeMs(0), spent: MicroUsd(0) });
        BudgetSpec { monthly_limit, warn_at_percent, opening }
    }
}

impl Budget {
    /// Opens a budget with nothing spent.
    pub fn new(spec: BudgetSpec, now: TimeMs) -> Budget {
        Budget { spec, counted_since: now, at: now, ..Budget::default() }
    }

    /// Opens a budget at its opening balance, in a namespace whose attempts cost `hourly`.
    pub fn open(mut spec: BudgetSpec, hourly: MicroUsd, now: TimeMs) -> Budget {
        // A stored balance would make the next update look like a change of the settings.
        let opening = std::mem::take(&mut spec.opening);
        if !opening.is_set() || crate::mutant!(new_budgets_start_empty) {
            return Budget { hourly, ..Budget::new(spec, now) };
        }
        // The proposer's clock may be ahead of the leader's.
        let at = opening.at.min(now);
        Budget { spec, counted_since: at.month_start(), at, spent: opening.spent, hourly }.advanced(now)
    }

    /// Returns the account at a later time, which may be in another month.
    #[must_use]
    pub fn advanced(mut self, now: TimeMs) -> Budget {
        if now >= self.resets_at() {
            self = Budget { hourly: self.hourly, ..Budget::new(self.spec, now.month_start()) };
        }
        Budget {
            spent: self.spent + self.hourly.for_duration(now.since(self.at)),
            at: now.max(self.at),
            ..self
        }
    }

    /// Whether the limit is reached.
    pub fn is_exhausted(&self) -> bool {
        self.spent >= self.spec.monthly_limit
    }

    /// Whether the warning threshold is reached.
    pub fn is_low(&self) -> bool {
        self.spent >= self.threshold()
    }

    /// Returns the start of the next month.
    pub fn resets_at(&self) -> TimeMs {
        self.at.month_start().plus(DurationMs(32 * 24 * DurationMs::HOUR.0)).month_start()
    }

    /// Returns when the threshold, the limit or the next month is reached if no job starts or ends.
    pub fn next_change(&self) -> TimeMs {
        let marks = [self.threshold(), self.spec.monthly_limit].into_iter();
        marks.filter_map(|mark| self.reaches(mark, self.hourly)).fold(self.resets_at(), TimeMs::min)
    }

    /// Forecasts when the limit is reached, at the current or the month's average rate, whichever is higher.
    pub fn runs_out_at(&self) -> Option<TimeMs> {
        let counted = self.at.since(self.counted_since).max(DurationMs::HOUR);
        let average = self.spent.scaled(DurationMs::HOUR.0.into(), counted.0.into());
        self.reaches(self.spec.monthly_limit, average.max(self.hourly)).filter(|at| *at < self.resets_at())
    }

    /// Describes the account in one sentence.
    pub fn summary(&self) -> String {
        let (spent, limit, reset) = (self.spent.in_cents(), self.spec.monthly_limit, self.resets_at());
        let outlook = match self.runs_out_at() {
            _ if self.is_exhausted() => format!("new jobs wait until {reset}"),
            Some(at) => format!("at this rate it runs out at {at}"),
            None => format!("at this rate it lasts until its reset at {reset}"),
        };
        format!("${spent} of ${limit} are spent; {outlook}")
    }

    fn threshold(&self) -> MicroUsd {
        self.spec.monthly_limit.scaled(self.spec.warn_at_percent.into(), 100)
    }

    fn reaches(&self, mark: MicroUsd, hourly: MicroUsd) -> Option<TimeMs> {
        let positive = |amount: i64| u128::try_from(amount).ok().filter(|amount| *amount > 0);
        let left = positive(mark.0.saturating_sub(self.spent.0))? * u128::from(DurationMs::HOUR.0);
        Some(self.at.plus(DurationMs(left.div_ceil(positive(hourly.0)?).try_into().ok()?)))
    }
}
