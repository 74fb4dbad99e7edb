//! Reports the cluster to the hub: its Nodes, other Pods' use of them, its reachability and its support for fences.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::FutureExt;
use futures::future::BoxFuture;
use muster_backend::{Capacity, Report};
use muster_model::{Capabilities, Capability, CapacityChange, GpuSource, Location, PriceClass, Uid};
use muster_shim::durable::{self, Durability};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::backend::KubernetesBackend;
use crate::nodes::inventory::ClusterNodes;
use crate::nodes::place::place;
use crate::objects::datasets::POD_COPY_MIB;
use crate::objects::files_volume::NO_IMAGE;
use crate::objects::gang_network::{GangNetwork, devices};

/// File that records which cluster the state folder belongs to.
const CLUSTER_FILE: &str = "cluster.json";
/// Retry interval for reaching the cluster.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Minimum interval between updates, which coalesces bursts of changes.
const AT_MOST_EVERY: Duration = Duration::from_millis(100);
const LOOK_FOR_AUTOSCALER: Duration = Duration::from_secs(60);
const NO_DATASETS: &str = "its entry has neither a `datasetVolume` nor a `fence` with an image";

impl Capacity for KubernetesBackend {
    fn capabilities(&self) -> Capabilities {
        let has_helpers = self.inner.helper_image.is_some();
        muster_model::Backend::Kubernetes
            .capabilities()
            .with(Capability::NodeOrders, true)
            .with(Capability::Files, has_helpers)
            .with(Capability::DirectFiles, has_helpers)
            .with(Capability::LiveOutputs, has_helpers)
    }

    fn can_fence(&self) -> bool {
        self.inner.fencing.borrow().refusal().is_none()
    }

    fn may_accept(&self) -> BoxFuture<'_, bool> {
        async move { self.inner.doorbell.ring(&self.inner.calls, &self.inner.view).await }.boxed()
    }

    fn place(&self) -> BoxFuture<'_, Option<(Location, PriceClass)>> {
        Box::pin(async {
            match self.inner.calls.some_nodes().await {
                Ok(nodes) => place(&nodes),
                Err(error) => {
                    tracing::warn!(%error, "cannot read the cluster's location from its Nodes");
                    None
                }
            }
        })
    }

    fn boot<'a>(&'a self, state: &'a Path) -> BoxFuture<'a, anyhow::Result<u128>> {
        Box::pin(async move {
            let uid = loop {
                match self.cluster_uid().await {
                    Ok(uid) => break uid,
                    Err(error) => tracing::warn!(error, "the cluster is not reachable yet"),
                }
                tokio::time::sleep(LOOK_AGAIN).await;
            };
            remember(state, &uid)?;
            // The cluster's pods are unknown until the first list.
            self.listed().await;
            Ok(uid.parse::<Uid>().context("the uid of the cluster's namespace kube-system")?.0)
        })
    }

    fn describe(&self, mut capacity: CapacityChange) -> BoxFuture<'_, anyhow::Result<CapacityChange>> {
        Box::pin(async move {
            capacity.gpu_source = GpuSource::Kubernetes;
            set_nodes(&mut capacity, self.inventory().nodes()?);
            let refusal = self.fencing().await.borrow().refusal();
            capacity.can_fence = refusal.is_none();
            capacity.fence_refusal = refusal.unwrap_or_default().into();
            capacity.data_refusal = self.data_refusal().unwrap_or_default().into();
            capacity.file_support.refusal = self.files_refusal().unwrap_or_default().into();
            capacity.file_support.pod_copy_mib = self.pod_copy_mib();
            Ok(capacity)
        })
    }

    fn follow(&self, known: CapacityChange, report: Report) -> BoxFuture<'_, ()> {
        watch_cluster(self.clone(), known, report).boxed()
    }
}

impl KubernetesBackend {
    /// Returns the line of a member's entry that gives gangs the network devices of the Nodes, if they have any.
    pub fn proposed_network(&self) -> Option<String> {
        GangNetwork::proposal(self.inner.view.nodes().values().flat_map(devices))
    }

