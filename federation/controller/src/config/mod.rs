//! The settings and limits of a replica.

pub mod address;
mod controller;
mod price_feeds;

pub use address::Address;
pub(crate) use controller::GROUP_FILE;
pub use controller::{ControllerConfig, ReplicaConfig, TerraformConfig};
pub use price_feeds::Allowed;
