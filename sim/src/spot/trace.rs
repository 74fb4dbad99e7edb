//! The availability and price of one spot machine per zone over time.

use crate::splitmix::SplitMix64;

/// The time between two rows of a trace.
pub const TICK_MS: u64 = 195_000;

pub struct Trace {
    pub zones: Vec<String>,
    /// The price in USD per hour by tick and zone; `None` while no machine is available.
    ticks: Vec<Vec<Option<f64>>>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "line {line}: expected `tick`, then ZONE_avail (0 or 1) for each zone, then ZONE_usd_h for each zone"
)]
pub struct TraceError {
    line: usize,
}

impl Trace {
    /// Reads a trace from CSV.
    ///
    /// # Errors
    /// A line does not match the header, or there is none below it.
    pub fn parse(text: &str) -> Result<Trace, TraceError> {
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let columns = lines.next().unwrap_or_default().split(',');
        let zones: Vec<String> =
            columns.filter_map(|name| Some(name.strip_suffix("_avail")?.to_owned())).collect();
        let row = |line: &str| {
            let cells: Vec<f64> =
                line.split(',').skip(1).map(|cell| cell.parse().ok()).collect::<Option<_>>()?;
            let (available, prices) =
                cells.split_at_checked(zones.len()).filter(|(a, b)| a.len() == b.len())?;
            Some(
                available
                    .iter()
                    .zip(prices)
                    .map(|(is_there, price)| (*is_there > 0.0).then_some(*price))
                    .collect(),
            )
        };
        let rows = (2..).zip(lines).map(|(line, text)| row(text).ok_or(TraceError { line }));
        let ticks: Vec<_> = rows.collect::<Result<_, _>>()?;
        if zones.is_empty() || ticks.is_empty() {
            Err(TraceError { line: 1 })
        } else {
            Ok(Trace { zones, ticks })
        }
    }

    /// Builds a trace from the number of available machines in each zone, sampled every `step_ms`. All have the same price.
    pub fn of_availability(zones: &[(String, Vec<u32>)], step_ms: u64, price: f64) -> Trace {
        let samples = zones.iter().map(|(_, machines)| machines.len()).min().unwrap_or_default();
        let row = |at_ms: u64| {
            let sample = (at_ms / step_ms) as usize;
            zones.iter().map(|(_, machines)| (machines[sample] > 0).then_some(price)).collect()
        };
        let ticks = (0..samples as u64 * step_ms).step_by(TICK_MS as usize).map(row).collect();
        Trace { zones: zones.iter().map(|(name, _)| name.clone()).collect(), ticks }
    }

    /// Invents a trace whose zones come and go at random, some within minutes and some within days.
    pub fn invented(seed: u64, zones: usize, ticks: usize) -> Trace {
        let mut random = SplitMix64(seed);
        let kinds: Vec<(u64, f64)> = (0..zones)
            .map(|_| (2 << (random.bits() % 8), 0.9 + (random.bits() % 100) as f64 / 100.0))
            .collect();
        let mut row = vec![None; zones];
        let ticks = (0..ticks).map(|_| {
            for (cell, (mean_ticks, price)) in row.iter_mut().zip(&kinds) {
                if random.bits().is_multiple_of(*mean_ticks) {
                    *cell = cell.xor(Some(*price));
                }
            }
            row.clone()
        });
        Trace { ticks: ticks.collect(), zones: (0..zones).map(|zone| format!("zone-{zone}")).collect() }
    }

    pub fn ticks(&self) -> usize {
        self.ticks.len()
    }

    pub(super) fn price(&self, tick: usize, zone: usize) -> Option<f64> {
        self.ticks[tick % self.ticks.len()][zone]
    }
}
