//! Pods in the allocations of a Slurm site, for an agent on a login node (decision 0137).
//!
//! ```text
//!  login node                                 shared disk                 compute node
//!  backend --stages pods--> ledger  <-->  orders, status, logs  <-->  keeper --> shim --> program
//!                             ^                                          ^
//!                           driver ---- sbatch, squeue ---> Slurm --> batch script
//! ```
//!
//! The process backend does most of the work on both sides: it prepares a pod's folder here, and runs the pod there. Compute
//! nodes never talk to the hub.

mod backend;
mod commands;
mod driver;
mod frames;
mod images;
mod lane;
mod ledger;
mod listing;
mod node;
mod records;
mod request;
mod rules;
mod session;
mod settings;
mod shared_disk;
mod site;
mod trials;
mod verdict;
mod waits;

pub use backend::SlurmBackend;
pub use node::run_on_node;
pub use records::GpuSample;
pub use settings::{Charge, SlurmSettings};
