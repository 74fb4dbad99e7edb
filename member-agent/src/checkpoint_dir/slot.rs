//! One slot of an attempt, and its ways to the hub and to its pods.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use muster_api::checkpoints::{CheckpointReport, CheckpointSlot};
use muster_api::common::Success;
use muster_files::Client;
use muster_member_machine::{Note, PodId};
use muster_model::{CheckpointDir, DesiredAttempt, EventSeverity};
use tokio::sync::Semaphore;

use crate::backend::Backend;
use crate::events::{Events, News};
use crate::store::Store;

/// The time for which requests may keep failing. It covers an election, and callers try again later.
const PATIENCE: Duration = Duration::from_secs(20);
/// The longest delay that a report adds to a pod's end.
const REPORT_LIMIT: Duration = Duration::from_secs(5);

/// The parts of the agent that all slots use.
pub(super) struct Shared {
    pub backend: Arc<dyn Backend>,
    pub store: Store,
    pub events: Events,
    /// The folder with each pod's record and download.
    pub folder: PathBuf,
    /// Limits the transfers, each of which holds some packs in memory.
    pub turns: Semaphore,
}

#[derive(Clone)]
pub(super) struct Slot {
    pub shared: Arc<Shared>,
    pub attempt: Arc<DesiredAttempt>,
    pub settings: CheckpointDir,
    pub number: u32,
    /// Each upload holds it for reading.
    pub sending: Arc<tokio::sync::RwLock<()>>,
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
        let DesiredAttempt { job, uid, epoch, .. } = &*self.attempt;
        self.shared.events.tell(News::Note(Note {
            job: job.clone(),
            uid: *uid,
            epoch: *epoch,
            reason,
            message,
            severity,
        }));
    }
}
