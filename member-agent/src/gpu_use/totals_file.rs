//! Keeps the attempts' totals across a restart of the agent.
//!
//! The file is not synced: totals are not worth a delayed heartbeat, and a Run without them only lacks its idle cost.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use muster_model::{Added, Epoch, UseTotals};
use muster_shim::durable::{self, Durability};
use serde::{Deserialize, Serialize};

const FILE: &str = "gpu-use.json";

/// The file in a state folder.
pub(crate) struct TotalsFile {
    state: PathBuf,
    written: BTreeMap<Epoch, UseTotals>,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    epoch: u64,
    #[serde(with = "StoredTotals")]
    totals: UseTotals,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "UseTotals")]
struct StoredTotals {
    measured_gpu_ms: u64,
    active_gpu_ms: u64,
    idle_gpu_ms: u64,
    peak_memory_bytes: u64,
    is_simulated: bool,
    #[serde(default, with = "StoredWait")]
    waited_gpu_ms: Added<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Added<u64>")]
struct StoredWait(u64);

impl TotalsFile {
    /// Reads the file. A damaged one counts as empty.
    pub(crate) fn open(state: &Path) -> TotalsFile {
        let entries: Option<Vec<Entry>> = durable::read_json(state, FILE).unwrap_or_else(|error| {
            tracing::warn!(%error, "the totals of GPU use start anew");
            None
        });
        let written = entries.into_iter().flatten().map(|entry| (Epoch(entry.epoch), entry.totals)).collect();
        TotalsFile { state: state.to_owned(), written }
    }

    pub(crate) fn totals(&self) -> &BTreeMap<Epoch, UseTotals> {
        &self.written
    }

    /// Writes the totals if they have changed. Blocks.
    pub(crate) fn write(&mut self, totals: BTreeMap<Epoch, UseTotals>) {
        if totals == self.written {
            return;
        }
        let entries: Vec<Entry> =
            totals.iter().map(|(epoch, totals)| Entry { epoch: epoch.0, totals: *totals }).collect();
        match durable::write_json(&self.state, FILE, &entries, Durability::UntilReboot) {
            Ok(()) => self.written = totals,
            Err(error) => tracing::warn!(%error, "cannot save the totals of GPU use"),
        }
    }
}
