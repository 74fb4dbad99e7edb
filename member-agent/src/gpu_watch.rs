//! Watches for GPUs that stop working, so that the hub stops counting on them within seconds.
//!
//! ```text
//!  NVML, or a file --every 2 s--> GpuWatch --changed--> machine: starts nothing there; hub: so much less is free
//! ```
//!
//! A GPU of this machine has failed when NVML does not find it any more, cannot talk to it, or counts uncorrected ECC errors
//! since the agent started. GPUs that are only declared fail when the file `failed-gpus` of the state folder names them,
//! by the numbers of Node and GPU, one a line: for rehearsals. Pods on a failed GPU are left alone.
//! XIDs and ECC errors are also reported as signals, for which the hub quarantines the Node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use muster_gpus::{GpuFault, GpuNames, MachineGpus, xid};
use muster_member_machine::capacity_without;
use muster_model::{Added, CapacityChange, GpuSource, Hardware, NodeSignal, TimeMs};
use muster_shim::clock::{Clock as _, SystemClock};
use parking_lot::Mutex;

use crate::events::{Events, News};

/// Interval between GPU checks.
pub(crate) const LOOK_EVERY: Duration = Duration::from_secs(2);
/// An event that repeats within this time is the same signal, so that a flood of XIDs does not fill the hub's log.
const SAME_SIGNAL_MS: u64 = 30_000;
/// File that lists failed simulated GPUs.
const FILE: &str = "failed-gpus";

/// The positions of Node and GPU.
type Places = BTreeSet<(u32, u32)>;

/// Checks the GPUs periodically.
pub(crate) struct GpuWatch {
    whole: CapacityChange,
    gpus: Arc<Mutex<MachineGpus>>,
    file: PathBuf,
    known: Faults,
}

/// The result of one GPU check.
#[derive(Default, PartialEq, Eq)]
struct Faults {
    failed: Places,
    /// Why GPUs of this machine are not offered.
    reasons: Vec<String>,
    bad_lines: BTreeSet<String>,
    hardware: Hardware,
    names: GpuNames,
}

impl GpuWatch {
    /// Watches the GPUs of the capacity that the agent found at its start.
    pub(crate) fn new(whole: CapacityChange, gpus: MachineGpus, state: &Path) -> GpuWatch {
        GpuWatch { whole, gpus: Arc::new(Mutex::new(gpus)), file: state.join(FILE), known: Faults::default() }
    }

    /// Returns the GPUs, for measuring their use.
    pub(crate) fn gpus(&self) -> Arc<Mutex<MachineGpus>> {
        self.gpus.clone()
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(mut self, events: Events) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            if let Some(news) = self.look() {
                events.tell(news);
            }
        }
    }

    /// Returns an update if anything changed since the last check. Blocks in place.
    pub(crate) fn look(&mut self) -> Option<News> {
        let found = tokio::task::block_in_place(|| self.faults());
        if found == self.known {
            return None;
        }
        for line in found.bad_lines.difference(&self.known.bad_lines) {
            tracing::warn!(line, "failed-gpus: a line is two numbers, of Node and GPU");
        }
        for reason in found.reasons.iter().filter(|reason| !self.known.reasons.contains(reason)) {
            tracing::warn!("{reason}");
        }
        if found.failed != self.known.failed {
            tracing::warn!(now = ?found.failed, before = ?self.known.failed, "the set of failed GPUs changed");
        }
        self.known = found;
        let Faults { failed, reasons, hardware, names, .. } = &self.known;
        let hardware = Added(Arc::new(hardware.clone()));
        let capacity = CapacityChange { hardware, ..capacity_without(&self.whole, failed) };
        Some(News::Gpus { failed: failed.clone(), capacity, reasons: reasons.clone(), names: names.clone() })
    }

    /// Adds the new events and the GPUs that count ECC errors to the known signals.
    fn hardware(&self, gpus: &mut MachineGpus, with_errors: impl Iterator<Item = u32>) -> Hardware {
        let mut hardware = self.known.hardware.clone();
        if gpus.count() > 0 {
            hardware.driver = gpus.driver().ok().or(hardware.driver);
        }
        let since = TimeMs(SystemClock.now().real_ms);
        let events = gpus.take_signals();
        hardware.signals.retain(|known| {
            since.since(known.since).0 < SAME_SIGNAL_MS || !events.iter().any(|new| **new == *known.message)
        });
        for message in events.into_iter().chain(with_errors.map(|gpu| xid::ecc_signal(&gpu.to_string()))) {
            if hardware.signals.iter().all(|known| *known.message != *message) {
                tracing::warn!("{message}");
                hardware.signals.push(NodeSignal {
                    node: 0,
                    message: message.into(),
                    since,
                    may_be_old: false,
                });
            }
        }
        hardware
    }

    fn faults(&mut self) -> Faults {
        match self.whole.gpu_source {
            GpuSource::Nvml => {
                let mut gpus = self.gpus.lock();
                let faults = gpus.faults();
                gpus.glance();
                let with_errors = faults
                    .iter()
                    .filter(|(_, fault)| matches!(fault, GpuFault::EccErrors))
                    .map(|(gpu, _)| *gpu);
                let hardware = self.hardware(&mut gpus, with_errors);
                let failures =
                    faults.iter().map(|(gpu, reason)| format!("GPU {gpu} does not work: {reason}"));
                Faults {
                    reasons: gpus.left_out().iter().cloned().chain(failures).collect(),
                    // The agent of a machine without a cluster is one Node.
                    failed: faults.keys().map(|gpu| (0, *gpu)).collect(),
                    bad_lines: BTreeSet::new(),
                    hardware,
                    names: gpus.names(),
                }
            }
            GpuSource::Simulated => {
                let (failed, bad_lines) = places(&std::fs::read_to_string(&self.file).unwrap_or_default());
                Faults { failed, bad_lines, ..Faults::default() }
            }
            GpuSource::Kubernetes | GpuSource::Slurm => Faults::default(),
        }
    }
}

/// Parses lines of the form `NODE GPU`, and also returns the malformed lines.
fn places(text: &str) -> (Places, BTreeSet<String>) {
    let place = |line: &str| {
        let (node, gpu) = line.split_once(char::is_whitespace)?;
        Some((node.trim().parse().ok()?, gpu.trim().parse().ok()?))
    };
    let (mut places, mut bad) = (Places::new(), BTreeSet::new());
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        match place(line) {
            Some(place) => drop(places.insert(place)),
            None => drop(bad.insert(line.to_owned())),
        }
    }
    (places, bad)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_a_node_and_a_gpu_and_others_are_passed_over() {
        let (found, bad) = places("0 3\n\n 12\t7 \nall of them\n1\n-1 2\n");
        assert_eq!(found, Places::from([(0, 3), (12, 7)]));
        assert_eq!(bad, BTreeSet::from(["-1 2", "1", "all of them"].map(str::to_owned)));
    }
}
