//! Finds out before an upload's first byte whether its files fit into the store.
//!
//! Their size does not tell, because the store may have most of their packs. So if the hub says that room is tight, all
//! packs are hashed and offered first. The hub charges offers to the quota, and refuses the one that exceeds it.

use std::collections::BTreeSet;

use async_trait::async_trait;
use bytes::Bytes;
use muster_model::mutant;
use parking_lot::Mutex;

use super::Upload;
use crate::error::Error;
use crate::pack::{Pack, Report, WritePacks};
use crate::scan::{Scan, size_text};
use crate::upload::upload;

/// An upload that offers its packs, and sends none.
struct Rehearsal<'a> {
    upload: &'a Upload,
    missing: Mutex<BTreeSet<Pack>>,
}

impl Upload {
    /// Refuses a folder for which the quota or the hub's disks have no room.
    pub(super) async fn check_room(&self, scan: &Scan, report: Report<'_>) -> Result<(), Error> {
        if !self.room.is_tight || mutant!(room_is_found_by_sending) {
            return Ok(());
        }
        let rehearsal = Rehearsal { upload: self, missing: Mutex::default() };
        upload(&rehearsal, scan.clone(), report).await?;
        let new_bytes: u64 = rehearsal.missing.lock().iter().map(|pack| u64::from(pack.bytes)).sum();
        let Some(room) = self.room.disk_room_bytes.filter(|room| *room < new_bytes) else { return Ok(()) };
        let message = format!(
            "the files need {}, and the hub's disks have room for {} above store.reserveMib; free or enlarge those disks, \
             remove files with `muster store`, or set store.bucket",
            size_text(new_bytes),
            size_text(room)
        );
        Err(Error::Refused { status: 507, message })
    }
}

#[async_trait]
impl WritePacks for Rehearsal<'_> {
    async fn write(&self, packs: &[(Pack, Bytes)]) -> Result<u64, Error> {
        let offered: Vec<Pack> = packs.iter().map(|(pack, _)| *pack).collect();
        let answer = self.upload.missing(&offered).await?;
        let missing = offered.into_iter().filter(|pack| answer.packs.contains_key(&pack.digest.to_string()));
        self.missing.lock().extend(missing);
        Ok(0)
    }
}
