//! The datasets and working folders that this member holds, and their transfers.
//!
//! ```text
//!  STATE/datasets/NAMESPACE/NAME/VERSION/...                     files: put there by people, or by a transfer
//!  STATE/datasets/.manifests/NAMESPACE/NAME/VERSION/DIGEST       manifests, or receipts for copies of trees
//!  STATE/datasets/.incoming/NAMESPACE/NAME/VERSION/              a transfer under way, or cut off
//!  STATE/datasets/.workdirs/NAMESPACE/DIGEST/                    working folders
//!  STATE/datasets/.checkpoints/NAMESPACE/ROOT/                   a gang's checkpoint, for a cluster's dataset volume
//!  STATE/datasets/.incoming/.checkpoints/NAMESPACE/ROOT/         the checkpoint folders that interrupted pods have left
//!  STATE/datasets/.cache.json                                    the copies that the agent may remove
//!
//!  hub --orders--> Datasets --one task each--> Fetch (pure) --read, hash, store--> .incoming --rename--> files
//!   ^                 |
//!   +--- DataReport --+---- whole copies ----> pods that wait for them
//! ```
//!
//! The picture shows a copy from the folder of a member with the same disk. `Fetch` in the member machine decides its
//! steps, and this module does the file I/O. All other transfers go through the hub's store, in `trees`.

mod cache;
mod checkpoints;
mod datasets;
mod disk;
mod fetcher;
mod folder;
mod incoming;
mod own_outputs;
mod partial;
mod receipt;
mod room;
mod scan;
mod throttle;
mod trees;

pub(crate) use cache::{Cache, Item, User};
pub(crate) use datasets::{Datasets, DatasetsLink};
pub use disk::DISK_NAME_MAX_BYTES;
pub(crate) use disk::disk_name;
pub(crate) use folder::{DataFolder, DataId};
pub(crate) use trees::Trees;
