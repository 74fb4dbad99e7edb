//! `spot`: the bill of a 48-hour job with a deadline on AWS's spot traces, beside Uniform Progress and the offline optimum.
//!
//! The planner's constants were chosen on the trace of 2023. Those of October 2022 check them, and must not be used for tuning.
//!
//! The trace of 2023 has V100 machines in nine zones over 45 days, at $3.06 an hour on demand. The job starts
//! at 100 times in each of 20 cases: a deadline of 52 or 72 hours, a restart of 3 or 12 minutes, and five
//! sets of zones. The optimum is a lower bound for a schedule that knows the future.

use std::path::Path;

use anyhow::Context as _;
use muster_sim::spot::{Outcome, Peer, TICK_MS, Task, Trace, lower_bound, replay_peer, replay_planner};
use serde_json::Value;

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
const FOLDER_2022: &str = "availability/1-node/aws-10-26-2022";
const MACHINES_2022: [&str; 4] = ["v100_1", "v100_8", "k80_1", "k80_8"];
const ZONES_2022: [&str; 3] = ["us-west-2a", "us-west-2b", "us-west-2"];
/// Those traces have no prices. This is 30 % of the price on demand, with which both zones start in 2023.
const PRICE_2022: f64 = 0.918;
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
    let starts = context.amount(100, 1);
    let (mut samples, all) = replay(&trace(context)?, &ZONES, starts);
    samples.extend(means(ALL, &all));
    let Some(folder) =
        context.data.as_ref().map(|data| data.join(FOLDER_2022)).filter(|folder| folder.is_dir())
    else {
        eprintln!("spot: the traces of 2022 are skipped; they belong in {FOLDER_2022} below --data");
        return Ok(samples);
    };
    let mut all = Vec::new();
    for machine in MACHINES_2022 {
        let (_, bills) = replay(&trace_of_2022(&folder, machine)?, &ZONES_2022, starts);
        samples.extend(means(&format!("2022, {machine}"), &bills));
        all.extend(bills);
    }
    samples.extend(means("2022, all machines", &all));
    Ok(samples)
}

fn trace_of_2022(folder: &Path, machine: &str) -> anyhow::Result<Trace> {
    let mut zones = Vec::new();
    let mut step_seconds = 0;
    for zone in &ZONES_2022[..2] {
        let path = folder.join(format!("{zone}_{machine}.json"));
        let name = || path.display().to_string();
        let file: Value =
            serde_json::from_slice(&std::fs::read(&path).with_context(name)?).with_context(name)?;
        let machines: Vec<u32> = serde_json::from_value(file["data"].clone()).with_context(name)?;
        step_seconds = file["metadata"]["gap_seconds"].as_u64().unwrap_or_default();
        anyhow::ensure!(
            step_seconds > 0 && !machines.is_empty(),
            "{}: data or metadata.gap_seconds is missing",
            name()
        );
        zones.push(((*zone).to_owned(), machines));
    }
    Ok(Trace::of_availability(&zones, step_seconds * 1000, PRICE_2022))
}

/// Replays each deadline and restart time in each set of zones.
fn replay(trace: &Trace, sets: &[&str], starts: usize) -> (Vec<Sample>, Vec<Bills>) {
    let cases = DEADLINES_H.into_iter().flat_map(|deadline| RESTARTS_MIN.map(|restart| (deadline, restart)));
    let cases: Vec<_> = cases
        .flat_map(|(deadline, restart)| sets.iter().map(move |zones| (deadline, restart, *zones)))
        .collect();
    let (bar, mut samples, mut all) = (progress::bar("spot", cases.len() as u64), Vec::new(), Vec::new());
    for (deadline_h, restart_min, prefix) in cases {
        let zones: Vec<usize> =
            (0..trace.zones.len()).filter(|zone| trace.zones[*zone].starts_with(prefix)).collect();
        let (deadline_ms, restart_ms) = (deadline_h * HOUR_MS, restart_min * 60_000);
        let task =
            Task { trace, zones: &zones, first_tick: 0, work_ms: 48 * HOUR_MS, deadline_ms, restart_ms };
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
    (samples, all)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let limits = [(EXCESS, 6.0), (MISSED, 0.0)];
    limits
        .into_iter()
        .filter_map(|(metric, most)| summary.worst_target(ALL, metric, Bound::AtMost(most)))
        .collect()
}

pub(super) fn trace(context: &Context) -> anyhow::Result<Trace> {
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

fn means(case: &str, all: &[Bills]) -> [Sample; 5] {
    let greedy = format!("{case}, greedy as peer");
    let excess = |of: fn(&Bills) -> f64| {
        all.iter().map(|bills| 100.0 * (of(bills) / bills.optimum - 1.0)).sum::<f64>() / all.len() as f64
    };
    let (muster, missed) = (excess(|bills| bills.muster), all.iter().map(|bills| bills.missed).sum::<u32>());
    [
        Sample::new(Role::Muster, case, EXCESS, "%", muster),
        Sample::new(Role::Peer, case, EXCESS, "%", excess(|bills| bills.uniform)),
        Sample::new(Role::Muster, &greedy, EXCESS, "%", muster),
        Sample::new(Role::Peer, &greedy, EXCESS, "%", excess(|bills| bills.greedy)),
        Sample::new(Role::Muster, case, MISSED, "jobs", f64::from(missed)),
    ]
}
