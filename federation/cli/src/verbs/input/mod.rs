//! Readers of the arguments, files and confirmations that commands of several groups take.

pub mod ask;
pub mod documents;
pub mod folder;
pub mod object_size;
pub mod pick;
pub mod run_name;
pub mod unused_flags;
