//! Each replica records which uploads need a pack, so that its sweep keeps the packs of open uploads.
//!
//! The record is only in memory, and a restart empties it.

use std::collections::{BTreeMap, BTreeSet};

use muster_model::{DurationMs, Key, PackKey, TimeMs};

/// How long a pack stays after its last use. A failed upload can resume, and a download can finish, within that time.
pub const GRACE: DurationMs = DurationMs::from_secs(24 * 3600);

/// An upload that has neither ended nor expired.
#[derive(Clone, Copy)]
pub struct OpenUpload {
    /// The upload's start, or an earlier time if the replica missed that.
    pub since: TimeMs,
    /// The size that the client announced.
    pub bytes: u64,
}

/// The packs that uploads have offered or sent to one replica.
#[derive(Clone, Default)]
pub struct Offers {
    packs: BTreeMap<PackKey, Offer>,
}

#[derive(Clone, Default)]
struct Offer {
    last_time: TimeMs,
    /// Most packs have one upload or none, for which a set would take half a kilobyte.
    uploads: Vec<Key>,
    /// The time of the last request without an upload's name. Leaders of older releases send no name.
    unnamed: Option<TimeMs>,
}

impl Offers {
    /// Records that an upload needs a pack. `upload` is `None` if the leader sent no name.
    pub fn note(&mut self, pack: PackKey, upload: Option<&Key>, now: TimeMs) {
        let offer = self.packs.entry(pack).or_default();
        offer.last_time = now;
        match upload {
            Some(upload) if offer.uploads.contains(upload) => {}
            Some(upload) => offer.uploads.push(upload.clone()),
            None => offer.unnamed = Some(now),
        }
    }

    /// Returns the last time at which any upload needed a pack.
    pub fn last_time(&self, pack: &PackKey) -> Option<TimeMs> {
        self.packs.get(pack).map(|offer| offer.last_time)
    }

    /// Drops ended uploads, and offers older than [`GRACE`]. `open` lists the uploads that were open at `as_of`.
    pub fn forget_ended(&mut self, open: &BTreeMap<Key, OpenUpload>, as_of: TimeMs) {
        self.packs.retain(|_, offer| {
            // An upload that opened after `as_of` is missing from `open`, but has not ended.
            if offer.last_time < as_of {
                offer.uploads.retain(|upload| open.contains_key(upload));
                offer.uploads.shrink_to_fit();
            }
            !offer.uploads.is_empty() || as_of.since(offer.last_time) < GRACE
        });
    }

    /// Drops the offers of ended uploads for packs that were deleted or never arrived. They protect nothing, and no
    /// quota limits their number. [`Offers::forget_ended`] finds those uploads.
    pub fn forget_absent(&mut self, present: &BTreeSet<PackKey>) {
        self.packs.retain(|pack, offer| {
            let may_arrive = !offer.uploads.is_empty() || offer.unnamed.is_some();
            may_arrive || present.contains(pack)
        });
    }

    /// Whether one of these uploads needs a pack.
    pub(crate) fn is_held(&self, pack: &PackKey, open: &BTreeMap<Key, OpenUpload>) -> bool {
        let Some(offer) = self.packs.get(pack) else { return false };
        if offer.uploads.iter().any(|upload| open.contains_key(upload)) {
            return true;
        }
        let Some(time) = offer.unnamed else { return false };
        open.iter().any(|(key, upload)| key.namespace == pack.namespace && upload.since <= time)
    }
}

#[cfg(test)]
mod tests {
    use muster_model::ContentDigest;

    use super::*;

    #[test]
    fn an_offer_is_forgotten_a_day_later_unless_its_upload_is_open() {
        let pack = PackKey::new("team", ContentDigest([1; 32]));
        let upload = Key::upload("team", "slow");
        let open = BTreeMap::from([(upload.clone(), OpenUpload { since: TimeMs(1), bytes: 1 })]);
        let offered = TimeMs(10);
        let mut offers = Offers::default();
        offers.note(pack.clone(), Some(&upload), offered);

        offers.forget_ended(&BTreeMap::new(), TimeMs(0));
        assert!(offers.is_held(&pack, &open), "the state was older than the upload");
        offers.forget_ended(&open, offered.plus(GRACE));
        assert!(offers.is_held(&pack, &open), "the upload takes longer than a day");
        offers.forget_ended(&BTreeMap::new(), offered.plus(GRACE));
        assert_eq!(offers.last_time(&pack), None);
    }

    #[test]
    fn the_offer_of_an_absent_pack_ends_with_its_upload() {
        let packs = [1, 2, 3, 4].map(|byte| PackKey::new("team", ContentDigest([byte; 32])));
        let [stored, deleted, on_its_way, unnamed] = packs.clone();
        let [ended, slow] = ["ended", "slow"].map(|name| Key::upload("team", name));
        let mut offers = Offers::default();
        offers.note(stored.clone(), Some(&ended), TimeMs(10));
        offers.note(deleted, Some(&ended), TimeMs(10));
        offers.note(on_its_way, Some(&slow), TimeMs(10));
        offers.note(unnamed, None, TimeMs(10));

        offers.forget_ended(&BTreeMap::from([(slow, OpenUpload { since: TimeMs(1), bytes: 1 })]), TimeMs(20));
        offers.forget_absent(&BTreeSet::from([stored]));
        assert_eq!(packs.map(|pack| offers.last_time(&pack).is_some()), [true, false, true, true]);
    }
}
