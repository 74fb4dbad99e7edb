//! Replays the GPU duty cycles of Alibaba's GenAI trace (alibaba/clusterdata, v2026-GenAI) under the default thresholds.
//!
//! The action is Report, so that each pod's whole trace is seen. A pod counts as reclaimed while its warning is in force.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use muster_leader::IdleDecision;
use muster_model::{DurationMs, IDLE_PERCENT, IdleAction, Job, Key};
use muster_sim::fleet::idle::{SampledFleet, number_of};
use serde::Deserialize;

use crate::bench::report::{Role, Sample};

const FILE: &str = "genai_pod_gpu_duty_cycle.tar.gz";
const CASE: &str = "Alibaba's GenAI pods";
/// The trace's time between two samples.
const INTERVAL_S: u64 = 57;

#[derive(Deserialize)]
struct Row {
    value: f64,
    timestamp_anon: f64,
    container_ip: String,
}

/// One pod's activity by the number of the sample. The trace has gaps.
type Pod = BTreeMap<u64, u8>;

/// Replays the trace in `folder`, and returns figures on the reclaims under the default thresholds.
pub fn replay(folder: &Path) -> anyhow::Result<Vec<Sample>> {
    let path = folder.join(FILE);
    let pods = read(&path).with_context(|| format!("--data: {}", path.display()))?;
    let mut world = SampledFleet::with_policy(u32::try_from(pods.len())?, IdleAction::Report);
    world.interval = DurationMs::from_secs(INTERVAL_S);
    let numbers: BTreeSet<u64> = pods.iter().flat_map(|pod| pod.keys().copied()).collect();
    let (Some(first), Some(last)) = (numbers.first(), numbers.last()) else {
        anyhow::bail!("--data: {} has no samples", path.display());
    };
    let mut reclaimed = 0;
    let mut woken = 0;
    for number in *first..=*last {
        world.start((0..pods.len()).filter(|pod| pods[*pod].keys().next() == Some(&number)));
        let activity = |pod: usize| pods[pod].get(&number).copied();
        woken += warned(&world, pods.len()).filter(|pod| activity(*pod) > Some(IDLE_PERCENT)).count();
        world.sample(|job| activity(number_of(job)));
        reclaimed += warned(&world, pods.len()).count();
    }
    let measured = pods.iter().map(Pod::len).sum::<usize>() as f64;
    let idle = pods.iter().flat_map(Pod::values).filter(|percent| **percent <= IDLE_PERCENT).count();
    let warnings =
        || world.decisions.iter().filter(|(.., decision)| matches!(decision, IdleDecision::Warn(_)));
    let warned_pods: BTreeSet<&Key> = warnings().map(|(_, job, _)| job).collect();
    let sample = |metric: &str, unit, value: f64| Sample::new(Role::Muster, CASE, metric, unit, value);
    Ok(vec![
        sample("all", "pods", pods.len() as f64),
        sample("measured time", "h", measured * INTERVAL_S as f64 / 3600.0),
        sample("idle samples", "%", 100.0 * idle as f64 / measured),
        sample("time past the window", "%", 100.0 * reclaimed as f64 / measured),
        sample("reclaimed at least once", "pods", warned_pods.len() as f64),
        sample("reclaims", "times", warnings().count() as f64),
        sample("reclaims that work ended", "times", woken as f64),
    ])
}

fn warned(world: &SampledFleet, pods: usize) -> impl Iterator<Item = usize> {
    (0..pods).filter(move |pod| {
        let object = world.fleet.state.get(&Key::job("default", &pod.to_string()));
        object.and_then(|object| object.job()).and_then(Job::idle_warning).is_some()
    })
}

fn read(path: &Path) -> anyhow::Result<Vec<Pod>> {
    let unpacked = Command::new("tar").arg("-xzOf").arg(path).output()?;
    ensure!(unpacked.status.success(), "{}", String::from_utf8_lossy(&unpacked.stderr));
    let mut pods = BTreeMap::<String, Pod>::new();
    for row in csv::Reader::from_reader(unpacked.stdout.as_slice()).deserialize() {
        let row: Row = row?;
        // Rounding up keeps 5.1 % from passing as idle.
        let percent = row.value.ceil().clamp(0.0, 100.0) as u8;
        pods.entry(row.container_ip).or_default().insert(row.timestamp_anon as u64 / INTERVAL_S, percent);
    }
    Ok(pods.into_values().collect())
}
