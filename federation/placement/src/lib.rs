//! Which cluster runs which job: feasibility, cost in money, score, and a report that explains it.
//!
//! ```text
//!  Event -> View (members, queue, placements, datasets, prices)
//!             |
//!  order -> demand -> feasible -> cost -> score -> fit -> Plan { assignments }
//!             \___________________________________________-> jobs that found no place
//! ```
//!
//! [`Packer`] picks a job's Nodes within a member, minimizing the value lost to typical jobs ([`Mix`], [`Typical`]).
//!
//! Each stage has one file. [`plan`] places waiting jobs; [`explain`] reports where one job, stored or not, could run,
//! at what price, and why not elsewhere. Both use the same stages, so explanations match decisions.
//!
//! Pure values: no clock, no I/O, no randomness, no hash maps, no floats; the same view gives the same plan.
#![deny(clippy::float_arithmetic)]

mod affinity;
mod basis;
mod burst;
mod carried;
mod changed;
mod closed;
mod cost;
mod demand;
mod feasible;
mod fit;
mod hold;
mod mix;
mod node_subsets;
mod order;
mod packer;
mod plan;
mod price_review;
mod prices;
mod rejected;
mod report;
mod reservations;
mod reserving;
mod room;
mod running;
mod score;
mod stuck;
mod text;
mod turns;
mod typical;
mod usage;
mod view;

pub use basis::{Basis, DurationSource};
pub use burst::{PoolDemand, pool_demand, pool_price};
pub use cost::{PricedLine, Quote};
pub use fit::fit;
pub use hold::Hold;
pub use mix::{Ask, Mix};
pub use packer::{Packer, Share};
pub use plan::{PlacementPlan, explain, plan};
pub use price_review::{MovedJob, OverCap, moved_jobs, over_cap, unpriced};
pub use rejected::Rejected;
pub use report::{ClusterReport, PlacementReport, Reserved, Verdict};
pub use reservations::{MAX_RESERVATIONS, RESERVE_AFTER};
pub use room::Room;
pub use typical::Typical;
pub use view::View;
