//! `spread`: one Job with independent pods on many members: its schedule, its throughput and the hub's memory.
//!
//! Memory is the leader's peak growth divided by the indexes, while no client watches. It grows with the
//! running pods.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use super::context::Context;
use super::process::{cpu_ms, own_bytes};
use super::progress;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::{SimulatedFleet, front_of, replicas_of};
use crate::local::{Federation, Options, condition, job, job_path, jobs_path};

const SWEEP: &str = "sweep on four members";
const OVER_IDEAL: &str = "over the ideal schedule";
const THROUGHPUT: &str = "throughput";
const MEMORY: &str = "peak memory per index";

const NAME: &str = "spread";
/// Coprime to the longest run time, so that it shuffles the run times of consecutive indexes.
const STRIDE: u32 = 37;
/// GPUs of one member of `muster up --simulate`, on four Nodes.
const GPUS_PER_MEMBER: u32 = 32;
/// Pods that end at once, so that the hub sets the pace.
const WHOLE_NODES: Array = Array { case: "array of whole Nodes, 0 s", gpus: 8, seconds: 0 };
/// Eight times as many pods run at a time, and each running pod takes memory.
const SINGLE_GPUS: Array = Array { case: "array of single GPUs, 1 s", gpus: 1, seconds: 1 };
const POLL: Duration = Duration::from_millis(200);
/// Time limit for the next completion.
const PATIENCE: Duration = Duration::from_secs(120);

/// The pods of a Job that fills all simulated members.
struct Array {
    case: &'static str,
    gpus: u32,
    seconds: u32,
}

/// The size of an Indexed Job.
#[derive(Clone, Copy)]
struct Size {
    gpus_per_pod: u32,
    completions: u32,
    parallelism: u32,
}

/// The resources that a Job took from submission to completion.
struct Usage {
    seconds: f64,
    /// The largest growth of a replica's memory.
    peak_bytes: u64,
    /// The CPU time of all replicas.
    hub_cpu_ms: f64,
}

/// Runs each case on a new federation.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        samples.extend(sweep(context)?);
        samples.extend(array(context, &WHOLE_NODES)?);
        samples.extend(array(context, &SINGLE_GPUS)?);
    }
    Ok(samples)
}

/// Returns the targets for schedule, throughput and memory.
pub fn targets(summary: &Summary) -> Vec<Target> {
    let targets = [
        summary.median_target(SWEEP, OVER_IDEAL, Bound::AtMost(10.0)),
        summary.median_target(SINGLE_GPUS.case, THROUGHPUT, Bound::AtLeast(1_000.0)),
        summary.median_target(SINGLE_GPUS.case, MEMORY, Bound::AtMost(200.0)),
        summary.median_target(WHOLE_NODES.case, THROUGHPUT, Bound::AtLeast(1_000.0)),
        summary.median_target(WHOLE_NODES.case, MEMORY, Bound::AtMost(200.0)),
    ];
    targets.into_iter().flatten().collect()
}

/// Runs processes that take 1 to 60 s.
fn sweep(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let size =
        Size { gpus_per_pod: 1, completions: context.amount(200, 4), parallelism: context.amount(60, 3) };
    let longest_s = context.amount(60, 1);
    let job = indexed_job(size, &format!("sleep $((1 + JOB_COMPLETION_INDEX * {STRIDE} % {longest_s}))"));
    let usage = context.wait(run(&Federation::start(&Options::default()), &job))?;
    let times: Vec<u32> = (0..size.completions).map(|index| 1 + index * STRIDE % longest_s).collect();
    let ideal = f64::from(ideal_seconds(&times, size.parallelism));
    let packed = f64::from(times.iter().sum::<u32>()) / f64::from(size.parallelism);
    Ok(vec![
        Sample::new(Role::Muster, SWEEP, "duration", "s", usage.seconds),
        Sample::new(Role::Limit, SWEEP, "duration", "s", ideal),
        Sample::new(Role::Limit, SWEEP, "total run time / parallelism", "s", packed),
        Sample::new(Role::Muster, SWEEP, OVER_IDEAL, "%", (usage.seconds / ideal - 1.0) * 100.0),
    ])
}

