//! Real Kubernetes clusters for tests: API server, controllers, scheduler, kubelet and containerd. Each cluster has its
//! own Linux namespaces; hub, agents and tests reach them from another network namespace (the test network).
//!
//! ```text
//!  cargo xtask kube --> test network (namespace): tests, muster up, agents
//!                        |cable              |cable
//!                         kube-a              kube-b         (network, mount and PID namespaces)
//!                       etcd, kube-*,       etcd, kube-*, kubelet,
//!                       kubelet, containerd containerd, pods
//!                       device plugin       device plugin
//! ```
//!
//! A cluster is isolated: its only link is a veth pair (cable), its mounts are private, and all its processes die with the
//! first one, which exits with its parent. State folders and cgroups are removed at the end and at the next start.

mod certificates;
mod cgroups;
mod cluster;
mod controller;
pub mod device_plugin;
mod fleet;
mod images;
pub mod job_set;
pub mod kueue;
pub mod leader_worker_set;
mod namespaces;
mod node;
mod part;
mod plan;
mod pod_route;
mod program;
pub mod ray;
pub mod session;
mod spare;
mod state;
pub mod trainer;
pub mod training_operator;

pub use cluster::Cluster;
pub use fleet::KubeFleet;
pub use images::{MUSTER, USER, import_environment};
pub use program::main;
pub use spare::{RACK, TAINT};
pub use state::{Handle, clusters};
