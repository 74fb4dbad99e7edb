//! `containers`: the start of a cached image beside Nomad and a kubelet, and a large pull beside containerd.

use anyhow::Context as _;

use super::context::Context;
use super::report::{Bound, Role, Sample, Summary, Target};
use crate::kube::{clusters, session};

const PEERS: [&str; 2] = ["cached image, beside a kubelet", "cached image, beside Nomad"];
const START: &str = "POST to first line, p50";
const MEMORY: &str = "agent's peak memory";

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let clusters =
        clusters().context("there is no cluster here: `cargo xtask bench containers` starts one")?;
    let home = tempfile::tempdir()?;
    let amounts = format!("{} {} {}\n", context.amount(21, 1), context.runs, context.amount(1_024, 16));
    std::fs::write(home.path().join("amounts"), amounts)?;
    session::run("containers", &clusters, home.path())?;

    let mut samples = Vec::new();
    for line in std::fs::read_to_string(home.path().join("figures"))?.lines() {
        let (is_peer, case, kind, value): (bool, String, String, f64) = serde_json::from_str(line)?;
        let (metric, unit) = match kind.as_str() {
            "start" => (START, "ms"),
            "memory" => (MEMORY, "MB"),
            _ => ("pull and unpack", "s"),
        };
        samples.push(Sample::new(
            if is_peer { Role::Peer } else { Role::Muster },
            &case,
            metric,
            unit,
            value,
        ));
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let mut targets = Vec::from_iter(summary.median_target(PEERS[0], START, Bound::AtMost(300.0)));
    targets.extend(PEERS.iter().filter_map(|case| summary.ratio_target(case, START, Bound::Below(1.0))));
    targets.extend(summary.median_target("1 GiB", MEMORY, Bound::AtMost(200.0)));
    targets
}
