//! Takes the scheduled backups on the leader.
//!
//! The destination is the only record: a backup is due once a scheduled time has passed since its newest file. A new leader thus
//! makes up for a missed backup, and repeats none.

use std::sync::Arc;
use std::time::Duration;

use muster_kubeapi::cron::Schedule;
use muster_model::{DurationMs, TimeMs};

use super::upgrade::awaits_first_level;
use crate::backup::{Destination, Draft};
use crate::clock::now;
use crate::config::BackupConfig;
use crate::hub::BackupStatus;
use crate::store::Store;

const LOOK: Duration = Duration::from_secs(1);
/// The pause after a failure starts at one second, and doubles up to this.
const RETRY_MAX: DurationMs = DurationMs::HOUR;

/// Runs until it is dropped.
pub async fn back_up(store: Arc<Store>, config: BackupConfig, cluster_id: u128) {
    let schedule = config.check().expect("a replica starts only with a valid configuration");
    let backups = Backups { store, config, schedule, cluster_id };
    let hub = &backups.store.hub;
    let mut due = TimeMs(0);
    let mut failures = 0;
    loop {
        tokio::time::sleep(LOOK).await;
        if hub.leads().is_none() || awaits_first_level(hub) {
            hub.meters().set_backups(None);
            due = TimeMs(0);
            continue;
        }
        if now() < due {
            continue;
        }
        let mut status = hub.meters().backups().unwrap_or_default();
        if let Err(error) = backups.take_if_due(&mut status).await {
            let problem =
                format!("the backup to {} has failed: {error:#}; it is tried again", backups.config.to);
            tracing::warn!("{problem}");
            status.problem = Some(problem);
            due = now()
                .plus(DurationMs(1000_u64.saturating_mul(2_u64.saturating_pow(failures))).min(RETRY_MAX));
            failures += 1;
        } else {
            due = backups.due_after(status.newest);
            failures = 0;
        }
        hub.meters().set_backups(Some(status));
    }
}

struct Backups {
    store: Arc<Store>,
    config: BackupConfig,
    schedule: Schedule,
    cluster_id: u128,
}

impl Backups {
    fn due_after(&self, newest: Option<TimeMs>) -> TimeMs {
        newest.map_or(TimeMs(0), |newest| self.schedule.next_after(newest).unwrap_or(TimeMs(u64::MAX)))
    }

    async fn take_if_due(&self, status: &mut BackupStatus) -> anyhow::Result<()> {
        let config = self.config.clone();
        let cluster_id = self.cluster_id;
        let destination =
            tokio::task::spawn_blocking(move || Destination::open(&config, cluster_id)).await??;
        let mut times = destination.list().await?;
        let time = now();
        // A file from a wrong clock must not put off all later backups.
        times.retain(|taken| *taken <= time);
        *status = BackupStatus { newest: times.last().copied(), problem: None };
        if time < self.due_after(status.newest) {
            return Ok(());
        }
        self.store.hub.linearizable().await?;
        let draft = Draft::new(&self.store, cluster_id, true).await?;
        if let Some(problem) = &draft.label.history_problem {
            status.problem = Some(format!(
                "the last backup's history is incomplete ({problem}); see `muster audit verify`"
            ));
        }
        destination.save(draft, time).await?;
        status.newest = Some(time);
        tracing::info!(to = self.config.to, "a backup is written and verified");
        // Old backups go only after a new one has passed its check.
        for old in times.iter().rev().skip(self.config.keep - 1) {
            destination.delete(*old).await?;
        }
        Ok(())
    }
}
