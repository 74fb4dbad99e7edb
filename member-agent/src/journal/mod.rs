//! The machine's durable state: records are appended and synced, and compacted by rewrite and rename.
//!
//! ```text
//!  frame:  length (4 bytes) | CRC-32C of the length (4) | CRC-32C of the payload (4) | payload: one record
//! ```
//!
//! Numbers are little-endian. An incomplete final frame was interrupted by a crash and never acted on, so it is
//! truncated. Any other inconsistency is corruption: the agent fails and reports the file and offset.

mod codec;
mod file;

pub(crate) use file::Journal;
