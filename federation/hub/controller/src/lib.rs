//! One replica of the hub: sockets, certificates, threads, clocks and wiring. All decisions are made in the pure
//! crates.
//!
//! Each module imports only modules of its own row or of lower rows.
//!
//! ```text
//!   replica                              starts everything; the raft port and the ops port
//!   api, agents                          the ports for users and for members
//!   leading, upkeep                      drive the pure leader; background tasks
//!   supplies                             all that expires or fills
//!   members, chaos, terraform, pricing   sessions and mirrors; faults; burst members; price feeds
//!   store                                the packs of the file store
//!   hub, backup                          propose, read and watch the replicated state
//!   identity, secrets, config, history   certificates; sealing; settings; audit log and ledger
//! ```
//!
//! This crate must not contain rules: its I/O code asks a pure crate for each decision.

mod agents;
mod api;
pub mod backup;
mod blocking;
mod chaos;
mod clock;
mod commit;
pub mod config;
pub mod history;
mod hub;
mod identity;
pub mod inspect;
mod leading;
mod members;
mod pricing;
mod random;
mod replica;
pub mod secrets;
mod store;
mod supplies;
mod terraform;
mod upkeep;

pub use chaos::guard_replica;
pub use clock::now;
pub use commit::set_commit;
pub use config::StartError;
pub use history::{HistoryConfig, StreamConfig};
pub use hub::{Archive, Hub, HubError, watch_cache};
pub use identity::peer::{Peer, PeerError, UserCertificate};
pub use identity::pki::ca_pin;
pub use identity::{authorities, pki, recovery};
pub use muster_chaos_inject::GuardCommand;
pub use random::random_id;
pub use replica::run;
pub use terraform::{Check, LockRecord, ModuleTrial, Sealed, StateRecord, TrialHub, TrialReport};
