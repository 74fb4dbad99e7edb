//! The receiving side of a transfer: chunk order, retries of damaged chunks, and completion.
//!
//! ```text
//!  Begin(held) -> Read(chunk) --ChunkRead(hash)--> Store(chunk) --Stored--> ... all there -> CheckAll
//!                     ^                |differs                                               |
//!                     +-- after a while, bounded <-----------------------------------damaged--+
//!                                                                              none damaged -> Publish -> complete
//! ```
//!
//! Invariants: a chunk is stored only if its hash matches the manifest; after a crash only stored and synced chunks
//! count as held; nothing is published until all of it has been read back and verified. Only one chunk is in flight, so
//! a crash loses at most one. This module uses no files or clocks; the caller passes the time.

use std::collections::{BTreeMap, BTreeSet};

use muster_model::{TransferProgress, mutant};

/// How often one chunk is read before the transfer is given up.
pub const CHUNK_TRIES: u32 = 8;
/// Maximum number of read-back checks before the disk is considered broken.
const CHECKS: u32 = 3;
/// Delay before the first retry; doubles with each retry.
const FIRST_PAUSE_MS: u64 = 100;
/// Maximum delay between retries.
const LONGEST_PAUSE_MS: u64 = 5_000;

/// A chunk's entry in the manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk {
    pub bytes: u64,
    /// SHA-256 of its bytes.
    pub hash: [u8; 32],
}

/// An input to the transfer state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FetchInput {
    /// A chunk was read from the source into memory.
    ChunkRead {
        chunk: usize,
        /// The hash of the bytes that were read.
        hash: [u8; 32],
    },
    /// A chunk could not be read from the source.
    NotRead {
        chunk: usize,
        reason: String,
    },
    /// The buffered chunk is written, synced and recorded as present.
    Stored {
        chunk: usize,
    },
    /// All chunks were read back and compared.
    Checked {
        /// Chunks that do not match the manifest.
        damaged: BTreeSet<usize>,
    },
    /// The files are where pods find them.
    Published,
    /// A local disk operation failed.
    DiskFailed {
        reason: String,
    },
    Tick,
}

/// The next action of a transfer. Each must be answered before another is issued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FetchAction {
    /// Read this chunk from the source. Answered by `ChunkRead` or `NotRead`.
    Read { chunk: usize },
    /// Write and sync the buffered chunk, then record it as present. Answered by `Stored`.
    Store { chunk: usize },
    /// Read everything back and compare. Answered by `Checked`.
    CheckAll,
    /// Put the files where pods find them. Answered by `Published`.
    Publish,
}

/// The result of a transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FetchEnd {
    /// A complete copy is present.
    Complete,
    /// The transfer was abandoned.
    Failed(String),
}

/// The state machine for the receiving side of one transfer.
#[derive(Clone, Debug)]
pub struct Fetch {
    chunks: Vec<Chunk>,
    missing: BTreeSet<usize>,
    /// Total size of `missing`, cached because there may be millions of chunks.
    missing_bytes: u64,
    /// Failed tries by chunk.
    tries: BTreeMap<usize, u32>,
    fetched_bytes: u64,
    refetched_chunks: u32,
    bucket: Bucket,
    /// No chunk is read before this time.
    pause_until_ms: u64,
    waits_for_answer: bool,
    /// Number of read-back checks that found damage.
    damaged_checks: u32,
    checked: bool,
    end: Option<FetchEnd>,
}

/// Token bucket that limits the bytes read per second.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    bytes_per_second: Option<u64>,
    /// The balance in thousandths of a byte; negative after a chunk larger than the balance.
    milli: i128,
    filled_ms: u64,
}

impl Bucket {
    fn fill(&mut self, now_ms: u64) {
        let passed = now_ms.saturating_sub(self.filled_ms);
        self.filled_ms = self.filled_ms.max(now_ms);
        let Some(limit) = self.bytes_per_second else { return };
        // No more than a second's worth is saved up.
        let most = i128::from(limit) * 1000;
        self.milli = most.min(self.milli + i128::from(passed) * i128::from(limit));
    }

    fn allows(&self) -> bool {
        self.bytes_per_second.is_none() || self.milli >= 0
    }

    fn take(&mut self, bytes: u64) {
        if self.bytes_per_second.is_some() {
            self.milli -= i128::from(bytes) * 1000;
        }
    }
}

