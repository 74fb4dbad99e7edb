//! Reads the folders of a slot's pods, and turns chosen parts of them into one tree.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{StreamExt, TryStreamExt, stream};
use muster_api::checkpoints::CheckpointOrigin;
use muster_api::files::UploadRequest;
use muster_files::live::{Folder, Listed, Listing, Run, runs, upload_bytes};
use muster_files::{Entry, Error, Pack, Upload};
use muster_member_machine::PodId;
use muster_model::EventSeverity;

use super::judge::{Evidence, Judge, Obstacle, Part, is_log};
use super::merge::{Contents, Held, merge};
use super::restore::restored_contents;
use super::roster::{Roster, Writer};
use super::slot::Slot;
use crate::backend::PodFolder;
use crate::file_tree::blocking;

/// The pods whose folders are listed at a time.
const LISTS_MAX: usize = 32;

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
    sources: BTreeMap<PodId, Arc<Source>>,
    /// The packs of the last checkpoint's runs, whose files need not be read again.
    known: HashMap<(PodId, Run), Vec<Pack>>,
    /// The pods that have written a file.
    pub writers: BTreeSet<PodId>,
    has_warned: bool,
}

/// The open folder of one pod.
struct Source {
    folder: Box<dyn Folder>,
    restored: Contents,
}

/// The folders of all pods at one moment.
pub(super) struct Look {
    pub began: Instant,
    pub parts: Vec<Part>,
    pods: Vec<PodId>,
    listings: Vec<Listing>,
}

/// A checkpoint whose packs are in the store, but which is not committed.
pub(super) struct Prepared {
    pub upload: Upload,
    parts: Vec<Part>,
    /// The runs of all parts that were chosen at first, in the order of their names.
    runs: Vec<(PodId, Run)>,
    packs: HashMap<(PodId, Run), Vec<Pack>>,
}

impl Uploader {
    pub fn new(slot: Slot, settle: Duration) -> Uploader {
        let judge = Judge::new(slot.settings.marker.clone(), settle);
        Uploader {
            slot,
            judge,
            sources: BTreeMap::new(),
            known: HashMap::new(),
            writers: BTreeSet::new(),
            has_warned: false,
        }
    }

    /// Lists and merges the folders of these pods.
    pub async fn look(&mut self, roster: &Roster) -> Result<Look, Error> {
        let began = Instant::now();
        let lists: Vec<_> = roster.iter().map(|(pod, writer)| self.list(*pod, writer)).collect();
        let listed: Vec<_> = stream::iter(lists).buffered(LISTS_MAX).boxed().try_collect().await?;
        let (sources, listings): (Vec<Arc<Source>>, Vec<Listing>) = listed.into_iter().unzip();
        if self.judge.stored.entries().next().is_none() {
            self.judge.stored =
                Contents::of(sources.iter().flat_map(|source| source.restored.entries()).cloned());
        }
        let folders: Vec<_> = listings.iter().zip(sources.iter().map(|source| &source.restored)).collect();
        let parts = tokio::task::block_in_place(|| self.judge.look(merge(&folders), Instant::now()));
        let pods: Vec<PodId> = roster.keys().copied().collect();
        let written = parts.iter().flat_map(Part::files).filter(|held| held.is_written);
        self.writers.extend(written.map(|held| pods[held.pod]));
        self.sources = pods.iter().copied().zip(sources).collect();
        Ok(Look { began, parts, pods, listings })
    }

    /// Sends the parts that are whole by this evidence. While the program runs, a second look must confirm them.
    pub async fn prepare(
        &mut self,
        roster: &Roster,
        look: &Look,
        evidence: Evidence,
    ) -> Result<Prepared, Failure> {
        let parts = self.judge.choose(&look.parts, evidence)?;
        self.warn_once(look, &parts);
        let all = runs_of(&parts, &look.pods);
        let bytes = upload_bytes(sorted(&parts).into_iter().map(Held::entry), all.len());
        let request =
            UploadRequest { bytes, checkpoint: Some(self.origin(look, &parts)), ..UploadRequest::default() };
        let upload = self.slot.client().open(request).await?;
        let mut prepared = Prepared { upload, parts, runs: all, packs: HashMap::new() };
        if let Err(failure) = Box::pin(self.send(roster, &mut prepared, evidence)).await {
            prepared.upload.abort().await;
            return Err(failure);
        }
        Ok(prepared)
    }

    pub async fn commit(&mut self, prepared: Prepared) -> Result<(), Error> {
        let Prepared { upload, parts, mut runs, packs: mut sent } = prepared;
        // If the commit fails for a lost pack, the next one reads all files again.
        self.known.clear();
        let mut known = HashMap::new();
        let mut packs = Vec::new();
        let mut lost_logs = BTreeSet::new();
        let mut entries: Vec<Entry> = sorted(&parts).into_iter().map(Held::entry).cloned().collect();
        runs.retain(|(_, run)| entries.binary_search_by(|entry| entry.name.cmp(&run[0].entry.name)).is_ok());
        for run in runs {
            match sent.remove(&run) {
                Some(own) => {
                    packs.extend_from_slice(&own);
                    known.insert(run, own);
                }
                None if run.1[0].version.is_none() => {
                    lost_logs.extend(run.1.into_iter().map(|log| log.entry.name))
                }
                None => return Err(Error::FileChanged(run.1[0].entry.name.clone())),
            }
        }
        entries.retain(|entry| !lost_logs.contains(&entry.name));
        Box::pin(upload.finish(entries.clone(), packs)).await?;
        self.judge.stored = Contents::of(entries);
        self.known = known;
        Ok(())
    }

