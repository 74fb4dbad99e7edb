//! `pipeline`: the time between two steps, the growth of a loop's time and memory, and the bills of random graphs.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use muster_pipeline::samples::{Sample as Pipeline, SampleTask};
use muster_sim::fleet::bills::{Bills, bills};
use serde_json::{Value, json};

use super::context::Context;
use super::figures::percentile;
use super::process::{Folder, cpu_ms, own_bytes};
use super::report::{Bound, Role, Sample, Summary, Target};
use super::stopwatch::Moment;
use super::subject::{SimulatedFleet, front_of, replicas_of};
use crate::local::{Federation, Options};

const CHAIN: &str = "chain of steps with files";
const HANDOVER: &str = "end to next start, p50";
const GROWTH: &str = "loop of ten times the steps";
const GRAPHS: &str = "random graphs";
const BILL: &str = "bill";

const RUNS: &str = "/apis/muster.sh/v1alpha1/namespaces/default/pipelineruns";
const POLL: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_mins(20);
/// The simulator's test uses lower seeds.
const FIRST_SEED: u64 = 1_000;

/// The resources that a run took from its creation to its end.
struct Usage {
    seconds: f64,
    /// The largest growth of a replica's memory.
    peak_mib: f64,
    hub_cpu_seconds: f64,
}

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = graphs(context);
    for _ in 0..context.runs {
        samples.extend(chain(context)?);
        samples.extend(loops(context)?);
    }
    Ok(samples)
}

/// Growth counts as linear up to a fifth more per step.
pub fn targets(summary: &Summary) -> Vec<Target> {
    let targets = [
        summary.median_target(CHAIN, HANDOVER, Bound::AtMost(300.0)),
        summary.median_target(GROWTH, "time", Bound::AtMost(12.0)),
        summary.median_target(GROWTH, "memory", Bound::AtMost(12.0)),
        summary.ratio_target(GRAPHS, BILL, Bound::AtMost(0.99)),
    ];
    targets.into_iter().flatten().collect()
}

/// Greedy placement is the peer.
fn graphs(context: &Context) -> Vec<Sample> {
    let all = Vec::from_iter((0..context.amount(1_000, 3)).map(|number| bills(FIRST_SEED + number)));
    type Bill = fn(&Bills) -> i64;
    let subjects: [(Role, Bill); 3] =
        [(Role::Muster, |it| it.muster.0), (Role::Peer, |it| it.greedy.0), (Role::Limit, |it| it.optimum.0)];
    let share = |holds: &dyn Fn(&Bills) -> bool| {
        all.iter().filter(|it| holds(it)).count() as f64 * 100.0 / all.len() as f64
    };
    let mut samples = vec![Sample::new(
        Role::Muster,
        GRAPHS,
        "dearer than greedy",
        "%",
        share(&|it| it.muster > it.greedy),
    )];
    for (role, bill) in subjects {
        let mean = all.iter().map(bill).sum::<i64>() as f64 / 1e6 / all.len() as f64;
        samples.push(Sample::new(role, GRAPHS, BILL, "USD", mean));
        samples.push(Sample::new(
            role,
            GRAPHS,
            "placed at the optimum",
            "%",
            share(&|it| bill(it) == it.optimum.0),
        ));
    }
    samples
}

/// Each step reads the file of the one before, and notes the time at its start and at its end.
fn chain(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let folder = Folder::new("pipeline")?;
    let times = folder.path().join("times");
    let note = format!("date +%s%N >> '{}'", times.display());
    let script = format!("{note}; echo 1 > $0; cat $2 /proc/uptime > $1; {note}");
    let step = |number: u32| {
        let step = SampleTask::step(&format!("step-{number}"), &script);
        if number == 0 { step } else { step.with_files_of(&format!("step-{}", number - 1)) }
    };
    let run = Pipeline::new((0..context.amount(41, 3)).map(step).collect()).run("default", "chain");
    context.wait(run_to_end(&Federation::start(&Options::default()), &run))?;
    let moments: Option<Vec<Moment>> = std::fs::read_to_string(times)?.lines().map(Moment::parse).collect();
    let moments = moments.context("a step wrote no time")?;
    let (handovers, _last_end) = moments[1..].as_chunks::<2>();
    let gaps = Vec::from_iter(handovers.iter().map(|[end, start]| start.ms_since(*end)));
    Ok(vec![
        Sample::new(Role::Muster, CHAIN, HANDOVER, "ms", percentile(&gaps, 0.5)),
        Sample::new(Role::Muster, CHAIN, "end to next start, p95", "ms", percentile(&gaps, 0.95)),
    ])
}

/// The pods are simulated and end at once, so that the hub sets the pace.
fn loops(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    let mut measure = |steps: u32| -> anyhow::Result<Usage> {
        let body = SampleTask::step("item", "true").without_outputs().with_item().with_gpus(1);
        let mut run = Pipeline::new(vec![SampleTask::group("loop", vec![body]).repeated(steps, 0)])
            .run("default", "loop");
        let executors =
            json!({"item": {"podMetadata": {"annotations": {"muster.sh/simulated-seconds": "0"}}}});
        run["spec"]["platform"] =
            json!({"platforms": {"kubernetes": {"deploymentSpec": {"executors": executors}}}});
        let usage = context.wait(run_to_end(&SimulatedFleet::start(4)?.federation, &run))?;
        let case = format!("loop of {steps} steps");
        samples.push(Sample::new(Role::Muster, &case, "duration", "s", usage.seconds));
        samples.push(Sample::new(Role::Muster, &case, "CPU of three replicas", "s", usage.hub_cpu_seconds));
        samples.push(Sample::new(Role::Muster, &case, "growth of a replica", "MiB", usage.peak_mib));
        Ok(usage)
    };
    let (short, long) = (measure(context.amount(1_000, 2))?, measure(context.amount(10_000, 20))?);
    samples.push(Sample::new(Role::Muster, GROWTH, "time", "x", long.seconds / short.seconds));
    samples.push(Sample::new(Role::Muster, GROWTH, "memory", "x", long.peak_mib / short.peak_mib.max(1.0)));
    Ok(samples)
}

async fn run_to_end(federation: &Federation, run: &Value) -> anyhow::Result<Usage> {
    let replicas = replicas_of(federation);
    let before = Vec::from_iter(replicas.iter().map(|pid| (*pid, own_bytes(*pid))));
    let (cpu_before, start) = (cpu_ms(&replicas), Instant::now());
    let path = format!("{RUNS}/{}", run["metadata"]["name"].as_str().context("the run has no name")?);
    front_of(federation)?.post(RUNS, run).await?;
    let mut peak_bytes = 0;
    loop {
        tokio::time::sleep(POLL).await;
        peak_bytes = before
            .iter()
            .map(|(pid, bytes)| own_bytes(*pid).saturating_sub(*bytes))
            .fold(peak_bytes, u64::max);
        let status = federation.get(&path).await.unwrap_or_default()["status"].take();
        ensure!(
            status["phase"] != "Failed" && start.elapsed() < PATIENCE,
            "the run failed or stalled: {status}"
        );
        if status["phase"] == "Succeeded" {
            let (seconds, hub_cpu_seconds) =
                (start.elapsed().as_secs_f64(), (cpu_ms(&replicas) - cpu_before) / 1e3);
            return Ok(Usage { seconds, peak_mib: peak_bytes as f64 / f64::from(1 << 20), hub_cpu_seconds });
        }
    }
}
