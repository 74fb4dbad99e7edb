//! The agent's configuration and startup errors.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use muster_backend::SiteSettings;
use muster_backend_kubernetes::{Access, KubernetesSettings};
use muster_backend_process::{ProcessSettings, ShimCommand, UidRange};
use muster_backend_slurm::SlurmSettings;
use muster_chaos_inject::GuardCommand;
use tokio_util::sync::CancellationToken;

use crate::inventory::MemberEntry;
use crate::spot::MetadataConfig;

pub struct AgentConfig {
    /// The member's name.
    pub name: String,
    /// The state folder.
    pub state: PathBuf,
    /// The member's entry. Without one, this machine is detected and forms its own site.
    pub entry: Option<MemberEntry>,
    /// Where to join; needed only until the folder has an identity.
    pub join: Option<JoinInfo>,
    /// Agent ports of the hub, `HOST:PORT`; empty: those that the hub named when the member joined.
    pub hub_addresses: Vec<String>,
    /// How to run a shim.
    pub shim: ShimCommand,
    /// The agent's Pod name, if several agents share the state folder and elect an active one.
    pub replica: Option<String>,
    /// How its cluster is reached, if it has one.
    pub access: Access,
    pub settings: BackendSettings,
    /// The users for pods that run as processes; none: the agent's own.
    pub uid_range: Option<UidRange>,
    pub on_shutdown: OnShutdown,
    /// If this is cancelled before the shutdown, pods keep running whatever `on_shutdown` says.
    pub restart: CancellationToken,
    /// The NVIDIA Management Library; none: the one that the driver installed.
    pub nvml: Option<PathBuf>,
    /// The command for the guard that freezes this agent during fault injection.
    pub guard: GuardCommand,
    /// Where to read this machine's spot notices, if it may get any.
    pub spot_notices: Option<MetadataConfig>,
    /// A file that gets the time of each heartbeat that the hub acknowledges.
    pub contact_file: Option<PathBuf>,
    /// The time between two samples of GPU use: above zero, and at most ten minutes.
    pub gpu_sample_interval: Duration,
    /// Where to serve metrics for Prometheus, if anywhere.
    pub metrics_address: Option<SocketAddr>,
}

/// The settings that apply to a member's pods beside their templates.
#[derive(Clone, Debug, Default)]
pub struct BackendSettings {
    pub site: SiteSettings,
    pub process: ProcessSettings,
    pub kubernetes: KubernetesSettings,
    pub slurm: SlurmSettings,
}

/// The address and credentials for joining a hub.
#[derive(Clone)]
pub struct JoinInfo {
    /// `https://HOST:PORT` of an agent port; several, separated by commas, are tried in turn.
    pub url: String,
    /// The one-time token.
    pub token: String,
    /// `sha256:HEX` of the hub's authority.
    pub ca_pin: String,
    /// How long to retry while no hub answers or can decide.
    pub patience: Duration,
}

/// How pods are treated when the agent shuts down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnShutdown {
    StopPods,
    /// Pods keep running, for the next agent to adopt.
    LeavePods,
}

/// The agent has lost its Lease. A standby may open the state folder in a few seconds, so all threads must end at once.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the Lease muster-agent was not renewed in time")]
pub struct LeaseLost;

/// The state folder is in use, full or damaged. Attached as context to the error of [`run`](crate::run).
#[derive(Clone, Debug, thiserror::Error)]
#[error("state folder {}", .0.display())]
pub struct UnusableFolder(pub(crate) PathBuf);

/// The agent's flags are incomplete or invalid. A cause in the error of [`run`](crate::run).
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct BadFlag(pub(crate) String);
