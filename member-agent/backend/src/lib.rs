//! Where pods run: the traits of all backends, which pass one conformance suite (decision 0142).
//!
//! ```text
//!  machine --PodSpec--> Backend --> process     one shim per pod, real processes
//!     ^                    |        kubernetes  one Pod per pod on a cluster
//!     |                    |        slurm       one allocation per attempt, with shims inside
//!     |                    |        simulated   plays pods by a script on a clock
//!     +----ObservedPod-----+
//! ```
//!
//! A backend executes and observes; it makes no decisions about jobs. Its state is on disk, so that a new agent adopts
//! the pods of an earlier one. Under `restartPolicy: OnFailure` it restarts containers in place and counts the
//! restarts; the machine enforces the limit.

pub mod backoff;
mod capacity;
pub mod documents;
pub mod error;
pub mod exec;
mod file_access;
mod files;
pub mod folder;
pub mod gang;
mod lifecycle;
mod log_filter;
mod log_reader;
pub mod log_stream;
mod logs;
mod nodes;
mod observation;
pub mod open_pods;
pub mod pace;
mod pod;
mod pod_data;
pub mod port_variable;
mod settings;
mod site_volumes;
mod streams;
pub mod team_cache;
mod variables;
pub mod volumes;

pub use documents::{DocumentKind, Documents, PodDocument};
pub use error::{BackendError, RefusalReason};
pub use exec::{Exec, ExecInput, ExecOptions, ExecOutput};
pub use files::{COLLECTED_BYTES_MAX, FileAgent, PodCheckpoint, PodFolder, Restore, TreeName};

pub use capacity::{Capacity, Report};
pub use file_access::FileAccess;
pub use lifecycle::Backend;
pub use logs::{LogOptions, LogOutput, LogStream};
pub use muster_model::{Capabilities, Capability};
pub use nodes::{NodeControl, NodeList, NodeQuery};
pub use observation::observation;
pub use pod::is_ready;
pub use pod::{
    Gang, GpuAccess, HeadlessService, ObservedPod, PodFiles, PodId, PodSpec, PodState, Started, Stop,
    WholeAttempt,
};
pub use pod_data::PodData;
pub use settings::SiteSettings;
pub use streams::StreamAccess;
pub use team_cache::TeamCache;
pub use variables::Variables;

pub use muster_shim::deadline::FenceGrant;
pub use muster_shim::protocol::StopReason;
pub use muster_shim::record::{ContainerEnd, ContainerState, ContainerStatus, ExitReason, ExitRecord};
pub use muster_shim::spec::PodIdentity;
