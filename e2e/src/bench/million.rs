//! `million`: a hub of three replicas with the default election timeout, while a million Jobs arrive and wait.
//!
//! The Jobs have a `generateName` (decision 0005). After the first 200,000, each create also deletes the
//! oldest Event.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use http::Method;
use http_body_util::BodyExt;
use nix::sys::signal::Signal;
use serde_json::json;

use super::bodies::{self, JOBS};
use super::context::Context;
use super::endpoint::{Endpoint, JSON};
use super::process::rss_bytes;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::{front_of, time_client};
use super::{load, progress};
use crate::local::{Federation, Options, job_path, muster_exe, sleep_job, until_within};

/// The Jobs arrive in this many parts, each with a rate of its own.
const PARTS: u64 = 5;
const PATIENCE: Duration = Duration::from_secs(120);
/// Each command with its target in milliseconds. The selector matches one Job.
const COMMANDS: [(&str, f64); 3] = [("status", 200.0), ("queue", 200.0), ("get jobs -l team=audio", 1_000.0)];
const LOSS: &str = "loss from first to last";
const FAILOVER: &str = "leader killed, until a new job runs";

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        let federation = Federation::start(&context.amount(Options::default(), Options::steady()));
        let api = front_of(&federation)?;
        let first_term = context.wait(term(&api))?;
        samples.extend(context.wait(fill(&api, context.amount(1_000_000, 50)))?);
        samples.extend(memory(&federation, &context.wait(federation.leader())));
        for (command, _) in COMMANDS.repeat(context.amount(5, 1)) {
            let (seconds, _) = time_client(&federation, &muster_exe(), &Vec::from_iter(command.split(' ')))?;
            samples.push(sample(command, "time", "ms", seconds * 1000.0));
        }
        let (seconds, _) = time_client(&federation, &muster_exe(), &["backup", "hub.backup"])?;
        samples.push(sample("backup", "time", "s", seconds));
        samples.push(sample(
            "backup",
            "size",
            "MB",
            federation.dir.join("hub.backup").metadata()?.len() as f64 / 1e6,
        ));
        samples.extend(context.wait(list_all(&api))?);
        samples.push(sample(
            "all of the above",
            "elections",
            "terms",
            context.wait(term(&api))? - first_term,
        ));
        samples.push(context.wait(fail_over(&federation, &api))?);
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let commands =
        COMMANDS.map(|(command, most)| summary.median_target(command, "time", Bound::AtMost(most)));
    let others = [
        summary.median_target("creates", LOSS, Bound::AtMost(15.0)),
        summary.median_target("leader", "memory", Bound::AtMost(1_500.0)),
        summary.worst_target("all of the above", "elections", Bound::AtMost(0.0)),
        summary.median_target(FAILOVER, "time", Bound::AtMost(8.0)),
    ];
    commands.into_iter().chain(others).flatten().collect()
}

fn sample(case: &str, metric: &str, unit: &'static str, value: f64) -> Sample {
    Sample::new(Role::Muster, case, metric, unit, value)
}

async fn term(api: &Endpoint) -> anyhow::Result<f64> {
    api.get("/muster/v1/replicas").await?["term"].as_f64().context("the hub names no term")
}

async fn fill(api: &Endpoint, count: u64) -> anyhow::Result<Vec<Sample>> {
    let bar = progress::bar("jobs", count);
    let mut job = bodies::waiting_job();
    let mut samples = Vec::new();
    for part in 1..=PARTS {
        let seconds = load::create_jobs(api, &job, count / PARTS, &bar).await?;
        let metric = format!("up to {}", count / PARTS * part);
        samples.push(sample("creates", &metric, "1/s", (count / PARTS) as f64 / seconds));
    }
    let kept = samples[samples.len() - 1].value / samples[0].value;
    samples.push(sample("creates", LOSS, "%", (1.0 - kept) * 100.0));
    job["metadata"]["labels"]["team"] = json!("audio");
    api.post(JOBS, &job).await?;
    Ok(samples)
}

fn memory(federation: &Federation, leader: &str) -> Vec<Sample> {
    let of_replica = |name: &String| {
        let case = if name == leader { "leader" } else { "follower" };
        sample(case, "memory", "MB", rss_bytes(federation.pid(name)) as f64 / 1e6)
    };
    federation.names("controller").iter().map(of_replica).collect()
}

/// Asks for all Jobs in one answer, and reads it as fast as possible.
async fn list_all(api: &Endpoint) -> anyhow::Result<[Sample; 2]> {
    let start = Instant::now();
    let mut connection = api.connect().await?;
    let mut response = connection.send(Method::GET, JOBS, JSON, Bytes::new()).await?;
    ensure!(response.status().is_success(), "the list was answered with {}", response.status());
    let mut bytes = 0;
    while let Some(frame) = response.frame().await {
        bytes += frame?.data_ref().map_or(0, Bytes::len);
    }
    let case = "list without pages";
    Ok([
        sample(case, "time", "s", start.elapsed().as_secs_f64()),
        sample(case, "size", "MB", bytes as f64 / 1e6),
    ])
}

/// `muster up` restarts the killed replica, which loads its state on the same cores meanwhile.
async fn fail_over(federation: &Federation, api: &Endpoint) -> anyhow::Result<Sample> {
    ensure!(federation.signal(&federation.leader().await, Signal::SIGKILL), "the leader has no process");
    let start = Instant::now();
    until_within(PATIENCE, "a running job", || async {
        let stored = match api.get(&job_path("next")).await {
            Ok(stored) => stored,
            Err(_) => api.post(JOBS, &sleep_job("next", 1)).await.ok()?,
        };
        (stored["status"]["ready"] == 1).then_some(())
    })
    .await;
    Ok(sample(FAILOVER, "time", "s", start.elapsed().as_secs_f64()))
}
