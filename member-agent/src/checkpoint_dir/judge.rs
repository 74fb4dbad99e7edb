//! Decides which parts of a checkpoint folder are likely whole. Pure.
//!
//! Without a marker, the folder is one part. With one, each subfolder is a part of its own, and the files beside those
//! subfolders form the *loose* part. That one is never left out, because it may name the subfolder to resume from.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_model::mutant;

use super::merge::{Contents, Held};

/// Files that are judged together.
#[derive(Clone, Debug, Default)]
pub(super) struct Part {
    /// The subfolder; empty for the loose part.
    pub name: PathBuf,
    pub entries: Vec<Held>,
}

/// The reason to believe that a part is whole.
#[derive(Clone, Copy, Debug)]
pub(super) enum Evidence {
    /// It has not changed for long enough before this time, and the program still runs.
    Settled(Instant),
    /// The program has ended, and wrote the part's marker last.
    NewMarker,
    /// The program has exited with 0.
    CleanExit,
}

/// The reason why there is nothing to store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// The program has written nothing but logs since the last checkpoint.
    NothingNew,
    /// The part with this file keeps changing.
    Changing(PathBuf),
    /// No new subfolder has the marker.
    NoMarker,
}

/// The memory of earlier looks at one slot's folders.
pub(super) struct Judge {
    marker: Option<Arc<str>>,
    settle: Duration,
    /// The last checkpoint that was stored or restored.
    pub stored: Contents,
    /// Each part's fingerprint, and the time of the look that first found it.
    seen: BTreeMap<PathBuf, (u64, Instant)>,
}

impl Judge {
    pub fn new(marker: Option<Arc<str>>, settle: Duration) -> Judge {
        Judge { marker, settle, stored: Contents::default(), seen: BTreeMap::new() }
    }

    /// Divides a merged folder into parts, and remembers those that have changed. `now` is the end of the look.
    pub fn look(&mut self, merged: Vec<Held>, now: Instant) -> Vec<Part> {
        let containers = self.containers(&merged);
        let mut parts = vec![Part::default()];
        for held in merged {
            let name = &held.entry().name;
            if let Some(part) = parts[1..].last_mut().filter(|part| name.starts_with(&part.name)) {
                part.entries.push(held);
            } else if held.is_folder() && containers.as_ref().is_some_and(|all| !all.contains(name)) {
                parts.push(Part { name: name.clone(), entries: vec![held] });
            } else {
                parts[0].entries.push(held);
            }
        }
        let before = std::mem::take(&mut self.seen);
        for part in &parts {
            let print = part.fingerprint();
            let known = before.get(&part.name).filter(|(known, _)| *known == print);
            self.seen.insert(part.name.clone(), known.copied().unwrap_or((print, now)));
        }
        parts
    }

    /// Returns the parts of the last look that make the next checkpoint.
    pub fn choose(&self, parts: &[Part], evidence: Evidence) -> Result<Vec<Part>, Obstacle> {
        let is_whole = |part: &Part| match evidence {
            Evidence::Settled(now) => {
                self.seen.get(&part.name).is_some_and(|(_, since)| *since + self.settle <= now)
            }
            Evidence::NewMarker => !self.is_new(part) || self.ends_with_marker(part, parts),
            Evidence::CleanExit => true,
        };
        self.select(parts, is_whole, matches!(evidence, Evidence::CleanExit))
    }

    /// Returns those of the uploaded parts that a later look has found unchanged.
    pub fn confirm(&self, mut sent: Vec<Part>, later: &[Part]) -> Result<Vec<Part>, Obstacle> {
        if mutant!(changed_folders_are_stored) {
            return Ok(sent);
        }
        let prints: BTreeMap<&Path, u64> =
            sent.iter().map(|part| (&*part.name, part.fingerprint())).collect();
        // A subfolder without its marker is left out anyway, whether it changed or not.
        let is_whole = |part: &Part| match prints.get(&*part.name) {
            Some(print) => *print == part.fingerprint(),
            None => !part.is_loose() && !self.is_marked(part),
        };
        let kept = self.select(later, is_whole, false)?;
        let names: BTreeSet<&Path> = kept.iter().map(|part| &*part.name).collect();
        sent.retain(|part| names.contains(&*part.name));
        Ok(sent)
    }

    /// Whether a part has the marker, or needs none.
    pub fn is_marked(&self, part: &Part) -> bool {
        self.marker.is_none() || self.marker_of(part).is_some()
    }

