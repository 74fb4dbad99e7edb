//! Holds containers to their limits on CPU and memory, if the member's entry asks for that.
//!
//! Under root, a container with an image has a cgroup in any case, which limits its processes and devices.

use std::hash::{BuildHasher, RandomState};
use std::path::Path;
use std::sync::LazyLock;

use muster_backend::folder::system;
use muster_backend::{BackendError, PodId};
use muster_container::{Cgroup, Container, Limits};
use muster_model::quantity;
use muster_shim::spec::ShimSpec;
use nix::unistd::geteuid;

use crate::fields::Fields;

/// Ends the names of this agent's cgroups. Two hubs may give the same id to pods on one machine.
static AGENT_MARK: LazyLock<u32> = LazyLock::new(|| RandomState::new().hash_one(0) as u32);

/// Whether a member's limits hold.
#[derive(Clone, Debug, Default)]
pub enum Enforcement {
    #[default]
    Off,
    /// The entry asks for it, but the machine is in the way for this reason.
    Impossible(String),
    /// Containers get cgroups below this one.
    Below(Cgroup),
    /// The entry does not ask for it. Cgroups below this one limit only processes and devices.
    Protecting(Cgroup),
}

impl Enforcement {
    pub fn new(is_wanted: bool) -> Enforcement {
        if !is_wanted {
            return Enforcement::Off;
        }
        Cgroup::delegated()
            .map_or_else(|error| Enforcement::Impossible(error.to_string()), Enforcement::Below)
    }

    /// Looks for the cgroup that a root agent needs to protect the machine from images.
    ///
    /// The containers stay in the agent's unit, whose `IPAddressDeny=` or `MemoryMax=` may be meant for them.
    pub(crate) fn with_images(self, has_images: bool) -> Enforcement {
        if !has_images || !geteuid().is_root() || !matches!(self, Enforcement::Off) {
            return self;
        }
        match Cgroup::own_writable() {
            Ok(parent) => Enforcement::Protecting(parent),
            Err(error) => {
                tracing::warn!(%error, "no cgroup limits containers' processes and devices; see docs/reference/containers.md");
                self
            }
        }
    }

    pub(crate) fn has_cgroups(&self) -> bool {
        matches!(self, Enforcement::Below(_) | Enforcement::Protecting(_))
    }

    pub(crate) fn holds(&self) -> bool {
        matches!(self, Enforcement::Below(_))
    }

    /// Creates the cgroup of a container with limits or an image.
    pub(crate) fn create(
        &self,
        pod: &PodId,
        container: &str,
        limits: Limits,
        image: Option<&Container>,
    ) -> Result<Option<Cgroup>, BackendError> {
        let (Enforcement::Below(parent) | Enforcement::Protecting(parent)) = self else { return Ok(None) };
        if limits == Limits::default() && image.is_none() {
            return Ok(None);
        }
        let cgroup = parent.child(&format!("muster-{pod}-{container}-{:08x}", *AGENT_MARK));
        cgroup.create(limits).map_err(|error| {
            let _never_used = cgroup.remove();
            BackendError::Launch(format!("cannot set the limits of container {container}: {error}"))
        })?;
        if let Some(image) = image {
            protect(pod, &cgroup, image);
        }
        Ok(Some(cgroup))
    }
}

/// Limits a container's processes and devices. The pod starts even if the machine refuses, as in a system
/// container, because pods ran there before these limits existed.
fn protect(pod: &PodId, cgroup: &Cgroup, container: &Container) {
    let processes = container.processes_max.map_or(Ok(()), |count| cgroup.limit_processes(count));
    // Other agents may not filter devices, and their user namespaces always limit processes.
    if !geteuid().is_root() {
        return;
    }
    if let Err(error) = processes
        && container.needs_pids_controller()
    {
        tracing::warn!(%pod, %error, "the pod's processes have no limit; set `limits: true` or uidRange");
    }
    if let Err(error) = cgroup.limit_devices(&container.devices.device_nodes) {
        tracing::warn!(%pod, %error, "the cgroup does not limit devices; see docs/reference/containers.md");
    }
}

/// Reads a container's limits. Zero means none, as on Kubernetes.
pub(crate) fn of(container: &Fields<'_>) -> Result<Limits, BackendError> {
    let limits = container.object("resources")?.map(|resources| resources.object("limits")).transpose()?;
    let Some(limits) = limits.flatten() else { return Ok(Limits::default()) };
    let cpu =
        limits.given("cpu").map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
    let cpu_milli = cpu.and_then(|text| quantity::milli(&text).ok()).filter(|milli| *milli > 0);
    Ok(Limits { memory_bytes: limits.bytes("memory")?.filter(|bytes| *bytes > 0), cpu_milli })
}

/// Removes the cgroups of an ended pod.
pub(crate) fn remove(dir: &Path) -> Result<(), BackendError> {
    let spec = ShimSpec::read(dir)?;
    let mut cgroups = spec.containers.iter().filter_map(|container| container.cgroup.as_ref());
    cgroups.try_for_each(Cgroup::remove).map_err(system("remove the pod's cgroups"))
}
