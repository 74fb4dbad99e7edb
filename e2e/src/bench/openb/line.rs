//! The output line for one seed.

use serde::Serialize;

use super::replay::Allocation;

/// One line of JSON. Allocations are percent of all GPUs.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct SeedResult {
    pub seed: u64,
    /// The engine's allocation when GPU demand reaches 95 % of capacity.
    pub allocation_at_95: f64,
    /// Allocation at 100 % demand.
    pub allocation_at_100: f64,
    /// Final allocation, at 130 % demand.
    pub allocation_at_130: f64,
    /// Pods that were placed or turned away.
    pub decisions: u64,
    /// Decisions per second on one core.
    pub decisions_per_s: u64,
    /// The same trace under our own implementation of FGD; published: 94.91, 95.23 and 95.39 on average.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fgd: Option<Beside>,
}

/// Allocations of the policy used for comparison.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Beside {
    /// Allocation at 95 % demand.
    pub allocation_at_95: f64,
    /// Allocation at 100 % demand.
    pub allocation_at_100: f64,
    /// Allocation at 130 % demand.
    pub allocation_at_130: f64,
}

/// How many decisions, and how fast.
#[derive(Clone, Copy, Debug)]
pub struct Figures {
    /// Number of pods placed or rejected.
    pub decisions: usize,
    /// Pods per second.
    pub per_second: f64,
}

impl SeedResult {
    pub fn new(seed: u64, found: Allocation, figures: Figures, fgd: Option<Allocation>) -> SeedResult {
        let fgd = fgd.map(|fgd| Beside {
            allocation_at_95: hundredths(fgd.at_95),
            allocation_at_100: hundredths(fgd.at_100),
            allocation_at_130: hundredths(fgd.at_130),
        });
        SeedResult {
            seed,
            allocation_at_95: hundredths(found.at_95),
            allocation_at_100: hundredths(found.at_100),
            allocation_at_130: hundredths(found.at_130),
            decisions: figures.decisions as u64,
            decisions_per_s: figures.per_second as u64,
            fgd,
        }
    }
}

fn hundredths(percent: f64) -> f64 {
    (percent * 100.0).round() / 100.0
}
