//! Public traces with invented clusters, prices and queues. Each team owns a cluster; the peer keeps every team on its own.
//!
//! A team owns twice its mean demand, at $1 to $3 per GPU-hour. In the fleet, teams borrow and reclaim, and
//! victims resume from hourly checkpoints.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use muster_sim::fleet::Fleet;
use muster_sim::queues::{flavor, object, queue, settings};
use serde_json::json;

use super::replay::{Account, Arrival, replay};
use crate::bench::figures::percentile;
use crate::bench::report::{Role, Sample};

/// The size of a team's cluster, as a multiple of its mean demand.
const HEADROOM: u64 = 2;
const PLOT_WIDTH: f64 = 40.0;

type Accounts = BTreeMap<String, Account>;

pub fn measure(folder: &Path) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    for (case, file) in [("Alibaba 2023", "openb_pod_list_default.csv"), ("Philly", "philly.csv")] {
        samples.extend(compare(case, &read(&folder.join(file)).with_context(|| format!("--data: {file}"))?));
    }
    Ok(samples)
}

/// Reads the jobs with GPUs, with times from the first one on. A fraction of a GPU counts as a whole one.
pub fn read(path: &Path) -> anyhow::Result<Vec<Arrival>> {
    let trace = muster_traces::read(&mut std::fs::File::open(path)?, &muster_traces::Options::default());
    let mut jobs = trace.map_err(anyhow::Error::msg)?.jobs;
    jobs.retain(|job| job.request.total.gpu_milli > 0);
    let first = jobs.first().context("no job has GPUs")?.submitted;
    let arrival = |job: &muster_traces::Job| Arrival {
        team: match job.request.team.as_str() {
            "" => "default".to_owned(),
            team => team.to_lowercase().replace(|c: char| !c.is_ascii_alphanumeric(), "0"),
        },
        at_s: job.submitted.since(first).0 / 1000,
        runs_s: job.duration.0 / 1000,
        gpus: job.request.total.gpu_milli.div_ceil(1000),
    };
    Ok(jobs.iter().map(arrival).collect())
}

fn window_s(jobs: &[Arrival]) -> u64 {
    jobs.last().map_or(0, |job| job.at_s).max(1)
}

fn compare(case: &str, jobs: &[Arrival]) -> Vec<Sample> {
    let window_s = window_s(jobs);
    let nodes = nodes_by_team(jobs);
    let [separate, shared] = [false, true].map(|is_shared| replay(&fleet(&nodes, is_shared), jobs, window_s));
    plot(case, &nodes, &separate, &shared);
    let capacity = (8 * nodes.values().sum::<u64>() * window_s) as f64 / 3_600.0;
    let samples = |(role, accounts): (Role, Accounts)| {
        let sum = |part: fn(&Account) -> f64| accounts.values().map(part).sum::<f64>();
        let waits: Vec<f64> = accounts.values().flat_map(|it| it.waits_h.iter().copied()).collect();
        [
            ("mean wait", "h", mean(&waits)),
            ("wait, p99", "h", percentile(&waits, 0.99)),
            ("utilisation", "%", 100.0 * sum(|it| it.gpu_hours) / capacity),
            ("cost per GPU-hour", "$", sum(|it| it.usd) / sum(|it| it.gpu_hours)),
            ("preemptions", "count", sum(|it| it.preemptions.into())),
        ]
        .map(|(metric, unit, value)| Sample::new(role, case, metric, unit, value))
    };
    [(Role::Muster, shared), (Role::Peer, separate)].into_iter().flat_map(samples).collect()
}

/// Every cluster also holds its team's largest job.
pub fn nodes_by_team(jobs: &[Arrival]) -> BTreeMap<&str, u64> {
    let mut demands = BTreeMap::<&str, (u64, u64)>::new();
    for job in jobs {
        let (gpu_seconds, largest) = demands.entry(&job.team).or_default();
        (*gpu_seconds, *largest) = (*gpu_seconds + job.gpus * job.runs_s, job.gpus.max(*largest));
    }
    demands
        .into_iter()
        .map(|(team, (gpu_seconds, largest))| {
            (team, (HEADROOM * gpu_seconds / window_s(jobs)).max(largest).div_ceil(8))
        })
        .collect()
}

pub fn fleet(nodes: &BTreeMap<&str, u64>, is_shared: bool) -> Fleet {
    let mut fleet = Fleet::default();
    fleet.apply(settings(json!({"fairSharing": {}})));
    fleet.apply([object("ResourceFlavor", "any", &json!({}))]);
    for ((team, nodes), price) in nodes.iter().zip((1..=3).cycle()) {
        fleet.join(team, *nodes as u32, price);
        fleet.apply([flavor(team)]);
        let sharing = json!({"cohortName": "all", "preemption": {"reclaimWithinCohort": "Any"}});
        let (flavor, spec) = if is_shared { ("any", sharing) } else { (*team, json!({})) };
        fleet.apply(queue(team, &[(flavor, 8 * nodes)], spec));
    }
    fleet
}

/// Prints each team's share of the GPU time and its mean wait, in both arrangements.
fn plot(case: &str, nodes: &BTreeMap<&str, u64>, separate: &Accounts, shared: &Accounts) {
    let longest = separate.values().chain(shared.values()).map(|it| mean(&it.waits_h)).fold(0.0, f64::max);
    eprintln!("\n{case:<12} GPUs   share  mean wait (░ separate clusters, █ one fleet)");
    for (team, nodes) in nodes {
        for (label, accounts, mark) in
            [(format!("{team:<12} {:>4}", 8 * nodes), separate, "░"), (String::new(), shared, "█")]
        {
            let share =
                100.0 * accounts[*team].gpu_hours / accounts.values().map(|it| it.gpu_hours).sum::<f64>();
            let wait = mean(&accounts[*team].waits_h);
            eprintln!(
                "{label:<17} {share:>5.1} % {wait:>8.1} h {}",
                mark.repeat((PLOT_WIDTH * wait / longest).ceil() as usize)
            );
        }
    }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len().max(1) as f64
}
