//! The agents port: members join, renew, and hold one session each with the leader.
//!
//! ```text
//!  Session stream --> service --> inbound --> leading (decisions), members (Pods, logs)
//!  Exec stream -----> service --> members::execs
//! ```

mod inbound;
mod outbound;
mod service;

pub use service::{AgentService, MESSAGE_MAX};