    /// Returns why pods cannot read datasets, or `None` if they can.
    pub(crate) fn data_refusal(&self) -> Option<&'static str> {
        let can_read = self.inner.dataset_volume.is_some() || self.inner.helper_image.is_some();
        (!can_read).then_some(NO_DATASETS)
    }

    /// Returns why pods get no working folder and outputs, or `None` if they do.
    pub(crate) fn files_refusal(&self) -> Option<&'static str> {
        self.inner.helper_image.is_none().then_some(NO_IMAGE)
    }

    /// Returns the limit on a job's datasets if each Pod gets a copy of them.
    pub(crate) fn pod_copy_mib(&self) -> Option<u64> {
        let copies = self.inner.dataset_volume.is_none() && self.inner.helper_image.is_some();
        copies.then_some(POD_COPY_MIB)
    }
}

fn set_nodes(capacity: &mut CapacityChange, nodes: ClusterNodes) {
    capacity.shapes = nodes.shapes;
    capacity.node_labels = nodes.labels;
    capacity.notices = nodes.notices;
    *capacity.hardware = nodes.hardware;
}

async fn watch_cluster(cluster: KubernetesBackend, mut known: CapacityChange, report: Report) {
    let (mut inventory, mut fencing) = (cluster.inventory(), cluster.fencing().await);
    let (found, mut has_autoscaler) = watch::channel(false);
    let _search = AbortOnDropHandle::new(tokio::spawn(look_for_autoscaler(cluster.clone(), found)));
    let mut proposal = None;
    propose_network(&cluster, &mut proposal);
    loop {
        let refusal = fencing.borrow_and_update().refusal();
        let mut now = CapacityChange {
            can_fence: refusal.is_none(),
            fence_refusal: refusal.unwrap_or_default().into(),
            trouble: inventory.trouble(),
            ..known.clone()
        };
        *now.capabilities =
            known.capabilities.with(Capability::Autoscaler, *has_autoscaler.borrow_and_update());
        match tokio::task::block_in_place(|| inventory.nodes()) {
            Ok(nodes) => set_nodes(&mut now, nodes),
            Err(error) => tracing::error!(%error, "cannot save the positions of Nodes"),
        }
        if now.node_labels != known.node_labels {
            propose_network(&cluster, &mut proposal);
        }
        if now != known {
            known = now;
            report(known.clone());
        }
        tokio::time::sleep(AT_MOST_EVERY).await;
        tokio::select! {
            () = inventory.changed() => {}
            // If the sender is gone, the last value remains.
            Ok(()) = fencing.changed() => {}
            Ok(()) = has_autoscaler.changed() => {}
        }
    }
}

/// Logs the line that the member's entry lacks, unless it is the `last` one that was logged.
fn propose_network(cluster: &KubernetesBackend, last: &mut Option<String>) {
    if cluster.inner.gang_network.is_some() {
        return;
    }
    if let Some(line) = cluster.proposed_network().filter(|line| last.as_ref() != Some(line)) {
        tracing::warn!(
            line,
            "gangs leave the Nodes' network devices unused; add this line to the member's entry"
        );
        *last = Some(line);
    }
}

async fn look_for_autoscaler(cluster: KubernetesBackend, found: watch::Sender<bool>) {
    while !cluster.inner.calls.has_autoscaler().await {
        tokio::time::sleep(LOOK_FOR_AUTOSCALER).await;
    }
    found.send_replace(true);
}

/// Binds the state folder to one cluster, so that the pods of another are never mistaken for ended.
fn remember(state: &Path, uid: &str) -> anyhow::Result<()> {
    match durable::read_json::<String>(state, CLUSTER_FILE)? {
        Some(known) if known != uid => bail!(
            "{} belongs to the cluster whose namespace kube-system has uid {known}, and the context leads to {uid}; \
             name the right context, or another state folder",
            state.display()
        ),
        Some(_) => Ok(()),
        None => durable::write_json(state, CLUSTER_FILE, &uid, Durability::Synced).context(CLUSTER_FILE),
    }
}
