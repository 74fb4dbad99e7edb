//! `submit-to-run`: one job at a time on an idle federation. Measures from POST until the job's process reads the
//! clock, and also until the acknowledgement and the watch events for placed and running.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::Value;

use super::bodies::JOBS;
use super::context::Context;
use super::endpoint::{Endpoint, JSON};
use super::figures::percentile;
use super::process::Folder;
use super::progress;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::stopwatch::Moment;
use super::subject::front_of;
use crate::local::{Federation, Options, condition, job, until_within};

/// How long a job may take.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);

/// Milliseconds from POST.
struct Steps {
    acknowledged: f64,
    placed: f64,
    process: f64,
    running: f64,
}

/// Times at which a watch first reported each state of a job.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Milestones {
    placed: Option<Moment>,
    running: Option<Moment>,
    pub(super) complete: Option<Moment>,
}

pub(super) type Watched = Arc<Mutex<BTreeMap<String, Milestones>>>;

/// Runs the `submit-to-run` benchmark.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let jobs: u32 = context.amount(50, 5);
    let federation = Federation::start(&Options::default());
    let endpoint = front_of(&federation)?;
    let folder = Folder::new("submit")?;
    context.wait(async {
        let watched = Watched::default();
        let watching = tokio::spawn({
            let (endpoint, watched) = (endpoint.clone(), Arc::clone(&watched));
            async move { endpoint.watch(JOBS, |event: Value| note(&event, &watched)).await }
        });
        let bar = progress::bar("jobs", u64::from(jobs * context.runs));
        let mut samples = Vec::new();
        for run in 0..context.runs {
            let mut steps = Vec::new();
            for number in 0..jobs {
                let name = format!("submit-{run}-{number}");
                steps.push(submit(&endpoint, &watched, folder.path(), &name).await?);
                bar.inc(1);
            }
            samples.extend(figures(&steps));
        }
        watching.abort();
        Ok(samples)
    })
}

async fn submit(endpoint: &Endpoint, watched: &Watched, folder: &Path, name: &str) -> anyhow::Result<Steps> {
    let file = folder.join(name);
    let shown = file.display();
    let body = job(name, &format!("date +%s%N > {shown}.new && mv {shown}.new {shown}"), 1).to_string();
    let mut connection = endpoint.connect().await?;
    let start = Moment::now();
    let answer = connection.ask(Method::POST, JOBS, JSON, Bytes::from(body)).await?;
    let acknowledged = Moment::now();
    let said = String::from_utf8_lossy(&answer.body);
    ensure!(answer.status == StatusCode::CREATED, "{name}: {} {said}", answer.status);
    let process = until_within(PATIENCE, "the job's process", || async {
        Moment::parse(&tokio::fs::read_to_string(&file).await.ok()?)
    });
    let process = process.await;
    let milestones = until_within(PATIENCE, "the job's end", || async {
        let milestones = watched.lock().ok()?.get(name).copied()?;
        milestones.complete.map(|_| milestones)
    });
    let milestones = milestones.await;
    let (placed, running) = (
        milestones.placed.context("the watch never showed the job as placed")?,
        milestones.running.or(milestones.complete),
    );
    Ok(Steps {
        acknowledged: acknowledged.ms_since(start),
        placed: placed.ms_since(start),
        process: process.ms_since(start),
        running: running.context("the watch never showed the job as running")?.ms_since(start),
    })
}

/// Records when a job was first reported as placed, running and complete.
pub(super) fn note(event: &Value, watched: &Watched) {
    let job = &event["object"];
    let Some(name) = job["metadata"]["name"].as_str() else { return };
    let Ok(mut watched) = watched.lock() else { return };
    let milestones = watched.entry(name.to_owned()).or_default();
    let is = |kind: &str| condition(job, kind).is_some_and(|(status, _)| status == "True");
    let first = |moment: &mut Option<Moment>, seen: bool| {
        if seen {
            moment.get_or_insert_with(Moment::now);
        }
    };
    first(&mut milestones.placed, is("Placed"));
    first(&mut milestones.running, job["status"]["ready"].as_u64().is_some_and(|ready| ready > 0));
    first(&mut milestones.complete, is("Complete"));
}

fn figures(steps: &[Steps]) -> Vec<Sample> {
    let of = |case: &str, part: fn(&Steps) -> f64| {
        let values: Vec<f64> = steps.iter().map(part).collect();
        let sample =
            |metric, share| Sample::new(Role::Muster, case, metric, "ms", percentile(&values, share));
        [sample("p50", 0.5), sample("p99", 0.99)]
    };
    let acknowledged = of("acknowledged", |steps| steps.acknowledged);
    let placed = of("placed, watched", |steps| steps.placed);
    let process = of("process", |steps| steps.process);
    let running = of("running, watched", |steps| steps.running);
    [acknowledged, placed, process, running].concat()
}

/// Returns the target for the time until the job's process runs.
pub fn targets(summary: &Summary) -> Vec<Target> {
    summary.median_target("process", "p50", Bound::AtMost(50.0)).into_iter().collect()
}
