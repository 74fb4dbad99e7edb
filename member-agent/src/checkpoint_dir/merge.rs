//! Joins the folders of a gang's pods as if they had shared one disk. Pure.
//!
//! Each pod began with a copy of the whole checkpoint. A file that a pod wrote replaces the other pods' old copies, and
//! a restored file is gone once any pod has deleted it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use muster_files::live::{Listed, Listing};
use muster_files::{Content, Entry};

use super::formats::is_log;

/// The entries of a checkpoint, by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Contents(BTreeMap<PathBuf, Entry>);

/// One entry of the merged folder.
#[derive(Clone, Debug)]
pub(super) struct Held {
    /// The position of the pod whose copy counts.
    pub pod: usize,
    pub listed: Listed,
    /// The sum of the versions of all pods' copies.
    pub versions: u64,
    /// Whether several pods wrote a file of this name.
    pub is_contested: bool,
    /// Whether the pod wrote it, and did not only restore it.
    pub is_written: bool,
    pub glimpse: Glimpse,
}

/// Facts about a file, from its name and a little of its content.
#[derive(Clone, Debug, Default)]
pub(super) struct Glimpse {
    /// Whether it only grows, so that any beginning of it is of use.
    pub is_log: bool,
    /// Whether the fields below are known.
    pub is_read: bool,
    /// Whether it ends before its format allows.
    pub is_cut_off: bool,
    /// The content of a short file.
    pub text: Option<Bytes>,
}

impl Contents {
    pub fn of(entries: impl IntoIterator<Item = Entry>) -> Contents {
        Contents(entries.into_iter().map(|entry| (entry.name.clone(), entry)).collect())
    }

    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.0.values()
    }

    pub fn get(&self, name: &Path) -> Option<&Entry> {
        self.0.get(name)
    }

    /// Returns a folder's entries, and its own first.
    pub fn within<'a>(&'a self, folder: &'a Path) -> impl Iterator<Item = &'a Entry> {
        let from = self.0.range::<Path, _>((Bound::Included(folder), Bound::Unbounded));
        from.map(|(_, entry)| entry).take_while(move |entry| entry.name.starts_with(folder))
    }

    pub fn folders(&self) -> impl Iterator<Item = &Path> {
        self.entries().filter(|entry| entry.content == Content::Folder).map(|entry| &*entry.name)
    }

    /// Returns the entries as if a pod had just restored them.
    pub fn held(&self) -> Vec<Held> {
        self.entries()
            .map(|entry| Held::new(0, Listed { entry: entry.clone(), version: None }, false))
            .collect()
    }

    pub fn has_name(&self, name: &Path) -> bool {
        self.0.contains_key(name)
    }

    /// Whether it has this version of an entry. Modes do not count, because a restore may widen them.
    pub fn has(&self, entry: &Entry) -> bool {
        self.0.get(&entry.name).is_some_and(|known| is_same(known, entry))
    }
}

/// Merges each pod's listing, given what that pod restored. The result is sorted by name.
pub(super) fn merge(pods: &[(&Listing, &Contents)]) -> Vec<Held> {
    let mut all: BTreeMap<&Path, Held> = BTreeMap::new();
    let mut deleted = BTreeSet::new();
    for (pod, (listing, restored)) in pods.iter().enumerate() {
        for listed in &listing.entries {
            let held = Held::new(pod, listed.clone(), !restored.has(&listed.entry));
            match all.get_mut(listed.entry.name.as_path()) {
                Some(known) => known.meet(held),
                None => drop(all.insert(&listed.entry.name, held)),
            }
        }
        let names = restored.entries().map(|entry| entry.name.as_path());
        deleted.extend(names.filter(|name| {
            listing.entries.binary_search_by(|it| it.entry.name.as_path().cmp(name)).is_err()
        }));
    }
    if !deleted.is_empty() {
        for (name, _) in all.iter().filter(|(_, held)| held.is_written) {
            name.ancestors().for_each(|needed| _ = deleted.remove(needed));
        }
    }
    // One pod may have a file where another has a folder. The entries below the loser go with it.
    let mut folders = BTreeSet::from([Path::new("")]);
    all.retain(|name, held| {
        let is_kept = !deleted.contains(name) && name.parent().is_some_and(|parent| folders.contains(parent));
        if is_kept && held.is_folder() {
            folders.insert(name);
        }
        is_kept
    });
    all.into_values().collect()
}

impl Held {
    fn new(pod: usize, listed: Listed, is_written: bool) -> Held {
        let versions = listed.version.unwrap_or_default();
        let is_file = matches!(listed.entry.content, Content::File { .. });
        let glimpse = Glimpse {
            is_log: is_file && is_log(&listed.entry.name),
            is_read: !is_file,
            ..Glimpse::default()
        };
        Held { pod, listed, versions, is_contested: false, is_written, glimpse }
    }

    pub fn name(&self) -> &Path {
        &self.listed.entry.name
    }

    /// Whether it is a file or a link that is no log.
    pub fn is_state(&self) -> bool {
        !self.is_folder() && !self.glimpse.is_log
    }

    pub fn entry(&self) -> &Entry {
        &self.listed.entry
    }

    pub fn is_folder(&self) -> bool {
        self.entry().content == Content::Folder
    }

    /// Every rank may open a log to which only the first one writes. The others' empty copies must not replace it.
    fn has_new_content(&self) -> bool {
        self.is_written && self.entry().content != Content::File { bytes: 0 }
    }

    /// Takes another pod's copy if it was written later.
    fn meet(&mut self, other: Held) {
        let versions = self.versions.wrapping_add(other.versions);
        let differs =
            self.has_new_content() && other.has_new_content() && !is_same(self.entry(), other.entry());
        let is_contested = self.is_contested || differs;
        let rank = |held: &Held| (held.is_written, held.has_new_content(), held.entry().modified());
        if rank(&other) > rank(self) {
            *self = other;
        }
        self.versions = versions;
        self.is_contested = is_contested;
    }
}

fn is_same(one: &Entry, other: &Entry) -> bool {
    one.content == other.content && (one.content == Content::Folder || one.modified() == other.modified())
}
