//! Discovers the member's location and capacity.

mod modules;

use std::sync::Arc;

use muster_backend::Backend;
use muster_gpus::MachineGpus;
use muster_model::node_keys::{AMD64, ARCH, ARM64};
use muster_model::{
    Added, Backend as BackendKind, Capabilities, Capability, CapacityChange, ClusterSpec, Incarnation,
    MemberName,
};

use crate::config::AgentConfig;
use crate::data::{DataFolder, disk_name};
use crate::events::{Events, News};
use crate::hub_access::AgentRoute;
use crate::hub_addresses::HubAddresses;
use crate::inventory::capacity;
use crate::state_folder::StateFolder;

/// Fills in a joining member's location from its Nodes, unless one is configured.
pub(super) async fn placed(
    spec: ClusterSpec,
    backend: &dyn Backend,
    folder: &StateFolder,
    config: &AgentConfig,
) -> anyhow::Result<ClusterSpec> {
    let is_new = folder.identity()?.is_none();
    let asks_nodes = config.entry.as_ref().is_some_and(|entry| entry.asks_nodes);
    if is_new
        && asks_nodes
        && let Some((location, price_class)) = backend.place().await
    {
        return Ok(ClusterSpec { location, price_class, ..spec });
    }
    Ok(spec)
}

/// Returns the member's capacity and GPUs. For a cluster, waits for the first contact.
pub(super) async fn found(
    backend: &dyn Backend,
    folder: &StateFolder,
    data: &DataFolder,
    member: &MemberName,
    hub: &HubAddresses,
    config: &AgentConfig,
) -> anyhow::Result<(CapacityChange, MachineGpus)> {
    let boot = backend.boot(folder.path()).await?;
    let entry = config.entry.as_ref();
    let has_other_nodes = entry.is_some_and(|entry| {
        matches!(entry.spec.backend, BackendKind::Kubernetes | BackendKind::Slurm) || !entry.nodes.is_empty()
    });
    let gpus = if has_other_nodes {
        MachineGpus::default()
    } else {
        tokio::task::block_in_place(|| MachineGpus::open(folder.path(), boot, config.nvml.clone()))?
    };
    let incarnation = Incarnation { folder: folder.id(), boot };
    let of_machine = capacity(member, incarnation, entry, &gpus, backend.can_fence());
    let mut known = backend.describe(of_machine).await?;
    known.file_support.disk = disk(data, config).into();
    known.file_support.volumes = config.settings.site.volumes.iter().map(|it| it.offer.clone()).collect();
    if let Some(limit) = &mut known.file_support.pod_copy_mib {
        *limit = (cache_bytes(data, config) >> 20).min(*limit);
    }
    // A simulated member reports nothing, so that the backend in its Cluster counts.
    let own = with_processor(backend.capabilities(), config);
    let own = own.with(Capability::Modules, modules::has_modules(own, &config.settings).await);
    let route = AgentRoute::to(&hub.all());
    let own = own.with(Capability::HubAccess, route.serves_pods(own, &config.settings.site));
    known.capabilities = Added(own.with(Capability::CleanUp, own != Capabilities::default()));
    Ok((known, gpus))
}

/// Tells the agent of each change of the backend's Nodes. Runs until it is dropped.
pub(super) async fn watch_capacity(backend: Arc<dyn Backend>, known: CapacityChange, events: Events) {
    let report = move |capacity| events.tell(News::Capacity(capacity));
    backend.follow(known, Box::new(report)).await;
}

/// Outside a cluster, this executable starts every pod, so all Nodes have its processor. The entry may name another.
fn with_processor(own: Capabilities, config: &AgentConfig) -> Capabilities {
    if !own.has(Capability::Programs) || own.has(Capability::AllPodFields) {
        return own;
    }
    let declared = config.entry.as_ref().and_then(|entry| entry.spec.labels.get(ARCH));
    match declared.map_or(std::env::consts::ARCH, |name| name) {
        AMD64 | "x86_64" => own.with(Capability::Amd64, true),
        ARM64 | "aarch64" => own.with(Capability::Arm64, true),
        _ => own,
    }
}

fn disk(data: &DataFolder, config: &AgentConfig) -> String {
    let declared = config.entry.as_ref().and_then(|entry| entry.shared_disk.clone());
    declared.map_or_else(|| disk_name(data.path()), Ok).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot identify the disk; datasets go through the store unless sharedDisk is set");
        String::new()
    })
}

/// Returns the room that one job's datasets can count on in the cache. Pods fetch larger ones themselves.
fn cache_bytes(data: &DataFolder, config: &AgentConfig) -> u64 {
    let disk = nix::sys::statvfs::statvfs(data.path());
    let half_of_disk = disk.map_or(u64::MAX, |disk| disk.blocks().saturating_mul(disk.fragment_size()) / 2);
    config.entry.as_ref().and_then(|entry| entry.cache_bytes).unwrap_or(half_of_disk)
}
