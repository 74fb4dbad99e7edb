//! The commands under "Follow jobs" in the help.

pub mod console;
pub mod conversation;
pub mod curves;
pub mod describe;
pub mod estimate;
pub mod events;
pub mod exec;
pub mod forward;
pub mod get;
pub mod history;
pub mod interruptions;
pub mod logs;
pub mod provenance;
pub mod queue;
pub mod ranking;
pub mod series;
pub mod ssh;
pub mod standing;
pub mod terminal;
pub mod tracked_job;
pub mod wait;
pub mod why;
