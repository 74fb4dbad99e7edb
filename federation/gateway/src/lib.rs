//! `muster gateway`: one address for the Services of all members (decision 0122).
//!
//! ```text
//!  caller --HTTP/1.1--> front --> proxy --> tunnels ==HTTP/2, dialled by the agent==> agent --> replica
//!                                  | |
//!                            callers routes <-- every second, never for a known caller's request --> hub
//!                                    `-- service -- balancer (pure)
//! ```
//!
//! The hub decides the replicas and the allowed callers of each Service. The gateway keeps nothing on disk.

mod balancer;
mod callers;
mod config;
mod front;
mod heads;
mod metrics;
mod proxy;
mod refusal;
mod replay;
mod routes;
mod run;
mod service;
mod sockets;
mod tunnels;
mod visit;

pub use config::{Config, Hub, HubError, Listeners};
pub use run::run;
