//! `scrape`: time of a scrape of the leader, with 500 members, 16,000 sampled GPUs and 200,000 jobs, most of which wait.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::{StreamExt, TryStreamExt};
use serde_json::json;

use super::console::LargeFleet;
use super::context::Context;
use super::report::{Bound, Role, Sample, Summary, Target};
use crate::local::{job, jobs_path, until_within};

const CASE: &str = "16,000 GPUs";
const MEDIAN: &str = "median scrape";
const SLOWEST: &str = "slowest scrape";
const PATIENCE: Duration = Duration::from_secs(300);

/// Measures all cases.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let fleet = LargeFleet::start(context)?;
    let leader = fleet.federation.process(&context.wait(fleet.federation.leader()));
    let url = leader["addresses"]["ops"].as_str().context("the leader has no ops port")?;
    let address = url.trim_start_matches("http://");
    context.wait(fill(&fleet, address, context))?;
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        let mut times_ms = Vec::new();
        let mut page = String::new();
        for _ in 0..context.amount(50, 1) {
            let start = Instant::now();
            page = scrape(address)?;
            times_ms.push(start.elapsed().as_secs_f64() * 1000.0);
        }
        times_ms.sort_by(f64::total_cmp);
        let series = page.lines().filter(|line| line.starts_with("muster_")).count();
        samples.extend([
            Sample::new(Role::Muster, CASE, MEDIAN, "ms", times_ms[times_ms.len() / 2]),
            Sample::new(Role::Muster, CASE, SLOWEST, "ms", times_ms[times_ms.len() - 1]),
            Sample::new(Role::Muster, CASE, "series", "series", series as f64),
        ]);
    }
    Ok(samples)
}

/// Returns the targets.
pub fn targets(summary: &Summary) -> Vec<Target> {
    summary.median_target(CASE, SLOWEST, Bound::AtMost(100.0)).into_iter().collect()
}

/// Gives each GPU that the teams' quotas leave free a job of its own, and waits for the samples.
async fn fill(fleet: &LargeFleet, address: &str, context: &Context) -> anyhow::Result<()> {
    let page = scrape(address)?;
    let all = gpus(&page, "");
    let submit = |number: u64| async move {
        let mut job = job(&format!("single-{number}"), "true", 1);
        job["spec"]["template"]["metadata"] =
            json!({"annotations": {"muster.sh/simulated-seconds": "86400"}});
        fleet.admin.post(&jobs_path(), &job).await.map(drop)
    };
    let free = gpus(&page, "free");
    futures::stream::iter(0..free).map(anyhow::Ok).try_for_each_concurrent(16, submit).await?;
    // A smoke run does not wait 30 s for a sample.
    let (state, wanted) = context.amount(("busy", all), ("free", 0));
    let look = || async { (gpus(&scrape(address).ok()?, state) == wanted).then_some(()) };
    until_within(PATIENCE, &format!("{wanted} {state} GPUs"), look).await;
    Ok(())
}

/// Sums the GPUs of the states that start with `state`.
fn gpus(page: &str, state: &str) -> u64 {
    let label = format!("state=\"{state}");
    let lines = page.lines().filter(|line| line.starts_with("muster_gpus{") && line.contains(&label));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

/// Reads the whole response over a new connection.
fn scrape(address: &str) -> anyhow::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(
        format!("GET /metrics HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n").as_bytes(),
    )?;
    let mut page = String::new();
    stream.read_to_string(&mut page)?;
    ensure!(page.contains("\nmuster_gpus{"), "the page has no GPUs, so this replica does not lead");
    Ok(page)
}
