//! Checks the field `gangNetwork` of a member's entry.

use muster_kubeapi::validate::names::qualified_name;
use muster_model::{is_device, is_extended};

use super::MemberEntry;
use super::site::check_variable;

impl MemberEntry {
    /// Returns the field and the reason if a value is wrong.
    pub fn check_gang_network(&self) -> Result<(), String> {
        let Some(network) = &self.gang_network else { return Ok(()) };
        if !self.is_cluster() {
            return Err(
                "gangNetwork: only a kubernetes member takes it; other pods use their machine's network"
                    .to_owned(),
            );
        }
        for (name, count) in &network.resources {
            if !is_extended(name) || is_device(name) {
                return Err(format!(
                    "gangNetwork.resources: {name:?} must be the resource of a network device, such as rdma/ib; `muster doctor --kube` names them"
                ));
            }
            if *count == 0 {
                return Err(format!("gangNetwork.resources.{name}: must be at least 1"));
            }
        }
        for name in network.annotations.keys() {
            if name.starts_with("muster.sh/") {
                return Err(format!("gangNetwork.annotations: {name:?} is one of Muster's own; remove it"));
            }
            if let Some(problem) = qualified_name(name).first() {
                return Err(format!("gangNetwork.annotations: {name:?}: {problem}"));
            }
        }
        let mut variables = network.env.keys();
        variables.try_for_each(|name| check_variable(name)).map_err(|reason| format!("gangNetwork.{reason}"))
    }
}
