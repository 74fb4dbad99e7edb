//! Decides which packs to delete.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{DurationMs, PackKey, StoredPack, TimeMs, mutant};

/// How long a pack stays after its last use. A failed upload can resume, and a download can finish, within that time.
pub const GRACE: DurationMs = DurationMs::from_secs(24 * 3600);

/// Remembers since when the packs of one place have been unreferenced. A restart only delays their deletion.
#[derive(Default)]
pub struct Sweeper {
    unreferenced_since: BTreeMap<PackKey, TimeMs>,
}

/// The reasons to keep packs.
#[derive(Default)]
pub struct Needs {
    /// The packs of all trees.
    pub referenced: BTreeSet<PackKey>,
    /// The namespaces with a tree whose packs are unknown.
    pub unreadable: BTreeSet<Arc<str>>,
    /// The start of each namespace's oldest open upload.
    pub uploading_since: BTreeMap<Arc<str>, TimeMs>,
    /// The last time at which an upload needed each pack.
    pub offered: BTreeMap<PackKey, TimeMs>,
}

/// The content of a disk or a bucket.
pub struct Listing {
    pub packs: Vec<StoredPack>,
    /// Whether room is needed now, so that no grace applies.
    pub is_full: bool,
}

impl Sweeper {
    /// Returns the packs to delete.
    pub fn step(&mut self, listing: Listing, needs: &Needs, now: TimeMs) -> Vec<StoredPack> {
        let before = std::mem::take(&mut self.unreferenced_since);
        let mut garbage = Vec::new();
        for pack in listing.packs {
            let key = &pack.key;
            let is_unknown = needs.unreadable.contains(&key.namespace) && !mutant!(unread_trees_are_swept);
            if is_unknown || needs.referenced.contains(key) {
                continue;
            }
            let since = before.get(key).copied().unwrap_or(now);
            self.unreferenced_since.insert(key.clone(), since);

            let last_use = pack.written.max(needs.offered.get(key).copied().unwrap_or_default());
            let may_be_in_upload =
                needs.uploading_since.get(&key.namespace).is_some_and(|start| last_use >= *start);
            if may_be_in_upload && !mutant!(open_uploads_are_swept) {
                continue;
            }
            if listing.is_full || now >= since.max(last_use).plus(GRACE) {
                garbage.push(pack);
            }
        }
        garbage
    }
}

#[cfg(test)]
mod tests {
    use muster_model::ContentDigest;

    use super::*;

    fn key() -> PackKey {
        PackKey::new("team", ContentDigest([1; 32]))
    }

    fn hour(number: u64) -> TimeMs {
        TimeMs(number * DurationMs::HOUR.0)
    }

    /// Sweeps a pack from hour 1 in each hour from 10 on, and returns the hour of its deletion.
    fn deleted_at(is_full: bool, change: Change) -> Option<u64> {
        let mut sweeper = Sweeper::default();
        (10..100).find(|now| {
            let mut needs = Needs::default();
            change(&mut needs, *now);
            let packs = vec![StoredPack { key: key(), bytes: 1, written: hour(1) }];
            !sweeper.step(Listing { packs, is_full }, &needs, hour(*now)).is_empty()
        })
    }

    type Change = fn(&mut Needs, u64);

    #[test]
    fn a_pack_goes_a_day_after_its_last_use_or_when_room_is_needed() {
        let nothing: Change = |_, _| {};
        let referenced: Change = |needs, _| needs.referenced.extend([key()]);
        let referenced_at_20: Change = |needs, now| needs.referenced.extend((now == 20).then(key));
        let offered_at_9: Change = |needs, _| needs.offered.extend([(key(), hour(9))]);
        let offered_at_30: Change = |needs, now| needs.offered.extend((now >= 30).then(|| (key(), hour(30))));
        let unreadable: Change = |needs, _| needs.unreadable.extend([key().namespace]);
        let other_unreadable: Change = |needs, _| needs.unreadable.extend([Arc::from("other")]);
        let older_upload: Change = |needs, _| needs.uploading_since.extend([(key().namespace, hour(0))]);
        let newer_upload: Change = |needs, _| needs.uploading_since.extend([(key().namespace, hour(5))]);
        for (case, change, usually, when_full) in [
            ("unreferenced", nothing, Some(34), Some(10)),
            ("referenced", referenced, None, None),
            ("referenced once", referenced_at_20, Some(45), Some(10)),
            ("offered before", offered_at_9, Some(34), Some(10)),
            ("offered again", offered_at_30, Some(54), Some(10)),
            ("beside an unreadable tree", unreadable, None, None),
            ("another team's tree is unreadable", other_unreadable, Some(34), Some(10)),
            ("written during an open upload", older_upload, None, None),
            ("older than the open upload", newer_upload, Some(34), Some(10)),
        ] {
            assert_eq!((deleted_at(false, change), deleted_at(true, change)), (usually, when_full), "{case}");
        }
    }

    #[cfg(debug_assertions)]
    #[test]
    fn mutants_that_sweep_needed_packs_are_caught() {
        let test: fn() = a_pack_goes_a_day_after_its_last_use_or_when_room_is_needed;
        let mutants = [("unread_trees_are_swept", test), ("open_uploads_are_swept", test)];
        muster_model::mutants::assert_each_is_caught(&mutants);
    }
}
