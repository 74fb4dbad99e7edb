//! Reads and writes of stored objects.

pub mod admission;
pub mod apply;
mod built_in;
pub mod change;
pub mod delete;
pub mod discover;
pub mod dispatched;
mod fetch_rights;
pub mod generated_names;
mod hub_access;
pub mod lookup;
pub mod lost;
pub mod members;
mod missing_owners;
mod model_buckets;
pub mod node_requests;
mod notifier_checks;
mod opening_balance;
mod pipeline_rights;
pub mod policy_cache;
mod price_checks;
mod probe_checks;
pub mod read;
pub mod reply;
pub mod scale;
pub mod workloads;
pub mod write;
