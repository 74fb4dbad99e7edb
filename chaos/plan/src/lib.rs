//! Fault plans of game days: draws targets from a fleet by seed, hashes the plan, checks its limits and judges the run.
//!
//! ```text
//!  GameDaySpec + Fleet --resolve--> FaultPlan --hash--> the hash that is approved
//!                                       |----over-----> the first limit it would break, by field
//!  FaultSpec + Job --stop_of, Retries--> whether the job stops, and whether it fails for good
//!  GameDayRun --violation, unrecovered, judge--> Ruling
//! ```
//!
//! This crate is pure. A runner gets its plan from here and does nothing beyond that plan.

#![deny(clippy::float_arithmetic)]

mod draw;
mod fleet;
mod harm;
mod hash;
mod limits;
mod resolve;
mod verdict;

#[cfg(test)]
mod tests;

pub use draw::Draw;
pub use fleet::{Fleet, FleetMember};
pub use harm::{Retries, stop_of};
pub use hash::plan_hash;
pub use limits::over;
pub use resolve::{PlanError, picks_one_node, resolve};
pub use verdict::{had_effect, judge, unrecovered, violation};
