//! `idle`: idle reclaim: its delay, healthy jobs that it spares, a replay of duty cycles, and the leader's CPU at 16,000 GPUs.
//!
//! The first three run the real tracker and state machine on virtual time, with the default thresholds.
//!
//! The healthy jobs load for up to 40 minutes, write checkpoints for up to 25, and lose their exporter for up
//! to 90.

mod duty_cycles;
mod leader_cpu;

use anyhow::ensure;
use muster_leader::IdleDecision;
use muster_model::{DurationMs, IdleAction, IdleRule};
use muster_sim::fleet::idle::{SampledFleet, healthy_trial, number_of};
use muster_sim::splitmix::SplitMix64;

use super::context::Context;
use super::report::{Bound, Role, Sample, Summary, Target};

const DELAY: &str = "jobs that become idle";
const LATEST: &str = "latest reclaim after the window";
const EARLIEST: &str = "earliest reclaim after the window";
const HEALTHY: &str = "healthy jobs";
const STOPPED: &str = "stopped";

/// Measures all cases. Those on virtual time give the same result in every run.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = delay(context.amount(1_000, 8))?;
    samples.extend(healthy(context)?);
    if let Some(folder) = &context.data {
        samples.extend(duty_cycles::replay(folder)?);
    }
    for _ in 0..context.runs {
        samples.extend(leader_cpu::measure(context));
    }
    Ok(samples)
}

/// Returns the targets.
pub fn targets(summary: &Summary) -> Vec<Target> {
    let targets = [
        summary.worst_target(DELAY, LATEST, Bound::AtMost(60.0)),
        summary.worst_target(DELAY, EARLIEST, Bound::AtLeast(0.0)),
        summary.worst_target(HEALTHY, STOPPED, Bound::AtMost(0.0)),
        summary.median_target(leader_cpu::CASE, leader_cpu::ADDED, Bound::AtMost(2.0)),
    ];
    targets.into_iter().flatten().collect()
}

/// Each job stops computing at a random time within ten minutes after its start-up grace.
fn delay(jobs: u32) -> anyhow::Result<Vec<Sample>> {
    let rule = IdleRule::default();
    let mut world = SampledFleet::with_policy(jobs, IdleAction::Suspend);
    world.start(0..jobs as usize);
    let graced = world.fleet.now.plus(rule.startup_grace);
    let idle_from = |job: usize| graced.plus(DurationMs(SplitMix64(job as u64).below(600_000)));
    while world.fleet.now < graced.plus(DurationMs::HOUR) {
        let now = world.fleet.now;
        world.sample(|job| Some(if now < idle_from(number_of(job)) { 90 } else { 0 }));
    }
    let mut seconds = Vec::new();
    for (at, job, _) in world.decisions.iter().filter(|(.., decision)| *decision == IdleDecision::Suspend) {
        let idle_ms = at.since(idle_from(number_of(job))).0;
        seconds.push((idle_ms as f64 - rule.window.0 as f64) / 1000.0);
    }
    ensure!(seconds.len() == jobs as usize, "only {} of {jobs} idle jobs were reclaimed", seconds.len());
    seconds.sort_by(f64::total_cmp);
    Ok(vec![
        Sample::new(Role::Muster, DELAY, EARLIEST, "s", seconds[0]),
        Sample::new(Role::Muster, DELAY, LATEST, "s", seconds[seconds.len() - 1]),
    ])
}

fn healthy(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let jobs = context.amount(1_000, 8);
    let idle = context.amount(50, 1);
    let trial = healthy_trial(jobs, idle, DurationMs(context.amount(6, 1) * DurationMs::HOUR.0));
    ensure!(trial.idle_stopped == idle, "only {} of {idle} idle jobs were reclaimed", trial.idle_stopped);
    let counts = [("all", jobs), ("warned", trial.healthy_warned), (STOPPED, trial.healthy_stopped)];
    let samples = counts
        .iter()
        .map(|(metric, count)| Sample::new(Role::Muster, HEALTHY, metric, "jobs", *count as f64));
    Ok(samples.collect())
}
