//! Checks the field `gangNetwork` of a member's entry.

use muster_model::{is_device, is_extended};

use super::MemberEntry;
use super::site::check_variable;

impl MemberEntry {
    pub(super) fn check_gang_network(&self) -> Result<(), String> {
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
        if let Some(name) = network.annotations.keys().find(|name| name.starts_with("muster.sh/")) {
            return Err(format!("gangNetwork.annotations: {name:?} is one of Muster's own; remove it"));
        }
        let mut variables = network.env.keys();
        variables.try_for_each(|name| check_variable(name)).map_err(|reason| format!("gangNetwork.{reason}"))
    }
}
