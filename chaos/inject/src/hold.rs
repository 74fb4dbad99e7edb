//! Keeps a deliberately killed process down: after a restart it waits here before it does anything else.

use std::time::Duration;

use muster_model::{FaultKind, TimeMs};
use tokio_util::sync::CancellationToken;

use crate::clock::Moment;
use crate::folder::{FaultFolder, FolderError};
use crate::guard::unwanted;
use crate::link::FaultLink;
use crate::record::FaultRecord;

/// Interval for checking the clock.
const LOOK: Duration = Duration::from_millis(20);

/// Waits until every kill fault of this host has expired or was ended by the hub. Returns early on shutdown.
///
/// # Errors
/// The folder cannot be read or written.
pub async fn hold<L: FaultLink>(
    folder: &FaultFolder,
    link: &L,
    shutdown: &CancellationToken,
) -> Result<(), FolderError> {
    for record in folder.all()?.into_iter().filter(is_kill) {
        tracing::warn!(fault = record.id, "killed on purpose: stays down until the fault is over");
        tokio::select! {
            () = due(&record) => {}
            () = unwanted(link, &record.id) => {}
            () = shutdown.cancelled() => return Ok(()),
        }
        let at = Moment::now().map_or(TimeMs(0), |now| now.time());
        folder.store(&record.ended(at))?;
    }
    Ok(())
}

/// Whether a starting process must wait, because a kill fault is in effect and has not expired.
pub fn is_held(record: &FaultRecord, now: &Moment) -> bool {
    is_kill(record) && (!record.deadline.is_over(now) || muster_model::mutant!(host_waits_for_the_hub))
}

fn is_kill(record: &FaultRecord) -> bool {
    record.is_in_effect() && record.kind() == Some(FaultKind::Kill)
}

async fn due(record: &FaultRecord) {
    while Moment::now().is_ok_and(|now| is_held(record, &now)) {
        tokio::time::sleep(LOOK).await;
    }
}
