//! Decisions that only the leader makes: liveness of members, planning, expiry.
//!
//! ```text
//!  Input: state and events, sessions, messages, reads and proposals done, ticks
//!    -> Leader::step(input, now)
//!         rounds        which heartbeats a ReadIndex round may acknowledge
//!         leases        members in contact; breaker: is the fleet or the hub at fault
//!         drifts        members with untrustworthy clocks
//!         grants        when an attempt under Fence may count as dead
//!         desired       attempts that each member should run, and those already sent
//!         drains, game_days, probes                    evictions, injected faults and their checks
//!         reports, capacity, planner, burst, housekeeping    proposals
//!    -> Vec<Action>: propose, start a read, send, close
//! ```
//!
//! Three deciders run alongside the leader. [`Clocks`], on every replica, decides whether its wall clock is good enough
//! to lead. [`RunTracker`], on the leader only, decides which Terraform runs the edge starts for burst pools.
//! [`IdleTracker`], also on the leader only, decides which idle jobs are warned and reclaimed.
//!
//! Pure: no clock, no I/O, no randomness. All state is dropped with leadership; anything durable goes through the log.
//! A new leader restarts every timer, so that a brief hub outage affects no job.
//!
//! The driver must guarantee:
//! - `now` comes from a clock that never goes back and does not stand still while the machine sleeps;
//! - every entry applied after the state given to [`Leader::new`] is delivered, in order;
//! - the events of an entry, with the state after it, come before that entry's `ProposalDone`;
//! - `ReadDone` comes only when the state given last has reached the round's read index;
//! - proposals enter the log in the order given.
#![deny(clippy::float_arithmetic)]

mod breaker;
mod burst;
mod capacity;
mod clocks;
mod config;
mod data;
mod desired;
mod drains;
mod drift_meter;
mod drifts;
mod fences;
mod game_days;
mod grants;
mod holder;
mod housekeeping;
mod idle;
mod input;
mod leader;
mod lease;
mod listing;
mod node_orders;
mod outbox;
mod planner;
mod prices;
mod queue_status;
pub mod replica_change;
mod reports;
mod rounds;
mod run_tracker;
mod session;
mod strays;

pub use burst::{BurstTracker, PoolOutlook, Verdict as PoolVerdict};
pub use clocks::{ClockSample, Clocks};
pub use config::Config;
pub use drift_meter::Drift;
pub use game_days::{DayPlan, PredictedHarm};
pub use holder::Holder;
pub use idle::{
    Activity, IdleDecision, IdleFinding, IdleRules, IdleTracker, JobRule, OwnWindow, idle_action,
};
pub use input::{Action, ChaosFacts, Input, Outcome, PodLife, ProposalId, Reading, RoundId, SessionId};
pub use leader::Leader;
pub use lease::LeaseTimes;
pub use listing::Listing;
pub use node_orders::{Delivery, NodeOrder, NodeOrders};
pub use outbox::GameDayProposal;
pub use run_tracker::{RunAction, RunEnd, RunInput, RunOrder, RunTracker, RunWork, strays};
