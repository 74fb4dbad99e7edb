//! `muster gateway`: one address for the Services of all members (decision 0122).
//!
//! ```text
//!  caller --HTTP/1.1--> front --> proxy --> tunnels ==HTTP/2, dialled by the agent==> agent --> replica
//!                         `- openai -^ | |
//!                                callers routes <-- every second, never for a known caller's request --> hub
//!                                        `-- service -- balancer, prefixes (pure)
//! ```
//!
//! The hub decides the replicas and the allowed callers of each Service. `openai` finds the Service by the model in a
//! request's body, `meter` reads the tokens from the answer, and `tally` sends their sums to the hub (decision 0134).
//! The gateway keeps nothing on disk.

mod balancer;
mod bodies;
mod callers;
mod config;
mod front;
mod heads;
mod meter;
mod metrics;
mod openai;
mod prefixes;
mod prompt;
mod proxy;
mod refusal;
mod replay;
mod routes;
mod run;
mod service;
mod sockets;
mod tally;
mod tunnels;
mod validity;
mod visit;
mod websocket;

pub use balancer::{Balancer, Candidate};
pub use config::{Config, Hub, HubError, Listeners};
pub use prefixes::{Prefix, Prefixes};
pub use run::run;
pub use validity::Validity;
