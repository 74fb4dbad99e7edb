//! Kueue's kinds. They are stored as `v1beta2`, and also served as `v1beta1`.

mod allotment;
pub(crate) mod cluster_queue;
pub mod dispatch;
pub(crate) mod labels;
pub(crate) mod local_queue;
pub(crate) mod others;
mod shape;
pub(crate) mod status;
pub(crate) mod v1beta1;
pub(crate) mod workload;
