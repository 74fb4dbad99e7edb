//! `spread`: one Job with independent pods on many members: its schedule, its throughput and the hub's memory.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};

use super::context::Context;
use super::process::{cpu_ms, own_bytes};
use super::progress;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::{front_of, replicas_of};
use crate::local::{Federation, Options, condition, job, job_path, jobs_path};

const SWEEP: &str = "sweep on four members";
const ARRAY: &str = "array on simulated members";
const OVER_IDEAL: &str = "over the ideal schedule";
const THROUGHPUT: &str = "throughput";
const MEMORY: &str = "peak memory per index";

const NAME: &str = "spread";
/// Coprime to the longest run time, so that it shuffles the run times of consecutive indexes.
const STRIDE: u32 = 37;
/// GPUs of one member of `muster up --simulate`.
const GPUS_PER_MEMBER: u32 = 32;
const POLL: Duration = Duration::from_millis(200);
/// Time limit for the next completion.
const PATIENCE: Duration = Duration::from_secs(120);

/// The size of an Indexed Job with one GPU per pod.
#[derive(Clone, Copy)]
struct Size {
    completions: u32,
    parallelism: u32,
}

/// The resources that a Job took from submission to completion.
struct Usage {
    seconds: f64,
    /// The growth of the largest replica's memory.
    peak_bytes: u64,
    /// The part of that growth after a fifth of the pods, when the buffers of fixed size are full.
    later_bytes: u64,
    /// The CPU time of all replicas.
    hub_cpu_ms: f64,
}

/// Runs both cases, each on a new federation.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        samples.extend(sweep(context)?);
        samples.extend(array(context)?);
    }
    Ok(samples)
}

/// Returns the targets for schedule, throughput and memory.
pub fn targets(summary: &Summary) -> Vec<Target> {
    let targets = [
        summary.median_target(SWEEP, OVER_IDEAL, Bound::AtMost(10.0)),
        summary.median_target(ARRAY, THROUGHPUT, Bound::AtLeast(1_000.0)),
        summary.median_target(ARRAY, MEMORY, Bound::AtMost(200.0)),
    ];
    targets.into_iter().flatten().collect()
}

/// Runs processes that take 1 to 60 s.
fn sweep(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let size = Size { completions: context.amount(200, 4), parallelism: context.amount(60, 3) };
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

/// Fills all GPUs with simulated pods that take one second.
fn array(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let members: u32 = context.amount(100, 2);
    let size = Size { completions: context.amount(100_000, 100), parallelism: members * GPUS_PER_MEMBER };
    let options = Options { args: vec!["--simulate".to_owned(), members.to_string()], ..Options::default() };
    let usage = context.wait(run(&Federation::start(&options), &indexed_job(size, "true")))?;
    let pods = f64::from(size.completions);
    Ok(vec![
        Sample::new(Role::Muster, ARRAY, THROUGHPUT, "pods/s", pods / usage.seconds),
        Sample::new(Role::Muster, ARRAY, MEMORY, "B", usage.peak_bytes as f64 / pods),
        Sample::new(
            Role::Muster,
            ARRAY,
            "memory per index after the first fifth",
            "B",
            usage.later_bytes as f64 / (pods * 0.8),
        ),
        Sample::new(Role::Muster, ARRAY, "hub CPU per pod", "ms", usage.hub_cpu_ms / pods),
    ])
}

fn indexed_job(size: Size, script: &str) -> Value {
    let mut job = job(NAME, script, 1);
    job["spec"]["completionMode"] = json!("Indexed");
    job["spec"]["completions"] = json!(size.completions);
    job["spec"]["parallelism"] = json!(size.parallelism);
    job
}

/// Submits the Job and waits until it is complete.
async fn run(federation: &Federation, job: &Value) -> anyhow::Result<Usage> {
    let (api, replicas) = (front_of(federation)?, replicas_of(federation));
    let memory = || replicas.iter().map(|pid| own_bytes(*pid)).max().unwrap_or_default();
    let pods = job["spec"]["completions"].as_u64().context("the Job has no completions")?;
    let bar = progress::bar("pods", pods);
    let (bytes_before, cpu_before, start) = (memory(), cpu_ms(&replicas), Instant::now());
    let (mut peak, mut progressed, mut polls) = (bytes_before, start, tokio::time::interval(POLL));
    let mut early_peak = peak;
    api.post(&jobs_path(), job).await?;
    loop {
        polls.tick().await;
        peak = peak.max(memory());
        // An overloaded hub may refuse a read.
        let stored = federation.get(&job_path(NAME)).await.unwrap_or_default();
        let succeeded = stored["status"]["succeeded"].as_u64().unwrap_or_default();
        if succeeded <= pods / 5 {
            early_peak = peak;
        }
        if condition(&stored, "Complete").is_some() {
            ensure!(succeeded == pods, "the Job is complete with {succeeded} of {pods} pods");
            let (seconds, hub_cpu_ms) = (start.elapsed().as_secs_f64(), cpu_ms(&replicas) - cpu_before);
            return Ok(Usage {
                seconds,
                peak_bytes: peak - bytes_before,
                later_bytes: peak - early_peak,
                hub_cpu_ms,
            });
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
