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
mod http;
mod items;
mod objects;
mod own;
mod pods;
mod router;
mod watch;

pub use http::denials::Denials;
pub use http::gate::Limits;
pub use pods::exec::Handoff;
#[cfg(test)]
pub use router::router_within;
pub use router::{ApiState, router};

#[cfg(test)]
mod tests;
