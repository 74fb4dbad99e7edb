//! Takes the scheduled backups on the leader.
//!
//! The destination is the only record: a backup is due once a scheduled time has passed since its newest file. A new leader thus
//! makes up for a missed backup, and repeats none.

use std::sync::Arc;
use std::time::Duration;

use muster_kubeapi::cron::Schedule;
use muster_model::{DurationMs, TimeMs};

use super::upgrade::awaits_first_level;
use crate::backup::{Destination, Draft, Label, Saved, replaced};
use crate::clock::now;
use crate::config::BackupConfig;
use crate::hub::BackupStatus;
use crate::store::Store;

const LOOK: Duration = Duration::from_secs(1);
/// The pause after a failure starts at one second, and doubles up to this.
const RETRY_MAX: DurationMs = DurationMs::HOUR;

/// Takes the backups of one term.
pub async fn back_up(store: Arc<Store>, config: BackupConfig, cluster_id: u128) {
    let schedule = config.check().expect("a replica starts only with a valid configuration");
    let backups = Backups { store, config, schedule, cluster_id };
    let hub = &backups.store.hub;
    let mut due = TimeMs(0);
    let mut failures = 0;
    loop {
        tokio::time::sleep(LOOK).await;
        if awaits_first_level(hub) || now() < due {
            continue;
        }
        let mut status = hub.meters().backups().unwrap_or_default();
        match backups.take_if_due(&mut status).await {
            Ok(next) => {
                due = next;
                failures = 0;
            }
            Err(error) => {
                let problem =
                    format!("the backup to {} has failed: {error:#}; it is tried again", backups.config.to);
                tracing::warn!("{problem}");
                status.problem = Some(problem);
                due = now()
                    .plus(DurationMs(1000_u64.saturating_mul(2_u64.saturating_pow(failures))).min(RETRY_MAX));
                failures += 1;
            }
        }
        hub.meters().set_backups(Some(status));
    }
}

/// Only the leader reports on backups.
impl Drop for Backups {
    fn drop(&mut self) {
        self.store.hub.meters().set_backups(None);
    }
}

struct Backups {
    store: Arc<Store>,
    config: BackupConfig,
    schedule: Schedule,
    cluster_id: u128,
}

impl Backups {
    fn due_after(&self, time: TimeMs) -> TimeMs {
        self.schedule.next_after(time).unwrap_or(TimeMs(u64::MAX))
    }

    /// Returns the time of the next backup.
    async fn take_if_due(&self, status: &mut BackupStatus) -> anyhow::Result<TimeMs> {
        let config = self.config.clone();
        let cluster_id = self.cluster_id;
        let destination =
            tokio::task::spawn_blocking(move || Destination::open(&config, cluster_id)).await??;
        let mut all = destination.list().await?;
        let time = now();
        // A file from a wrong clock must not put off all later backups.
        all.retain(|saved| saved.time <= time);
        *status = BackupStatus { newest: newest_complete(&all), problem: None };
        if let Some(last) = all.last().filter(|last| time < self.due_after(last.time)) {
            // The name does not show a gap in the history.
            status.problem = problem_of(&destination.label(*last).await?);
            return Ok(self.due_after(last.time));
        }

        self.store.hub.linearizable().await?;
        let draft = Draft::new(&self.store, cluster_id, true).await?;
        let problem = problem_of(&draft.label);
        all.push(destination.save(draft, time).await?);
        *status = BackupStatus { newest: newest_complete(&all), problem };
        tracing::info!(to = self.config.to, "a backup is written and verified");
        // Old backups go only after a new one has passed its check.
        for old in replaced(&all, self.config.keep) {
            destination.delete(old).await?;
        }
        Ok(self.due_after(time))
    }
}

fn newest_complete(all: &[Saved]) -> Option<TimeMs> {
    all.iter().rfind(|saved| saved.is_complete).map(|saved| saved.time)
}

fn problem_of(label: &Label) -> Option<String> {
    if let Some(losses) = label.losses() {
        return Some(format!(
            "the last backup has failed: it lacks {losses}; send these files again or remove them"
        ));
    }
    let problem = label.history_problem.as_ref()?;
    Some(format!("the last backup's history is incomplete ({problem}); see `muster audit verify`"))
}
