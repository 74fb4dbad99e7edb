//! Packs, and the two traits through which they are read and written.

use std::ops::Range;
use std::path::Path;

use async_trait::async_trait;
use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use muster_model::{ContentDigest, mutant};

use crate::error::Error;

/// The size of the largest pack.
pub const PACK_BYTES_MAX: usize = 8 << 20;
/// The most packs of one transfer that are in memory.
pub const PACKS_AT_A_TIME_MAX: usize = 16;
/// How often a pack is read before it counts as damaged.
const READS_MAX: usize = 3;

/// The name and size of an immutable run of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pack {
    /// The SHA-256 of the bytes.
    pub digest: ContentDigest,
    pub bytes: u32,
}

/// A source of packs. Its callers verify what it returns.
#[async_trait]
pub trait ReadPacks: Send + Sync {
    async fn read(&self, pack: ContentDigest) -> Result<Bytes, Error>;

    /// Reads a part of an object of a team's bucket, if the object still has this ETag.
    async fn read_object(&self, name: &Path, _etag: &str, _range: Range<u64>) -> Result<Bytes, Error> {
        Err(Error::ObjectChanged(name.to_owned()))
    }
}

/// A destination of packs.
#[async_trait]
pub trait WritePacks: Send + Sync {
    /// Stores those of the packs that are missing, and returns their size.
    async fn write(&self, packs: &[(Pack, Bytes)]) -> Result<u64, Error>;
}

/// The state of a transfer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The size of all files.
    pub total_bytes: u64,
    /// The part of them that has arrived, or was there before.
    pub done_bytes: u64,
    /// The bytes that this run has sent or fetched.
    pub moved_bytes: u64,
}

/// Is told of each step of a transfer.
pub type Report<'a> = &'a (dyn Fn(Progress) + Sync);

impl Pack {
    /// Names these bytes.
    pub fn of(bytes: &[u8]) -> Pack {
        let hash = digest(&SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes");
        Pack { digest: ContentDigest(hash), bytes: u32::try_from(bytes.len()).unwrap_or(u32::MAX) }
    }
}

/// Returns how many packs to work on at a time: `least`, or one for every two cores. A hash takes one core, and with
/// [`PACK_BYTES_MAX`] the result bounds a transfer's memory.
pub fn packs_at_a_time(least: usize) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (cores / 2).clamp(least, PACKS_AT_A_TIME_MAX)
}

/// Reads a pack and checks it against its digest.
pub(crate) async fn read_verified(source: &dyn ReadPacks, digest: ContentDigest) -> Result<Bytes, Error> {
    for _ in 0..READS_MAX {
        let bytes = source.read(digest).await?;
        let (pack, bytes) = blocking(move || (Pack::of(&bytes), bytes)).await;
        if pack.digest == digest || mutant!(packs_are_trusted) {
            return Ok(bytes);
        }
    }
    Err(Error::Damaged(digest))
}

/// Runs hashing or file I/O away from the threads that serve heartbeats.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and is about to drop this task.
        Err(_) => std::future::pending().await,
    }
}
