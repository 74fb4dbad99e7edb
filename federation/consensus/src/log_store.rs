//! The trait for the durable log, and its errors.
//!
//! ```text
//! Batch { hard state, entries, snapshot record, compaction } --persist--> one write, one fsync
//! ```
//!
//! Contract, checked by the suite in `tests/it/contract.rs` for every implementation:
//! - a batch is durable as a whole when `persist` returned `Ok`, and visible as a whole or not at all after a crash;
//! - after any error the store accepts no more writes: a failed fsync is never retried, since the kernel may have
//!   dropped the unwritten data;
//! - `open` or `load` detects corruption and fails with a specific error; it never guesses at a repair.

mod disk;
mod format;
mod found;
mod inspect;
mod mark;
mod memory;
mod segment;
mod segments;

use std::fmt::Display;
use std::io;
use std::ops::Range;
use std::sync::Arc;

pub use self::disk::{Disk, RealDisk};
pub use self::found::found;
pub use self::inspect::{Inspection, LogSummary, SegmentSummary, check_owner, inspect};
pub use self::memory::{DiskFault, MemoryDisk, MemoryLogStore};
pub use self::segments::{SegmentLogStore, SegmentOptions};

use crate::entry::{Batch, LogEntry, Restored};
use crate::ids::Identity;
use crate::snapshot::SnapshotStore;

/// A durable log. One per replica, owned by its driver.
pub trait LogStore: Send + 'static {
    /// Store for snapshot content.
    type Snapshots: SnapshotStore;

    /// Returns the owner of the store.
    fn identity(&self) -> Identity;

    /// Loads all durable state and increments the start counter. Called once, before the first `persist`.
    ///
    /// # Errors
    /// The stored data is invalid; the error names the cause.
    fn load(&mut self) -> Result<Restored, StoreError>;

    /// Make a batch durable: all of it, with one fsync. Every error is final for this store.
    ///
    /// # Errors
    /// The disk failed, is full, or misbehaves; the caller must stop.
    fn persist(&mut self, batch: &Batch) -> Result<(), StoreError>;

    /// Durable entries, for inspection. Those outside of the log are left out.
    ///
    /// # Errors
    /// The read failed, or an entry is corrupt.
    fn entries(&self, range: Range<u64>) -> Result<Vec<LogEntry>, StoreError>;

    /// Returns the store for snapshot content.
    fn snapshots(&self) -> Arc<Self::Snapshots>;
}

/// Why a store cannot be used. All are final: fix the cause, then open it again.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The disk is full.
    #[error("{file}: the disk is full; nothing acknowledged is lost: free space, then restart this replica")]
    Full {
        /// The file or folder.
        file: String,
    },
    /// An I/O operation failed.
    #[error("{file}: could not {operation}")]
    Io {
        /// The file or folder.
        file: String,
        /// The operation that failed.
        operation: &'static str,
        #[source]
        source: io::Error,
    },
    /// The stored data is corrupt.
    #[error(
        "{file}: damaged at {place}: {reason}; when all other replicas run and agree (`muster replicas`), move this \
         replica's folder away: it gets everything from them"
    )]
    Corrupt {
        file: String,
        /// Key or offset.
        place: String,
        /// The check that failed.
        reason: String,
    },
    /// The folder is not that of a replica.
    #[error("{folder}: holds no log; name the data folder of a replica (`dataDir` in up.json)")]
    NoLog { folder: String },
    /// The store holds a log already.
    #[error("there is a log of {owner} already; move it away first")]
    NotFresh {
        /// Owner of the existing log.
        owner: Identity,
    },
    /// The folder is another replica's.
    #[error("{file}: belongs to {found}, not to {expected}; use that replica's own data folder")]
    WrongOwner {
        file: String,
        /// The owner recorded in the file.
        found: Identity,
        /// The replica that tried to open the file.
        expected: Identity,
    },
    /// Another process has the folder open.
    #[error("{file}: is in use by another process; stop that one first")]
    InUse { file: String },
    /// A newer version wrote the file.
    #[error("{file}: has format {found}, this version knows up to {known}; use the newer version")]
    UnknownFormat {
        file: String,
        /// The format found.
        found: u32,
        /// The newest format known.
        known: u32,
    },
    /// An earlier error was final.
    #[error("{file}: not used any more after an earlier error; restart this replica")]
    Stopped { file: String },
}

impl StoreError {
    pub(crate) fn io(file: impl Display, operation: &'static str, source: io::Error) -> Self {
        let file = file.to_string();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::Full { file },
            _ => Self::Io { file, operation, source },
        }
    }

    pub(crate) fn corrupt(file: impl Display, place: impl Display, reason: impl Display) -> Self {
        Self::Corrupt { file: file.to_string(), place: place.to_string(), reason: reason.to_string() }
    }
}
