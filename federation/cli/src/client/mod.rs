//! How client verbs reach the hub: kubeconfig, credentials, the choice of a replica, HTTP.

mod address_list;
mod any_replica;
mod exchange;
mod expiry;
mod http;
mod kubeconfig;
mod login;
mod repeat;
mod replicas;
mod ways;

pub use address_list::{AddressList, is_local_address, with_replicas};
pub use exchange::is_unavailable;
pub use http::{Api, Reply, collect};
pub use kubeconfig::{Kubeconfig, Target};
pub use login::cause;
pub use repeat::{Effect, new_idempotency_key};
pub use reqwest::Body;
