//! Starts one replica and connects its ports to the other modules.

mod ops;
mod proxy;
mod raft_service;
mod run;

#[cfg(test)]
pub(crate) use ops::metrics;
pub use run::run;
