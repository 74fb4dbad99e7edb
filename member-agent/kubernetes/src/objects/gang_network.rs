//! Gives the pods of a gang the fast network that the member's entry describes (decision 0171).
//!
//! The hub counts GPUs, and no network devices. So a pod gets no larger a share of a Node's devices than of its GPUs, and
//! all pods that the hub puts on one Node fit there together.

use std::collections::BTreeMap;

use muster_backend::{BackendError, PodSpec};
use muster_model::{is_network_device, labelled_resource, mutant};
use muster_pod::{TemplateMut, push};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::template_fields::malformed;
use crate::nodes::node::NodeView;

/// The capability that lifts the limit on locked memory. RDMA locks each buffer that it sends from.
const IPC_LOCK: &str = "IPC_LOCK";
const GLOO_INTERFACE: &str = "GLOO_SOCKET_IFNAME";

/// The field `gangNetwork` of a member's entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct GangNetwork {
    /// The devices of a pod that takes a whole Node, such as `vpc.amazonaws.com/efa: 32`.
    pub resources: BTreeMap<String, u64>,
    /// Annotations for each pod, such as Multus's `k8s.v1.cni.cncf.io/networks`.
    pub annotations: BTreeMap<String, String>,
    /// Variables for each pod. Write numbers in quotes.
    pub env: BTreeMap<String, String>,
    /// `true` adds the capability `IPC_LOCK`, which lets a container that runs as root lock any amount of memory.
    pub locked_memory: bool,
    /// `true` puts a pod into its Node's network, if it takes all GPUs of that Node.
    pub host_network: bool,
}

impl GangNetwork {
    /// Returns the line of an entry that uses the network devices among these resources of Nodes, if there are any.
    pub fn proposal<'a>(offered: impl Iterator<Item = (&'a str, u64)>) -> Option<String> {
        let mut most = BTreeMap::<&str, u64>::new();
        for (name, count) in offered.filter(|(name, count)| is_network_device(name) && *count > 0) {
            // The plugin for shared RDMA devices offers each adapter many times, and one piece opens it.
            let wanted = if name.starts_with("rdma/") { 1 } else { count };
            let known = most.entry(name).or_default();
            *known = wanted.max(*known);
        }
        let resources: Vec<String> = most.iter().map(|(name, count)| format!("{name}: {count}")).collect();
        let line = format!("gangNetwork: {{resources: {{{}}}, lockedMemory: true}}", resources.join(", "));
        (!resources.is_empty()).then_some(line)
    }

    /// Adds the network to the template of a gang's pod with GPUs. Returns a warning for each setting that the pod misses.
    ///
    /// Values that the template already has are kept.
    pub(crate) fn give(&self, pod: &mut PodSpec, node: &NodeView) -> Result<Vec<String>, BackendError> {
        let share = Share {
            gpus: pod.identity.gpus.len() as u64,
            of: node.allocatable.gpu_milli / 1000 + node.failed,
        };
        if pod.gang.as_ref().is_none_or(|gang| gang.size < 2) || share.gpus == 0 {
            return Ok(Vec::new());
        }
        let mut warnings = Vec::new();
        let granted = self.granted(node, share, &mut warnings);
        // Annotations such as Multus's would keep a pod without the devices from starting.
        if granted.is_empty() && !self.resources.is_empty() {
            return Ok(warnings);
        }
        if let Some(mut variables) = pod.program_variables() {
            self.env.iter().for_each(|(name, value)| variables.set_default(name, value));
        }
        for (name, value) in &self.annotations {
            set_default(&mut pod.template["metadata"]["annotations"][name], json!(value));
        }
        if self.host_network {
            let refusal = give_host_network(&mut pod.template["spec"], share);
            warnings.extend(refusal.or_else(|| lacks_interface(pod)));
        }
        let program = TemplateMut(&mut pod.template).program();
        self.give_devices(program.ok_or_else(|| malformed("containers", "must not be empty"))?, granted);
        Ok(warnings)
    }

    /// Returns the devices that a pod with this share of the Node's GPUs gets.
    fn granted(&self, node: &NodeView, share: Share, warnings: &mut Vec<String>) -> Vec<(&str, u64)> {
        let mut granted = Vec::new();
        for (name, wanted) in &self.resources {
            let Some((_, offered)) = devices(node).find(|(own, _)| own == name) else {
                warnings.push(format!("the pod's Node offers no {name}, so the gang may talk over TCP"));
                continue;
            };
            match share.part_of(offered).min(*wanted) {
                0 => warnings.push(format!(
                    "the pod gets no {name}, so the gang may talk over TCP: its Node has {offered} for {} GPUs; give each pod more GPUs",
                    share.of
                )),
                count => granted.push((name.as_str(), count)),
            }
        }
        granted
    }

    fn give_devices(&self, program: &mut Value, granted: Vec<(&str, u64)>) {
        for (name, count) in granted {
            set_default(&mut program["resources"]["limits"][name], json!(count.to_string()));
        }
        if !self.locked_memory {
            return;
        }
        let capabilities = &mut program["securityContext"]["capabilities"];
        set_default(capabilities, json!({}));
        if !capabilities["add"].as_array().is_some_and(|added| added.contains(&json!(IPC_LOCK))) {
            push(capabilities, "add", json!(IPC_LOCK));
        }
    }
}

/// A pod's GPUs, and those of its Node.
#[derive(Clone, Copy)]
struct Share {
    gpus: u64,
    of: u64,
}

impl Share {
    fn is_whole(self) -> bool {
        self.gpus >= self.of || mutant!(parts_of_nodes_get_the_whole_network)
    }

    fn part_of(self, devices: u64) -> u64 {
        if self.is_whole() { devices } else { devices.saturating_mul(self.gpus) / self.of }
    }
}

/// Pods in the host's network share its ports, and reach each other's servers on loopback. So only one per Node gets it.
fn give_host_network(spec: &mut Value, share: Share) -> Option<String> {
    if !share.is_whole() {
        let Share { gpus, of } = share;
        return Some(format!(
            "the pod stays out of the host's network, because it takes only {gpus} of its Node's {of} GPUs"
        ));
    }
    spec["hostNetwork"] = json!(true);
    // The pod would otherwise use the Node's name servers, which do not know its peers.
    if spec["dnsPolicy"].is_null() || spec["dnsPolicy"] == "ClusterFirst" {
        spec["dnsPolicy"] = json!("ClusterFirstWithHostNet");
    }
    None
}

/// Gloo announces the address of the host's name, and Debian and Ubuntu give that name a loopback address.
fn lacks_interface(pod: &PodSpec) -> Option<String> {
    let is_named = pod.view().program().sets(GLOO_INTERFACE);
    (!is_named).then(|| {
        format!("PyTorch may not find its peers in the host's network; name their interface in gangNetwork.env.{GLOO_INTERFACE}")
    })
}

/// Returns a Node's extended resources besides its GPUs, with their counts.
pub(crate) fn devices(node: &NodeView) -> impl Iterator<Item = (&str, u64)> {
    node.labels.iter().filter_map(|(key, count)| Some((labelled_resource(key)?, count.parse().ok()?)))
}

fn set_default(field: &mut Value, value: Value) {
    if field.is_null() {
        *field = value;
    }
}

#[cfg(test)]
#[path = "gang_network_tests.rs"]
mod tests;
