//! How client verbs reach the hub: kubeconfig, credentials, HTTP.

mod http;
mod kubeconfig;
mod login;

pub use http::{Api, Reply, collect};
pub use kubeconfig::{Kubeconfig, Target};
pub use login::cause;
pub use reqwest::Body;
