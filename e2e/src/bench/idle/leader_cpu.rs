//! The leader's CPU with 500 simulated members that run 2,000 jobs of 8 GPUs, under an IdlePolicy.
//!
//! Heartbeats cost CPU too, so the same fleet is measured twice: sampled every 30 s, and every 10 minutes.

use std::time::{Duration, Instant};

use futures::StreamExt;
use serde_json::json;

use crate::bench::context::Context;
use crate::bench::process::cpu_ms;
use crate::bench::report::{Role, Sample};
use crate::local::{Federation, Options, job, jobs_path, until_within};

pub const CASE: &str = "leader at 16,000 GPUs";
pub const ADDED: &str = "CPU added by sampling";
const JOBS_PER_MEMBER: u64 = 4;
const PATIENCE: Duration = Duration::from_secs(180);

/// Measures both fleets once. A smoke run takes only one.
pub fn measure(context: &Context) -> Vec<Sample> {
    let sample = |metric: &str, percent: f64| Sample::new(Role::Muster, CASE, metric, "% of a core", percent);
    let sampled = percent_of_a_core(context, context.amount("30s", "1s"));
    let mut samples = vec![sample("CPU with sampling", sampled)];
    if !context.smoke {
        let quiet = percent_of_a_core(context, "10m");
        samples.extend([sample("CPU without sampling", quiet), sample(ADDED, sampled - quiet)]);
    }
    samples
}

fn percent_of_a_core(context: &Context, interval: &str) -> f64 {
    let members: u64 = context.amount(500, 1);
    let args = vec!["--controllers=1".to_owned(), format!("--simulate={members}")];
    let env = vec![("MUSTER_GPU_SAMPLE_INTERVAL".to_owned(), interval.to_owned())];
    let federation = Federation::start_in_memory(&Options { args, env, ..Options::steady() });
    context.wait(fill(&federation, members * JOBS_PER_MEMBER));
    let leader = federation.pid(&context.wait(federation.leader()));
    // The reports on the new pods arrive first. These sleeps are the measurement, not waits for a condition.
    std::thread::sleep(context.amount(Duration::from_secs(10), Duration::ZERO));
    let began = Instant::now();
    let before_ms = cpu_ms(&[leader]);
    std::thread::sleep(context.amount(Duration::from_secs(60), Duration::from_millis(100)));
    let percent = (cpu_ms(&[leader]) - before_ms) / began.elapsed().as_secs_f64() / 10.0;
    if interval != "10m" {
        // The figure counts only if the samples reach the leader.
        context.wait(until_within(PATIENCE, "samples of all jobs", || async {
            (federation.get("/muster/v1/idle").await?["unmeasured"] == 0).then_some(())
        }));
    }
    percent
}

/// Fills all GPUs. One job in twenty is idle.
async fn fill(federation: &Federation, jobs: u64) {
    let policy = json!({"metadata": {"name": "all"}, "spec": {"action": "Suspend"}});
    federation.create("/apis/muster.sh/v1alpha1/idlepolicies", &policy).await;
    let submit = |number: u64| async move {
        let mut job = job(&format!("job-{number}"), "true", 8);
        let activity = if number.is_multiple_of(20) { "0" } else { "90" };
        job["spec"]["template"]["metadata"]["annotations"] =
            json!({"muster.sh/simulated-seconds": "3600", "muster.sh/simulated-gpu-activity": activity});
        federation.create(&jobs_path(), &job).await;
    };
    futures::stream::iter(0..jobs).for_each_concurrent(16, submit).await;
    until_within(PATIENCE, "all jobs to run", || async {
        (federation.get("/muster/v1/top").await?["total"]["jobs"] == jobs).then_some(())
    })
    .await;
}
