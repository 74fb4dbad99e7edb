//! The API port: the Kubernetes API over the hub.
//!
//! ```text
//!  request --authn--> user --kubeapi::path--> route --authz--> read | watch | write | delete | logs, exec | verbs
//!                                                                 |      |       |
//!                                              frozen State <-----+------+       +--> Hub::propose(Command)
//!  only the leader can answer (Pods, logs, plans) --proxy_out--> the leader's own router
//! ```
//!
//! `muster-kubeapi` interprets requests and `muster-core` decides their effect on objects. This module handles access
//! control, read consistency, timeouts and response transport. It keeps no state that a restart would lose.

mod access;
mod admission;
mod authn;
mod authz;
mod backups;
mod burst;
mod call;
mod chaos;
mod containers;
mod delete;
mod denials;
mod discover;
mod event_history;
mod evictions;
mod evidence;
mod exec;
mod fleet;
mod history;
mod items;
mod limits;
mod lists;
mod logs;
mod lost;
mod members;
mod node_watch;
mod nodes;
mod objects;
mod plans;
mod pods;
mod prices;
mod proxy_out;
mod query;
mod read;
mod refusal;
mod respond;
mod router;
mod scale;
mod sealing;
mod snapshots;
mod standing;
mod templates;
mod terraform;
mod upgrades;
mod verbs;
mod watch;
mod watch_source;
mod write;

pub use denials::Denials;
pub use exec::Handoff;
pub use limits::Limits;
#[cfg(test)]
pub use router::router_within;
pub use router::{ApiState, router};

#[cfg(test)]
mod tests;
