//! Names of devices that Nodes advertise and pods ask for.

use crate::GpuModel;

/// Resources that are whole GPUs.
pub const GPU_RESOURCES: [&str; 3] = ["nvidia.com/gpu", "amd.com/gpu", "habana.ai/gaudi"];

/// Resource names of other devices: GPU shares and non-GPU accelerators.
const OTHERS: [&str; 5] = [
    "aws.amazon.com/neuron",
    "aws.amazon.com/neuroncore",
    "aws.amazon.com/neurondevice",
    "google.com/tpu",
    "nvidia.com/gpu.shared",
];
/// Prefix of the resource name by which Pods request a DeviceClass.
pub const DEVICE_CLASS: &str = "deviceclass.resource.kubernetes.io/";
/// Prefix of MIG slice resources, such as `nvidia.com/mig-1g.10gb`.
const SLICE: &str = "nvidia.com/mig-";
/// Product suffix that GPU feature discovery gives to shared GPUs.
const SHARED: &str = "-SHARED";
/// Product infix of GPUs that are all split into MIG slices of one profile.
const SLICED: &str = "-MIG-";

/// Whether a resource is a device that is counted by its own name: a slice or a share of a GPU, or another accelerator.
pub fn is_other_device(resource: &str) -> bool {
    resource.starts_with(SLICE) || resource.starts_with(DEVICE_CLASS) || OTHERS.contains(&resource)
}

/// Whether a resource is one that Nodes are chosen for: a whole GPU, or another device.
pub fn is_device(resource: &str) -> bool {
    GPU_RESOURCES.contains(&resource) || is_other_device(resource)
}

/// Whether a resource is an adapter of a fast network between Nodes. RDMA's device plugins let each site choose the name.
pub fn is_network_device(resource: &str) -> bool {
    let Some((domain, name)) = resource.split_once('/') else { return false };
    let is_vendors = ["rdma", "mellanox.com", "networking.gke.io.networks"].contains(&domain);
    let is_named = ["rdma", "roce_", "mlnx", "infiniband"].iter().any(|word| name.contains(word));
    // GKE counts the addresses of each further network as a resource too.
    let counts_addresses = name.strip_suffix(".IP").is_some();
    (is_vendors || is_named || resource == "vpc.amazonaws.com/efa") && !counts_addresses
}

/// Whether a resource has a vendor's domain, and is given in whole pieces (Kubernetes, "Extended resources").
pub fn is_extended(resource: &str) -> bool {
    let domain = resource.split_once('/').map(|(domain, _)| domain);
    domain.is_some_and(|domain| domain != "kubernetes.io" && !domain.ends_with(".kubernetes.io"))
}

/// Whether a name has a MIG profile as Slurm's GPU types have it, such as the end of `A100_3G.20GB`.
fn has_slice_profile(name: &str) -> bool {
    let sizes = name.split_once("G.").or_else(|| name.split_once("g."));
    sizes.is_some_and(|(compute, memory)| {
        compute.ends_with(|c: char| c.is_ascii_digit()) && memory.starts_with(|c: char| c.is_ascii_digit())
    })
}

impl GpuModel {
    /// Returns the model name of this product's shared GPUs.
    pub fn shared(product: &str) -> GpuModel {
        let suffix = if product.ends_with(SHARED) { "" } else { SHARED };
        GpuModel::new(format!("{product}{suffix}"))
    }

    /// Whether the model stands for all GPUs of a non-NVIDIA vendor. Clusters report those by resource name, not
    /// product.
    pub fn is_of_vendor(&self) -> bool {
        GPU_RESOURCES[1..].contains(&self.as_str())
    }

    /// Whether only jobs that name this model get it. GPU fractions, other devices and other vendors' GPUs never
    /// satisfy a plain GPU request.
    pub fn must_be_named(&self) -> bool {
        let name = self.as_str();
        let is_part = name.ends_with(SHARED) || name.contains(SLICED) || has_slice_profile(name);
        self.is_of_vendor() || is_other_device(name) || is_part
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_gpus_must_be_named() {
        for (model, want) in [
            ("NVIDIA-H100-80GB-HBM3", false),
            ("amd.com/gpu", true),
            ("NVIDIA-A100-SXM4-40GB-MIG-1g.5gb", true),
            ("A100_3G.20GB", true),
            ("1G.10GB", true),
            ("A100_80G", false),
            ("Tesla-T4-SHARED", true),
            ("nvidia.com/mig-1g.10gb", true),
            ("google.com/tpu", true),
        ] {
            assert_eq!(GpuModel::new(model).must_be_named(), want, "{model}");
        }
        assert_eq!(GpuModel::shared("Tesla-T4"), GpuModel::new("Tesla-T4-SHARED"));
        assert_eq!(GpuModel::shared("Tesla-T4-SHARED"), GpuModel::new("Tesla-T4-SHARED"));
    }
}
