//! Rules that limit where a job's pods can run. They are stored from feature level 12 on.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{DeviceClaim, Location, PodTraits, QueueRequest, Requirement, Selector};

/// Keys of Node labels that the hub interprets itself.
pub mod node_keys {
    /// The Node's name, as `matchFields` and `nodeName` select it.
    pub const NAME: &str = "metadata.name";
    /// The host name that kubelets put on their Node.
    pub const HOSTNAME: &str = "kubernetes.io/hostname";
    /// The Node's region, or its site on premises.
    pub const REGION: &str = "topology.kubernetes.io/region";
    /// The Node's zone.
    pub const ZONE: &str = "topology.kubernetes.io/zone";
    /// The Node's operating system.
    pub const OS: &str = "kubernetes.io/os";
    /// The Node's processor: [`AMD64`] or [`ARM64`].
    pub const ARCH: &str = "kubernetes.io/arch";
    /// The value of [`ARCH`] for x86-64.
    pub const AMD64: &str = "amd64";
    /// The value of [`ARCH`] for 64-bit Arm.
    pub const ARM64: &str = "arm64";
    /// The GPU model, as NVIDIA's GPU feature discovery labels it.
    pub const GPU_PRODUCT: &str = "nvidia.com/gpu.product";
}

/// The requirements that a job's pod templates put on members and Nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Constraints {
    /// The Nodes that each pod set may use, in the order of the sets. Empty if no set is restricted.
    pub affinities: Vec<NodeAffinity>,
    /// The first field that a member without images cannot run, followed by the reason.
    pub needs_kubernetes: Option<Arc<str>>,
    /// The first field for which the process backend needs a mount namespace.
    pub needs_mounts: Option<Arc<str>>,
    /// Whether the job runs under `Fence` on spot members when it names no policy. Fixed when the job is created.
    pub fenced_on_spot: bool,
    /// Whether the pods do not need each other, so that they are placed one by one. See [`crate::Spread`].
    pub independent: bool,
    /// The PersistentVolumeClaims that the pods name. A bound one keeps the job on its member.
    pub volume_claims: Vec<Arc<str>>,
    /// The `resourceClaims` of all pod sets. Change them with [`crate::JobSpec::set_device_claims`].
    pub device_claims: Vec<DeviceClaim>,
    /// The queue settings, if the document has any.
    pub queueing: Option<Arc<QueueRequest>>,
    /// The region in which the job first ran with a checkpoint. Apply sets it, and the planner then prices a restore.
    pub checkpointed_in: Option<Arc<Location>>,
    /// The facts that quotas need, in the order of the pod sets. Empty if all sets have the default.
    pub pod_traits: Vec<PodTraits>,
    /// The versions of its datasets, so that all pods read the same data. Apply sets them, and never changes one.
    pub data_versions: Vec<crate::DataUse>,
    /// Its image, and whether a member that runs it needs no Kubernetes.
    pub image: crate::Added<crate::ImageUse>,
    /// The rules that only jobs with [`crate::Meta::has_demands`] have.
    pub demands: crate::Added<Demands>,
}

/// Rules of a pod template that exclude the members that cannot honour them (decision 0141).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Demands {
    /// Whether a container has `runAsNonRoot`.
    pub non_root: bool,
    /// The Node label of which all pods need the same value.
    pub topology: Option<Arc<str>>,
    /// Whether the job names an image and no architecture. Most images exist only for amd64.
    pub prefers_amd64: bool,
    /// The demands of a batch script.
    pub batch: crate::Added<BatchDemands>,
    /// The demands of a job with claims.
    pub claims: crate::Added<crate::ClaimDemands>,
    /// Whether only the first pod runs the command. An older agent would run it in all pods.
    pub launcher: crate::Added<bool>,
}

/// The effects of a job's [`crate::BatchOptions`] on its placement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct BatchDemands {
    /// Whether the job has such options. The older agent of a Slurm site would send counts of its own instead.
    pub has_options: bool,
    /// Whether each pod takes a whole Node.
    pub whole_nodes: bool,
    /// Whether each pod takes all memory of its Node.
    pub all_memory: bool,
}

/// A pod's `nodeSelector`, `nodeName` and required node affinity, combined.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeAffinity {
    /// A Node must match one of these selectors. Without any, every Node matches.
    pub terms: Vec<Selector>,
}

impl Constraints {
    /// Whether the job has none, like every job that an older version stored.
    pub fn is_empty(&self) -> bool {
        *self == Constraints::default()
    }

    /// The LocalQueue that the job's document names.
    pub fn queue_label(&self) -> Option<&str> {
        self.queueing.as_ref()?.queue.as_deref()
    }

    /// The job's version of a dataset, once it is fixed.
    pub fn data_version(&self, dataset: &str) -> Option<&crate::DataUse> {
        self.data_versions.iter().find(|data| *data.dataset == *dataset)
    }

    /// The requirements of all terms of all pod sets.
    pub fn requirements(&self) -> impl Iterator<Item = &Requirement> {
        self.affinities.iter().flat_map(|affinity| &affinity.terms).flat_map(|term| &term.0)
    }
}

/// Empty constraints are skipped, so that state digests of older versions stay valid.
impl Hash for Constraints {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Constraints {
            affinities,
            needs_kubernetes,
            needs_mounts,
            fenced_on_spot,
            independent,
            volume_claims,
            device_claims,
            queueing,
            checkpointed_in,
            pod_traits,
            data_versions,
            image,
            demands,
        } = self;
        if !self.is_empty() {
            (affinities, needs_kubernetes, needs_mounts, fenced_on_spot, independent).hash(state);
        }
        volume_claims.iter().for_each(|claim| claim.hash(state));
        device_claims.iter().for_each(|claim| claim.hash(state));
        if let Some(queueing) = queueing {
            queueing.hash(state);
        }
        if let Some(region) = checkpointed_in {
            region.hash(state);
        }
        if !pod_traits.is_empty() {
            pod_traits.hash(state);
        }
        data_versions.iter().for_each(|data| data.hash(state));
        image.hash(state);
        demands.hash(state);
    }
}
