//! Looks at the folders of a slot's pods, and turns chosen parts of them into one tree.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use muster_api::checkpoints::{CheckpointOrigin, CheckpointSlot};
use muster_api::files::{CheckpointList, UploadRequest};
use muster_files::live::{Earlier, Folder, Listed, Listing, Run, Selection, runs, upload_bytes};
use muster_files::{Entry, Error, Pack, Upload, WritePacks};
use muster_member_machine::PodId;
use muster_model::{EventSeverity, mutant};

use super::folders::{Folders, Listings, Source};
use super::formats::is_log;
use super::judge::{Choice, Evidence, Judge, Obstacle};
use super::merge::{Contents, Held, merge};
use super::parts::{Kind, Part};
use super::probe::Probes;
use super::restore::restored_root;
use super::roster::{Roster, Writer};
use super::slot::Slot;

/// The reason why no checkpoint was stored.
#[derive(Debug)]
pub(super) enum Failure {
    Obstacle(Obstacle),
    Transfer(Error),
}

/// Stores the checkpoints of one slot.
pub(super) struct Uploader {
    slot: Slot,
    pub judge: Judge,
    folders: Folders,
    probes: Probes,
    /// The root of the last checkpoint that was stored or restored.
    pub root: Option<String>,
    /// The packs of the last checkpoint's runs, whose files need not be read again.
    known: Packs,
    /// The pods that have written a file.
    pub writers: BTreeSet<PodId>,
    has_warned: bool,
}

/// The folders of all pods at one moment.
pub(super) struct Look {
    pub began: Instant,
    pub parts: Vec<Part>,
    pods: Vec<(Source, Listing)>,
}

/// A checkpoint whose packs are in the store, but which is not committed.
pub(super) struct Prepared {
    pub upload: Upload,
    pub has_new_save: bool,
    entries: Vec<(Origin, Listed)>,
    packs: Packs,
}

/// The place from which a file is sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Origin {
    Pod(PodId),
    /// A pointer, as it was read at the look. The program may rewrite it during the upload.
    Text(PathBuf, Bytes),
    LastCheckpoint,
}

type Packs = HashMap<(Origin, Run), Vec<Pack>>;
/// A run has no packs if one of its files has changed.
type SentRuns = HashMap<(Origin, Run), Option<Vec<Pack>>>;

impl Uploader {
    pub fn new(slot: Slot, settle: Duration) -> Uploader {
        Uploader {
            judge: Judge::new(slot.settings.marker.as_deref(), settle),
            folders: Folders::new(slot.clone()),
            slot,
            probes: Probes::default(),
            root: None,
            known: Packs::new(),
            writers: BTreeSet::new(),
            has_warned: false,
        }
    }

    /// Lists and merges the folders of these pods.
    pub async fn look(&mut self, roster: &Roster) -> Result<Look, Error> {
        let began = Instant::now();
        let are_done = roster.values().all(Writer::may_be_orderly);
        let Listings { pods, incomplete } = self.folders.list(roster, are_done).await?;
        if self.root.is_none()
            && let Some((first, _)) = pods.first()
        {
            self.root = restored_root(&self.slot.shared.folder_of(first.pod));
            self.judge.remember(Contents::clone(&first.restored));
        }
        let listings: Vec<_> = pods.iter().map(|(source, listing)| (listing, &*source.restored)).collect();
        let mut merged = tokio::task::block_in_place(|| merge(&listings));
        self.probes.fill(&mut merged, &folders_of(&pods), &self.judge.stored).await?;
        let written = merged.iter().filter(|held| held.is_written && held.is_state());
        self.writers.extend(written.map(|held| pods[held.pod].0.pod));
        let parts = tokio::task::block_in_place(|| self.judge.look(merged, &incomplete, Instant::now()));
        Ok(Look { began, parts, pods })
    }