    fn select(
        &self,
        parts: &[Part],
        is_whole: impl Fn(&Part) -> bool,
        is_final: bool,
    ) -> Result<Vec<Part>, Obstacle> {
        let mut kept = Vec::new();
        let mut obstacle = None;
        for part in parts {
            if is_whole(part) {
                kept.extend((part.is_loose() || self.is_marked(part)).then_some(part));
                continue;
            }
            let changing =
                Obstacle::Changing(part.newest().map_or(&part.name, |held| &held.entry().name).clone());
            // Without a subfolder that is being rewritten, the new checkpoint would be worse than the last.
            if part.is_loose() || self.stored.has_name(&part.name) {
                return Err(changing);
            }
            obstacle = Some(changing);
        }
        let has_marked = kept.iter().any(|part| self.is_marked(part));
        // A program that has finished may leave its result beside the subfolders.
        let has_news = kept.iter().any(|part| self.is_new(part) && (is_final || self.is_marked(part)));
        if has_marked && has_news {
            return Ok(kept.into_iter().cloned().collect());
        }
        let lacks_marker = parts.iter().any(|part| self.is_new(part));
        Err(obstacle.unwrap_or(if lacks_marker { Obstacle::NoMarker } else { Obstacle::NothingNew }))
    }

    fn is_new(&self, part: &Part) -> bool {
        part.files().any(|held| !self.stored.has(held.entry()))
    }

    fn marker_of<'a>(&self, part: &'a Part) -> Option<&'a Held> {
        let name = part.name.join(self.marker.as_deref()?);
        part.entries.iter().find(|held| held.entry().name == name && !held.is_folder())
    }

    /// Whether a new marker followed the part's other files. Only the times of one pod can be compared.
    fn ends_with_marker(&self, part: &Part, all: &[Part]) -> bool {
        let vouching = if part.is_loose() { all } else { std::slice::from_ref(part) };
        let markers = vouching.iter().filter_map(|part| self.marker_of(part));
        let mut new =
            markers.filter(|marker| !self.stored.has(marker.entry()) && !self.is_cut_off(marker, all));
        new.any(|marker| {
            let mut of_pod = part.files().filter(|held| held.pod == marker.pod);
            of_pod.all(|held| held.entry().modified() <= marker.entry().modified())
        })
    }

    /// Whether a marker lacks the content that its name or the other markers promise. A program that is killed while it
    /// writes the file leaves it so.
    fn is_cut_off(&self, marker: &Held, all: &[Part]) -> bool {
        let is_json = marker.entry().name.extension().is_some_and(|extension| extension == "json");
        let mut others = all.iter().filter_map(|part| self.marker_of(part));
        marker.entry().bytes() == 0 && (is_json || others.any(|other| other.entry().bytes() > 0))
    }

    /// Returns the folders that lead to marked subfolders, such as `run` in `run/step-9`. `None` if the folder is one part.
    fn containers(&self, merged: &[Held]) -> Option<BTreeSet<PathBuf>> {
        let marker = self.marker.as_deref()?;
        let markers = merged.iter().filter(|held| !held.is_folder() && held.entry().name.ends_with(marker));
        let mut marked: BTreeSet<&Path> = markers.filter_map(|held| held.entry().name.parent()).collect();
        if marked.remove(Path::new("")) && marked.is_empty() {
            return None;
        }
        let above = marked.iter().flat_map(|folder| folder.ancestors().skip(1));
        Some(above.filter(|folder| !marked.contains(folder)).map(Path::to_owned).collect())
    }
}

impl Part {
    /// Returns the files and links, without logs.
    pub fn files(&self) -> impl Iterator<Item = &Held> {
        self.entries.iter().filter(|held| !held.is_folder() && !is_log(&held.entry().name))
    }

    pub fn newest(&self) -> Option<&Held> {
        self.files().max_by_key(|held| held.entry().modified())
    }

    fn is_loose(&self) -> bool {
        self.name.as_os_str().is_empty()
    }

    fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for held in self.files().filter(|held| held.pod == 0 || !mutant!(only_the_first_rank_settles)) {
            (held.entry().name.as_os_str(), held.versions).hash(&mut hasher);
        }
        hasher.finish()
    }
}

/// Whether a file is a log, which grows while a program runs. The names of folders prove nothing: Lightning keeps its
/// checkpoints below `lightning_logs`.
pub(super) fn is_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let (stem, extension) = name.rsplit_once('.').unwrap_or((&name, ""));
    let last_word = stem.rsplit(['_', '-', '.']).next().unwrap_or_default();
    let is_table = matches!(extension, "" | "txt" | "csv" | "tsv" | "jsonl")
        && matches!(last_word, "log" | "logs" | "logging" | "metrics" | "history" | "stdout" | "stderr");
    is_table || matches!(extension, "log" | "out" | "err" | "wandb") || name.contains(".tfevents")
}
