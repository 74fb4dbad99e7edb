//! Shrinks a failing run's fault plan: removes halves, then single faults, and keeps each plan that still breaks the
//! same promise. The search is bounded in tries and time, and always returns a failing schedule.

use std::time::{Duration, Instant};

use crate::plan::{Fault, SAFETY_MS};
use crate::run::{RunReport, RunSpec, run};

/// Tries at most; each costs a run.
pub const MOST_TRIES: usize = 250;
/// Time limit for the search.
pub const LONGEST: Duration = Duration::from_secs(60);
/// With fewer faults a promise may break a little later than with all of them.
const LATER_MS: u64 = 60_000;

/// The progress of the search.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// Number of schedules tried.
    pub tries: usize,
    /// Number of faults in the shortest failing schedule.
    pub faults: usize,
}

/// Returns the remaining faults and the report of their run. Calls `tell` after each try.
pub fn shrink(
    failed: &RunSpec,
    report: &RunReport,
    mut tell: impl FnMut(Progress),
) -> (Vec<Fault>, RunReport) {
    let begun = Instant::now();
    let broken_at = report.counts.virtual_ms;
    let mut faults = failed.plan.clone().unwrap_or_else(|| failed.scenario.plan(failed.seed));
    faults.retain(|fault| fault.at <= broken_at);
    // A failure in the safety phase can be reproduced without the liveness phase.
    let until = (broken_at < SAFETY_MS).then_some(broken_at + LATER_MS);
    let mut best = report.clone();
    let mut part = faults.len().div_ceil(2).max(1);
    let mut tries = 0;
    loop {
        let mut from = 0;
        while from < faults.len() {
            if tries >= MOST_TRIES || begun.elapsed() >= LONGEST {
                return (faults, best);
            }
            tries += 1;
            let mut fewer = faults.clone();
            fewer.drain(from..(from + part).min(faults.len()));
            let tried = run(&RunSpec { plan: Some(fewer.clone()), until, ..failed.clone() });
            if breaks_the_same(&tried, report) {
                (faults, best) = (fewer, tried);
            } else {
                from += part;
            }
            tell(Progress { tries, faults: faults.len() });
        }
        if part == 1 {
            return (faults, best);
        }
        part = part.div_ceil(2);
    }
}

fn breaks_the_same(tried: &RunReport, report: &RunReport) -> bool {
    let promise = |report: &RunReport| report.violation.as_ref().map(|violation| violation.promise.clone());
    promise(tried) == promise(report)
}
