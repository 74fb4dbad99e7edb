//! The objects that the agent writes for a job: its Pods' manifests, and all that they refer to.

pub mod datasets;
pub mod documents;
pub mod files_volume;
pub mod gang;
pub mod gang_network;
pub mod manifest;
pub mod namespaces;
pub mod priority;
pub mod pull_secret;
pub mod service_policy;
pub mod site_files;
pub mod template_fields;
pub(crate) mod volumes;
