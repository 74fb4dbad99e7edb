//! Stores files from folders that programs are still writing, and joins those of several pods in one tree.
//!
//! ```text
//!  Folder::list --> the caller chooses files --runs--> Folder::send --packs--> Draft --> Upload::finish
//! ```
//!
//! A *run* is one large file, or some small ones that follow each other in one folder. No pack spans two runs, so each
//! run can come from another pod or an earlier upload, and a changed file costs only its own bytes.

mod draft;
mod listing;
mod local;
mod runs;

pub use draft::Draft;
pub use listing::{Folder, Listed, Listing, Run, Sent};
pub use local::LocalFolder;
pub use runs::{runs, upload_bytes};
