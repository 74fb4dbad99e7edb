//! Gives ports of the machine to the ranks of a gang and to the servers of a replica, because these pods share one network.

use serde::Deserialize;

use super::backend::ProcessBackend;
use super::fields::malformed;
use super::gang_ports::Port;
use crate::backend::{BackendError, PodSpec, port_variable};
use crate::shim::server::Server;

impl ProcessBackend {
    /// Reserves the ports of a pod's attempt, and tells the pod. Also returns the servers of a replica.
    pub(super) fn reserve_ports(&self, pod: &mut PodSpec) -> Result<(Vec<Port>, Vec<Server>), BackendError> {
        let reserve = |count| self.gang_ports.reserve(&pod.identity.epoch, count, || self.attempts());
        if let Some(gang) = &mut pod.gang {
            let ports = reserve(gang.size)?;
            gang.ports = ports.iter().map(Port::number).collect();
            return Ok((ports, Vec::new()));
        }
        if !pod.is_replica() {
            return Ok((Vec::new(), Vec::new()));
        }
        let containers = port_variable::containers(&mut pod.template);
        let ports = reserve(u32::try_from(containers.len()).unwrap_or(u32::MAX))?;
        let mut servers = Vec::new();
        for (container, port) in containers.into_iter().zip(&ports) {
            let mut server = Server::deserialize(&*container).map_err(|error| {
                malformed("template.spec.containers", &format!("a port or probe is wrong: {error}"))
            })?;
            server.real_port = server.ports.first().map(|_| port.number());
            if let Some(port) = server.real_port {
                port_variable::set(container, port.into());
            }
            servers.push(server);
        }
        Ok((ports, servers))
    }
}