impl Fetch {
    /// Creates or resumes a transfer. Earlier agent processes stored the chunks in `held` and read `fetched_bytes` in
    /// total.
    pub fn new(chunks: Vec<Chunk>, held: &BTreeSet<usize>, fetched_bytes: u64, now_ms: u64) -> Fetch {
        let missing: BTreeSet<usize> = (0..chunks.len()).filter(|chunk| !held.contains(chunk)).collect();
        let missing_bytes = missing.iter().map(|chunk| chunks[*chunk].bytes).sum();
        let bucket = Bucket { bytes_per_second: None, milli: 0, filled_ms: now_ms };
        Fetch {
            chunks,
            missing,
            missing_bytes,
            tries: BTreeMap::new(),
            fetched_bytes,
            refetched_chunks: 0,
            bucket,
            pause_until_ms: 0,
            waits_for_answer: false,
            damaged_checks: 0,
            checked: false,
            end: None,
        }
    }

    /// Sets the rate limit in bytes per second.
    pub fn limit(&mut self, bytes_per_second: Option<u64>, now_ms: u64) {
        self.bucket.fill(now_ms);
        if self.bucket.bytes_per_second != bytes_per_second {
            self.bucket = Bucket { bytes_per_second, milli: self.bucket.milli.min(0), filled_ms: now_ms };
        }
    }

    /// Handles one input and returns the next action.
    pub fn step(&mut self, input: FetchInput, now_ms: u64) -> Option<FetchAction> {
        self.bucket.fill(now_ms);
        if input != FetchInput::Tick {
            self.waits_for_answer = false;
        }
        let at_once = self.take(input, now_ms);
        let action = at_once.or_else(|| self.next(now_ms));
        self.waits_for_answer |= action.is_some();
        action
    }

    pub fn progress(&self) -> TransferProgress {
        TransferProgress {
            missing_bytes: self.missing_bytes,
            fetched_bytes: self.fetched_bytes,
            refetched_chunks: self.refetched_chunks,
        }
    }

    /// Returns the result once the transfer has ended.
    pub fn end(&self) -> Option<&FetchEnd> {
        self.end.as_ref()
    }

    fn take(&mut self, input: FetchInput, now_ms: u64) -> Option<FetchAction> {
        match input {
            FetchInput::Tick => {}
            FetchInput::ChunkRead { chunk, hash } => {
                self.fetched_bytes += self.chunks[chunk].bytes;
                if hash == self.chunks[chunk].hash || mutant!(chunk_hash_unchecked) {
                    return Some(FetchAction::Store { chunk });
                }
                self.refetched_chunks += 1;
                self.try_again(chunk, "came with a hash that is not the manifest's", now_ms);
            }
            FetchInput::NotRead { chunk, reason } => self.try_again(chunk, &reason, now_ms),
            FetchInput::Stored { chunk } => {
                if self.missing.remove(&chunk) {
                    self.missing_bytes -= self.chunks[chunk].bytes;
                }
                self.tries.remove(&chunk);
            }
            FetchInput::Checked { damaged } if damaged.is_empty() || mutant!(chunk_hash_unchecked) => {
                self.checked = true;
            }
            FetchInput::Checked { damaged } => {
                self.damaged_checks += 1;
                self.refetched_chunks += damaged.len() as u32;
                if self.damaged_checks >= CHECKS {
                    let reason = format!(
                        "{} chunks are damaged whenever they are read back: look at this disk",
                        damaged.len()
                    );
                    self.end = Some(FetchEnd::Failed(reason));
                }
                for chunk in damaged {
                    if self.missing.insert(chunk) {
                        self.missing_bytes += self.chunks[chunk].bytes;
                    }
                }
            }
            FetchInput::Published => self.end = Some(FetchEnd::Complete),
            FetchInput::DiskFailed { reason } => self.end = Some(FetchEnd::Failed(reason)),
        }
        None
    }

    fn try_again(&mut self, chunk: usize, reason: &str, now_ms: u64) {
        let tries = self.tries.entry(chunk).or_default();
        *tries += 1;
        if *tries >= CHUNK_TRIES {
            let count = self.chunks.len();
            let reason = format!("chunk {} of {count} {reason}, {tries} times", chunk + 1);
            self.end = Some(FetchEnd::Failed(reason));
        }
        let pause = FIRST_PAUSE_MS.saturating_mul(1 << (*tries - 1).min(10)).min(LONGEST_PAUSE_MS);
        self.pause_until_ms = now_ms.saturating_add(pause);
    }

    fn next(&mut self, now_ms: u64) -> Option<FetchAction> {
        if self.waits_for_answer || self.end.is_some() {
            return None;
        }
        let Some(chunk) = self.missing.first().copied() else {
            return Some(if self.checked { FetchAction::Publish } else { FetchAction::CheckAll });
        };
        if now_ms < self.pause_until_ms || !self.bucket.allows() {
            return None;
        }
        self.bucket.take(self.chunks[chunk].bytes);
        Some(FetchAction::Read { chunk })
    }
}
