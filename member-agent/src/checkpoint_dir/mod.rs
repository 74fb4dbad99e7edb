//! Restores a job's checkpoint folder before each start, and stores it while the program runs (decision 0126).
//!
//! ```text
//!  agent --pods start, stop, end--> Checkpoints --Roster--> one Saver per slot
//!  Saver:  list the pods' folders --> merge --> probe --> find saves --> judge --> upload --> look again --> commit
//! ```
//!
//! `formats` has the table of trainers. It, `echo`, `merge`, `saves`, `parts` and `judge` are pure. A restarted agent
//! needs only to know what each pod restored, which is on disk.

mod download;
mod echo;
#[cfg(test)]
mod echo_tests;
mod folders;
mod formats;
mod judge;
#[cfg(test)]
mod judge_tests;
mod merge;
mod parts;
mod probe;
mod restore;
mod roster;
mod saver;
mod saves;
mod slot;
mod slots;
mod upload;

pub(crate) use formats::is_log;
pub(crate) use slots::Checkpoints;
