//! Discovers the member's location and capacity before the agent starts.

use muster_model::node_keys::{AMD64, ARCH, ARM64};
use muster_model::{
    Added, Capabilities, Capability, CapacityChange, ClusterSpec, FileSupport, Incarnation, MemberName,
};

use crate::backend::Opened;
use crate::config::AgentConfig;
use crate::data::{DataFolder, disk_name};
use crate::gpus::MachineGpus;
use crate::inventory::capacity;
use crate::state_folder::StateFolder;

/// Fills in a joining member's location from its Nodes, unless one is configured.
pub(super) async fn placed(
    spec: ClusterSpec,
    opened: &Opened,
    folder: &StateFolder,
    config: &AgentConfig,
) -> anyhow::Result<ClusterSpec> {
    let is_new = folder.identity()?.is_none();
    let asks_nodes = config.entry.as_ref().is_some_and(|entry| entry.asks_nodes);
    Ok(if is_new && asks_nodes { opened.placed(spec).await } else { spec })
}

/// Returns the member's capacity and GPUs. For a cluster, waits for the first contact.
pub(super) async fn found(
    opened: &Opened,
    folder: &StateFolder,
    data: &DataFolder,
    member: &MemberName,
    config: &AgentConfig,
) -> anyhow::Result<(CapacityChange, MachineGpus)> {
    let boot = opened.boot(folder.path()).await?;
    let nodes = opened.inventory().map(|inventory| inventory.nodes()).transpose()?;
    let entry = config.entry.as_ref();
    let gpus = if !matches!(opened, Opened::Here(_)) || entry.is_some_and(|entry| !entry.nodes.is_empty()) {
        MachineGpus::default()
    } else {
        tokio::task::block_in_place(|| MachineGpus::open(folder.path(), boot, config.nvml.clone()))?
    };
    let incarnation = Incarnation { folder: folder.id(), boot };
    let mut known = capacity(member, incarnation, entry, nodes, &gpus, opened.fence_refusal().await);
    if let Opened::Slurm(site) = opened {
        known = site.reports().borrow().complete(known);
    }
    let data_refusal = opened.data_refusal().unwrap_or_default().into();
    let file_support = file_support(opened, data, config);
    // A simulated member reports nothing, so that the backend in its Cluster counts.
    let own = with_processor(opened.backend().capabilities(), config);
    let capabilities = Added(own.with(Capability::CleanUp, own != Capabilities::default()));
    Ok((CapacityChange { data_refusal, file_support, capabilities, ..known }, gpus))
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

fn file_support(opened: &Opened, data: &DataFolder, config: &AgentConfig) -> FileSupport {
    let declared = config.entry.as_ref().and_then(|entry| entry.shared_disk.clone());
    let disk = declared.map_or_else(|| disk_name(data.path()), Ok).unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot identify the disk; datasets go through the store unless sharedDisk is set");
        String::new()
    });
    let refusal = opened.files_refusal().unwrap_or_default();
    let pod_copy_mib = opened.pod_copy_mib().map(|limit| limit.min(cache_bytes(data, config) >> 20));
    FileSupport { disk: disk.into(), pod_copy_mib, refusal: refusal.into() }
}

/// Returns the room that one job's datasets can count on in the cache. Pods fetch larger ones themselves.
fn cache_bytes(data: &DataFolder, config: &AgentConfig) -> u64 {
    let disk = nix::sys::statvfs::statvfs(data.path());
    let half_of_disk = disk.map_or(u64::MAX, |disk| disk.blocks().saturating_mul(disk.fragment_size()) / 2);
    config.entry.as_ref().and_then(|entry| entry.cache_bytes).unwrap_or(half_of_disk)
}
