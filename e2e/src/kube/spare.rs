//! A cluster's second Node, in its own namespaces. It is tainted, so that only tests that tolerate the taint use it.

use std::path::PathBuf;

use super::device_plugin::OTHER_RESOURCE;
use super::namespaces::{Namespaces, lead_to_api};
use super::node::{Node, Site};
use super::part::Part;
use super::plan::{Plan, spare_name};
use crate::local::Namespace;

/// The key of its taint.
pub const TAINT: &str = "muster.sh/spare";
/// The label by which Nodes share a rack. The first Node is in the rack `first`, this one in `second`.
pub const RACK: &str = "example.com/rack";

/// The second Node, torn down on drop.
pub struct Spare {
    // Drop order matters: processes first, then the resources they held.
    parts: Vec<Part>,
    namespaces: Namespaces,
    _node: Node,
}

/// Returns the network number of a cluster's second Node.
pub fn number(cluster: u8) -> u8 {
    cluster + 100
}

impl Spare {
    /// Adds the Node to a running cluster.
    pub async fn start(
        plan: &Plan,
        cluster: &Namespaces,
        network: Namespace,
        images: &[PathBuf],
    ) -> anyhow::Result<Spare> {
        let (first, number) = (plan.number, number(plan.number));
        let folder = plan.folder.join("spare");
        std::fs::create_dir_all(&folder)?;
        let namespaces = Namespaces::new(network)?;
        namespaces.run("ip", &["route", "add", "default", "via", &format!("10.77.{number}.1")])?;
        for there in [format!("10.77.{number}.0/24"), format!("10.88.{number}.0/24")] {
            cluster.run("ip", &["route", "add", &there, "via", &format!("10.77.{first}.1")])?;
        }
        lead_to_api(&namespaces, &format!("10.77.{first}.2"))?;
        let site = Site {
            name: spare_name(&plan.name),
            number,
            first,
            folder,
            cgroup: format!("{}-spare", plan.cgroup),
            gpus: OTHER_RESOURCE,
            has_driver: false,
            flags: vec![
                format!("--node-labels={RACK}=second"),
                format!("--register-with-taints={TAINT}=:NoSchedule"),
            ],
        };
        let authority = plan.folder.join("pki/ca.crt").display().to_string();
        let node = Node::prepare(&namespaces, site, &authority)?;
        let parts = node.start(&namespaces, images, &plan.folder.join("kubeconfig")).await?;
        Ok(Spare { parts, namespaces, _node: node })
    }

    /// Restarts the Node's dead components.
    pub fn supervise(&mut self) -> anyhow::Result<()> {
        let dead = self.parts.iter_mut().filter_map(|part| (!part.is_alive()).then_some(part));
        dead.into_iter().try_for_each(|part| part.restart(&self.namespaces))
    }
}
