//! Restores a job's checkpoint folder before each start, and stores it while the program runs (decision 0126).
//!
//! ```text
//!  agent --pods start, stop, end--> Checkpoints --Roster--> one Saver per slot
//!  Saver:  list each pod's folder --> merge --> judge --> upload --> list and judge again --> commit
//! ```
//!
//! `merge` and `judge` are pure. A restarted agent needs only to know what each pod restored, which is on disk.

mod judge;
#[cfg(test)]
mod judge_tests;
mod merge;
mod restore;
mod roster;
mod saver;
mod slot;
mod slots;
mod upload;

pub(crate) use slots::Checkpoints;
