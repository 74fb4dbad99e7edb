//! The pure state machine of a member agent: turns desired state, observations, grants and time into actions.
//!
//! ```text
//!  hub ---- ToMember ---> +---------+ --- Send(ToHub) ----> hub
//!  backend - PodChanged -> | Machine | --- Start, Stop, Renew, Remove --> backend
//!  timer --- Tick ------> +---------+ --- Persist(records) --> journal --Machine::recover--> after a crash
//! ```
//!
//! [`Fetch`] is a separate state machine for one dataset transfer.
//!
//! Invariants: deadlines are checked before any input, and expiry is final; a deadline counts from the *sending* of the
//! heartbeat that the hub acknowledged; pods start only under a full desired set from a session whose hello was
//! acknowledged, and only while the lease lasts; an attempt is over only when all its pods are known dead. This crate
//! uses no backend, network or clock.
#![deny(clippy::float_arithmetic)]

mod action;
mod attempt;
mod clock;
mod fetch;
mod gpus;
mod index_tally;
mod input;
mod machine;
mod pod;
mod record;

pub use action::{Action, Note, PodStart};
pub use attempt::children::ChildFailure;
pub use attempt::{Ended, Ending, Phase};
pub use clock::Clock;
pub use fetch::{CHUNK_TRIES, Chunk, Fetch, FetchAction, FetchEnd, FetchInput};
pub use gpus::{GpuLink, GpuLinks, capacity_without};
pub use input::{Absent, Input};
pub use machine::{Machine, PodView};
pub use pod::{EndReason, Observation, Pod, PodEnd, PodId, PodRecord, PodState, PodStop, pod_name};
pub use record::{AttemptRecord, Record};

/// Time reserved between SIGKILL and the fence deadline.
pub const KILL_BUDGET_MS: u64 = 2_000;
/// Interval between heartbeats.
pub const HEARTBEAT_MS: u64 = 2_000;
/// A session is dropped after this time without an acknowledgement.
pub const SESSION_TIMEOUT_MS: u64 = 10_000;
/// Lease duration, counted from the sending of the last acknowledged heartbeat. No pods start after it expires.
pub const LEASE_MS: u64 = 17_500;
