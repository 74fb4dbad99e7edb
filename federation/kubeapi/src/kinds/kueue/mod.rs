//! Kueue's kinds. They are stored as `v1beta2`, and also served as `v1beta1`.

mod allotment;
pub(super) mod cluster_queue;
pub(super) mod labels;
pub(super) mod local_queue;
pub(super) mod others;
mod shape;
pub(super) mod status;
pub(super) mod v1beta1;
pub(super) mod workload;
