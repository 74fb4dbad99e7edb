//! `spot`: the bill of a 48-hour job with a deadline on AWS's spot traces of 2023, beside Uniform Progress and the offline optimum.

use anyhow::Context as _;
use muster_sim::spot::{Outcome, Peer, TICK_MS, Task, Trace, lower_bound, replay_peer, replay_planner};

use super::context::Context;
use super::progress;
use super::report::{Bound, Role, Sample, Summary, Target};

const FILE: &str = "v100_9zones_2023_avail_price.csv";
const HOUR_MS: u64 = 3_600_000;
const DEADLINES_H: [u64; 2] = [52, 72];
const RESTARTS_MIN: [u64; 2] = [3, 12];
/// The sets of zones, each named by the start of its zones' names.
const ZONES: [&str; 5] = ["us-east-1f", "us-west-2b", "us-east-1", "us-east", "us"];
const ALL: &str = "mean of all cases";
const GREEDY: &str = "the same, greedy as peer";
const EXCESS: &str = "above the optimum";
const MISSED: &str = "missed deadlines";

/// The bills of one case, summed over its starts.
#[derive(Clone, Copy, Default)]
struct Bills {
    muster: f64,
    uniform: f64,
    greedy: f64,
    optimum: f64,
    missed: u32,
}

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let (trace, starts) = (trace(context)?, context.amount(100, 1));
    let cases = DEADLINES_H.into_iter().flat_map(|deadline| RESTARTS_MIN.map(|restart| (deadline, restart)));
    let cases: Vec<_> =
        cases.flat_map(|(deadline, restart)| ZONES.map(|zones| (deadline, restart, zones))).collect();
    let (bar, mut samples, mut all) = (progress::bar("spot", cases.len() as u64), Vec::new(), Vec::new());
    for (deadline_h, restart_min, prefix) in cases {
        let zones: Vec<usize> =
            (0..trace.zones.len()).filter(|zone| trace.zones[*zone].starts_with(prefix)).collect();
        let (deadline_ms, restart_ms) = (deadline_h * HOUR_MS, restart_min * 60_000);
        let task = Task {
            trace: &trace,
            zones: &zones,
            first_tick: 0,
            work_ms: 48 * HOUR_MS,
            deadline_ms,
            restart_ms,
        };
        let (bills, case) = (bills(task, starts), format!("{deadline_h} h, {restart_min} min, {prefix}"));
        for (role, usd) in
            [(Role::Muster, bills.muster), (Role::Peer, bills.uniform), (Role::Limit, bills.optimum)]
        {
            samples.push(Sample::new(role, &case, "bill", "USD", usd / starts as f64));
        }
        all.push(bills);
        bar.inc(1);
    }
    bar.finish_and_clear();
    samples.extend(means(&all));
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let limits = [(EXCESS, 6.0), (MISSED, 0.0)];
    limits
        .into_iter()
        .filter_map(|(metric, most)| summary.worst_target(ALL, metric, Bound::AtMost(most)))
        .collect()
}

fn trace(context: &Context) -> anyhow::Result<Trace> {
    let Some(path) = context.data.as_ref().map(|folder| folder.join(FILE)) else {
        eprintln!("spot: the trace is invented; --data DIR replays {FILE}");
        let mut trace = Trace::invented(1, 4, 20_000);
        trace.zones = ["us-east-1a", "us-east-1f", "us-east-2a", "us-west-2b"].map(str::to_owned).into();
        return Ok(trace);
    };
    let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    Trace::parse(&text).with_context(|| path.display().to_string())
}

/// Replays a task from evenly spaced starts, which are the same in all cases.
fn bills(task: Task<'_>, starts: usize) -> Bills {
    let longest = (DEADLINES_H[1] * HOUR_MS).div_ceil(TICK_MS) as usize;
    let mut bills = Bills::default();
    for start in 0..starts {
        let task = Task { first_tick: start * task.trace.ticks().saturating_sub(longest) / starts, ..task };
        let Outcome { usd, is_late } = replay_planner(task);
        (bills.muster, bills.missed) = (bills.muster + usd, bills.missed + u32::from(is_late));
        bills.uniform += replay_peer(Peer::UniformProgress, task).usd;
        bills.greedy += replay_peer(Peer::Greedy, task).usd;
        bills.optimum += lower_bound(task);
    }
    bills
}

fn means(all: &[Bills]) -> [Sample; 5] {
    let excess = |of: fn(&Bills) -> f64| {
        all.iter().map(|bills| 100.0 * (of(bills) / bills.optimum - 1.0)).sum::<f64>() / all.len() as f64
    };
    let (muster, missed) = (excess(|bills| bills.muster), all.iter().map(|bills| bills.missed).sum::<u32>());
    [
        Sample::new(Role::Muster, ALL, EXCESS, "%", muster),
        Sample::new(Role::Peer, ALL, EXCESS, "%", excess(|bills| bills.uniform)),
        Sample::new(Role::Muster, GREEDY, EXCESS, "%", muster),
        Sample::new(Role::Peer, GREEDY, EXCESS, "%", excess(|bills| bills.greedy)),
        Sample::new(Role::Muster, ALL, MISSED, "jobs", f64::from(missed)),
    ]
}
