//! `idle-agent`: CPU time of an agent at rest that keeps thousands of finished pods, each of which was a real process.
//!
//! The state is on tmpfs. CPU time comes from `/proc` over 20 s, in steps of 0.05 %. Agents of clusters are
//! not measured.

use std::time::{Duration, Instant};

use anyhow::ensure;
use serde_json::json;

use super::context::Context;
use super::process::{Folder, cpu_ms};
use super::progress;
use super::report::{Bound, Role, Sample, Summary, Target};
use crate::local::{Federation, Options, job, job_path, jobs_path, until_within};

const PODS: [u64; 3] = [0, 2_000, 20_000];
const METRIC: &str = "share of a core";
const PERCENT_MAX: f64 = 0.5;
/// Time for one job.
const PATIENCE: Duration = Duration::from_secs(300);
const MEMBERS: &str = "members: [{name: idle, location: {provider: onprem, region: berlin}, priceClass: onPrem, \
                       nodes: [{count: 1, cpu: '16', memory: 64Gi}]}]";

/// Runs pods up to each count, and reads the agent's CPU time from `/proc` while nothing runs.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let folder = Folder::new("idle-agent")?;
    let members = folder.path().join("members.yaml");
    std::fs::write(&members, MEMBERS)?;
    let args = vec!["--controllers=1".to_owned(), format!("--members={}", members.display())];
    let federation = Federation::start(&Options { args, ..Options::default() });
    let (agent, per_job) = (federation.pid("idle"), context.amount(100, 2));
    let (mut samples, mut finished) = (Vec::new(), 0);
    for pods in context.amount(PODS, [0, 2, 4]) {
        let bar = progress::bar("pods", pods - finished);
        while finished < pods {
            context.wait(run_job(&federation, &format!("from-{finished}"), per_job));
            finished += per_job;
            bar.inc(per_job);
        }
        for _ in 0..context.runs {
            let (began, before_ms) = (Instant::now(), cpu_ms(&[agent]));
            // This sleep is the measurement window, not a wait for a condition.
            std::thread::sleep(context.amount(Duration::from_secs(20), Duration::from_millis(50)));
            let percent = (cpu_ms(&[agent]) - before_ms) / began.elapsed().as_secs_f64() / 10.0;
            samples.push(Sample::new(Role::Muster, &case(pods), METRIC, "%", percent));
        }
    }
    ensure!(federation.pid("idle") == agent, "the agent was restarted");
    Ok(samples)
}

/// The same bound holds for every count.
pub fn targets(summary: &Summary) -> Vec<Target> {
    PODS.iter()
        .filter_map(|pods| summary.worst_target(&case(*pods), METRIC, Bound::AtMost(PERCENT_MAX)))
        .collect()
}

fn case(pods: u64) -> String {
    format!("{pods} finished pods")
}

async fn run_job(federation: &Federation, name: &str, pods: u64) {
    let mut job = job(name, "true", 0);
    (job["spec"]["completions"], job["spec"]["parallelism"]) = (json!(pods), json!(pods.min(16)));
    federation.create(&jobs_path(), &job).await;
    until_within(PATIENCE, "the job to complete", || async {
        (federation.get(&job_path(name)).await?["status"]["succeeded"] == pods).then_some(())
    })
    .await;
}
