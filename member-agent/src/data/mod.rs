//! Datasets that this member holds, and transfers to it.
//!
//! ```text
//!  STATE/datasets/NAMESPACE/NAME/VERSION/...                     files: put there by people, or by a transfer
//!  STATE/datasets/.manifests/NAMESPACE/NAME/VERSION/DIGEST       manifests: sizes and hashes of chunks
//!  STATE/datasets/.incoming/NAMESPACE/NAME/VERSION/              a transfer under way, or cut off
//!
//!  hub --orders--> Datasets --one task each--> Fetch (pure) --read, hash, store--> .incoming --rename--> files
//!   ^                 |
//!   +--- DataReport --+---- whole copies ----> pods that wait for them
//! ```
//!
//! `Fetch` in the member machine makes the decisions about a transfer; this module does the file I/O. Data is read from
//! the source agent's folder, so both members must share a machine or a file system.

mod datasets;
mod fetcher;
mod folder;
mod incoming;
mod manifest;
mod scan;

pub(crate) use datasets::{Datasets, DatasetsLink};
pub(crate) use folder::DataFolder;
pub use folder::PodData;
pub use manifest::{Manifest, ManifestError};
