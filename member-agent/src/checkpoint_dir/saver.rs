//! The task of one slot: stores checkpoints while its pods run, tries a last one after their exit, and reports.

mod last;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use muster_api::checkpoints::CheckpointReport;
use muster_backend::Capability;
use muster_member_machine::{EndReason, PodEnd, PodId};
use muster_model::DurationMs;
use muster_shim::stopping::KILLED;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::download;
use super::judge::{Evidence, Obstacle};
use super::merge::{Contents, Held};
use super::restore::restored_root;
use super::roster::{Life, Roster, Writer, grace_is_over};
use super::slot::Slot;
use super::upload::{Failure, Uploader};

/// A kubelet reports an exit late. A folder must not settle in that time.
const STATUS_LAG: Duration = Duration::from_secs(2);
/// The least pause between two looks, and its share per file.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_PER_ENTRY: Duration = Duration::from_micros(500);
/// A look takes about 13 µs per file, half of it in the kernel. A quiet folder therefore gets longer pauses.
const QUIET_FACTOR: u32 = 5;
const QUIET_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The longest pause after a failed upload.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// A slot without a checkpoint for so many intervals is reported.
const OVERDUE_INTERVALS: u32 = 3;
/// A program that fails sooner after its start may have failed because of its checkpoint.
const SUSPECT_WITHIN: DurationMs = DurationMs::from_secs(600);

pub(super) struct Saver {
    slot: Slot,
    roster: watch::Sender<Roster>,
    uploader: Uploader,
    settle: Duration,
    /// The time of the last checkpoint, or of the first pod's start.
    since: Option<Instant>,
    next_look: Instant,
    has_stored: bool,
    /// The earliest time for a checkpoint that has only other files to add to the last one.
    others_due: Instant,
    /// When a look first found the save that the next checkpoint will have.
    waits_since: Option<std::time::Instant>,
    /// Why the last look stored nothing, and the next step.
    cause: String,
    /// When the hub was last told that checkpoints are missing.
    reported: Option<Instant>,
    /// The names of the pods that took their files with them, by index.
    gone: BTreeMap<Option<u32>, String>,
    succeeded: BTreeSet<Option<u32>>,
    /// Whether a failure was reported, from which the other pods may still fail.
    has_failed: bool,
}

impl Saver {
    pub fn new(slot: Slot, roster: watch::Sender<Roster>) -> Saver {
        let capabilities = slot.shared.backend.capabilities();
        let has_lag = capabilities.has(Capability::NodeControl) || capabilities.has(Capability::OwnQueue);
        let settle =
            Duration::from_millis(slot.settings.settle.0) + if has_lag { STATUS_LAG } else { Duration::ZERO };
        Saver {
            uploader: Uploader::new(slot.clone(), settle),
            slot,
            roster,
            settle,
            since: None,
            next_look: Instant::now(),
            has_stored: false,
            others_due: Instant::now(),
            waits_since: None,
            cause: String::new(),
            reported: None,
            gone: BTreeMap::new(),
            succeeded: BTreeSet::new(),
            has_failed: false,
        }
    }

    /// Runs until it is dropped. It takes a pod out of the roster when that pod's end may be reported.
    pub async fn run(mut self) {
        let mut changes = self.roster.subscribe();
        let mut was_stopping = false;
        loop {
            let pods = changes.borrow_and_update().clone();
            // A program that ignores SIGTERM, as a container's first process does, gives no other chance.
            let is_stopping = pods.values().any(|pod| pod.stop_by.is_some());
            if is_stopping && !was_stopping {
                self.next_look = Instant::now();
            }
            was_stopping = is_stopping;
            if pods.values().any(|pod| pod.has_exited() && !pod.is_released) {
                Box::pin(self.finish(&pods)).await;
            } else if let Some((pod, end)) = first_end(&pods) {
                self.report_end(pod, &pods[&pod], end).await;
                self.keep_folder(pod, &pods[&pod]).await;
                self.roster.send_modify(|roster| drop(roster.remove(&pod)));
            } else if !pods.values().any(is_running) {
                let _never_closed = changes.changed().await;
            } else if self.since.is_none() {
                self.begin(&pods);
            } else if timeout_at(self.next_look, changes.changed()).await.is_err() {
                self.next_look = Instant::now() + PAUSE_MIN.max(self.settle / 4);
                within_grace(self.roster.subscribe(), Box::pin(self.save(&pods))).await;
                self.report_if_overdue().await;
            }
        }
    }

