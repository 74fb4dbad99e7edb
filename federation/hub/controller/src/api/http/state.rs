//! The state that all requests of a replica share.

use std::sync::Arc;

use muster_consensus::ReplicaId;
use muster_kubeapi::kinds;
use muster_kubeapi::list::TokenKey;
use muster_kubeapi::openapi::OpenApi;
use muster_kubeapi::resource::Registry;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, watch};

use super::denials::Denials;
use super::gate::Gate;
use super::leadership::Leadership;
use super::snapshots::Snapshots;
use crate::api::items::forecasts::Forecasts;
use crate::api::items::node_polls::NodePolls;
use crate::api::items::scans::Scans;
use crate::api::items::traffic::TrafficBoard;
use crate::api::objects::generated_names::GeneratedNames;
use crate::api::objects::policy_cache::PolicyCache;
use crate::config::{ControllerConfig, Limits};
use crate::hub::{Hub, Rights};
use crate::identity::certificates::Certificates;
use crate::identity::oidc::ProviderKeys;
use crate::leading::LeaderInbox;
use crate::members::{Execs, Mirrors, Sessions, Streams};
use crate::secrets::Vault;
use crate::store::Uploads;
use crate::supplies::Supplies;
use crate::terraform::StateStore;
use crate::upkeep::rotation::Rotation;

/// The components from which the API is built.
pub struct ApiState {
    pub hub: Hub,
    /// Pod mirrors served to users.
    pub mirrors: Arc<Mirrors>,
    /// Sessions of members.
    pub sessions: Sessions,
    /// Open log streams.
    pub streams: Streams,
    /// Running exec and attach commands.
    pub execs: Execs,
    /// The leader's task on this replica.
    pub leader: LeaderInbox,
    /// The store of Terraform states.
    pub states: StateStore,
    /// Keys that Secrets are sealed with.
    pub vault: Vault,
    /// The replica's certificates, which supply the CA pin for join commands.
    pub certificates: Certificates,
    /// Certificate authority rotation.
    pub rotation: Rotation,
    pub config: Arc<ControllerConfig>,
    /// The file store and its open uploads.
    pub uploads: Arc<Uploads>,
    /// Requests that were denied.
    pub denials: Arc<Denials>,
}

/// The state shared by all requests.
pub struct Api {
    pub hub: Hub,
    /// Pod mirrors served to users.
    pub mirrors: Arc<Mirrors>,
    /// Sessions of members.
    pub sessions: Sessions,
    /// Open log streams.
    pub streams: Streams,
    /// Running exec and attach commands.
    pub execs: Execs,
    /// The leader's task on this replica.
    pub leader: LeaderInbox,
    /// The store of Terraform states.
    pub states: StateStore,
    /// The folder of custom Terraform modules.
    pub modules: Option<std::path::PathBuf>,
    /// The federation's id.
    pub cluster_id: u128,
    /// Keys that Secrets are sealed with.
    pub vault: Vault,
    /// The replica's certificates, which supply the CA pin for join commands.
    pub certificates: Certificates,
    /// Certificate authority rotation.
    pub rotation: Rotation,
    /// The URL that a joining agent contacts first.
    pub join_url: String,
    /// The served resources.
    pub registry: Registry,
    /// OpenAPI documents of the served resources, rendered on first use so that a replica starts sooner.
    pub openapi: OnceCell<OpenApi>,
    /// Polls of the members' Nodes.
    pub node_polls: NodePolls,
    /// Recent results that the viewers of the console share.
    pub scans: Scans,
    pub generated_names: GeneratedNames,
    /// The gateways' last reports.
    pub traffic: Mutex<TrafficBoard>,
    /// The source of start estimates.
    pub forecasts: Arc<Forecasts>,
    /// Frozen states for pages.
    pub snapshots: Snapshots,
    /// Key for `continue` tokens, the same on all replicas.
    pub token_key: TokenKey,
    /// Whether this replica runs and leads.
    pub leadership: watch::Receiver<Leadership>,
    pub limits: Limits,
    /// This replica's configuration.
    pub config: Arc<ControllerConfig>,
    /// The file store and its open uploads.
    pub uploads: Arc<Uploads>,
    /// Requests that were denied.
    pub denials: Arc<Denials>,
    /// Enforces the concurrency limits.
    pub gate: Gate,
    /// The index of roles and bindings.
    pub rights: Rights,
    /// The compiled admission policies.
    pub policies: PolicyCache,
    /// The keys of the OIDC provider.
    pub provider_keys: ProviderKeys,
    pub supplies: Supplies,
}

impl ApiState {
    /// Returns the sources of all that expires or fills.
    pub fn supplies(&self) -> Supplies {
        Supplies {
            hub: self.hub.clone(),
            config: Arc::clone(&self.config),
            certificates: self.certificates.clone(),
            sessions: self.sessions.clone(),
        }
    }
}

impl Api {
    pub fn new(state: ApiState, limits: Limits) -> Api {
        let supplies = state.supplies();
        let ApiState {
            hub,
            mirrors,
            sessions,
            streams,
            execs,
            leader,
            states,
            vault,
            certificates,
            rotation,
            config,
            uploads,
            denials,
        } = state;
        let registry = kinds::registry();
        Api {
            leadership: Leadership::follow(&hub),
            rights: Rights::new(hub.clone()),
            policies: PolicyCache::default(),
            provider_keys: ProviderKeys::default(),
            hub,
            mirrors,
            sessions,
            streams,
            execs,
            leader,
            states,
            modules: config.terraform.modules(),
            cluster_id: config.cluster(),
            vault,
            certificates,
            rotation,
            join_url: config.own().map(|own| format!("https://{}", own.agents)).unwrap_or_default(),
            openapi: OnceCell::new(),
            registry,
            node_polls: NodePolls::default(),
            scans: Scans::default(),
            generated_names: GeneratedNames::default(),
            traffic: Mutex::default(),
            forecasts: Arc::default(),
            snapshots: Snapshots::default(),
            token_key: TokenKey(config.cluster().to_be_bytes()),
            gate: Gate::new(&limits),
            limits,
            config,
            uploads,
            denials,
            supplies,
        }
    }

    /// The name of a replica.
    pub fn name_of(&self, id: ReplicaId) -> String {
        self.hub.peers().names().remove(&id).unwrap_or_else(|| id.to_string())
    }
}
