//! Holds back the end of a pod until its outputs are stored (decision 0088).
//!
//! ```text
//!  backend --ended--> Outputs --one task each--> Upload --collect, add the log, upload--> store
//!  machine <--ended---- Outputs <--OutputsDone------+--not stored--> Kept --count, upload again--> hub
//! ```
//!
//! The journal has no record of the wait. A restarted agent finds the pod ended again, and repeats the upload.
//! A Pod's large outputs never reach the agent's disk: `in_place` stores them before its end, and `draft` adds the log.
//! The changed files of the working folder follow the outputs (decision 0139).

mod changed_files;
mod changes;
mod draft;
mod held;
mod in_place;
mod keeper;
mod kept;
mod live;
mod live_curves;
mod upload;

pub(crate) use held::Outputs;
pub(crate) use keeper::{Keeper, Waiting};
pub(crate) use live::Readers;
