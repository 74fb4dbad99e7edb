//! The list of the copies that this agent fetched. Only those are ever removed; files that people put here are not on it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use muster_model::{ContentDigest, Epoch, JobInput, mutant};
use muster_shim::file_tree;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::folder::{DataFolder, DataId};
use super::room::{Room, SPARE_BYTES};

const LIST_FILE: &str = ".cache.json";
/// The most unneeded copies of jobs' outputs. Every scan and every report has all of them.
const OUTPUTS_MAX: usize = 256;
/// The most unneeded working folders. Each new copy checks and rewrites the whole list.
const WORKDIRS_MAX: usize = 256;

/// A dataset's version or a working folder, with its content.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Item {
    id: DataId,
    digest: String,
}

/// The reason why copies must stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum User {
    Attempts,
    Transfers,
    /// The Pods of this attempt, which copy a checkpoint.
    Gang(Epoch),
}

/// The cache of one member. Clones share it.
#[derive(Clone)]
pub(crate) struct Cache {
    root: DataFolder,
    limit: Option<u64>,
    /// The agent's loop takes this lock, so it is never held during a sync or a deletion.
    state: Arc<Mutex<State>>,
    /// Orders the writes of the list.
    writing: Arc<Mutex<()>>,
}

#[derive(Default)]
struct State {
    /// The least recently used comes first.
    entries: Vec<Entry>,
    needs: BTreeMap<User, BTreeSet<Item>>,
    is_saved: bool,
}

#[derive(Clone, Serialize, Deserialize)]
struct Entry {
    item: Item,
    /// The size of the whole copy.
    bytes: u64,
    /// Whether the copy has left the staging folder.
    is_published: bool,
}

impl Item {
    pub(crate) fn new(id: &DataId, digest: ContentDigest) -> Item {
        Item { id: id.clone(), digest: digest.to_string() }
    }
}

impl Cache {
    /// Reads the list. Without a readable one, all existing copies stay.
    pub(crate) fn open(root: DataFolder, limit: Option<u64>) -> Cache {
        let list = fs::read(root.path().join(LIST_FILE)).unwrap_or_default();
        let entries = serde_json::from_slice(&list).unwrap_or_default();
        let state = State { entries, is_saved: true, ..State::default() };
        Cache { root, limit, state: Arc::new(Mutex::new(state)), writing: Arc::default() }
    }

    pub(crate) fn root(&self) -> &DataFolder {
        &self.root
    }

    /// Replaces the copies that a user needs. Those that it needed until now become the most recently used.
    pub(crate) fn need(&self, user: User, items: BTreeSet<Item>) {
        let mut state = self.state.lock();
        let before = state.needs.remove(&user).unwrap_or_default();
        if before != items {
            state.entries.sort_by_key(|entry| before.contains(&entry.item) && !items.contains(&entry.item));
            state.is_saved &= state.entries.is_empty();
        }
        if !items.is_empty() {
            state.needs.insert(user, items);
        }
    }

    /// Takes a copy off the list, and moves what it has in the staging folder to `to`. It blocks.
    pub(super) fn take_staged(&self, item: &Item, to: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        state.entries.retain(|entry| entry.item != *item);
        state.is_saved = false;
        fs::rename(self.root.incoming(&item.id), to)
    }

