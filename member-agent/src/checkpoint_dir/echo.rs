//! Finds the renames and deletions of one rank that the other pods of its gang have yet to repeat. Pure.
//!
//! On a shared disk, the first rank removes an old save with the shards of all ranks, and renames a temporary folder
//! with all of them. Here it reaches only its own copy. Looks are minutes apart, so a folder may come and go unseen,
//! and the change is then inferred from the names of the folders.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use muster_files::live::Change;
use muster_files::{Content, Entry};

use super::formats::{FORMATS, is_among, is_step, lasting_name, numbers, own_name, series};
use super::merge::Contents;
use super::saves::is_marker;

/// One pod's folder.
pub(super) struct Disk<'a> {
    pub now: &'a Contents,
    /// Its content at the last look, or at its start.
    pub before: &'a Contents,
}

/// The changes that the pods need.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Echo {
    /// Each change with the position of its pod.
    pub changes: Vec<(usize, Change)>,
    /// Saves whose shards may lie in another pod's temporary folder. That pod may also still be writing it.
    pub incomplete: Vec<PathBuf>,
}

/// Compares the pods, the first rank first. `is_done` says whether a pod has finished writing a folder.
pub(super) fn find(pods: &[Disk<'_>], is_done: impl Fn(&Disk<'_>, &Path) -> bool) -> Echo {
    let mut echo = Echo::default();
    for (position, pod) in pods.iter().enumerate() {
        let mut changed: Option<&Path> = None;
        for folder in pod.now.folders() {
            if changed.is_some_and(|changed| folder.starts_with(changed)) {
                continue;
            }
            let lacking = pods.iter().filter(|other| !other.now.has_name(folder));
            let mut change = lacking.filter_map(|other| seen_change(folder, pod, other)).next();
            if change.is_none() && !pods[0].now.has_name(folder) {
                change = unseen_change(folder, pod, &pods[0]);
                // The pod may have begun a new save just after the first rank was listed.
                change.take_if(|change| matches!(change, Change::Remove(_)) && !is_done(pod, folder));
            }
            match change {
                // A name that is used again may belong to a save that the first rank has yet to begin.
                Some(Change::Rename { to, .. }) if numbers(folder).is_empty() && !is_done(pod, folder) => {
                    echo.incomplete.push(to);
                }
                Some(change) => echo.changes.push((position, change)),
                None => continue,
            }
            changed = Some(folder);
        }
    }
    echo
}

/// Finds the other ranks' files of a save that the first rank has removed without writing a later one, as the Trainer
/// does at its end. The programs must have exited, because a save that the first rank has yet to begin looks the same.
pub(super) fn leftovers(pods: &[Disk<'_>]) -> Vec<(usize, Change)> {
    let Some(first) = pods.first() else { return Vec::new() };
    let has_marker =
        |pod: &Disk<'_>, save: &Path| pod.now.within(save).any(|entry| is_marker(&entry.name, None));
    let saves =
        first.now.folders().filter(|folder| FORMATS.iter().any(|format| is_among(format.folders, folder)));
    let marked_series: BTreeSet<PathBuf> = saves.filter(|save| has_marker(first, save)).map(series).collect();
    let mut changes = Vec::new();
    for (position, pod) in pods.iter().enumerate() {
        for folder in pod.now.folders().filter(|folder| !first.now.has_name(folder)) {
            if marked_series.contains(&series(folder)) && !has_marker(pod, folder) {
                changes.push((position, Change::Remove(folder.to_owned())));
            }
        }
    }
    changes
}

impl Disk<'_> {
    /// Whether a folder has the same entries as at the last look.
    pub fn is_unchanged(&self, folder: &Path) -> bool {
        let count = |contents: &Contents| contents.within(folder).count();
        count(self.now) == count(self.before) && self.now.within(folder).all(|entry| self.before.has(entry))
    }
}

/// Returns what another pod has done to a folder that it had at the last look.
fn seen_change(folder: &Path, pod: &Disk<'_>, other: &Disk<'_>) -> Option<Change> {
    let file = other.before.within(folder).find(|entry| matches!(entry.content, Content::File { .. }))?;
    let inner = file.name.strip_prefix(folder).ok()?;
    let has_file = |new: &&Path| {
        let moved = other.now.get(&new.join(inner)).filter(|moved| !other.before.has(moved));
        moved.is_some_and(|moved| moved.content == file.content && moved.modified() == file.modified())
    };
    match other.now.folders().find(has_file) {
        Some(new) => Some(Change::Rename { from: folder.to_owned(), to: new.to_owned() }),
        // Each rank may have a scratch folder of one name, and remove it at its own time.
        None => (is_step(folder) && lasting_name(folder).is_none() && pod.is_unchanged(folder))
            .then(|| Change::Remove(folder.to_owned())),
    }
}

/// Infers the rename or deletion of a folder that the first rank lacks.
fn unseen_change(folder: &Path, pod: &Disk<'_>, first: &Disk<'_>) -> Option<Change> {
    let beside: BTreeSet<&Path> =
        first.now.folders().filter(|other| other.parent() == folder.parent()).collect();
    let lasting = match lasting_name(folder) {
        Some("") => {
            let new = beside.iter().filter(|other| is_step(other) && !pod.now.has_name(other));
            let newest = new.max_by_key(|other| numbers(other))?;
            return Some(Change::Rename { from: folder.to_owned(), to: newest.to_path_buf() });
        }
        Some(name) => folder.with_file_name(name),
        None => folder.to_owned(),
    };
    let has_same_step =
        |other: &&&Path| is_step(other) && !numbers(other).is_empty() && numbers(other) == numbers(&lasting);
    let renamed = beside
        .iter()
        .find(|other| own_name(other) == own_name(&lasting))
        .or(beside.iter().find(has_same_step));
    if let Some(new) = renamed
        && lasting != folder
    {
        return Some(Change::Rename { from: folder.to_owned(), to: new.to_path_buf() });
    }
    // The first rank has removed a save if it has a later one that both have written.
    // Names do not tell, because they may begin with a loss.
    let written = |save: &Path| {
        pod.now.within(save).filter(|entry| entry.content != Content::Folder).map(Entry::modified).max()
    };
    let has_later = |own: &Path| {
        let name = own.with_file_name(lasting_name(own).unwrap_or(own_name(own)));
        series(&name) == series(&lasting) && written(own) > written(folder) && beside.contains(&*name)
    };
    (is_step(&lasting) && pod.now.folders().any(has_later)).then(|| Change::Remove(folder.to_owned()))
}
