//! Turns booked and accruing sums into the rows and totals of the cost report.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_api::cost::{self, CostReport};
use muster_model::{CostKind, FleetUse, MicroUsd, Run, UseTotals};

use super::spending::Sums;

/// One row of the answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CostRow {
    /// The value that the row is grouped by.
    pub name: Arc<str>,
    pub sums: Sums,
    /// Micro-dollars by period, if the query asks for them.
    pub periods: BTreeMap<String, i128>,
}

/// Returns a report without its period, grouping and ledger.
pub fn report(booked: Vec<CostRow>, open: Vec<CostRow>) -> CostReport {
    let rows = merged(booked, open);
    let mut all = Sums::default();
    rows.values().for_each(|row| all.plus(&row.all()));
    CostReport {
        currency: "USD".to_owned(),
        rows: rows.iter().map(|(name, row)| row.shown(name)).collect(),
        total: money(all.total()),
        idle: money(all.idle),
        simulated: all.simulated > 0,
        ..CostReport::default()
    }
}

/// A cost row with booked and still accruing amounts.
#[derive(Default)]
struct Row {
    booked: Sums,
    open: Sums,
    periods: BTreeMap<String, i128>,
}

impl Row {
    fn all(&self) -> Sums {
        let mut all = self.booked;
        all.plus(&self.open);
        all
    }

    fn shown(&self, name: &str) -> cost::CostRow {
        let all = self.all();
        let lines = CostKind::ALL
            .into_iter()
            .filter(|kind| all.line(*kind) != 0)
            .map(|kind| (kind.word().to_owned(), money(all.line(kind))))
            .collect();
        cost::CostRow {
            name: name.to_owned(),
            runs: self.booked.runs,
            open: self.open.runs,
            gpu_hours: thousandths(all.gpu_ms / 3600),
            lost_gpu_hours: thousandths(all.lost_gpu_ms / 3600),
            waited_gpu_hours: thousandths(all.waited_gpu_ms / 3600),
            useful_share: (all.gpu_ms.saturating_sub(all.lost_gpu_ms) * 1000)
                .checked_div(all.gpu_ms)
                .map(thousandths),
            lines,
            booked: money(self.booked.total()),
            open_total: money(self.open.total()),
            total: money(all.total()),
            measured_gpu_hours: thousandths(all.measured_gpu_ms / 3600),
            idle_gpu_hours: thousandths(all.idle_gpu_ms / 3600),
            idle: money(all.idle),
            periods: self.periods.iter().map(|(period, amount)| (period.clone(), money(*amount))).collect(),
        }
    }
}

/// Joins the booked and the open rows by name.
fn merged(booked: Vec<CostRow>, open: Vec<CostRow>) -> BTreeMap<Arc<str>, Row> {
    let row =
        |row: CostRow| (row.name, Row { booked: row.sums, open: Sums::default(), periods: row.periods });
    let mut rows: BTreeMap<Arc<str>, Row> = booked.into_iter().map(row).collect();
    for CostRow { name, sums, periods } in open {
        let row = rows.entry(name).or_default();
        row.open = sums;
        for (period, amount) in periods {
            *row.periods.entry(period).or_default() += amount;
        }
    }
    rows
}

/// Returns the totals that a live run's member has last reported.
pub fn totals_so_far(fleet: &FleetUse, run: &Run) -> Option<UseTotals> {
    // The epoch of a pool's overhead is the number of an intent.
    if run.is_pool_overhead() {
        return None;
    }
    let reported = &fleet.0.get(&run.cluster)?.attempts;
    let found = reported.binary_search_by_key(&run.epoch, |one| one.epoch).ok()?;
    Some(reported[found].totals)
}

/// Micro-dollars as an exact decimal text.
fn money(micro: i128) -> String {
    match i64::try_from(micro) {
        Ok(amount) => MicroUsd(amount).to_string(),
        Err(_) => format!(
            "{}{}.{:06}",
            if micro < 0 { "-" } else { "" },
            micro.abs() / 1_000_000,
            micro.abs() % 1_000_000
        ),
    }
}

fn thousandths(amount: u128) -> String {
    format!("{}.{:03}", amount / 1000, amount % 1000)
}
