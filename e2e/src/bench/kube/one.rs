//! One Job at a time: the latency that the hub adds to the cluster's own.
//!
//! Latency ends at the container runtime's timestamp of the Job's first output. The Pod's `Running` phase is less
//! precise, because the kubelet polls once a second.

use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};

use super::super::bodies::JOBS;
use super::super::context::Context;
use super::super::endpoint::Endpoint;
use super::super::figures::percentile;
use super::super::progress;
use super::super::report::{Role, Sample};
use super::super::stopwatch::Moment;
use super::witness::{PODS, Ran, Witness};
use super::{Dispatcher, job, job_on};
use crate::kube::Handle;

const SPEAKS: &[&str] = &["sh", "-c", "echo runs; exec sleep 1000"];
/// Polling interval while a log is empty.
const LOOK: Duration = Duration::from_millis(20);
/// Timeout for a Job to start.
const PATIENCE: Duration = Duration::from_secs(60);

/// Alternates with direct submission to the cluster, so that both see the same machine load.
pub async fn measure(
    clusters: &[Handle],
    dispatcher: &Dispatcher,
    context: &Context,
) -> anyhow::Result<Vec<Sample>> {
    let rounds: u32 = context.amount(25, 2);
    let direct = clusters[0].api();
    let sides = Sides { clusters, witness: Witness::of(clusters) };
    let bar = progress::bar("one at a time", u64::from(rounds));
    let (mut given, mut by_itself) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        let name = format!("{:?}-{round}", dispatcher.role).to_lowercase();
        if dispatcher.is_muster() {
            let job = job(&format!("direct-{round}"), SPEAKS, &json!({}));
            by_itself.push(sides.submit(&direct, &job).await?);
            given.push(sides.submit(&dispatcher.api, &job_on(&clusters[0], &name, SPEAKS)).await?);
        } else {
            given.push(sides.submit(&dispatcher.api, &dispatcher.job(&name, SPEAKS, &json!({}))).await?);
        }
        bar.inc(1);
    }
    let case = "one at a time";
    let samples_of = |role, times: &[Took]| {
        let of = |time: fn(&Took) -> f64| times.iter().map(time).collect::<Vec<f64>>();
        let (placed, ran) = (of(|took| took.placed), of(|took| took.ran));
        let sample =
            |metric, times: &[f64], part| Sample::new(role, case, metric, "ms", percentile(times, part));
        [
            sample("submit to its Node, p50", &placed, 0.5),
            sample("submit until it runs, p50", &ran, 0.5),
            sample("submit until it runs, p99", &ran, 0.99),
        ]
    };
    let mut samples = samples_of(dispatcher.role, &given).to_vec();
    if dispatcher.is_muster() {
        samples.extend(samples_of(Role::Limit, &by_itself));
        let ran = |times: &[Took]| percentile(&times.iter().map(|took| took.ran).collect::<Vec<f64>>(), 0.5);
        let more = ran(&given) - ran(&by_itself);
        samples.push(Sample::new(Role::Muster, case, "more than the cluster by itself, p50", "ms", more));
    }
    Ok(samples)
}

/// Milliseconds from the POST.
struct Took {
    /// Until the cluster's API server reported the Pod as scheduled.
    placed: f64,
    /// Until the program's first output.
    ran: f64,
}

/// The clusters and their Pod watcher.
struct Sides<'a> {
    clusters: &'a [Handle],
    witness: Witness,
}

impl Sides<'_> {
    /// Submits a Job, waits until it runs, then deletes it.
    async fn submit(&self, api: &Endpoint, job: &Value) -> anyhow::Result<Took> {
        let name = job["metadata"]["name"].as_str().context("it has a name")?;
        let start = Moment::now();
        api.post(JOBS, job).await?;
        let ran = self.witness.first(name, PATIENCE).await?;
        let spoke = tokio::time::timeout(PATIENCE, self.first_word(&ran)).await??;
        api.delete(&format!("{JOBS}/{name}?propagationPolicy=Background")).await?;
        Ok(Took { placed: ran.placed.ms_since(start), ran: spoke.ms_since(start) })
    }

    /// Returns the timestamp of a Pod's first log line.
    async fn first_word(&self, ran: &Ran) -> anyhow::Result<Moment> {
        let cluster = self.clusters.iter().find(|cluster| cluster.name == ran.cluster);
        let api = cluster.context("it runs on a cluster")?.api();
        let path = format!("{PODS}/{}/log?timestamps=true", ran.pod);
        loop {
            let log = api.once(Method::GET, &path, "*/*", Bytes::new()).await?;
            let log = String::from_utf8_lossy(&log.body).into_owned();
            if let Some(time) = log.split_whitespace().next() {
                let time: jiff::Timestamp = time.parse().with_context(|| log.clone())?;
                return Ok(Moment(u128::try_from(time.as_nanosecond())?));
            }
            tokio::time::sleep(LOOK).await;
        }
    }
}
