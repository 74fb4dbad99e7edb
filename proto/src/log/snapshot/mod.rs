//! A snapshot as a stream of bytes.
//!
//! ```text
//!  "MUSTER-S" version | header | text, job_spec and object, mixed | end
//!                       each record: length, crc32c, payload
//! ```
//!
//! Snapshots are written and read record by record, so neither side holds a second copy of the state. Shared texts and
//! job specs are stored once. Each record has a checksum, so no corrupt byte is decoded; the end record has the object
//! count and an overall checksum, which reveal missing or reordered records.

mod error;
mod header;
mod reader;
mod writer;

pub use error::SnapshotError;
pub use header::{Header, LedgerHead};
pub use reader::{SnapshotReader, read_snapshot};
pub use writer::{SnapshotWriter, write_snapshot};

/// The version of the framing and of the records that is written and read.
pub const SNAPSHOT_VERSION: u32 = 1;

/// The first bytes of every snapshot.
const MAGIC: [u8; 8] = *b"MUSTER-S";

/// Maximum payload size of a record. Far above the object size limit, but it bounds a reader's memory if a length field
/// is corrupt.
const MAX_RECORD_BYTES: u32 = 64 << 20;
