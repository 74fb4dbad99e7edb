//! Pods as local processes: the command and arguments of the template under a shim each, in a folder of their own.
//!
//! ```text
//!  template + documents -> PodPlan -> spec.json, standard input -> muster shim -> records, logs -> observation
//! ```
//!
//! Images and limits are honoured only if the member's entry asks for them, and only replicas of Deployments are probed.
//! Unsupported settings cause a warning if a job can do without them, and a refusal otherwise. Volumes need a mount
//! namespace (decision 0010). Limits need a cgroup: as rlimits they break CUDA, which reserves terabytes of address space.
//! The core dump limit is 0.

mod attach;
mod backend;
mod changes;
mod container_plan;
mod containers;
mod disk;
mod downward;
mod environment;
mod exec;
mod expand;
mod fields;
mod files;
mod forward;
mod gang_ports;
mod hosts;
mod images;
mod layout;
mod leftovers;
mod limits;
mod listeners;
mod look;
mod named_volumes;
mod observation;
mod own_command;
mod own_inputs;
mod ports;
mod probe_checks;
mod probers;
mod probes;
mod references;
mod settings;
mod shared_root;
mod surroundings;
mod team_caches;
mod template;
mod terminal;
mod users;
mod volumes;

pub use backend::memory_limit;
pub use backend::{ProcessBackend, ProcessConfig, ShimCommand};
pub use environment::INHERITED;
pub use images::{ImageSettings, Registries, SharedPath, check_machine};
pub use images::{PULLING, check_gpus, logins_of};
pub use layout::Layout;
pub use limits::Enforcement;
pub use settings::ProcessSettings;
pub use users::UidRange;
