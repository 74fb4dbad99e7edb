//! Opens the backend that a member's entry names.

use std::sync::Arc;

use anyhow::Context;
use muster_backend::Backend;
use muster_backend_kubernetes::KubernetesBackend;
use muster_backend_process::{ProcessBackend, ProcessConfig};
use muster_backend_simulated::SimulatedBackend;
use muster_backend_slurm::SlurmBackend;
use muster_model::{Backend as BackendKind, ClusterSpec, PriceClass};
use muster_shim::clock::SystemClock;
use muster_shim::isolation::IsolationRequest;

use crate::config::{AgentConfig, BackendSettings};
use crate::gpu_use::Source;
use crate::state_folder::StateFolder;

/// Returns the member's backend, and its source of GPU samples unless the agent measures its own machine.
pub(crate) async fn open_backend(
    spec: &ClusterSpec,
    folder: &StateFolder,
    config: &AgentConfig,
) -> anyhow::Result<(Arc<dyn Backend>, Option<Source>)> {
    let BackendSettings { site, process, kubernetes, slurm } = config.settings.clone();
    let state = folder.path();
    // Pods that run as child processes inherit this setting.
    huge_pages(spec.backend != BackendKind::Kubernetes);
    let processes = ProcessConfig {
        state: state.to_owned(),
        shim: config.shim.clone(),
        log_cap_bytes: ProcessConfig::LOG_CAP_BYTES,
        isolation: IsolationRequest::Auto,
        uid_range: config.uid_range,
        team_cache_bytes: site.team_cache.bytes,
        images: process.images,
        has_limits: process.has_limits,
    };
    Ok(match spec.backend {
        BackendKind::Process => {
            let backend = ProcessBackend::open(processes)?;
            backend.end_unlaunched()?;
            (Arc::new(backend), None)
        }
        BackendKind::Slurm => {
            let backend = Arc::new(SlurmBackend::open(processes, slurm, folder.id()).await?);
            (backend.clone(), Some(Source::Allocations(backend)))
        }
        BackendKind::Simulated => {
            let backend = SimulatedBackend::open(state, Arc::new(SystemClock))?;
            (Arc::new(backend), Some(Source::Script))
        }
        BackendKind::Kubernetes => {
            let opening =
                KubernetesBackend::open(&config.access, &config.name, state, kubernetes, site.team_cache);
            let cluster = opening.await.context("the connection to the cluster")?;
            if spec.price_class == PriceClass::Spot {
                cluster.declare_spot();
            }
            (Arc::new(cluster.clone()), Some(Source::of_cluster(cluster, config)))
        }
    })
}

/// Enables or disables transparent huge pages. With them, an agent that needs 4 MiB of memory holds 18 MiB.
pub fn huge_pages(may: bool) {
    if let Err(error) = nix::sys::prctl::set_thp_disable(!may) {
        tracing::debug!(%error, may, "cannot configure transparent huge pages");
    }
}
