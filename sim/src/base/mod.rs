//! The foundations of a run: hosts, clocks, seeded randomness and the trace.

mod clock;
mod random;
pub mod splitmix;
mod topology;
mod trace;

pub use clock::{DRIFT_PPM, EPOCH_MS, HostClock};
pub use random::Random;
pub use topology::{
    ALL_HOSTS, HOST_NAMES, HOSTS, Life, MEMBER_NAMES, MEMBERS, POOL_SLOTS, REPLICA_NAMES, REPLICAS, SPARE,
    member_host,
};
pub use trace::{Show, Trace};
