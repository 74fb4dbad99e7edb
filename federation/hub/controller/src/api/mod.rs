//! The API port: the Kubernetes API over the hub.
//!
//! ```text
//!  request --router--> access --> objects | watch | pods | users | own --> Hub: read a frozen State, or propose a Command
//!                                 all use http (context, responses, forwarding to the leader) and items (rendering)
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
mod storage;
mod users;
mod watch;

pub use access::authn::bearer;
pub use http::denials::Denials;
pub use http::respond::failure;
pub use http::state::ApiState;
pub use http::user::User;
pub use own::files::answer_member;
pub use pods::exec::Handoff;
pub use router::router;
#[cfg(test)]
pub use router::router_within;

#[cfg(test)]
mod tests;
