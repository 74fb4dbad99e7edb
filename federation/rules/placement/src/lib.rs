//! Which cluster runs which job: feasibility, cost in money, score, and a report that explains it.
//!
//! ```text
//!  Event -> known (members, prices, datasets, running jobs)
//!             |
//!  cycle:   queue -> request -> offer -> packing -> Plan { assignments }
//!                       \__________\_________\____-> reason -> report
//! ```
//!
//! [`Packer`] picks a job's Nodes within a member, minimizing the value lost to typical jobs ([`Mix`], [`Typical`]).
//!
//! Each stage has one folder. [`plan`] places waiting jobs; [`explain`] reports where one job, stored or not, could run,
//! at what price, and why not elsewhere. Both use the same stages, so explanations match decisions.
//!
//! Pure values: no clock, no I/O, no randomness, no hash maps, no floats; the same view gives the same plan.
#![deny(clippy::float_arithmetic)]

mod burst;
mod cycle;
mod known;
mod offer;
mod packing;
mod price_review;
mod queue;
mod reason;
mod report;
mod request;

pub use burst::misfits::{unplaced_misfits, unstarted_misfits};
pub use burst::{PoolDemand, demand_of_job, pool_demand, pool_price};
pub use cycle::explain::{explain, explain_job, explain_queue, summarize_job};
pub use cycle::graph::PlannedGraph;
pub use cycle::plan;
pub use cycle::prefetch::plan_prefetch;
pub use known::outcome::PlacementPlan;
pub use known::reservations::{MAX_RESERVATIONS, RESERVE_AFTER};
pub use known::stuck::START_PATIENCE;
pub use known::view::View;
pub use known::view::memory::Memory;
pub use offer::cost::{PricedLine, Quote};
pub use packing::fit::fit;
pub use packing::mix::Mix;
pub use packing::packer::{Packer, Share};
pub use packing::room::Room;
pub use packing::typical::{Ask, Typical};
pub use price_review::{
    MovedJob, OverCap, Repriced, egress_price, gpu_price, hourly_now, member_price, moved_jobs, over_cap,
    repriced, unpriced,
};
pub use queue::hold::Hold;
pub use reason::basis::{Basis, DurationSource, StoreLeg};
pub use reason::claim::ClaimProblem;
pub use reason::data::DataProblem;
pub use reason::deadline::DeadlineOutlook;
pub use reason::other_job::{MayName, OtherJob};
pub use reason::queue::{Holder, QueueReport, Shortage};
pub use reason::rejected::{Rejected, Terms};
pub use reason::smaller::{Dimension, SmallerRequest};
pub use reason::split::{Limit, Part, Split};
pub use reason::text::Bytes;
pub use reason::volume::VolumeProblem;
pub use report::{ClusterReport, PlacementReport, Reserved, Verdict};
pub use request::datasets::transfer_time;