    /// Sends a choice. With the roster of programs that still run, a second look must confirm it.
    pub async fn prepare(
        &mut self,
        look: &Look,
        choice: Choice,
        evidence: Evidence,
        running: Option<&Roster>,
    ) -> Result<Prepared, Failure> {
        self.warn_once(look, &choice);
        let entries = look.entries(&choice);
        let runs = runs(entries.iter().cloned()).len();
        let bytes = upload_bytes(entries.iter().map(|(_, listed)| &listed.entry), runs);
        let upload = self.open(UploadRequest { bytes, ..self.request(look, &choice, evidence) }).await?;
        let mut prepared =
            Prepared { upload, has_new_save: choice.has_new_save, entries, packs: Packs::new() };
        let sent = async {
            // After a signal or a failure, the time until the member's deadline is needed for sending.
            if matches!(evidence, Evidence::Running(_) | Evidence::Finished) {
                self.check_room(look, &prepared).await?;
            }
            self.send_whole(look, &choice, running, &mut prepared).await
        };
        if let Err(failure) = Box::pin(sent).await {
            prepared.upload.abort().await;
            return Err(failure);
        }
        Ok(prepared)
    }

    pub async fn commit(&mut self, prepared: Prepared) -> Result<(), Error> {
        let Prepared { upload, entries, packs: mut sent, .. } = prepared;
        // If the commit fails for a lost pack, the next one reads all files again.
        self.known.clear();
        let mut known = Packs::new();
        let mut packs = Vec::new();
        for run in runs(entries.iter().cloned()) {
            let own = sent.remove(&run).ok_or_else(|| Error::FileChanged(run.1[0].entry.name.clone()))?;
            packs.extend_from_slice(&own);
            known.insert(run, own);
        }
        let entries: Vec<Entry> = entries.into_iter().map(|(_, listed)| listed.entry).collect();
        self.root = Some(Box::pin(upload.finish(entries.clone(), packs)).await?.root);
        tracing::debug!(root = self.root.as_deref(), entries = entries.len(), "checkpoint stored");
        self.judge.remember(Contents::of(entries));
        self.known = known;
        Ok(())
    }

    /// Describes a checkpoint to the hub.
    pub fn request(&self, look: &Look, choice: &Choice, evidence: Evidence) -> UploadRequest {
        let all = || choice.parts.iter().flat_map(|part| &part.entries).filter(|held| !held.is_folder());
        let saved = choice.parts.iter().filter(|part| part.is_save()).filter_map(Part::newest);
        let age_ms =
            saved.map(|held| look.age_ms(held)).min().or_else(|| all().map(|held| look.age_ms(held)).min());
        let changed = all().map(Held::entry).filter(|entry| !self.judge.stored.has(entry));
        let is_final = evidence == Evidence::Finished;
        let origin = CheckpointOrigin {
            slot: self.slot.name(),
            age_ms: age_ms.unwrap_or(0),
            changed_bytes: changed.map(Entry::bytes).fold(0, u64::saturating_add),
            final_place: is_final.then(|| self.slot.final_place()),
            job_uid: is_final.then(|| self.slot.attempt.job_uid().to_string()),
        };
        UploadRequest { checkpoint: Some(origin), ..UploadRequest::default() }
    }

    /// An older hub refuses the fields of a final checkpoint.
    async fn open(&self, request: UploadRequest) -> Result<Upload, Error> {
        let opened = self.slot.client().open(request.clone()).await;
        match (opened, request.checkpoint.clone()) {
            (Err(Error::Refused { status: 400, .. }), Some(origin)) if origin.final_place.is_some() => {
                let checkpoint = Some(CheckpointOrigin { final_place: None, job_uid: None, ..origin });
                self.slot.client().open(UploadRequest { checkpoint, ..request }).await
            }
            (opened, _) => opened,
        }
    }