/// Fills all GPUs with simulated pods.
fn array(context: &Context, array: &Array) -> anyhow::Result<Vec<Sample>> {
    let members: u32 = context.amount(100, 2);
    let parallelism = members * GPUS_PER_MEMBER / array.gpus;
    let size = Size { gpus_per_pod: array.gpus, completions: context.amount(100_000, 100), parallelism };
    let mut job = indexed_job(size, "true");
    job["spec"]["template"]["metadata"] =
        json!({"annotations": {"muster.sh/simulated-seconds": array.seconds.to_string()}});
    let usage = context.wait(run(&SimulatedFleet::start(members)?.federation, &job))?;
    let pods = f64::from(size.completions);
    Ok(vec![
        Sample::new(Role::Muster, array.case, THROUGHPUT, "pods/s", pods / usage.seconds),
        Sample::new(Role::Muster, array.case, MEMORY, "B", usage.peak_bytes as f64 / pods),
        Sample::new(Role::Muster, array.case, "hub CPU per pod", "ms", usage.hub_cpu_ms / pods),
    ])
}

fn indexed_job(size: Size, script: &str) -> Value {
    let mut job = job(NAME, script, size.gpus_per_pod);
    job["spec"]["completionMode"] = json!("Indexed");
    job["spec"]["completions"] = json!(size.completions);
    job["spec"]["parallelism"] = json!(size.parallelism);
    job
}

/// Submits the Job and waits until it is complete.
async fn run(federation: &Federation, job: &Value) -> anyhow::Result<Usage> {
    let (api, replicas) = (front_of(federation)?, replicas_of(federation));
    let before: Vec<(i32, u64)> = replicas.iter().map(|pid| (*pid, own_bytes(*pid))).collect();
    let growth = || before.iter().map(|(pid, bytes)| own_bytes(*pid).saturating_sub(*bytes)).max();
    let pods = job["spec"]["completions"].as_u64().context("the Job has no completions")?;
    let bar = progress::bar("pods", pods);
    let (cpu_before, start) = (cpu_ms(&replicas), Instant::now());
    let (mut peak_bytes, mut progressed, mut polls) = (0, start, tokio::time::interval(POLL));
    api.post(&jobs_path(), job).await?;
    loop {
        polls.tick().await;
        peak_bytes = peak_bytes.max(growth().unwrap_or_default());
        // An overloaded hub may refuse a read.
        let stored = federation.get(&job_path(NAME)).await.unwrap_or_default();
        let succeeded = stored["status"]["succeeded"].as_u64().unwrap_or_default();
        if condition(&stored, "Complete").is_some() {
            ensure!(succeeded == pods, "the Job is complete with {succeeded} of {pods} pods");
            let (seconds, hub_cpu_ms) = (start.elapsed().as_secs_f64(), cpu_ms(&replicas) - cpu_before);
            return Ok(Usage { seconds, peak_bytes, hub_cpu_ms });
        }
        if succeeded > bar.position() {
            bar.set_position(succeeded);
            progressed = Instant::now();
        }
        let is_alive = condition(&stored, "Failed").is_none() && progressed.elapsed() < PATIENCE;
        ensure!(is_alive, "the Job failed or stalled: {}", stored["status"]);
    }
}

/// The duration if each index, in order, starts the moment a slot is free. A scheduler does not know run times in advance.
fn ideal_seconds(times: &[u32], parallelism: u32) -> u32 {
    let mut free_at = vec![0; parallelism as usize];
    for time in times {
        *free_at.iter_mut().min().expect("the parallelism is positive") += time;
    }
    free_at.into_iter().max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ideal_schedule_fills_the_first_free_slot() {
        assert_eq!([1, 2, 9].map(|slots| ideal_seconds(&[5, 1, 2, 4], slots)), [12, 7, 5]);
    }
}
