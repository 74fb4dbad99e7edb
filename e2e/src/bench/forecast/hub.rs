//! Forecasts of a real hub with simulated members.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use http::{Method, StatusCode};
use jiff::Timestamp;
use muster_sim::splitmix::SplitMix64;
use serde_json::Value;

use crate::bench::context::Context;
use crate::bench::endpoint::Endpoint;
use crate::bench::figures::{median, percentile};
use crate::bench::load::{self, Asked, Load, Requests, Until};
use crate::bench::progress;
use crate::bench::report::{Role, Sample};
use crate::bench::subject::front_of;
use crate::local::{
    Federation, Options, condition, job_path, jobs_path, muster_exe, timed_job, until_within,
};

pub const WAIT_ERROR: &str = "error of the replay's mean wait";
pub const COST_ERROR: &str = "error of the replay's cost";
pub const WHY: &str = "slowest why";
const REVIEWS: &str = "/apis/muster.sh/v1alpha1/namespaces/default/placementreviews";
const PATIENCE: Duration = Duration::from_secs(120);

/// Runs jobs on three members with different prices, and compares estimates and `muster whatif` with what happened.
pub async fn real_run(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let federation = start(3);
    let hub = front_of(&federation)?;
    let mut random = SplitMix64(1);
    let names: Vec<String> = (0..context.amount(150, 3)).map(|number| format!("job-{number:03}")).collect();
    for name in &names {
        let job = timed_job(name, 1 << (random.bits() % 4), context.amount(2 + random.bits() % 6, 1));
        hub.post(&jobs_path(), &job).await?;
    }
    let queue = hub.get("/muster/v1/queue?limit=200").await?;
    let seconds = |time: &Value| Some(time.as_str()?.parse::<Timestamp>().ok()?.as_second() as f64);
    let mut errors = Vec::new();
    for name in &names {
        let ended = || async {
            hub.get(&job_path(name)).await.ok().filter(|job| condition(job, "Complete").is_some())
        };
        let job = until_within(PATIENCE, name, ended).await;
        let row = queue["jobs"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|row| row["job"] == format!("default/{name}"));
        errors.extend(row.and_then(|row| {
            Some((seconds(&row["estimate"]["start"])? - seconds(&job["status"]["startTime"])?).abs())
        }));
    }
    let mut whatif = tokio::process::Command::new(muster_exe());
    let output = whatif
        .args(["whatif", "-o", "json"])
        .env("KUBECONFIG", federation.dir.join("kubeconfig"))
        .output()
        .await?;
    let report: Value = serde_json::from_slice(&output.stdout).with_context(|| format!("{output:?}"))?;
    let figure = |name: &str| report["accuracy"][name].as_f64().map_or(f64::NAN, f64::abs);
    let figures = [
        ("mean wait", "s", figure("realMeanWaitSeconds")),
        (WAIT_ERROR, "%", figure("waitErrorPercent")),
        (COST_ERROR, "%", figure("costErrorPercent")),
        ("estimates", "count", errors.len() as f64),
        ("error of an estimate, p90", "s", percentile(&errors, 0.9)),
    ];
    Ok(figures.map(|(metric, unit, value)| Sample::new(Role::Muster, "real run", metric, unit, value)).into())
}

/// Asks about a long queue, and places jobs meanwhile. The peer is the same hub before anyone has asked.
pub async fn long_queue(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let case = "100,000 waiting jobs";
    let federation = start(context.amount(10, 1));
    let hub = front_of(&federation)?;
    fill(&hub, context.amount(100_100, 30)).await?;
    let rounds = context.amount(200, 2);
    let undisturbed = placements(&hub, "before", rounds).await?;
    let why = format!("/muster/v1/namespaces/default/jobs/job-{:06}/why", context.amount(500, 29));
    let (disturbed, asked) =
        tokio::join!(placements(&hub, "during", rounds), ask(&hub, &why, context.amount(4, 1)));
    let mut samples = Vec::from(asked?.map(|(metric, ms)| Sample::new(Role::Muster, case, metric, "ms", ms)));
    for (role, times) in [(Role::Peer, undisturbed), (Role::Muster, disturbed?)] {
        samples.push(Sample::new(role, case, "placement, median", "ms", median(&times)));
        samples.push(Sample::new(role, case, "placement, p99", "ms", percentile(&times, 0.99)));
    }
    let estimate = || async {
        hub.get(&why).await.ok()?["estimate"]["summary"]
            .as_str()
            .filter(|it| *it != "unknown")
            .map(str::to_owned)
    };
    eprintln!("{why}: {}", until_within(PATIENCE, "an estimate", estimate).await);
    Ok(samples)
}

fn start(members: u32) -> Federation {
    let args = vec![format!("--simulate={members}"), "--controllers=1".to_owned()];
    Federation::start_in_memory(&Options { args, ..Options::steady() })
}

async fn fill(hub: &Endpoint, jobs: u64) -> anyhow::Result<()> {
    let requests: Requests = Arc::new(|number| {
        let job = timed_job(&format!("job-{number:06}"), 4 << (number % 2), 3_600 + number % 7 * 600);
        Asked { method: Method::POST, path: jobs_path(), body: job.to_string().into() }
    });
    let load = Load { clients: (jobs / 1_000 + 1).try_into()?, until: Until::Requests(jobs) };
    let answers = load::send(hub, load, &requests, &progress::bar("jobs", jobs)).await?;
    ensure!(answers.of(StatusCode::CREATED) == jobs, "jobs were refused: {:?}", answers.statuses);
    Ok(())
}

/// Returns the longest time of each kind of question. The first `why` finds no forecast to share.
async fn ask(hub: &Endpoint, why: &str, rounds: u32) -> anyhow::Result<[(&'static str, f64); 3]> {
    let mut slowest = [(WHY, 0.0_f64), ("slowest queue", 0.0), ("slowest plan", 0.0)];
    for _ in 0..rounds {
        let times = [
            timed(hub.get(why)).await?,
            timed(hub.get("/muster/v1/queue")).await?,
            timed(hub.post(REVIEWS, &timed_job("planned", 8, 60))).await?,
        ];
        for ((_, slowest), time) in slowest.iter_mut().zip(times) {
            *slowest = slowest.max(time);
        }
    }
    Ok(slowest)
}

/// Returns the times from the submission of jobs without GPUs until they are seen placed.
async fn placements(hub: &Endpoint, prefix: &str, count: u32) -> anyhow::Result<Vec<f64>> {
    let mut pace = tokio::time::interval(Duration::from_millis(20));
    let mut times = Vec::new();
    for name in (0..count).map(|number| format!("{prefix}-{number}")) {
        pace.tick().await;
        let placed = async {
            let mut job = hub.post(&jobs_path(), &timed_job(&name, 0, 1)).await?;
            while job["status"]["startTime"].is_null() {
                job = hub.get(&job_path(&name)).await?;
            }
            Ok(job)
        };
        times.push(timed(placed).await?);
    }
    Ok(times)
}

async fn timed(request: impl Future<Output = anyhow::Result<Value>>) -> anyhow::Result<f64> {
    let began = Instant::now();
    tokio::time::timeout(PATIENCE, request).await??;
    Ok(began.elapsed().as_secs_f64() * 1000.0)
}
