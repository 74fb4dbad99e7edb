//! `throughput`: Jobs of one pod per second, from the first POST to the last completion, on simulated members.

use std::time::{Duration, Instant};

use anyhow::ensure;
use serde_json::{Value, json};

use super::context::Context;
use super::process::cpu_ms;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::{SimulatedFleet, front_of, replicas_of, time_client};
use super::{load, progress};
use crate::local::{job, muster_exe, until_within};

const MEMBERS: [u32; 2] = [100, 500];
const PATIENCE: Duration = Duration::from_secs(300);

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        for members in context.amount(&MEMBERS[..], &[2]) {
            samples.extend(turn(*members, context)?);
        }
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    MEMBERS
        .into_iter()
        .filter_map(|members| summary.median_target(&case(members), "rate", Bound::AtLeast(1_200.0)))
        .collect()
}

fn case(members: u32) -> String {
    format!("{members} members")
}

fn turn(members: u32, context: &Context) -> anyhow::Result<[Sample; 2]> {
    let fleet = SimulatedFleet::start(members)?;
    let api = front_of(&fleet.federation)?;
    let replicas = replicas_of(&fleet.federation);
    let count = context.amount(20_000, 20);
    let mut job = job("", "true", 1);
    job["metadata"] = json!({"generateName": "short-"});
    job["spec"]["template"]["metadata"] = json!({"annotations": {"muster.sh/simulated-seconds": "0"}});

    let cpu_before = cpu_ms(&replicas);
    let start = Instant::now();
    context.wait(load::create_jobs(&api, &job, count, &progress::bar("jobs", count)))?;
    // Every release has these two routes, so `--against` works with each.
    context.wait(until_within(PATIENCE, "the end of all Jobs", || async {
        if api.get("/muster/v1/queue?limit=0").await.ok()?["waiting"] != 0 {
            return None;
        }
        (api.get("/muster/v1/top").await.ok()?["total"]["jobs"] == 0).then_some(())
    }));
    let seconds = start.elapsed().as_secs_f64();
    let cpu = cpu_ms(&replicas) - cpu_before;

    let (_, status) = time_client(&fleet.federation, &muster_exe(), &["status", "-o", "json"])?;
    let status: Value = serde_json::from_str(&status)?;
    ensure!(status["jobs"]["Complete"] == count, "not all Jobs are complete: {}", status["jobs"]);
    Ok([
        Sample::new(Role::Muster, &case(members), "rate", "1/s", count as f64 / seconds),
        Sample::new(Role::Muster, &case(members), "hub CPU per Job", "ms", cpu / count as f64),
    ])
}
