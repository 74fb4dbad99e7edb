//! Finds out before an upload's first byte whether its files fit into the store.
//!
//! Their size does not tell, because the store may have most of their packs. So if the hub says that room is tight, all
//! packs are hashed and offered first. The hub charges offers to the quota, and refuses the one that exceeds it.
//!
//! This *rehearsal* is an [`Upload`] of the same lease that calls no pack missing. Every sender asks before it sends, so
//! the usual code can rehearse, and so can the helper in a Pod.

use muster_api::files::MissingPacks;
use muster_model::mutant;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::{PUTS_MAX, Upload};
use crate::error::Error;
use crate::pack::Pack;
use crate::scan::size_text;

impl Upload {
    /// Returns an upload that offers packs and sends none, if room is tight. The caller passes all files through it,
    /// and then calls [`Upload::end_rehearsal`].
    pub fn rehearsal(&self) -> Option<Upload> {
        if !self.room.is_tight || mutant!(room_is_found_by_sending) {
            return None;
        }
        Some(Upload {
            client: self.client.clone(),
            id: self.id.clone(),
            request: self.request.clone(),
            room: self.room.clone(),
            puts: Semaphore::new(PUTS_MAX),
            rehearsed: Some(Mutex::default()),
        })
    }

    /// Refuses the rehearsed files if the hub's disks have no room for them.
    pub fn end_rehearsal(self) -> Result<(), Error> {
        let new_packs = self.rehearsed.unwrap_or_default().into_inner();
        let new_bytes: u64 = new_packs.iter().map(|pack| u64::from(pack.bytes)).sum();
        let Some(room) = self.room.disk_room_bytes.filter(|room| *room < new_bytes) else { return Ok(()) };
        let message = format!(
            "the files need {}, and the hub's disks have room for {} above store.reserveMib; free or enlarge those disks, \
             remove files with `muster store`, or set store.bucket",
            size_text(new_bytes),
            size_text(room)
        );
        Err(Error::Refused { status: 507, message })
    }

    /// Returns those of the packs that the caller has to send.
    pub(crate) async fn missing(&self, packs: &[Pack]) -> Result<MissingPacks, Error> {
        let missing = self.client.retry(|| self.offer(packs)).await?;
        let Some(rehearsed) = &self.rehearsed else { return Ok(missing) };
        let new_packs = packs.iter().filter(|pack| missing.packs.contains_key(&pack.digest.to_string()));
        rehearsed.lock().extend(new_packs);
        Ok(MissingPacks::default())
    }
}
