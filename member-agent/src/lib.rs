//! The agent of one member cluster: session, inventory, backends, shim.
//!
//! ```text
//!  hub <--TLS, one stream--> session --+             +--> journal, state folder
//!                                      +--> machine -+
//!  processes <-- shim <-- backend -----+   (decides) +--> pods, mirrors, logs
//! ```
//!
//! The agent only executes; `muster-member-machine` makes the decisions. The hub's correctness does not depend on the
//! agent's state, and every report is repeated until the hub accepts it.

mod agent;
mod answers;
mod checkpoint_dir;
mod checkpoints;
mod child_pod;
mod clock_off;
mod config;
mod data;
mod dial;
pub mod doctor;
mod events;
mod evictions;
mod execs;
mod faults;
mod gpu_count;
mod gpu_use;
mod gpu_watch;
mod hub_access;
mod hub_addresses;
mod hub_calls;
mod identity;
mod inventory;
mod join;
mod journal;
mod launcher;
mod metrics;
mod mirror;
mod nodes;
mod open;
mod outputs;
mod pod_defaults;
mod pod_names;
mod pod_spec;
mod pod_template;
mod pod_worker;
mod pods;
mod progress;
mod session;
mod spot;
mod state_folder;
mod store;
mod strikes;
mod tls;
mod traffic;
mod whole_attempt;

pub use crate::config::JoinInfo;
pub use agent::run;
pub use config::{AgentConfig, BackendSettings, BadFlag, LeaseLost, OnShutdown, UnusableFolder};
pub use data::DISK_NAME_MAX_BYTES;
pub use faults::{AgentGuard, guard_agent};
pub use identity::{needs_join, state_folder_id};
pub use inventory::MemberEntry;
pub use join::Refused;
pub use muster_chaos_inject::{GuardArgs, GuardCommand, Target};
pub use open::huge_pages;
pub use spot::{Cloud, MetadataConfig, taint_node};
