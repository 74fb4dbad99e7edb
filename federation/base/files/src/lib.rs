//! How Muster stores and transfers files: as trees of immutable, hashed packs (decision 0086).
//!
//! ```text
//!  folder --Scan--> entries --upload--> WritePacks        Client: through the hub, or with signed URLs
//!  folder <--download-- Manifest <----- ReadPacks         Packs: an object store, for the hub itself
//! ```
//!
//! Readers check every pack against its digest, so neither a store nor a connection needs to be trusted.
//! `live` stores folders of running pods, and `pipe` reaches those inside a Kubernetes Pod. `muster checkpoint` has an
//! older format of its own, because jobs write it without the hub.

mod bucket;
pub mod checkpoint;
mod client;
mod compose;
mod cut;
pub mod dataset;
mod download;
mod entry;
mod error;
pub mod live;
mod manifest;
mod overlay;
mod pack;
mod pack_store;
mod packs;
pub mod pipe;
mod reuse;
mod scan;
mod slice;
#[cfg(test)]
mod tests;
mod unpack;
mod upload;

pub use bucket::{Bucket, BucketSecret};
pub use client::{Client, Hub, RemoteTree, Upload};
pub use compose::{Composed, Part, PartOrigin, compose};
pub use download::{download, download_exactly, read_file, read_files};
pub use entry::{Content, Entry};
pub use error::Error;
pub use manifest::{BucketObject, Manifest, packs_of, store_listing};
pub use muster_model::{PackKey, StoredPack};
pub use overlay::{Layer, overlay};
pub use pack::{
    PACK_BYTES_MAX, PACKS_AT_A_TIME_MAX, Pack, Progress, ReadPacks, Report, WritePacks, packs_at_a_time,
};
pub use pack_store::PackStore;
pub use packs::Packs;
pub use reuse::reuse_files;
pub use scan::{Rules, Scan, size_text};
pub use slice::Slice;
pub use upload::upload;
