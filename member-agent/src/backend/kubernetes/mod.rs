//! Pods on a Kubernetes cluster: one Pod object for each pod that the machine starts (decision 0023).
//!
//! ```text
//!  PodSpec --manifest--> Pod, gated --mark on disk--> gate taken off --> scheduler, kubelet
//!                          |                                                |
//!  observe <-- view <-- watch of all Pods and Nodes <-----------------------+
//!  Nodes less what others use --inventory--> shapes for the hub
//! ```
//!
//! Rules that a change must keep: nothing of a Pod runs before its mark is on disk. Until a Pod's end is on record, either our
//! finalizer keeps the object or its owner Job counts its success. A pod has ended by the kubelet's word, when it was never bound
//! to a Node, or a grace period after its Node or its object went away.

mod arrivals;
mod autoscaler;
mod backend;
mod budgets;
mod calls;
mod causes;
mod channels;
mod claim_templates;
mod conditions;
mod connect;
mod contact;
mod courier;
mod datasets;
mod deleted_pods;
mod device_counters;
mod device_offer;
mod device_watch;
mod devices;
mod documents;
mod exec;
mod exporters;
#[cfg(test)]
mod fake_cluster;
mod features;
mod fenced;
mod fencing;
mod files;
#[cfg(test)]
mod files_tests;
mod files_volume;
mod forward;
mod gang;
mod helper_calls;
mod inner;
mod interruptions;
mod inventory;
mod kept_logs;
#[cfg(test)]
mod kept_logs_tests;
mod labels;
mod last_lines;
mod leader_election;
mod log_follower;
mod logs;
mod manifest;
mod marks;
mod namespaces;
mod node;
mod node_lifetime;
mod notices;
mod orphans;
mod outage;
mod owner_job;
mod ownership;
mod place;
mod placeholder_pod;
mod placeholders;
mod pod_streams;
mod priority;
mod pull_secret;
mod reader;
mod renewal;
mod requests;
mod service_policy;
mod signals;
mod site_files;
mod start;
#[cfg(test)]
mod start_tests;
mod status;
#[cfg(test)]
mod status_tests;
mod sweeper;
mod tasks;
mod template_fields;
mod terminated;
mod timers;
mod vanished;
mod view;
mod watch;
mod wrapper;

use muster_member_machine::Observation;
use serde_json::Value;

pub use backend::{KubernetesBackend, PodExtras};
pub use connect::{Access, ConnectError};
pub(crate) use exporters::Exporter;
pub use fencing::{FenceConfig, Fencing};
pub use files::run_files_helper;
pub use inventory::{ClusterNodes, Inventory};
pub(crate) use leader_election::LeaderElection;
pub use notices::taint_node;
pub use reader::ClusterReader;
pub use site_files::SITE_FOLDER;

/// Converts a Pod in API server JSON to the machine's observation, for cluster simulations. Returns `None` if the value
/// is not one of our Pods.
pub fn observation(pod: &Value) -> Option<Observation> {
    let pod = serde_json::from_value(pod.clone()).ok()?;
    status::seen(&pod).map(|seen| {
        crate::pods::observation(&seen.state, crate::backend::is_ready(seen.ready, &seen.containers))
    })
}
