//! The checkpoint after a slot's programs have exited: the final one after a success, and otherwise the complete saves.

use std::time::Duration;

use muster_api::checkpoints::CheckpointReport;
use muster_api::files::UploadRequest;
use muster_files::Error;
use muster_files::live::Selection;
use muster_member_machine::PodId;
use muster_model::{EventSeverity, mutant};
use tokio::time::timeout;

use super::{Saver, within_grace};
use crate::checkpoint_dir::judge::{Evidence, Obstacle};
use crate::checkpoint_dir::roster::{Roster, Writer};
use crate::checkpoint_dir::upload::{Failure, Look, Prepared};
use crate::outputs::Waiting;

/// How long a pod that has finished waits for the others, if its end may be what starts or stops them.
const PEERS_PATIENCE: Duration = Duration::from_secs(10);
/// How long a last checkpoint waits for exit codes.
const CODES_PATIENCE: Duration = Duration::from_secs(30);
/// The cause for files that a killed program may have been writing.
const UNPROVEN: &str = "a process was killed, perhaps within the save; let each program of the pod handle SIGTERM, or set --checkpoint-marker";

/// An upload whose commit depends on how the programs have ended, which a kubelet tells only at the Pod's end.
struct Undecided {
    prepared: Prepared,
    /// Whether it has a part for which only the exit code 0 vouches.
    needs_clean_exit: bool,
}

impl Saver {
    /// Tries a last checkpoint after programs have exited, and releases their folders.
    pub(super) async fn finish(&mut self, first: &Roster) {
        self.await_peers(first).await;
        let pods = self.roster.borrow().clone();
        let mut report = CheckpointReport::default();
        let mut undecided = None;
        if !self.gone.is_empty() || self.absent(&pods, |pod| pod.has_exited() && !pod.is_released).is_some() {
            // The other pods can go on without one that has finished and wrote nothing.
            if pods.values().any(Writer::has_succeeded) && self.uploader.look(&pods).await.is_err() {
                self.uploader.writers.extend(pods.keys());
            }
            let problem = "the final checkpoint was not stored: the pods did not end together, so the files of some are gone";
            report.problem = pods.values().all(Writer::has_succeeded).then(|| problem.to_owned());
        } else if pods.values().all(Writer::has_succeeded) {
            within_grace(self.roster.subscribe(), Box::pin(self.store_final(&pods))).await;
        } else {
            let last = within_grace(self.roster.subscribe(), Box::pin(self.store_last(&pods))).await;
            match last {
                Some(Ok(last)) => undecided = last,
                Some(Err(failure)) => self.tell_dropped(&pods, &failure),
                None => self.note_dropped("the grace period ended before its upload; let all processes end on SIGTERM, or raise --grace"),
            }
        }
        self.succeeded.extend(pods.values().filter(|pod| pod.has_succeeded()).map(|pod| pod.index));
        report.has_succeeded = (self.succeeded.len() >= self.slot.size()).then_some(true);
        if report.has_succeeded.is_some() || report.problem.is_some() {
            self.slot.report(report).await;
        }
        self.roster.send_modify(|roster| {
            for (id, pod) in roster {
                pod.is_released |= pods.get(id).is_some_and(Writer::has_exited);
            }
        });
        if let Some(undecided) = undecided {
            self.decide(undecided).await;
        }
    }

    /// Waits until all programs have exited. A pod that failed waits for none, because its end is what stops them.
    async fn await_peers(&self, pods: &Roster) {
        let is_stop = pods.values().all(|pod| pod.stop_by.is_some());
        if self.absent(pods, |pod| !pod.is_released).is_some() {
            return;
        }
        let mut changes = self.roster.subscribe();
        let has_exited = changes.wait_for(|roster| {
            roster.values().all(Writer::has_exited)
                || (!is_stop && roster.values().any(|pod| pod.is_clean() == Some(false)))
        });
        // The first rank often saves and evaluates the model long after the others have exited.
        let rules = &self.slot.attempt.spec.rules;
        let needs_all =
            rules.child_jobs.is_none() && rules.on_success.is_empty() && pods.len() >= self.slot.size();
        let limit = if is_stop || needs_all { Duration::MAX } else { PEERS_PATIENCE };
        within_grace(self.roster.subscribe(), async { timeout(limit, has_exited).await.is_ok() }).await;
    }

