//! A partitioned cluster: its Jobs keep running only there, and new Jobs run on the other cluster.

use std::time::Duration;

use serde_json::json;

use super::super::bodies::JOBS;
use super::super::context::Context;
use super::super::figures::percentile;
use super::super::progress;
use super::super::report::Sample;
use super::super::stopwatch::Moment;
use super::witness::Witness;
use super::{Dispatcher, job_on};
use crate::kube::Handle;

/// Interval between new Jobs.
const EVERY: Duration = Duration::from_secs(2);
/// Timeout for a Job to start.
const PATIENCE: Duration = Duration::from_secs(400);
/// Number of Jobs running when the partition begins.
const LASTING: u32 = 10;

/// Measures duplicate runs and start latency during a partition.
pub async fn measure(
    clusters: &[Handle],
    dispatcher: &Dispatcher,
    context: &Context,
) -> anyhow::Result<Vec<Sample>> {
    let witness = Witness::of(clusters);
    let lasting: Vec<String> =
        (0..LASTING).map(|number| format!("{:?}-lasting-{number}", dispatcher.role).to_lowercase()).collect();
    for name in &lasting {
        dispatcher.api.post(JOBS, &dispatcher.job(name, &["sleep", "10000"], &json!({}))).await?;
    }
    for name in &lasting {
        witness.first(name, PATIENCE).await?;
    }
    let before = submit(dispatcher, "before", context.amount(Duration::from_secs(60), EVERY)).await?;
    let before = waits(&witness, before).await?;
    let lost = &clusters[0];
    let cut = lost.cut_off();
    let length = context.amount(Duration::from_secs(280), Duration::from_secs(12));
    let during = submit(dispatcher, "cut-off", length).await?;
    drop(cut);
    let healed = Moment::now();
    let mut samples = Vec::new();
    let sample = |metric, unit, value| Sample::new(dispatcher.role, "cluster cut off", metric, unit, value);
    if dispatcher.is_muster() {
        dispatcher.api.post(JOBS, &job_on(lost, "healed", &["true"])).await?;
        let back = witness.first("healed", PATIENCE).await?.seen_running.ms_since(healed);
        samples.push(sample("a Job for it runs after", "ms", back));
    }
    // Jobs that the cluster accepted just as it was cut off run there now.
    let during = waits(&witness, during).await?;
    let twice = lasting.iter().filter(|name| witness.of_job(name).len() > 1).count();
    for name in &lasting {
        dispatcher.api.delete(&format!("{JOBS}/{name}?propagationPolicy=Background")).await?;
    }
    samples.extend([
        sample("Jobs that ran twice", "Jobs", twice as f64),
        sample("new Jobs, before, p50", "ms", percentile(&before, 0.5)),
        sample("new Jobs, before, p99", "ms", percentile(&before, 0.99)),
        sample("new Jobs, cut off, p50", "ms", percentile(&during, 0.5)),
        sample("new Jobs, cut off, p99", "ms", percentile(&during, 0.99)),
    ]);
    Ok(samples)
}

/// Submits a Job every two seconds for `length`. Returns the names and submission times.
async fn submit(
    dispatcher: &Dispatcher,
    prefix: &str,
    length: Duration,
) -> anyhow::Result<Vec<(String, Moment)>> {
    let count = (length.as_secs() / EVERY.as_secs()).max(1);
    let bar = progress::bar(prefix, count);
    let mut submitted = Vec::new();
    let mut clock = tokio::time::interval(EVERY);
    for number in 0..count {
        clock.tick().await;
        let name = format!("{:?}-{prefix}-{number}", dispatcher.role).to_lowercase();
        submitted.push((name.clone(), Moment::now()));
        dispatcher.api.post(JOBS, &dispatcher.job(&name, &["true"], &json!({}))).await?;
        bar.inc(1);
    }
    Ok(submitted)
}

/// Returns each Job's start latency in milliseconds.
async fn waits(witness: &Witness, submitted: Vec<(String, Moment)>) -> anyhow::Result<Vec<f64>> {
    let mut waits = Vec::new();
    for (name, start) in submitted {
        waits.push(witness.first(&name, PATIENCE).await?.seen_running.ms_since(start));
    }
    Ok(waits)
}
