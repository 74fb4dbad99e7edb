//! Reports cluster changes to the machine and the hub: Nodes, other Pods' resource use, reachability and fence support.

use std::time::Duration;

use muster_model::{Capability, CapacityChange};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::backend::Opened;
use crate::backend::kubernetes::KubernetesBackend;
use crate::events::{Events, News};

/// Minimum interval between updates, which coalesces bursts of changes.
const AT_MOST_EVERY: Duration = Duration::from_millis(100);
const LOOK_FOR_AUTOSCALER: Duration = Duration::from_secs(60);

/// Follows the capacity of a cluster or a Slurm site. Runs until it is dropped.
pub(crate) async fn watch_capacity(opened: Opened, known: CapacityChange, events: Events) {
    match opened {
        Opened::Here(_) => {}
        Opened::Cluster(cluster) => watch_cluster(cluster, known, events).await,
        Opened::Slurm(site) => {
            let mut reports = site.reports();
            reports.mark_changed();
            while reports.changed().await.is_ok() {
                let capacity = reports.borrow_and_update().complete(known.clone());
                events.tell(News::Capacity(capacity));
            }
        }
    }
}

async fn watch_cluster(cluster: KubernetesBackend, mut known: CapacityChange, events: Events) {
    let (mut inventory, mut fencing) = (cluster.inventory(), cluster.fencing().await);
    let (found, mut has_autoscaler) = watch::channel(false);
    let _search = AbortOnDropHandle::new(tokio::spawn(look_for_autoscaler(cluster, found)));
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
            Ok(nodes) => {
                now.shapes = nodes.shapes;
                now.node_labels = nodes.labels;
                now.notices = nodes.notices;
                *now.hardware = nodes.hardware;
            }
            Err(error) => tracing::error!(%error, "cannot save the positions of Nodes"),
        }
        if now != known {
            known = now;
            events.tell(News::Capacity(known.clone()));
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

async fn look_for_autoscaler(cluster: KubernetesBackend, found: watch::Sender<bool>) {
    while !cluster.has_autoscaler().await {
        tokio::time::sleep(LOOK_FOR_AUTOSCALER).await;
    }
    found.send_replace(true);
}
