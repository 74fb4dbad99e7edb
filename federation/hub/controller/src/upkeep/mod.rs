//! Background tasks of a replica. Each compares the state with its goal and corrects the difference.
//!
//! Most are duties of the leader, which `Hub::spawn_duty` starts and stops.

pub mod access;
pub mod backups;
pub mod claims;
pub mod clocks;
pub mod credential_refresh;
pub mod dispatch;
mod errands;
pub mod fetches;
pub mod gatherings;
pub mod health;
pub mod history_fetch;
pub mod idle;
pub mod notifiers;
pub mod reconcilers;
pub mod replica_changes;
pub mod reseal;
pub mod rotation;
pub mod upgrade;
