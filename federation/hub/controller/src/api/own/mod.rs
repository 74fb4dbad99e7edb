//! Muster's own endpoints beyond the Kubernetes API. `verbs` lists them.

pub mod audit;
pub mod backups;
pub mod burst;
pub mod chaos;
pub mod console;
pub mod datasets;
pub mod declare_lost;
pub mod estimates;
pub mod event_history;
pub mod files;
pub mod fleet;
mod gateway_callers;
pub mod gateways;
pub mod gpu_use;
pub mod history;
pub mod idle;
pub mod job_names;
pub mod kubeflow;
mod member_tasks;
pub mod models;
pub mod needs;
pub mod node_health;
pub mod past;
pub mod pipelines;
mod planned_chain;
pub mod plans;
pub mod prices;
pub mod queues;
pub mod replica_set;
mod replica_warnings;
pub mod replicas;
mod runs;
pub mod sealing;
pub mod service_routes;
mod supplies;
pub mod terraform;
mod tokens;
pub mod upgrades;
pub mod verbs;

use muster_views::Viewer;

use crate::api::access::authz;
use crate::api::http::call::Call;

/// Returns the request's user as the reader of explanations about a namespace, which may be empty.
fn viewer(call: &Call, own_namespace: &str) -> Viewer {
    Viewer::new(authz::grants(call).visibility("list"), own_namespace)
}
