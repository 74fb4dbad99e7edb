//! The test network namespace and its links to the clusters.

use std::path::Path;

use anyhow::Context;

use super::cgroups;
use super::cluster::Cluster;
use super::plan::Plan;
use super::{spare, state};
use crate::local::TestNetwork;

/// Prefix of all names that are visible outside a cluster's namespaces.
const PREFIX: &str = "muster-kube-";

/// Clusters and the network namespace beside them.
pub struct KubeFleet {
    /// The network of hub, agents and tests.
    pub network: TestNetwork,
    pub clusters: Vec<Cluster>,
    folder: tempfile::TempDir,
}

impl KubeFleet {
    /// Starts `count` clusters concurrently. With `has_spare`, the last one gets a second Node.
    pub async fn start(network: TestNetwork, count: u8, has_spare: bool) -> anyhow::Result<KubeFleet> {
        cgroups::sweep(PREFIX);
        let folder =
            tempfile::Builder::new().prefix(PREFIX).tempdir().context("a folder for the clusters")?;
        let starts = (1..=count).map(|number| {
            let name = format!("kube-{}", char::from(b'a' + number - 1));
            let plan = Plan {
                folder: folder.path().join(&name),
                cgroup: format!("{PREFIX}{}-{name}", std::process::id()),
                name,
                number,
            };
            let cable = network.lay_with_loopback(number);
            // The cluster's pods call agents in this namespace.
            network.lead(&format!("10.88.{number}.0/24"), number);
            let spare = (has_spare && number == count).then(|| {
                network.pass_on();
                let number = spare::number(number);
                let cable = network.lay_with_loopback(number);
                network.lead(&format!("10.88.{number}.0/24"), number);
                cable
            });
            async move {
                std::fs::create_dir_all(&plan.folder)?;
                let name = plan.name.clone();
                Cluster::start(plan, cable, spare).await.with_context(|| format!("cluster {name}"))
            }
        });
        let clusters = futures::future::try_join_all(starts).await?;
        let contexts =
            clusters.iter().map(|cluster| Ok((cluster.plan.name.clone(), cluster.api.url(), cluster.ca()?)));
        let contexts = contexts.collect::<anyhow::Result<Vec<_>>>()?;
        state::write_kubeconfig(&folder.path().join("kubeconfig"), &contexts, clusters[0].token())?;
        Ok(KubeFleet { network, clusters, folder })
    }

    /// Returns the state folder: the agents' `kubeconfig`, and a folder per cluster with the administrator's.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Restarts dead components, except those that a test holds down.
    pub fn supervise(&mut self) -> anyhow::Result<()> {
        self.clusters.iter_mut().try_for_each(Cluster::supervise)
    }
}
