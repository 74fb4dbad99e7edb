//! Opens the backend that a member's entry names.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use muster_model::{Backend as BackendKind, Capability, ClusterSpec, PriceClass, Uid};

use super::Backend;
use super::kubernetes::{Access, Inventory, KubernetesBackend, PodExtras};
use super::process::{ProcessBackend, ProcessConfig, ShimCommand, UidRange};
use super::simulated::SimulatedBackend;
use super::slurm::SlurmBackend;
use crate::shim::clock::SystemClock;
use crate::shim::durable::{self, Durability};
use crate::shim::identity::boot_id;
use crate::shim::isolation::IsolationRequest;

/// File that records which cluster the state folder belongs to.
const CLUSTER_FILE: &str = "cluster.json";
/// Retry interval for reaching the cluster.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// Parameters for opening a backend.
pub(crate) struct Opening<'a> {
    /// The member's name.
    pub(crate) member: &'a str,
    /// The state folder.
    pub(crate) state: &'a Path,
    /// The id of the state folder.
    pub(crate) folder_id: u128,
    /// How to run a shim.
    pub(crate) shim: &'a ShimCommand,
    /// How its cluster is reached.
    pub(crate) access: &'a Access,
    /// Member settings for Pods on a cluster.
    pub(crate) extras: &'a PodExtras,
    /// The users for pods that run as processes.
    pub(crate) uid_range: Option<UidRange>,
}

/// An open backend.
pub(crate) enum Opened {
    /// On this machine.
    Here(Arc<dyn Backend>),
    /// On a cluster.
    Cluster(KubernetesBackend),
    /// On the compute nodes of a Slurm site.
    Slurm(Arc<SlurmBackend>),
}

/// The backend of this member on a state folder.
pub(crate) async fn open_backend(spec: &ClusterSpec, opening: &Opening<'_>) -> anyhow::Result<Opened> {
    let kind = spec.backend;
    let state = opening.state;
    // Pods that run as child processes inherit this setting.
    huge_pages(kind != BackendKind::Kubernetes);
    let processes = ProcessConfig {
        state: state.to_owned(),
        shim: opening.shim.clone(),
        log_cap_bytes: ProcessConfig::LOG_CAP_BYTES,
        isolation: IsolationRequest::Auto,
        uid_range: opening.uid_range,
        team_cache_bytes: opening.extras.team_cache.bytes,
        images: opening.extras.images.clone(),
        has_limits: opening.extras.has_limits,
    };
    Ok(match kind {
        BackendKind::Process => Opened::Here(Arc::new(ProcessBackend::open(processes)?)),
        BackendKind::Slurm => {
            let settings = opening.extras.slurm.clone();
            Opened::Slurm(Arc::new(SlurmBackend::open(processes, settings, opening.folder_id).await?))
        }
        BackendKind::Simulated => {
            Opened::Here(Arc::new(SimulatedBackend::open(state, Arc::new(SystemClock))?))
        }
        BackendKind::Kubernetes => {
            let opened =
                KubernetesBackend::open(opening.access, opening.member, state, opening.extras.clone()).await;
            let cluster = opened.context("the connection to the cluster")?;
            if spec.price_class == PriceClass::Spot {
                cluster.declare_spot();
            }
            Opened::Cluster(cluster)
        }
    })
}

/// Enables or disables transparent huge pages. With them, an agent that needs 4 MiB of memory holds 18 MiB.
pub fn huge_pages(may: bool) {
    if let Err(error) = nix::sys::prctl::set_thp_disable(!may) {
        tracing::debug!(%error, may, "cannot configure transparent huge pages");
    }
}

impl Opened {
    pub(crate) fn backend(&self) -> Arc<dyn Backend> {
        match self {
            Opened::Here(backend) => backend.clone(),
            Opened::Cluster(backend) => Arc::new(backend.clone()),
            Opened::Slurm(backend) => backend.clone(),
        }
    }

    /// Returns the Node inventory, if the backend is a cluster.
    pub(crate) fn inventory(&self) -> Option<Inventory> {
        match self {
            Opened::Here(_) | Opened::Slurm(_) => None,
            Opened::Cluster(backend) => Some(backend.inventory()),
        }
    }

    /// Returns why fence deadlines are not enforced, or `None` if they are. For a cluster, waits for the first trial.
    pub(crate) async fn fence_refusal(&self) -> Option<String> {
        match self {
            Opened::Here(_) | Opened::Slurm(_) => (!self.backend().can_fence())
                .then(|| "PID namespaces are not permitted on its machine".to_owned()),
            Opened::Cluster(backend) => backend.fencing().await.borrow().refusal(),
        }
    }

    /// Returns why pods cannot read datasets, or `None` if they can.
    pub(crate) fn data_refusal(&self) -> Option<&'static str> {
        match self {
            Opened::Here(_) | Opened::Slurm(_) => None,
            Opened::Cluster(backend) => backend.data_refusal(),
        }
    }

    /// Returns why pods get no working folder and outputs, or `None` if they do.
    pub(crate) fn files_refusal(&self) -> Option<&'static str> {
        match self {
            Opened::Here(backend) => (!backend.capabilities().has(Capability::Files))
                .then_some("its pods are simulated, and have no files"),
            Opened::Cluster(backend) => backend.files_refusal(),
            Opened::Slurm(_) => None,
        }
    }

    /// Returns the limit for a job's datasets, if the backend copies them into each pod.
    pub(crate) fn pod_copy_mib(&self) -> Option<u64> {
        match self {
            Opened::Here(_) | Opened::Slurm(_) => None,
            Opened::Cluster(backend) => backend.pod_copy_mib(),
        }
    }

    /// Fills in the location and price class from the cluster's Nodes, if possible.
    pub(crate) async fn placed(&self, spec: ClusterSpec) -> ClusterSpec {
        let Opened::Cluster(cluster) = self else { return spec };
        match cluster.place().await {
            Some((location, price_class)) => ClusterSpec { location, price_class, ..spec },
            None => spec,
        }
    }

    /// Returns the machine's boot id, or the UID of a cluster, whose pods survive reboots. For a cluster, waits for the
    /// first list, since its pods are unknown until then.
    pub(crate) async fn boot(&self, state: &Path) -> anyhow::Result<u128> {
        let backend = match self {
            Opened::Here(_) => return Ok(boot_id().context("boot id")?.parse::<Uid>().context("boot id")?.0),
            Opened::Slurm(site) => {
                site.surveyed().await;
                // Allocations outlive the login node.
                return Ok(0);
            }
            Opened::Cluster(backend) => backend,
        };
        let uid = loop {
            match backend.cluster_uid().await {
                Ok(uid) => break uid,
                Err(error) => tracing::warn!(error, "the cluster is not reachable yet"),
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        };
        remember(state, &uid)?;
        backend.listed().await;
        Ok(uid.parse::<Uid>().context("the uid of the cluster's namespace kube-system")?.0)
    }
}

/// Binds the state folder to one cluster, so that the pods of another are never mistaken for ended.
fn remember(state: &Path, uid: &str) -> anyhow::Result<()> {
    match durable::read_json::<String>(state, CLUSTER_FILE)? {
        Some(known) if known != uid => bail!(
            "{} belongs to the cluster whose namespace kube-system has uid {known}, and the context leads to {uid}; \
             name the right context, or another state folder",
            state.display()
        ),
        Some(_) => Ok(()),
        None => durable::write_json(state, CLUSTER_FILE, &uid, Durability::Synced).context(CLUSTER_FILE),
    }
}