    /// Refuses a checkpoint for whose new files the store has no room.
    async fn check_room(&self, look: &Look, prepared: &Prepared) -> Result<(), Error> {
        if mutant!(checkpoints_find_room_by_sending) {
            return Ok(());
        }
        let Some(rehearsal) = prepared.upload.rehearsal() else { return Ok(()) };
        let mut of_pods: BTreeMap<PodId, Vec<Run>> = BTreeMap::new();
        for key in runs(prepared.entries.iter().cloned()) {
            let is_known = self.known.contains_key(&key);
            let (Origin::Pod(pod), run) = key else { continue };
            // A log may have other bytes when it is sent, and the lease has no room for both.
            let has_log = run.iter().any(|file| file.version.is_none());
            if !is_known && !has_log {
                of_pods.entry(pod).or_default().push(run);
            }
        }
        self.send_from_pods(look, of_pods, &rehearsal).await?;
        rehearsal.end_rehearsal()
    }

    async fn send_whole(
        &mut self,
        look: &Look,
        choice: &Choice,
        running: Option<&Roster>,
        prepared: &mut Prepared,
    ) -> Result<(), Failure> {
        let unsent = self.send_missing(look, prepared).await?;
        if let Some(roster) = running {
            let later = self.look(roster).await?;
            let confirmed = self.judge.confirm(&look.parts, choice, &unsent, &later.parts)?;
            prepared.has_new_save = confirmed.has_new_save;
            prepared.entries = look.entries(&confirmed);
        }
        // A log that was removed or begun anew is not worth the checkpoint.
        prepared.entries.retain(|(origin, listed)| {
            !matches!(origin, Origin::Pod(_))
                || listed.version.is_some()
                || !unsent.contains(&listed.entry.name)
        });
        self.send_missing(look, prepared).await?;
        Ok(())
    }

    /// Sends the runs that have no packs yet. Returns the files that have changed since the look.
    async fn send_missing(
        &mut self,
        look: &Look,
        prepared: &mut Prepared,
    ) -> Result<BTreeSet<PathBuf>, Error> {
        let mut of_pods: BTreeMap<PodId, Vec<Run>> = BTreeMap::new();
        let mut carried = Vec::new();
        for key in runs(prepared.entries.iter().cloned()) {
            match (prepared.packs.get(&key).or(self.known.get(&key)).cloned(), &key.0) {
                (Some(packs), _) => drop(prepared.packs.insert(key, packs)),
                (None, Origin::Pod(pod)) => of_pods.entry(*pod).or_default().push(key.1),
                (None, Origin::LastCheckpoint) => carried.push(key.1),
                (None, Origin::Text(_, text)) => {
                    let pack = Pack::of(text);
                    prepared.upload.write(&[(pack, text.clone())]).await?;
                    prepared.packs.insert(key, vec![pack]);
                }
            }
        }
        if !carried.is_empty() {
            let earlier = Box::pin(self.last_checkpoint()).await?;
            for run in carried {
                let packs = Box::pin(earlier.send(&run, &prepared.upload)).await?;
                prepared.packs.insert((Origin::LastCheckpoint, run), packs);
            }
        }
        let mut unsent = BTreeSet::new();
        for (key, packs) in self.send_from_pods(look, of_pods, &prepared.upload).await? {
            match packs {
                Some(packs) => drop(prepared.packs.insert(key, packs)),
                None => unsent.extend(key.1.into_iter().map(|file| file.entry.name)),
            }
        }
        Ok(unsent)
    }

    async fn send_from_pods(
        &self,
        look: &Look,
        mut of_pods: BTreeMap<PodId, Vec<Run>>,
        upload: &Upload,
    ) -> Result<SentRuns, Error> {
        let sources = look.pods.iter().filter_map(|(source, _)| Some((source, of_pods.remove(&source.pod)?)));
        let sends: Vec<_> = sources.map(|(source, runs)| self.send_runs(source, runs, upload)).collect();
        let sent = futures::future::try_join_all(sends).await?;
        Ok(sent.into_iter().flatten().collect())
    }

    async fn send_runs(&self, source: &Source, runs: Vec<Run>, upload: &Upload) -> Result<SentRuns, Error> {
        let _sending = self.slot.sending.read().await;
        let _turn = self.slot.shared.turns.acquire().await;
        let sent = source.folder.send(runs.clone(), upload).await?;
        Ok(runs.into_iter().map(|run| (Origin::Pod(source.pod), run)).zip(sent).collect())
    }

