//! One slot of an attempt, and its ways to the hub and to its pods.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use muster_api::checkpoints::{CheckpointReport, CheckpointSlot, FinalCheckpoint};
use muster_api::common::Success;
use muster_backend::Backend;
use muster_files::Client;
use muster_member_machine::PodId;
use muster_model::{CheckpointDir, ContentDigest, DesiredAttempt, EventSeverity, result_path};
use tokio::sync::Semaphore;

use crate::data::Trees;
use crate::events::Events;
use crate::outputs::Keeper;
use crate::store::Store;

/// The time for which requests may keep failing. It covers an election, and callers try again later.
const PATIENCE: Duration = Duration::from_secs(20);
/// The longest delay that a report adds to a pod's end.
const REPORT_LIMIT: Duration = Duration::from_secs(5);

/// The parts of the agent that all slots use.
pub(super) struct Shared {
    pub backend: Arc<dyn Backend>,
    pub store: Store,
    pub trees: Trees,
    /// Whether the Pods of a cluster can read the agent's cache.
    pub has_dataset_volume: bool,
    pub keeper: Keeper,
    pub events: Events,
    /// The folder with each pod's record and download.
    pub folder: PathBuf,
    /// Limits the transfers, each of which holds some packs in memory.
    pub turns: Semaphore,
}

/// The restores of one slot's pods.
#[derive(Default)]
pub(super) struct Downloads {
    /// The pods that have not got their checkpoint yet.
    pub waiting: parking_lot::Mutex<BTreeSet<PodId>>,
    /// The pods for which a peer has made a copy, with its root. It is locked during a download.
    pub copied: tokio::sync::Mutex<BTreeMap<PodId, ContentDigest>>,
}

#[derive(Clone)]
pub(super) struct Slot {
    pub shared: Arc<Shared>,
    pub attempt: Arc<DesiredAttempt>,
    pub settings: CheckpointDir,
    pub number: u32,
    /// The index of its first pod.
    pub index: Option<u32>,
    /// Each upload holds it for reading.
    pub sending: Arc<tokio::sync::RwLock<()>>,
    pub downloads: Arc<Downloads>,
}

impl Shared {
    pub fn folder_of(&self, pod: PodId) -> PathBuf {
        self.folder.join(format!("{}-{}", pod.epoch.0, pod.serial))
    }
}

impl Slot {
    pub fn client(&self) -> Client {
        self.shared.store.client_within(&self.attempt.job.namespace, PATIENCE)
    }

    pub fn name(&self) -> CheckpointSlot {
        let job = &self.attempt.job;
        CheckpointSlot {
            kind: job.kind.as_str().to_owned(),
            job: job.name.to_string(),
            epoch: self.attempt.epoch.0,
            slot: self.number,
        }
    }

    /// Returns the place of the folder among the files of its job.
    pub fn final_place(&self) -> FinalCheckpoint {
        let spec = &self.attempt.spec;
        let has_own = self.index.is_some() && !spec.shares_checkpoints() && !spec.has_one_pod();
        let slot =
            if has_own { spec.output_slot(&self.attempt.job.name, self.index, "") } else { String::new() };
        FinalCheckpoint {
            slot,
            path: result_path(&self.settings.path).unwrap_or_else(|_| "checkpoint".to_owned()),
        }
    }

    pub fn interval(&self) -> Duration {
        Duration::from_millis(CheckpointDir::settings(self.attempt.checkpoint.as_deref()).interval.0)
    }

    /// Returns the number of pods that must succeed for the slot's work to be done.
    pub fn size(&self) -> usize {
        let spec = &self.attempt.spec;
        if spec.shares_checkpoints() { spec.completion.completions.unwrap_or(1) as usize } else { 1 }
    }

    /// Sends news to the hub, and returns whether it arrived.
    pub async fn report(&self, news: CheckpointReport) -> bool {
        let report = CheckpointReport { slot: self.name(), ..news };
        let client = self.client();
        let sent =
            tokio::time::timeout(REPORT_LIMIT, client.put::<Success>(CheckpointReport::PATH, &report)).await;
        matches!(sent, Ok(Ok(_)))
    }

    /// Records an Event of the job.
    pub fn note(&self, severity: EventSeverity, reason: &'static str, message: String) {
        self.shared.events.of(&self.attempt).note(severity, reason, message);
    }
}