    /// Makes room for a copy and lists it, or says why it does not fit. It blocks.
    pub(super) fn admit(&self, item: &Item, bytes: u64) -> Result<(), String> {
        let staged = file_tree::disk_bytes(&self.root.incoming(&item.id));
        let missing_bytes = bytes.saturating_sub(staged);
        let free_bytes = free_bytes(self.root.path())?;
        let room = Room { limit: self.limit, free_bytes, needed_bytes: 0, new_bytes: bytes, missing_bytes };
        let mut trash = Vec::new();
        let listed = self.list(item, room, &mut trash);
        for folder in trash {
            file_tree::remove(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        }
        listed?;
        check_room(self.root.path(), missing_bytes)?;
        self.save().map_err(|error| format!("this member's disk: {error}"))
    }

    /// Creates the staging folder of a copy that is not listed yet. It blocks.
    pub(super) fn stage(&self, id: &DataId) -> io::Result<()> {
        // Without the lock, `remove_empty_folders` could take the new parent away.
        let _state = self.state.lock();
        fs::create_dir_all(self.root.incoming(id))
    }

    /// Removes the empty folders that copies of outputs have left. It blocks.
    ///
    /// The outputs of each pod are a dataset of their own, so every pod would add three folders to all later scans. The
    /// folders of a listed copy stay, because its transfer may be about to use them. So do those of other datasets,
    /// which a person may have made.
    pub(super) fn remove_empty_folders(&self) {
        let mut folders = self.root.dataset_folders();
        folders.retain(|folder| JobInput::is_dataset_name(&folder.name));
        for folder in folders {
            let state = self.state.lock();
            let mut listed = state.entries.iter().map(|entry| &entry.item.id);
            if !listed.any(|id| id.name == folder.name && id.namespace == folder.namespace) {
                let _not_empty = fs::remove_dir(&folder.path);
            }
        }
    }

    /// Removes all copies. It blocks.
    pub(crate) fn clear(&self) -> io::Result<()> {
        let mut trash = Vec::new();
        {
            let mut state = self.state.lock();
            for entry in state.entries.iter().filter(|entry| !self.is_replaced(entry)) {
                self.discard(entry, &mut trash)?;
            }
            state.entries.clear();
            state.is_saved = false;
        }
        trash.iter().try_for_each(|folder| file_tree::remove(folder))?;
        self.save()
    }

    /// Notes that the files at the item's place are the agent's own. It blocks.
    pub(super) fn publish(&self, item: &Item) -> io::Result<()> {
        {
            let mut state = self.state.lock();
            for entry in state.entries.iter_mut().filter(|entry| entry.item == *item) {
                entry.is_published = true;
            }
            state.is_saved = false;
        }
        self.save()
    }

    /// Writes the list if it has changed. It blocks.
    pub(super) fn save(&self) -> io::Result<()> {
        let _writing = self.writing.lock();
        let list = {
            let mut state = self.state.lock();
            if std::mem::replace(&mut state.is_saved, true) {
                return Ok(());
            }
            serde_json::to_vec(&state.entries)?
        };
        self.root
            .write(&self.root.path().join(LIST_FILE), &list)
            .inspect_err(|_| self.state.lock().is_saved = false)
    }

    /// Lists an item. The copies that it displaces move to `trash` under the lock, so no pod can start with one.
    fn list(&self, item: &Item, mut room: Room, trash: &mut Vec<PathBuf>) -> Result<(), String> {
        let mut state = self.state.lock();
        state.is_saved = false;
        state.entries.retain(|entry| !self.is_replaced(entry));
        let is_needed = |entry: &Entry| {
            if mutant!(needed_copies_are_removed) {
                return false;
            }
            state.needs.values().any(|items| items.contains(&entry.item))
        };
        let others = state.entries.iter().filter(|entry| entry.item != *item);
        let (needed, mut unneeded): (Vec<Entry>, Vec<Entry>) = others.cloned().partition(is_needed);
        if needed.iter().any(|entry| entry.item.id == item.id) {
            return Err("a job still reads other content under this version; wait for its end".to_owned());
        }
        // Other content under the same version is in the way, whatever its age.
        unneeded.sort_by_key(|entry| entry.item.id != item.id);
        let in_the_way = unneeded.iter().filter(|entry| entry.item.id == item.id).count();
        room.needed_bytes = needed.iter().map(|entry| entry.bytes).sum();
        let sizes: Vec<u64> = unneeded.iter().map(|entry| entry.bytes).collect();
        let (displaced, others) = unneeded.split_at(room.removals(&sizes)?.max(in_the_way));
        let outputs = others.iter().rev().filter(|entry| JobInput::is_dataset_name(&entry.item.id.name));
        let workdirs = others.iter().rev().filter(|entry| entry.item.id.is_workdir());
        let surplus = outputs.skip(OUTPUTS_MAX).chain(workdirs.skip(WORKDIRS_MAX));
        for old in displaced.iter().chain(surplus) {
            tracing::info!(copy = ?old.item.id, bytes = old.bytes, "removing from the cache");
            self.discard(old, trash).map_err(|error| format!("cannot make room in the cache: {error}"))?;
            state.entries.retain(|entry| entry.item != old.item);
        }
        state.entries.retain(|entry| entry.item != *item);
        state.entries.push(Entry { item: item.clone(), bytes: room.new_bytes, is_published: false });
        Ok(())
    }

    /// Whether somebody has changed or removed a copy. Scans delete the manifest of changed files.
    fn is_replaced(&self, entry: &Entry) -> bool {
        let Item { id, digest } = &entry.item;
        entry.is_published
            && !(self.root.manifests(id).join(digest).is_file() && self.root.files(id).is_dir())
    }

    fn discard(&self, entry: &Entry, trash: &mut Vec<PathBuf>) -> io::Result<()> {
        let id = &entry.item.id;
        let mut folders = vec![self.root.incoming(id)];
        if entry.is_published {
            folders.extend([self.root.files(id), self.root.manifests(id)]);
        }
        for folder in folders.iter().filter(|folder| folder.exists()) {
            let hidden = self.root.temporary();
            fs::rename(folder, &hidden)?;
            trash.push(hidden);
        }
        Ok(())
    }
}

pub(super) fn free_bytes(path: &Path) -> Result<u64, String> {
    let found = nix::sys::statvfs::statvfs(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(found.blocks_available().saturating_mul(found.fragment_size()))
}

/// Fails before the transfer starts if the disk has too little space.
fn check_room(path: &Path, missing: u64) -> Result<(), String> {
    let free = free_bytes(path)?;
    if missing.saturating_add(SPARE_BYTES) <= free {
        return Ok(());
    }
    Err(format!(
        "needs {missing} bytes and {SPARE_BYTES} to spare, {free} are free at {}: free some, or keep the job from this cluster",
        path.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(name: &str, content: u8) -> Item {
        let id = DataId { namespace: "team".into(), name: name.into(), version: "1".into() };
        Item::new(&id, ContentDigest([content; 32]))
    }

    /// Opens a cache for two copies.
    fn cache(state: &Path) -> Cache {
        Cache::open(DataFolder::of_state(state).unwrap(), Some(20))
    }

    fn put(cache: &Cache, item: &Item) {
        fs::create_dir_all(cache.root.files(&item.id)).unwrap();
        fs::create_dir_all(cache.root.manifests(&item.id)).unwrap();
        fs::write(cache.root.manifests(&item.id).join(&item.digest), "").unwrap();
    }

    fn fetch(cache: &Cache, item: &Item) -> Result<(), String> {
        cache.admit(item, 10)?;
        put(cache, item);
        cache.publish(item).unwrap();
        Ok(())
    }

    fn names(cache: &Cache) -> Vec<String> {
        cache.root.versions().into_iter().map(|id| id.name).collect()
    }

    #[test]
    fn the_least_recently_used_copy_goes_also_after_a_restart() {
        let state = tempfile::tempdir().unwrap();
        let first = cache(state.path());
        fetch(&first, &item("a", 0)).unwrap();
        fetch(&first, &item("b", 0)).unwrap();
        first.need(User::Attempts, BTreeSet::from([item("a", 0)]));
        first.need(User::Attempts, BTreeSet::new());
        first.save().unwrap();
        let second = cache(state.path());
        fetch(&second, &item("c", 0)).unwrap();
        assert_eq!(names(&second), ["a", "c"]);
    }

    #[test]
    fn many_small_jobs_leave_a_limited_number_of_folders() {
        let state = tempfile::tempdir().unwrap();
        let cache = Cache::open(DataFolder::of_state(state.path()).unwrap(), None);
        let prepared = cache.root.path().join("team/corpus");
        fs::create_dir_all(&prepared).unwrap();
        for job in 0..u16::try_from(OUTPUTS_MAX.max(WORKDIRS_MAX)).unwrap() + 10 {
            let mut digest = ContentDigest([0; 32]);
            digest.0[..2].copy_from_slice(&job.to_be_bytes());
            let workdir = Item::new(&DataId::of_workdir("team", digest), digest);
            let outputs = item(&format!("job-{job}.files-0"), 0);
            for item in [workdir, outputs] {
                cache.stage(&item.id).unwrap();
                fetch(&cache, &item).unwrap();
                fs::remove_dir(cache.root.incoming(&item.id)).unwrap();
            }
        }
        cache.remove_empty_folders();

        // The limit does not count the last copy, which was needed.
        let count = |folder: &str| fs::read_dir(cache.root.path().join(folder)).unwrap().count();
        assert_eq!([count(".manifests/team"), count(".incoming/team")], [OUTPUTS_MAX + 1; 2]);
        assert_eq!(count("team"), OUTPUTS_MAX + 2);
        assert_eq!(count(".workdirs/team"), WORKDIRS_MAX);
        assert!(prepared.exists());
    }

    #[test]
    fn needed_copies_stay() {
        let state = tempfile::tempdir().unwrap();
        let cache = cache(state.path());
        for (user, name) in [(User::Attempts, "a"), (User::Transfers, "b")] {
            fetch(&cache, &item(name, 0)).unwrap();
            cache.need(user, BTreeSet::from([item(name, 0)]));
        }
        let refused = fetch(&cache, &item("c", 0)).unwrap_err();
        assert!(refused.starts_with("the cache is full") && refused.contains("raise cacheSize"), "{refused}");
        assert!(fetch(&cache, &item("a", 1)).unwrap_err().starts_with("a job still reads other content"));
        assert_eq!(names(&cache), ["a", "b"]);
    }

    #[test]
    fn files_that_people_put_here_or_changed_stay() {
        let state = tempfile::tempdir().unwrap();
        let cache = cache(state.path());
        cache.admit(&item("own", 0), 10).unwrap();
        put(&cache, &item("own", 0));
        fetch(&cache, &item("edited", 0)).unwrap();
        fs::remove_dir_all(cache.root.manifests(&item("edited", 0).id)).unwrap();
        for name in ["a", "b", "c"] {
            fetch(&cache, &item(name, 0)).unwrap();
        }
        assert_eq!(names(&cache), ["b", "c", "edited", "own"]);
    }

    #[test]
    fn a_dataset_larger_than_any_disk_is_refused_with_both_figures() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(check_room(dir.path(), 1), Ok(()));
        let refused = check_room(dir.path(), u64::MAX / 2).unwrap_err();
        assert!(refused.starts_with("needs 9223372036854775807 bytes and 67108864 to spare, "), "{refused}");
        assert!(refused.contains("keep the job from this cluster"), "{refused}");
    }

    #[cfg(debug_assertions)]
    #[test]
    fn mutants_are_caught_by_the_rules_above() {
        muster_model::mutants::assert_each_is_caught(&[("needed_copies_are_removed", needed_copies_stay)]);
    }
}