    async fn list(&self, pod: PodId, writer: &Writer) -> Result<(Arc<Source>, Listing), Error> {
        if let Some(source) = self.sources.get(&pod) {
            // A cancelled transfer breaks a Pod's connection, and API servers close idle ones.
            if let Ok(listing) = source.folder.list().await {
                return Ok((Arc::clone(source), listing));
            }
        }
        let opened = self.slot.shared.backend.open_folder(writer.id.clone(), PodFolder::Checkpoint).await;
        let folder = opened.map_err(|error| Error::Unavailable(format!("pod {}: {error}", writer.name)))?;
        let record = self.slot.shared.folder_of(pod);
        let restored = blocking(move || restored_contents(&record)).await?;
        let listing = folder.list().await?;
        Ok((Arc::new(Source { folder, restored }), listing))
    }

    async fn send(
        &mut self,
        roster: &Roster,
        prepared: &mut Prepared,
        evidence: Evidence,
    ) -> Result<(), Failure> {
        let mut new: BTreeMap<PodId, Vec<Run>> = BTreeMap::new();
        for run in prepared.runs.iter().cloned() {
            match self.known.get(&run) {
                Some(packs) => drop(prepared.packs.insert(run, packs.clone())),
                None => new.entry(run.0).or_default().push(run.1),
            }
        }
        let sends = new.into_iter().map(|(pod, runs)| self.send_runs(pod, runs, &prepared.upload));
        let sent = futures::future::try_join_all(sends).await?;
        prepared.packs.extend(sent.into_iter().flatten());
        if matches!(evidence, Evidence::Settled(_)) {
            let later = self.look(roster).await?;
            prepared.parts = self.judge.confirm(std::mem::take(&mut prepared.parts), &later.parts)?;
        }
        Ok(())
    }

    async fn send_runs(
        &self,
        pod: PodId,
        runs: Vec<Run>,
        upload: &Upload,
    ) -> Result<HashMap<(PodId, Run), Vec<Pack>>, Error> {
        let _sending = self.slot.sending.read().await;
        let _turn = self.slot.shared.turns.acquire().await;
        let sent = self.sources[&pod].folder.send(runs.clone(), upload).await?;
        Ok(runs.into_iter().zip(sent).filter_map(|(run, packs)| Some(((pod, run), packs?))).collect())
    }

    fn origin(&self, look: &Look, parts: &[Part]) -> CheckpointOrigin {
        let marked = parts.iter().filter(|part| self.judge.is_marked(part));
        let ages = marked.filter_map(Part::newest).map(|held| {
            let written_ms = held
                .entry()
                .seconds
                .saturating_mul(1000)
                .saturating_add((held.entry().nanoseconds / 1_000_000).into());
            u64::try_from(look.listings[held.pod].now_ms.saturating_sub(written_ms)).unwrap_or(0)
        });
        let entries = parts.iter().flat_map(|part| &part.entries).map(Held::entry);
        let changed_bytes = entries
            .filter(|entry| !self.judge.stored.has(entry))
            .map(Entry::bytes)
            .fold(0, u64::saturating_add);
        CheckpointOrigin { slot: self.slot.name(), age_ms: ages.min().unwrap_or(0), changed_bytes }
    }

    /// Tells the user about files that a restore will not bring back.
    fn warn_once(&mut self, look: &Look, parts: &[Part]) {
        let mut left_out = look.listings.iter().flat_map(|listing| &listing.left_out);
        let contested = parts.iter().flat_map(Part::files).find(|held| held.is_contested);
        let message = match (contested, left_out.find(|name| !is_log(Path::new(name)))) {
            (Some(held), _) => format!(
                "Several pods wrote {:?}, and only the last copy is kept; if they differ, put the rank into the name",
                held.entry().name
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
        self.listings.iter().map(|listing| listing.entries.len()).sum()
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

fn sorted(parts: &[Part]) -> Vec<&Held> {
    let mut all: Vec<&Held> = parts.iter().flat_map(|part| &part.entries).collect();
    all.sort_by_key(|held| &held.entry().name);
    all
}

fn runs_of(parts: &[Part], pods: &[PodId]) -> Vec<(PodId, Run)> {
    runs(sorted(parts).into_iter().map(|held| {
        let version = if is_log(&held.entry().name) { None } else { held.listed.version };
        (pods[held.pod], Listed { entry: held.entry().clone(), version })
    }))
}
