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

pub mod address;
mod agents;
mod api;
mod applied_batches;
mod archive;
pub mod authorities;
pub mod backup;
mod certificates;
mod chaos;
mod clock;
mod clocks;
pub mod config;
mod credential_refresh;
mod exec_relay;
mod groups;
pub mod history;
mod hub;
mod identity;
pub mod inspect;
mod leader_task;
mod listen;
mod machine;
mod ops;
mod peers;
pub mod pki;
mod pricing;
mod proxy;
mod raft_service;
mod replica;
mod rotation;
pub mod secrets;
mod terraform;
mod tls;
mod upgrade;
pub mod watch_cache;

pub use agents::random_id;
pub use archive::Archive;
pub use chaos::guard_replica;
pub use history::{HistoryConfig, StreamConfig};
pub use hub::{Hub, HubError, now};
pub use identity::{Peer, PeerError};
pub use muster_chaos_inject::GuardCommand;
pub use muster_kubeapi::document::read_yaml;
pub use muster_kubeapi::kinds::{parse_duration, parse_time, quantity};
pub use muster_kubeapi::prices;
pub use muster_leader::CLOCK_LIMIT_MS;
pub use pki::ca_pin;
pub use replica::{StartError, run};
pub use terraform::{LockRecord, Sealed, StateRecord};