    /// Opens the last checkpoint. If the hub has lost it, as after a restore from a backup, the next one needs nothing of it.
    async fn last_checkpoint(&mut self) -> Result<Earlier, Error> {
        let client = self.slot.client();
        let list: CheckpointList = client.put(CheckpointSlot::PATH, &self.slot.name()).await?;
        let Some(item) = list.items.iter().find(|item| Some(&item.tree.root) == self.root.as_ref()) else {
            self.judge.remember(Contents::default());
            self.known.clear();
            return Err(Error::NotFound("the store no longer has the last checkpoint".to_owned()));
        };
        Earlier::open(client.tree(&item.tree.name).await?).await
    }

    /// Tells the user about files that a restore will not bring back.
    fn warn_once(&mut self, look: &Look, choice: &Choice) {
        let mut left_out = look.pods.iter().flat_map(|(_, listing)| &listing.left_out);
        let contested = choice.parts.iter().flat_map(|part| &part.entries).find(|held| held.is_contested);
        let message = match (contested, left_out.find(|name| !is_log(Path::new(name)))) {
            (Some(held), _) => format!(
                "Several pods wrote {:?}, and only the last copy is kept. If each pod trains alone, start the program \
                 with torchrun; if the copies are meant to differ, put the rank into the name",
                held.name()
            ),
            (None, Some(name)) => {
                format!("Checkpoints lack special files and links that leave the folder, such as {name}")
            }
            (None, None) => return,
        };
        if !std::mem::replace(&mut self.has_warned, true) {
            self.slot.note(EventSeverity::Warning, "CheckpointIncomplete", message);
        }
    }
}

impl Look {
    /// Returns the number of entries in all folders.
    pub fn size(&self) -> usize {
        self.pods.iter().map(|(_, listing)| listing.entries.len()).sum()
    }

    /// Returns all that the folders have.
    pub fn everything(&self) -> Selection {
        let all = self.parts.iter().flat_map(|part| &part.entries);
        let mut entries: Vec<(usize, Listed)> = all.map(|held| (held.pod, held.listed.clone())).collect();
        entries.sort_by(|(_, one), (_, other)| one.entry.name.cmp(&other.entry.name));
        Selection { folders: folders_of(&self.pods), entries }
    }

    /// Returns the entries of a checkpoint, sorted by name.
    fn entries(&self, choice: &Choice) -> Vec<(Origin, Listed)> {
        let mut all = BTreeMap::new();
        for entry in &choice.carried {
            all.insert(
                &entry.name,
                (Origin::LastCheckpoint, Listed { entry: entry.clone(), version: Some(0) }),
            );
        }
        for part in &choice.parts {
            for held in &part.entries {
                let origin = match (&part.kind, &held.glimpse.text) {
                    (Kind::Pointer(_), Some(text)) => Origin::Text(held.name().to_owned(), text.clone()),
                    _ => Origin::Pod(self.pods[held.pod].0.pod),
                };
                let version = if held.glimpse.is_log { None } else { held.listed.version };
                all.insert(&held.entry().name, (origin, Listed { entry: held.entry().clone(), version }));
            }
        }
        all.into_values().collect()
    }

    fn age_ms(&self, held: &Held) -> u64 {
        let entry = held.entry();
        let written_ms =
            entry.seconds.saturating_mul(1000).saturating_add((entry.nanoseconds / 1_000_000).into());
        u64::try_from(self.pods[held.pod].1.now_ms.saturating_sub(written_ms)).unwrap_or(0)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Transfer(error)
    }
}

impl From<Obstacle> for Failure {
    fn from(obstacle: Obstacle) -> Failure {
        Failure::Obstacle(obstacle)
    }
}

fn folders_of(pods: &[(Source, Listing)]) -> Vec<Arc<dyn Folder>> {
    pods.iter().map(|(source, _)| Arc::clone(&source.folder)).collect()
}
