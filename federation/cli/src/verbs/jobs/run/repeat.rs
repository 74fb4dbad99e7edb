//! The common part of `muster rerun` and `muster debug`: a copy of an earlier Job, which flags change (decision 0163).
//!
//! ```text
//!  earlier Job -> copy with pinned images --+
//!                                           +-> only the fields of the given flags -> is a part gone? -> new Job
//!  flags -> the Job that `run` would make --+
//! ```

pub mod changes;
pub mod flags;
pub mod origin;
pub mod pods;
pub mod ties;
pub mod tree;
