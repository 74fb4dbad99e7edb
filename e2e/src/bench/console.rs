//! `console`: the console's routes with 200,000 jobs and 500 members, and 100 viewers.

mod large_fleet;
mod viewers;

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::Value;

pub(super) use self::large_fleet::LargeFleet;
use super::context::Context;
use super::process::cpu_ms;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::replicas_of;
use crate::local::until;

const TIME: &str = "time";
const FIRST_PAGE: &str = "first page";
const SEARCH: &str = "search of the table";
const JUMP: &str = "search of everything";
const SORT: &str = "slowest sort";
const ROW: &str = "change of a visible row";
const ORDER: &str = "change of order and totals";
const VIEWERS: &str = "100 consoles";
const CPU: &str = "added CPU of the leader";
/// The longest time for which the hub shares a scan.
const SHARED_FOR: Duration = Duration::from_secs(2);
/// The further time for which the hub keeps its list of jobs without a viewer.
const KEPT_FOR: Duration = Duration::from_secs(6);
const COLUMNS: [&str; 13] = [
    "created",
    "name",
    "namespace",
    "kind",
    "state",
    "user",
    "queue",
    "priority",
    "cluster",
    "gpus",
    "use",
    "hourly",
    "cost",
];

/// Measures all cases.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let fleet = LargeFleet::start(context)?;
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        samples.extend(context.wait(scans(&fleet, context))?);
        samples.extend(context.wait(delays(&fleet, context))?);
        samples.extend(context.wait(load(&fleet, context))?);
    }
    Ok(samples)
}

/// Returns the targets.
pub fn targets(summary: &Summary) -> Vec<Target> {
    let bounds = [
        (FIRST_PAGE, TIME, 300.0),
        (SEARCH, TIME, 300.0),
        (JUMP, TIME, 300.0),
        (SORT, TIME, 500.0),
        (ROW, TIME, 1_000.0),
        (ORDER, TIME, 5_000.0),
        (VIEWERS, CPU, 20.0),
    ];
    let targets = bounds.map(|(case, metric, most)| summary.median_target(case, metric, Bound::AtMost(most)));
    targets.into_iter().flatten().collect()
}

/// Times an administrator's requests, each with a new connection and a scan of its own.
async fn scans(fleet: &LargeFleet, context: &Context) -> anyhow::Result<Vec<Sample>> {
    let timed = async |view: &str, list: &str| {
        tokio::time::sleep(context.amount(SHARED_FOR, Duration::ZERO)).await;
        let start = Instant::now();
        let answer = fleet.admin.get(&format!("/muster/v1/{view}")).await?;
        let elapsed = start.elapsed();
        ensure!(answer[list].as_array().is_some_and(|items| !items.is_empty()), "{view} found nothing");
        anyhow::Ok(elapsed)
    };
    // The first page is that of the first viewer.
    tokio::time::sleep(context.amount(KEPT_FOR, Duration::ZERO)).await;
    let mut samples = vec![
        time(FIRST_PAGE, timed("jobs?limit=50", "rows").await?),
        time(SEARCH, timed("jobs?search=tune-", "rows").await?),
        time(JUMP, timed("search?text=tune-", "hits").await?),
        time("fleet", timed("fleet", "members").await?),
    ];
    let mut slowest = Duration::ZERO;
    for column in COLUMNS {
        for direction in ["", "-"] {
            slowest = slowest.max(timed(&format!("jobs?sort={direction}{column}"), "rows").await?);
        }
    }
    samples.push(time(SORT, slowest));
    Ok(samples)
}

/// Deletes the first row right after its page was made, and times its end in the rows and in the total. The time between a
/// console's requests comes on top.
async fn delays(fleet: &LargeFleet, context: &Context) -> anyhow::Result<Vec<Sample>> {
    let page = "/muster/v1/jobs?state=Queued";
    tokio::time::sleep(context.amount(SHARED_FOR, Duration::ZERO)).await;
    let before = fleet.admin.get(page).await?;
    let text = |field: &str| before["rows"][0][field].as_str().context("no job waits");
    let rows = format!("/muster/v1/jobs/rows?ids={}", text("id")?);
    let start = Instant::now();
    fleet
        .admin
        .delete(&format!("/apis/batch/v1/namespaces/{}/jobs/{}", text("namespace")?, text("name")?))
        .await?;
    wait_for(fleet, &rows, |answer| answer["rows"][0].is_null()).await;
    let row = time(ROW, start.elapsed());
    wait_for(fleet, page, |answer| answer["total"] != before["total"]).await;
    Ok(vec![row, time(ORDER, start.elapsed())])
}

async fn wait_for(fleet: &LargeFleet, path: &str, is_ready: impl Fn(&Value) -> bool) {
    until(path, || async { is_ready(&fleet.admin.get(path).await.ok()?).then_some(()) }).await;
}

/// Compares the leader's CPU time with and without open consoles.
async fn load(fleet: &LargeFleet, context: &Context) -> anyhow::Result<Vec<Sample>> {
    let time = Duration::from_secs(context.amount(30, 1));
    let leader = replicas_of(&fleet.federation);
    let percent = |used_ms: f64, lasted: Duration| used_ms / lasted.as_secs_f64() / 10.0;
    let before = cpu_ms(&leader);
    tokio::time::sleep(time).await;
    let between = cpu_ms(&leader);
    let without = percent(between - before, time);
    let start = Instant::now();
    viewers::watch(fleet, context.amount(100, 10), time).await?;
    // A hub that falls behind makes the consoles take longer, which must not lower the figure.
    let background_ms = without * 10.0 * start.elapsed().as_secs_f64();
    let added = percent(cpu_ms(&leader) - between - background_ms, time);
    Ok(vec![
        Sample::new(Role::Muster, "no console", "CPU of the leader", "% of a core", without),
        Sample::new(Role::Muster, VIEWERS, CPU, "% of a core", added),
    ])
}

fn time(case: &str, elapsed: Duration) -> Sample {
    Sample::new(Role::Muster, case, TIME, "ms", elapsed.as_secs_f64() * 1000.0)
}
