//! Reads and writes of stored objects.

pub mod admission;
pub mod apply;
mod built_in;
pub mod change;
pub mod delete;
pub mod discover;
pub mod file_checks;
pub mod generated_names;
pub mod lookup;
pub mod lost;
pub mod members;
mod missing_owners;
pub mod model_checks;
pub mod namespace_rules;
pub mod node_requests;
mod notifier_checks;
pub mod policy_checks;
pub mod price_checks;
mod probe_checks;
pub mod queue_checks;
pub mod read;
mod retries;
pub mod scale;
pub mod workloads;
pub mod write;