    /// A job's first checkpoint is stored at once. After a restore, a file that the program merely rewrites at its
    /// start must not displace the older checkpoint.
    fn begin(&mut self, pods: &Roster) {
        let now = Instant::now();
        self.since = Some(now);
        if pods.keys().any(|pod| restored_root(&self.slot.shared.folder_of(*pod)).is_some()) {
            self.next_look = now + self.slot.interval().saturating_sub(self.settle);
        }
    }

    /// Looks at the folders, and stores them if they have settled.
    async fn save(&mut self, pods: &Roster) {
        let began = Instant::now();
        if let Some(absent) = self.absent(pods, is_running) {
            self.cause = format!("{absent} does not run, and a checkpoint needs the files of all pods");
            return;
        }
        match self.store_settled(pods).await {
            Ok(false) => self.others_due = began + self.slot.interval(),
            Ok(true) => {
                self.others_due = began + self.slot.interval();
                self.has_stored = true;
                self.reported = None;
                self.since = Some(Instant::now());
                self.next_look = began + self.slot.interval().saturating_sub(self.settle);
            }
            Err(failure) => {
                if let Failure::Transfer(error) = &failure {
                    tracing::info!(job = %self.slot.attempt.job, %error, "a checkpoint was not stored");
                    self.next_look = Instant::now() + RETRY_PAUSE.min(self.slot.interval()).max(PAUSE_MIN);
                }
                self.cause = self.describe(&failure);
            }
        }
    }

    /// Returns whether the new checkpoint has a new save.
    async fn store_settled(&mut self, pods: &Roster) -> Result<bool, Failure> {
        let look = self.uploader.look(pods).await?;
        let rest = PAUSE_PER_ENTRY.saturating_mul(u32::try_from(look.size()).unwrap_or(u32::MAX));
        self.next_look = self.next_look.max(Instant::now() + rest.min(self.slot.interval()));
        self.has_failed = false;
        if !std::mem::take(&mut self.gone).is_empty() {
            // The others' latest save lacks the files of the pod that was replaced, so only a later one counts.
            let entries = look.parts.iter().flat_map(|part| &part.entries).map(Held::entry);
            self.uploader.judge.outdated = Contents::of(entries.cloned());
        }
        let is_stopping = pods.values().any(|pod| pod.stop_by.is_some());
        let evidence =
            if is_stopping { Evidence::Stopping(look.began) } else { Evidence::Running(look.began) };
        let mut chosen = self.uploader.judge.choose(&look.parts, evidence);
        let is_due = !is_stopping && self.others_due <= Instant::now();
        if chosen.as_ref().is_ok_and(|choice| !choice.has_new_save && !is_due) {
            chosen = Err(Obstacle::NothingNew);
        }
        if matches!(chosen, Err(Obstacle::NothingNew)) && !is_stopping {
            self.next_look = self.next_look.max(Instant::now() + QUIET_PAUSE_MAX.min(rest * QUIET_FACTOR));
        }
        let choice = chosen?;
        // A complete save need not settle, but the files that the program wrote with it must. One that keeps changing
        // delays the checkpoint only this long.
        let waited = self.waits_since.get_or_insert(look.began).elapsed();
        if choice.lacks_others && !is_stopping && waited < self.settle * 2 {
            return Err(Obstacle::NothingNew.into());
        }
        self.waits_since = None;
        let prepared = self.uploader.prepare(&look, choice, evidence, Some(pods)).await?;
        let has_new_save = prepared.has_new_save;
        self.uploader.commit(prepared).await?;
        Ok(has_new_save)
    }

    /// Names a pod whose files a checkpoint would lack.
    fn absent(&self, pods: &Roster, takes_part: impl Fn(&Writer) -> bool) -> Option<String> {
        let present: BTreeSet<Option<u32>> = pods.values().map(|pod| pod.index).collect();
        let mut gone = self.gone.iter().filter(|(index, _)| !present.contains(index)).map(|(_, name)| name);
        if let Some(name) = pods.values().find(|pod| !takes_part(pod)).map(|pod| &pod.name).or(gone.next()) {
            return Some(format!("pod {name}"));
        }
        // Child jobs may run one after the other.
        let spec = &self.slot.attempt.spec;
        let needs_all = spec.rules.child_jobs.is_none() && spec.completion.gang().is_some();
        (needs_all && present.union(&self.succeeded).count() < self.slot.size()).then(|| "a rank".to_owned())
    }

