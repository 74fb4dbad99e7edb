//! Errors from reading a snapshot.

use std::io;

use muster_model::Key;

use crate::log::DecodeError;

/// The reason that a snapshot cannot be read. Records are numbered from 0, the header.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The stream could not be read.
    #[error("cannot read record {record} of the snapshot")]
    Read {
        record: u64,
        #[source]
        source: io::Error,
    },
    /// The magic bytes are missing.
    #[error("not a snapshot: it does not begin with MUSTER-S")]
    NotASnapshot,
    /// Written by another version.
    #[error(
        "snapshot version {found} is not known here; this replica knows version {known}: upgrade it",
        known = super::SNAPSHOT_VERSION
    )]
    UnknownVersion {
        /// The snapshot's version.
        found: u32,
    },
    /// The stream ends too early.
    #[error("the snapshot is truncated at record {record}: fetch it again")]
    Truncated {
        /// The incomplete or missing record.
        record: u64,
    },
    /// Bytes of a record changed.
    #[error("record {record} of the snapshot is damaged: its checksum differs")]
    Checksum {
        /// Index of the corrupt record.
        record: u64,
    },
    /// A record is larger than any that is written: its length is damaged.
    #[error("record {record} of the snapshot is damaged: {length} bytes are more than a record may have")]
    TooLong {
        record: u64,
        /// The length that the record declares.
        length: u32,
    },
    /// A record is intact, but this version cannot decode it.
    #[error("record {record} of the snapshot cannot be taken")]
    Record {
        record: u64,
        #[source]
        source: DecodeError,
    },
    /// A record has the wrong type for its position.
    #[error("record {record} of the snapshot is {found}, where {expected} must be")]
    Misplaced {
        record: u64,
        /// The actual record type.
        found: &'static str,
        /// The expected record type.
        expected: &'static str,
    },
    /// An object's key is not greater than the previous one.
    #[error("record {record} of the snapshot, {key}, is out of order")]
    OutOfOrder {
        record: u64,
        /// Key of the misplaced object.
        key: Key,
    },
    /// The number of objects does not match the end record.
    #[error("the snapshot has {found} objects, and says that it has {expected}")]
    ObjectCount {
        /// The count in the end record.
        expected: u64,
        /// The number of objects read.
        found: u64,
    },
    /// Records are missing or reordered.
    #[error("the snapshot is damaged: the checksum of all records differs")]
    WholeChecksum,
    /// Something follows the end.
    #[error("bytes follow the end of the snapshot")]
    TrailingBytes,
}
