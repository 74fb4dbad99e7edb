//! Starts one replica and connects its ports to the other modules.

mod ops;
mod proxy;
mod raft_service;
mod run;

pub use ops::{live, metrics, ready};
pub use proxy::{CheckedUser, Proxy};
pub use run::{StartError, run};
