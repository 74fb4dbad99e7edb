//! The whole federation as pure parts on virtual time: three replicas (the real consensus driver, state machine and
//! leader), two members (the real machine of the agent, simulated pods), clients as the oracle, and everything that can
//! go wrong between them; the product's own chaos as well.
//!
//! ```text
//!  seed --> schedule of faults, workload, timings
//!             |
//!  run: safety phase (faults, clients) --> liveness phase (faults lifted) --> report, trace hash
//!             \__ invariants after each step
//! ```
//!
//! One thread, one clock and no randomness but the seed: the same seed gives the same trace in any process.

mod ask;
mod chaos;
mod client;
mod clock;
mod commands;
mod counts;
mod coverage;
mod event;
mod fault;
mod hardware;
mod host_pods;
mod hub_machine;
mod identities;
pub mod invariants;
mod leader_task;
mod member;
mod mutants;
mod network;
mod once;
mod operator;
mod plan_file;
mod pod;
mod pod_life;
mod pod_object;
mod pools;
mod price_feed;
mod random;
mod replica;
mod report;
mod report_page;
mod restore;
mod run;
mod scenario;
mod schedule;
mod shrink;
mod snapshot;
pub mod splitmix;
mod stream;
mod topology;
mod trace;
mod watcher;
mod workload;
mod world;
mod world_clients;
mod world_leader;
mod world_members;
mod world_prices;
mod world_replicas;
mod world_streams;
mod world_watchers;

#[cfg(test)]
mod tests;

pub use counts::Counts;
pub use coverage::{Coverage, GRIDS, Grid};
pub use mutants::{MUTANT_SEEDS, MUTANTS, Mutant, mutant_table, story_table};
pub use plan_file::{PlanError, PlanFile, read_plan};
pub use report::Report;
pub use report_page::{PageFacts, ReportPage, static_parts};
pub use run::{RunReport, RunSpec, run};
pub use scenario::Story;
pub use schedule::{Fault, FaultKind, Scenario};
pub use shrink::{LONGEST as LONGEST_SHRINK, MOST_TRIES, Progress, shrink};
pub use trace::Show;
