//! One replica of the hub: sockets, certificates, threads, clocks and wiring. All decisions are made in the pure
//! crates.
//!
//! ```text
//!   API port     https   api/      kubeapi facade over Hub                 users: certificates, bearer tokens
//!   agents port  grpc    agents/   join, renew, session                    members: SPIFFE certificates
//!   raft port    grpc    peers/    raft frames, forwarded proposals        replicas: SPIFFE certificates
//!   ops port     http    ops.rs    livez, readyz, metrics                  unauthenticated
//!                          |
//!                        Hub     propose, linearizable view, watch
//!                          |
//!   consensus::Runtime -> machine.rs (core::State) -> watch cache, leader task, history
//! ```
//!
//! This crate must not contain rules: its I/O code asks a pure crate for each decision.

mod agents;
mod api;
pub mod backup;
mod chaos;
mod clock;
pub mod config;
pub mod history;
mod hub;
mod identity;
pub mod inspect;
mod leading;
mod members;
mod pricing;
mod replica;
pub mod secrets;
mod terraform;
mod upkeep;

pub use agents::random_id;
pub use chaos::guard_replica;
pub use config::address;
pub use history::{HistoryConfig, StreamConfig};
pub use hub::{Archive, Hub, HubError, now, watch_cache};
pub use identity::peer::{Peer, PeerError};
pub use identity::pki::ca_pin;
pub use identity::{authorities, pki};
pub use muster_chaos_inject::GuardCommand;
pub use muster_kubeapi::document::read_yaml;
pub use muster_kubeapi::kinds::{parse_duration, parse_time, quantity};
pub use muster_kubeapi::prices;
pub use muster_leader::CLOCK_LIMIT_MS;
pub use replica::{StartError, run};
pub use terraform::{LockRecord, Sealed, StateRecord};
