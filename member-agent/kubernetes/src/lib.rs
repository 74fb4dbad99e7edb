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

mod api;
mod autoscaling;
mod backend;
mod capacity;
mod courier;
mod dra;
#[cfg(test)]
mod fake_cluster;
pub mod fence;
mod fencing;
mod files;
#[cfg(test)]
mod files_tests;
mod helper_calls;
mod inner;
mod nodes;
mod objects;
mod pods;
mod settings;
mod streams;
mod tasks;
mod view;
mod watch;
mod wrapper;

use muster_member_machine::Observation;
use serde_json::Value;

pub use api::connect::{Access, ConnectError};
pub use api::leader_election::LeaderElection;
pub use api::reader::ClusterReader;
pub use backend::KubernetesBackend;
pub use fencing::{FenceConfig, Fencing};
pub use files::{moves_files, run_files_helper};
pub use nodes::exporters::Exporter;
pub use nodes::inventory::{ClusterNodes, Inventory};
pub use nodes::notices::taint_node;
pub use objects::gang_network::GangNetwork;
pub use objects::site_files::SITE_FOLDER;
pub use settings::KubernetesSettings;

/// Converts a Pod in API server JSON to the machine's observation, for cluster simulations. Returns `None` if the value
/// is not one of our Pods.
pub fn observation(pod: &Value) -> Option<Observation> {
    let pod = serde_json::from_value(pod.clone()).ok()?;
    pods::status::seen(&pod).map(|seen| {
        muster_backend::observation(&seen.state, muster_backend::is_ready(seen.ready, &seen.containers))
    })
}
