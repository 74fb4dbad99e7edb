//! The whole federation as pure parts on virtual time: three replicas (the real consensus driver, state machine and
//! leader), two members (the real machine of the agent, simulated pods), clients as the oracle, and everything that can
//! go wrong between them; the product's own chaos as well.
//!
//! ```text
//!  plan        seed --> scenario, schedule of faults
//!    |
//!  run         safety phase (faults, or the stages of a `scenario`) --> liveness phase --> report
//!    |
//!  world       event queue; connects the parts, injects faults, calls the `invariants`
//!    |
//!  replicas, members, network, clients        the parts, which do not know the world
//!    |
//!  base        hosts, clocks, randomness, trace
//! ```
//!
//! One thread, one clock and no randomness but the seed: the same seed gives the same trace in any process.
//! [`fleet`] is a smaller world for questions of scheduling alone, and [`spot`] replays traces of spot machines on it.
//! `store` and `pipelines` are worlds of their own, for the file store and for the runs of pipelines.

mod base;
mod clients;
pub mod fleet;
pub mod invariants;
mod members;
mod mutants;
mod network;
#[cfg(test)]
mod pipelines;
mod plan;
mod plan_file;
mod replicas;
mod report;
mod run;
mod scenario;
mod serving;
mod shrink;
pub mod spot;
#[cfg(test)]
mod store;
mod world;

#[cfg(test)]
mod tests;

pub use base::{Show, splitmix};
pub use clients::queues;
pub use mutants::{MUTANT_SEEDS, MUTANTS, Mutant, mutant_table, story_table};
pub use plan::{Fault, FaultKind, Scenario, Story};
pub use plan_file::{PlanError, PlanFile, read_plan};
pub use report::{Counts, Coverage, GRIDS, Grid, PageFacts, Report, ReportPage};
pub use run::{RunReport, RunSpec, run};
pub use shrink::{LONGEST as LONGEST_SHRINK, MOST_TRIES, Progress, shrink};
