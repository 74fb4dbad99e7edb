//! `bulk`: `apply -f` and `delete -f` with a YAML file of 3,000 Jobs that wait. The peer is kubectl on the same hub.

use std::path::Path;

use anyhow::ensure;
use serde_json::json;

use super::bodies;
use super::context::Context;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::time_client;
use crate::local::{Federation, Options, muster_exe};
use crate::tools::Tool;

/// Each verb, and the word with which it reports a success.
const VERBS: [(&str, &str); 2] = [("apply", "created"), ("delete", "deleted")];

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let peers = context.peers(&[Tool::Kubectl134])?;
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        samples.extend(turn(Role::Muster, &muster_exe(), context.amount(3_000, 5))?);
        if let Some(peers) = &peers {
            // kubectl sends one request at a time, so a shorter file shows its rate.
            samples.extend(turn(Role::Peer, peers.path(Tool::Kubectl134), context.amount(300, 5))?);
        }
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    VERBS
        .iter()
        .filter_map(|(verb, _)| summary.median_target(verb, "rate", Bound::AtLeast(2_000.0)))
        .collect()
}

fn turn(role: Role, client: &Path, count: usize) -> anyhow::Result<Vec<Sample>> {
    let federation = Federation::start(&Options::default());
    let mut job = bodies::waiting_job();
    let mut documents = Vec::new();
    for number in 0..count {
        job["metadata"] = json!({"name": format!("train-{number}"), "labels": job["metadata"]["labels"]});
        documents.push(serde_saphyr::to_string(&job)?);
    }
    std::fs::write(federation.dir.join("jobs.yaml"), documents.join("---\n"))?;
    let mut samples = Vec::new();
    for (verb, word) in VERBS {
        let mut arguments = vec![verb, "-f", "jobs.yaml"];
        // kubectl's wait is throttled, and would hide its rate.
        if role == Role::Peer && verb == "delete" {
            arguments.push("--wait=false");
        }
        let (seconds, output) = time_client(&federation, client, &arguments)?;
        let done = output.lines().filter(|line| line.contains(word)).count();
        ensure!(done == count, "{done} of {count} Jobs were {word}");
        samples.push(Sample::new(role, verb, "rate", "1/s", count as f64 / seconds));
    }
    Ok(samples)
}
