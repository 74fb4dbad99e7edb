//! The served kinds, one file each: identity, schema name, columns, defaults, validation, reading and rendering.
//!
//! ```text
//! Value --default, validate--> Value --read, split--> Spec + Document      admit
//! Object --Meta + Document + show--> JSON text                             render
//! Object --cells--> one row of a Table                                     rows
//! ```
//!
//! A new kind is a file with a `pub static KIND: StoredKind`, in the folder of its subject, and a line in [`ALL`] and
//! `muster.sh/runtime`. Nothing here reads a clock or keeps state. Each folder imports only from the rows below it:
//!
//! ```text
//! registry
//! admission_policy, deployment, inference_service, pipeline_run
//! pods, companions, strict
//! work
//! scheduling
//! kueue, fleet, chaos, access, system, limits
//! stored, template        any stored object; pod templates
//! fields
//! ```

mod access;
pub mod admission_policy;
mod chaos;
mod companions;
pub mod deployment;
mod fields;
mod fleet;
pub mod inference_service;
mod kueue;
mod limits;
pub mod pipeline_run;
mod pods;
mod registry;
mod scheduling;
mod stored;
mod strict;
mod system;
mod template;
mod work;

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;

pub use access::service_account::account_data;
pub use access::signing_request::{CLIENT_SIGNER, SIGNING_REQUESTS};
pub use chaos::fault::fault_json;
pub use chaos::game_day::run_json;
pub use companions::bucket_secret::bucket_variables;
pub use companions::config_map::config_map_data;
pub use companions::disruption_budget::pods_to_keep;
pub use companions::resource_claims::shared_claims;
pub use companions::secret::secret_data;
pub use companions::service::service_data;
pub use companions::traffic::{Autoscaling, Exposure};
pub use fields::scalar::{duration_text, exact_time, parse_duration, parse_time};
pub use fleet::burst_modules;
pub use fleet::cluster::{
    HealthCheck, Occasion, cluster_document, complete_labels, joined_document, redeclare,
};
pub use fleet::node::{node_cells, node_of};
pub use kueue::dispatch;
pub use kueue::labels::{ignored_minimum, label_with_queue, queue_name, resume_for_queue};
pub use kueue::workload::{listed_workload, workload_of};
pub use limits::rules::NamespaceRules;
pub use pods::bare_pod::{bare_pod_cells, bare_pod_into};
pub use pods::pod::{pod_cells, pod_into};
pub use pods::pod_labels::{PodLabels, pod_selector, template_labels};
pub use pods::pod_mirror::{
    ContainerEnd, ContainerMirror, ContainerState, ContainerStreams, PodAsks, PodMirror, PodPhase,
};
pub use pods::pod_settings::PodSettings;
pub use registry::{ALL, STORED, registry};
pub use stored::admit::{Admitted, READING_LEVEL, TYPED_VERSION, admit};
pub use stored::container_defaults::{
    add_pull_secrets, add_team_settings, keep_container_defaults, with_team_settings,
};
pub use stored::downgrade::downgrade;
pub use stored::kind::{Lease, LeaseOf, Live, Reading, StoredKind};
pub use stored::managers::{Managed, same_content};
pub use stored::model_uses::{model_use, model_uses};
pub use stored::preview::preview;
pub use stored::render;
pub use stored::reread::reread;
pub use stored::rows::Rows;
pub use stored::select::{annotation, labels, selects};
pub use stored::team_settings::{hand_back_after, mlflow_uri};
pub use stored::volumes::checkpoint_on_volume;
pub use stored::warning::Warning;
pub use stored::written_status::written_status;
pub use strict::strict_errors;
pub use system::namespace::default_namespace;
pub use template::{Reference, SecretUse, references, secret_uses};
pub use work::job::{status as job_state, status_column, unused_column};
pub use work::{cron_job, leader_worker_set};

pub use crate::quantity;
pub use crate::resource::{
    ALL_VERBS, Column, FieldLabel, NameRule, Origin, READ_VERBS, Registry, Resource, Subresource, Verb,
};
