//! Holds back the end of a pod until its outputs are stored (decision 0088).
//!
//! ```text
//!  backend --ended--> Outputs --one task each--> Upload --collect, add the log, upload--> store
//!  machine <--ended---- Outputs <--OutputsDone------+--not stored--> Kept --count, upload again--> hub
//! ```
//!
//! The journal has no record of the wait. A restarted agent finds the pod ended again, and repeats the upload.

mod held;
mod kept;
mod upload;

pub(crate) use held::Outputs;