    /// Stores the whole folder. If the store does not take it, the member keeps it as it keeps outputs.
    async fn store_final(&mut self, pods: &Roster) {
        let Some((pod, writer)) = pods.first_key_value() else { return };
        let keeper = self.slot.shared.keeper.clone();
        let mut waiting = Waiting::for_checkpoint(
            &self.slot.shared.events,
            &self.slot.attempt,
            *pod,
            writer.index,
            &writer.name,
        );
        loop {
            let (error, files) = match self.uploader.look(pods).await {
                Ok(look) => match self.store(&look, Evidence::Finished).await {
                    Ok(()) | Err(Failure::Obstacle(_)) => return,
                    Err(Failure::Transfer(error)) => {
                        // A failed transfer breaks the connection to a Pod's helper, and a look opens a new one.
                        let look = self.uploader.look(pods).await.unwrap_or(look);
                        (error, Some(self.final_files(&look)))
                    }
                },
                Err(error) => (error, None),
            };
            if mutant!(final_checkpoints_are_tried_once)
                || !keeper.must_try_again(&mut waiting, &error, files).await
            {
                return;
            }
        }
    }

    fn final_files(&self, look: &Look) -> (Selection, UploadRequest) {
        let choice = self.uploader.judge.choose(&look.parts, Evidence::Finished).unwrap_or_default();
        (look.everything(), self.uploader.request(look, &choice, Evidence::Finished))
    }

    /// Stores the complete saves after a stop or a failure.
    async fn store_last(&mut self, pods: &Roster) -> Result<Option<Undecided>, Failure> {
        let look = self.uploader.look(pods).await?;
        let known = Writer::evidence(pods.values());
        let stored = self.store(&look, known.unwrap_or(Evidence::Killed)).await;
        if known.is_some() || matches!(stored, Err(Failure::Transfer(_))) {
            return stored.map(|()| None);
        }
        let judge = &self.uploader.judge;
        let choice = judge.choose(&look.parts, Evidence::CleanExit)?;
        let orderly = judge.choose(&look.parts, Evidence::Orderly);
        let needs_clean_exit = !orderly.is_ok_and(|orderly| orderly.parts.len() == choice.parts.len());
        let prepared = self.uploader.prepare(&look, choice, Evidence::CleanExit, None).await?;
        Ok(Some(Undecided { prepared, needs_clean_exit }))
    }

    async fn store(&mut self, look: &Look, evidence: Evidence) -> Result<(), Failure> {
        let choice = self.uploader.judge.choose(&look.parts, evidence)?;
        let prepared = self.uploader.prepare(look, choice, evidence, None).await?;
        self.uploader.commit(prepared).await?;
        self.has_stored = true;
        Ok(())
    }

    async fn decide(&mut self, undecided: Undecided) {
        let Undecided { prepared, needs_clean_exit } = undecided;
        let mut changes = self.roster.subscribe();
        let pods: Vec<PodId> =
            changes.borrow().iter().filter(|(_, pod)| pod.is_released).map(|(id, _)| *id).collect();
        let evidence =
            |roster: &Roster| match pods.iter().map(|id| roster.get(id)).collect::<Option<Vec<_>>>() {
                Some(all) => Writer::evidence(all),
                None => Some(Evidence::Killed),
            };
        let _may_stay_unknown =
            timeout(CODES_PATIENCE, changes.wait_for(|roster| evidence(roster).is_some())).await.is_ok();
        let is_whole = match evidence(&changes.borrow()) {
            Some(Evidence::CleanExit) => true,
            Some(Evidence::Orderly) => !needs_clean_exit,
            _ => false,
        };
        if is_whole {
            self.has_stored |= self.uploader.commit(prepared).await.is_ok();
            return;
        }
        if prepared.has_new_save {
            self.note_dropped(UNPROVEN);
        }
        prepared.upload.abort().await;
    }

    /// Says why the newest files of a stopped or failed program are not in its checkpoint.
    fn tell_dropped(&self, pods: &Roster, failure: &Failure) {
        if pods.values().all(|pod| pod.stop_by.is_none()) {
            if let Failure::Obstacle(Obstacle::Changing(name) | Obstacle::Unfinished(name)) = failure {
                self.note_dropped(&format!(
                    "the program failed, and nothing shows that {name:?} is whole; --checkpoint-marker would"
                ));
            }
            return;
        }
        match failure {
            Failure::Obstacle(Obstacle::Changing(name)) => {
                self.note_dropped(&format!("{UNPROVEN} ({name:?})"))
            }
            Failure::Transfer(Error::Unavailable(_)) | Failure::Obstacle(Obstacle::NothingNew) => {}
            other => self.note_dropped(&self.describe(other)),
        }
    }

    fn note_dropped(&self, cause: &str) {
        let message = format!("The last save was not stored, so only earlier ones can be restored: {cause}");
        self.slot.note(EventSeverity::Warning, "LastSaveDropped", message);
    }
}
