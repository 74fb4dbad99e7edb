//! Stores the changed files of a pod's working folder: first those that `--keep` names, and then as many others as fit.

use std::sync::atomic::Ordering;
use std::time::Duration;

use muster_api::files::{PodPart, UploadRequest};
use muster_files::Error;
use muster_files::live::{Listed, Selection};
use muster_member_machine::EndReason;
use muster_model::{EventSeverity, mutant};

use super::changes::{Changes, KeepRules, phrase};
use super::keeper::{Keeper, Waiting};
use super::upload::{FORBIDDEN, MINUTE, NO_ROOM, Upload};

/// The most files that are stored without a pattern. More would delay the job's end, and each of its readers.
const FILES_MAX: usize = 100_000;
/// After a refusal, the next try has the smallest files with at most this share of the bytes.
const SHRINKING: u64 = 4;
/// The time for which requests may keep failing within one try.
const PATIENCE: Duration = Duration::from_secs(60);
/// The time for one more try of a stopped pod, after its minute.
const LAST_CHANCE: Duration = Duration::from_secs(10);

impl Upload {
    /// Looks for changed files, if the job keeps them. A failure is told to the job.
    pub(super) async fn find_changes(&self) -> Option<Changes> {
        let rules = self.rules.as_ref().filter(|rules| rules.keep.has_files)?;
        let found = Changes::find(&*self.uploads.backend, &self.pod, rules).await;
        let summary = found
            .as_ref()
            .map_or_else(|_| "files that could not be listed".to_owned(), |found| phrase(&found.others));
        if let Err(error) = self.note_changes(&summary) {
            tracing::warn!(pod = %self.pod, %error, "cannot note the changed files");
        }
        found.inspect_err(|error| self.tell_dropped("the changed files", &error.to_string())).ok()
    }

    /// Stores the changed files. `changes` is `None` if the folder could not be listed.
    pub(super) async fn store_changes(&self, changes: Option<Changes>, keeper: &Keeper) {
        let Some(rules) = &self.rules else { return };
        let changes = match rules.keep.patterns.is_empty() {
            true => changes,
            false => self.store_named(rules, changes, keeper).await,
        };
        let Some(changes) = changes else { return };
        if let Some(left_out) = changes.left_out() {
            let message = format!("The kept files of pod {} lack {left_out}", self.origin.pod);
            self.events.note(EventSeverity::Warning, "FilesIncomplete", message);
        }
        if !changes.others.is_empty() {
            self.store_others(&changes).await;
        }
    }

    /// Returns the changes as they were last seen.
    async fn store_named(
        &self,
        rules: &KeepRules,
        mut changes: Option<Changes>,
        keeper: &Keeper,
    ) -> Option<Changes> {
        let mut waiting = Waiting::for_named_files(self);
        loop {
            let (error, files) = match &changes {
                Some(found) if found.named.is_empty() => {
                    self.tell_unmatched(rules);
                    return changes;
                }
                Some(found) => {
                    let files = found.select(&found.named);
                    let request = self.request(PodPart::Named, found.left_out().unwrap_or_default());
                    let Err(error) = self.send_part(&files, request.clone()).await else { return changes };
                    // A failed transfer breaks the connection to a Pod's helper, and a search opens a new one.
                    let again = Changes::find(&*self.uploads.backend, &self.pod, rules).await;
                    changes = again.ok().or(changes);
                    (error, changes.as_ref().map(|found| (found.select(&found.named), request)))
                }
                None => (Error::invalid("the pod's working folder cannot be read"), None),
            };
            if !keeper.must_try_again(&mut waiting, &error, files).await {
                return changes;
            }
            changes = Changes::find(&*self.uploads.backend, &self.pod, rules).await.ok();
        }
    }

    async fn store_others(&self, changes: &Changes) {
        let all = &changes.others;
        let mut count = all.len().min(FILES_MAX);
        let mut cause = format!("at most {FILES_MAX} files are kept without a pattern");
        let mut is_first = true;
        while count > 0 {
            let (files, dropped) = all.split_at(count);
            let request = self.request(PodPart::Files, phrase(dropped));
            let Err(error) = self.send_part(&changes.select(files), request).await else { break };
            cause = error.to_string();
            count = match error {
                Error::Refused { status: FORBIDDEN, .. } => 0,
                Error::Unavailable(_)
                    if self.may_wait() && !self.uploads.is_in_contact.load(Ordering::Relaxed) =>
                {
                    self.uploads.wait_for_contact().await;
                    count
                }
                Error::Refused { status: NO_ROOM, .. } if !mutant!(large_files_take_small_ones_along) => {
                    fewer(files)
                }
                Error::Unavailable(_) if is_first && !self.may_wait() => fewer(files),
                // A file that cannot be read must not cost the others.
                Error::File { .. } | Error::FileChanged(_) => fewer(files),
                _ => 0,
            };
            is_first = false;
        }
        if count < all.len() {
            self.tell_dropped(&phrase(&all[count..]), &cause);
        }
    }

    /// A stopped pod has little time, because another job may be waiting for its GPUs.
    async fn send_part(&self, files: &Selection, request: UploadRequest) -> Result<(), Error> {
        let sending = async {
            let _turn = self.uploads.turns.acquire().await;
            let client = self.uploads.store.client_within(&self.namespace, PATIENCE);
            Box::pin(files.upload(&client, request)).await
        };
        let limit = if self.may_wait() {
            Duration::MAX
        } else {
            MINUTE.saturating_sub(self.began.elapsed()).max(LAST_CHANCE)
        };
        let late = |_| Error::Unavailable("a stopped pod has one minute for them".to_owned());
        tokio::time::timeout(limit, sending).await.map_err(late)?
    }

    fn request(&self, part: PodPart, left_out: String) -> UploadRequest {
        let mut origin = self.origin_with(String::new(), left_out);
        origin.details.get_or_insert_default().part = Some(part);
        UploadRequest { output: Some(origin), ..UploadRequest::default() }
    }

    fn tell_unmatched(&self, rules: &KeepRules) {
        if self.reason == EndReason::Completed && !rules.has_checkpoints {
            let message = format!(
                "Pod {} has written no file that --keep names: {} (environments and caches are not searched)",
                self.origin.pod,
                rules.keep.patterns.join(", ")
            );
            self.events.note(EventSeverity::Warning, "NothingKept", message);
        }
    }

    fn tell_dropped(&self, files: &str, cause: &str) {
        let message = format!("Pod {} wrote files that were dropped: {files}; {cause}", self.origin.pod);
        self.events.note(EventSeverity::Warning, "FilesDropped", message);
    }
}

/// Returns how many of these files, which are sorted by size, the next try has.
fn fewer(files: &[Listed]) -> usize {
    let room = files.iter().map(|file| file.entry.bytes()).fold(0, u64::saturating_add) / SHRINKING;
    let mut bytes = 0;
    let fitting = files.iter().take_while(|file| {
        bytes += file.entry.bytes();
        bytes < room
    });
    fitting.count()
}
