//! The reconcilers of kinds whose objects create other objects, behind one [`Driver`]. The hub's leader and the simulator
//! run it.
//!
//! ```text
//!  changes, time --> agenda --owner--> its own reconciler --Plan--> Driver --> Read, Propose
//!     ^                                                                           |
//!     +---------------------------------- the log <-------------------------------+
//! ```
//!
//! An *owner* is an object such as a CronJob, Deployment or PipelineRun, and its *children* are the objects that it
//! creates. A plan follows from the stored data and the time, so a new leader continues without any memory of the last one.
//! This crate has no clock, I/O, randomness, hash maps or floats.
#![deny(clippy::float_arithmetic)]

mod agenda;
mod autoscaler;
mod conditions;
mod cron_jobs;
mod deployments;
mod driver;
pub mod fetches;
mod groups;
mod health_checks;
mod inference;
pub mod lineage;
pub mod managers;
mod pipelines;
pub mod provenance;
mod reconciler;
mod writes;

#[cfg(test)]
mod driver_tests;
#[cfg(test)]
mod samples;

pub use autoscaler::{Autoscaler, Demand};
pub use deployments::{Replacement, left_out_event, may_disrupt};
pub use driver::{Config, Driver, Input, Output, ProposalId, watched_kinds};
pub use pipelines::{Done, Errand, ErrandId, Part, Sketch, sketch};
