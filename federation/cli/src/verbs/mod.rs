//! Client verbs, one per file, in the groups of `muster --help`. `input`, `requests` and `print` serve all groups.
//!
//! ```text
//!  arguments --hub--> Api --kinds (discovery)--> paths --request--> object --grid|output--> text
//!                         --call (a route of muster_api)----------> answer --grid|output--> text
//! ```
//!
//! Verbs only print the hub's responses: columns, prices and reasons come from the server. Only the patches and
//! deletions that `apply` sends are computed here.

pub mod access;
mod completion;
pub mod configuration;
pub mod data;
pub mod fleet;
pub mod follow;
pub mod input;
pub mod jobs;
pub mod operate;
pub mod print;
pub mod requests;
mod verb;

pub use follow::logs::parse_duration;
pub use input::documents::{collection_path, documents, typed_yaml, yaml_error};
pub use verb::{Verb, run};
