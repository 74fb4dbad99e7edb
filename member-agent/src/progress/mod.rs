//! Finds attempts that have stopped making progress (decision 0129).
//!
//! ```text
//!  sources: logs and folders --a look every few seconds--> window --expired--> News::Hung
//! ```

mod freeze;
mod listeners;
mod sources;
mod watch;
mod window;

pub(crate) use freeze::Frozen;
pub(crate) use sources::{WatchedPod, last_lines};
pub(crate) use watch::Watch;
