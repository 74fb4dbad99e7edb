//! A member's capabilities, such as images and exec. The hub checks these instead of the backend's name.

use crate::node_keys::{AMD64, ARCH, ARM64};
use crate::{Backend, Cluster, GpuSource, ImageKey, ImageSupport};

/// One thing that a member can do. Its position is its stored bit, so new ones come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// Its pods run real programs.
    Programs,
    /// Its containers run from their images.
    Images,
    /// It honours every field of a pod template, and objects such as NetworkPolicies.
    AllPodFields,
    /// It enforces limits on CPU and memory.
    Limits,
    /// The pods of one namespace cannot read the files of another.
    Isolation,
    /// Its Nodes are machines of their own, which can be added, and outlive the agent's.
    SeveralNodes,
    /// It has an API server, through which single Nodes can be cordoned and single pods evicted.
    NodeControl,
    /// It knows the vendor of its GPUs, and not only their product.
    GpuVendors,
    /// It runs commands in its pods.
    Exec,
    /// Its pods get working folders, and can leave outputs.
    Files,
    /// Its pods fetch and store large files themselves, so the agent needs no room for them.
    DirectFiles,
    /// It reads the outputs of pods while they run.
    LiveOutputs,
    /// Its agent can ask an autoscaler for Nodes.
    NodeOrders,
    /// Its agent has found an autoscaler.
    Autoscaler,
    /// Its agent can delete what Muster made there.
    CleanUp,
    /// Its attempts wait in a queue of its own, whose scheduler chooses their Nodes.
    OwnQueue,
    /// It runs no command as root outside an image.
    NonRoot,
    /// Its Nodes have x86-64 processors. A cluster labels each Node instead.
    Amd64,
    /// Its Nodes have 64-bit Arm processors.
    Arm64,
    /// It has run the pods of several namespaces as its machine's root. `muster status` warns of that.
    SharedRoot,
    /// Batch scripts can call `module`, from Lmod or Environment Modules.
    Modules,
    /// Its pods reach the hub, and can get `muster`.
    HubAccess,
    /// It runs no command outside an image, although it is no cluster.
    OnlyImages,
}

/// A set of capabilities. It keeps the bits of newer agents.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Capabilities(pub u64);

impl Capabilities {
    /// Returns the set of these capabilities.
    pub const fn of(all: &[Capability]) -> Capabilities {
        let mut bits = 0;
        let mut position = 0;
        while position < all.len() {
            bits |= 1 << all[position] as u64;
            position += 1;
        }
        Capabilities(bits)
    }

    /// Whether the set includes a capability.
    pub fn has(self, capability: Capability) -> bool {
        self.0 & Capabilities::of(&[capability]).0 != 0
    }

    /// Adds or removes one capability.
    #[must_use]
    pub fn with(self, capability: Capability, is_given: bool) -> Capabilities {
        let bit = Capabilities::of(&[capability]).0;
        Capabilities(if is_given { self.0 | bit } else { self.0 & !bit })
    }

    /// Returns the processor of a member's Nodes, unless its agent has not reported one. Simulated Nodes count as amd64.
    pub fn architecture(self) -> Option<&'static str> {
        if self.has(Capability::Arm64) {
            return Some(ARM64);
        }
        (self.has(Capability::Amd64) || !self.has(Capability::Programs)).then_some(AMD64)
    }

    /// Returns the capabilities that this version knows.
    pub fn iter(self) -> impl Iterator<Item = Capability> {
        Capability::ALL.into_iter().filter(move |capability| self.has(*capability))
    }
}

impl Backend {
    /// Returns the usual capabilities of members with this backend.
    pub const fn capabilities(self) -> Capabilities {
        match self {
            Backend::Simulated => Capabilities(0),
            Backend::Process => {
                Capabilities::of(&[Capability::Programs, Capability::Exec, Capability::Files])
            }
            Backend::Kubernetes => Capabilities::of(&[
                Capability::Programs,
                Capability::Images,
                Capability::AllPodFields,
                Capability::Limits,
                Capability::Isolation,
                Capability::SeveralNodes,
                Capability::NodeControl,
                Capability::GpuVendors,
                Capability::Exec,
                Capability::Files,
            ]),
            Backend::Slurm => Capabilities::of(&[
                Capability::Programs,
                Capability::Exec,
                Capability::Files,
                Capability::OwnQueue,
            ]),
        }
    }
}

impl Cluster {
    /// Returns the capabilities that the member has reported. Without a report, as from an older agent, they are those of its
    /// backend.
    pub fn capabilities(&self) -> Capabilities {
        if self.status.capabilities.is_set() {
            return *self.status.capabilities;
        }
        let usual = self.spec.backend.capabilities();
        // A `Cluster` that was written by hand may omit its backend. Stored entries were applied by exactly this rule.
        match self.status.gpu_source {
            GpuSource::Kubernetes => {
                usual.with(Capability::AllPodFields, true).with(Capability::SeveralNodes, true)
            }
            GpuSource::Nvml | GpuSource::Simulated | GpuSource::Slurm => usual,
        }
    }

    /// Returns how the member treats an image, or `None` if its pods are simulated.
    pub fn image_support(&self, image: ImageKey) -> Option<ImageSupport> {
        if self.status.hardware.images.contains(&image) {
            return Some(ImageSupport::Cached);
        }
        if self.has(Capability::Images) {
            return Some(ImageSupport::Runs);
        }
        self.has(Capability::Programs).then_some(ImageSupport::Ignored)
    }

    /// Returns the processor of the Nodes that have no label for it.
    pub fn architecture(&self) -> Option<&str> {
        match self.spec.labels.get(ARCH) {
            Some(declared) => Some(declared),
            None => self.capabilities().architecture(),
        }
    }

    /// Whether any Node has this processor.
    pub fn has_architecture(&self, name: &str) -> bool {
        let labels = &self.status.node_labels;
        if labels.are_told() {
            return labels.of_key(ARCH).any(|label| *label.value == *name);
        }
        self.architecture() == Some(name)
    }

    /// Whether [`Cluster::capabilities`] includes this one.
    pub fn has(&self, capability: Capability) -> bool {
        self.capabilities().has(capability)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Added, ClusterSpec, ClusterStatus, Location};

    #[test]
    fn a_report_replaces_the_capabilities_of_the_backend() {
        let location = Location { provider: "onprem".into(), region: "berlin".into(), zone: None };
        let mut member = Cluster { spec: ClusterSpec::new(location), status: ClusterStatus::default() };
        assert!(member.has(Capability::Exec) && !member.has(Capability::Images));

        member.status.capabilities = Added(Capabilities::of(&[Capability::Images]));
        assert_eq!(Vec::from_iter(member.capabilities().iter()), [Capability::Images]);
    }
}