    /// Tells the hub about the first pod that failed. The hub itself sees the stops that it ordered.
    async fn report_end(&mut self, pod: PodId, writer: &Writer, end: &PodEnd) {
        if !writer.has_succeeded() || self.uploader.writers.contains(&pod) {
            self.gone.insert(writer.index, writer.name.clone());
        }
        let is_failure =
            !writer.has_succeeded() && writer.stop_by.is_none() && end.reason != EndReason::NotStarted;
        if !is_failure || std::mem::replace(&mut self.has_failed, true) {
            return;
        }
        let is_early =
            !self.has_stored && end.finished.since(end.started.unwrap_or(end.finished)) < SUSPECT_WITHIN;
        let is_crash =
            matches!(end.reason, EndReason::Error | EndReason::StartError) && end.exit_code != Some(KILLED);
        let suspect =
            if is_early && is_crash { restored_root(&self.slot.shared.folder_of(pod)) } else { None };
        self.slot
            .report(CheckpointReport { has_succeeded: Some(false), suspect, ..CheckpointReport::default() })
            .await;
    }

    /// Keeps the folder of a pod whose work goes on, under the root of the checkpoint that its successor will ask for.
    async fn keep_folder(&self, pod: PodId, writer: &Writer) {
        let root = self.uploader.root.clone().or_else(|| restored_root(&self.slot.shared.folder_of(pod)));
        if let Some(root) = root.and_then(|root| root.parse().ok()).filter(|_| !writer.has_succeeded()) {
            Box::pin(download::keep_folder(&self.slot, pod, writer.id.clone(), root)).await;
        }
    }

    async fn report_if_overdue(&mut self) {
        let limit = self.slot.interval().max(self.settle).saturating_mul(OVERDUE_INTERVALS);
        let Some(waited) = self.since.map(|since| since.elapsed()) else { return };
        // A report is an entry in the hub's log, so it is repeated only each time the wait has doubled.
        if waited < limit || self.reported.is_some_and(|reported| reported.elapsed() < waited / 2) {
            return;
        }
        let waited = DurationMs::from_secs(waited.as_secs()).short();
        let problem = Some(format!("no checkpoint was stored for over {waited}: {}", self.cause));
        if self.slot.report(CheckpointReport { problem, ..CheckpointReport::default() }).await {
            self.reported = Some(Instant::now());
        }
    }

    fn describe(&self, failure: &Failure) -> String {
        let settings = &self.slot.settings;
        match (failure, &settings.marker) {
            (Failure::Transfer(error), _) => error.to_string(),
            (Failure::Obstacle(Obstacle::Changing(name)), marker) => format!(
                "{name:?} does not stay unchanged for {} and an upload; save less often, {}",
                settings.settle.short(),
                if marker.is_some() { "or keep more saves" } else { "or set --checkpoint-marker" }
            ),
            (Failure::Obstacle(Obstacle::Unfinished(name)), _) => {
                format!(
                    "the save {name:?} is not complete; if it has a layout of its own, set --checkpoint-marker"
                )
            }
            (Failure::Obstacle(Obstacle::NoMarker), Some(marker)) => {
                format!("no new subfolder of {} has {marker}; check --checkpoint-marker", settings.path)
            }
            (Failure::Obstacle(_), _) => {
                format!(
                    "the program saved nothing new in {}; let it save there, or raise --checkpoint-every",
                    settings.path
                )
            }
        }
    }
}

fn is_running(pod: &Writer) -> bool {
    pod.life == Life::Running
}

/// Returns the pod that ended first.
fn first_end(pods: &Roster) -> Option<(PodId, &PodEnd)> {
    let ends = pods.iter().filter_map(|(id, pod)| match &pod.life {
        Life::Ended(end) => Some((*id, end)),
        _ => None,
    });
    ends.min_by_key(|(_, end)| end.finished)
}

/// Runs work until it ends, or a pod's grace period does.
async fn within_grace<T>(roster: watch::Receiver<Roster>, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = grace_is_over(roster) => None,
        done = work => Some(done),
    }
}
