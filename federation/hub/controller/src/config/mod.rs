//! The settings and limits of a replica.

mod backups;
mod controller;
mod known_replicas;
mod limits;
mod price_feeds;
mod start_error;
mod store;

pub use backups::BackupConfig;
pub(crate) use controller::GROUP_FILE;
pub use controller::{
    ControllerConfig, ELECTION_TIMEOUTS_MS, ReplicaConfig, START_PATIENCES_SECONDS, TerraformConfig,
};
pub use known_replicas::KnownReplicas;
pub(crate) use limits::Limits;
pub use muster_api::address::Address;
pub use price_feeds::{Allowed, client_for};
pub use start_error::StartError;
pub use store::StoreConfig;
pub(crate) use store::{STORE_FOLDER, parse_region};
