//! Pods whose Node is gone for good: no kubelet will report their end.
//!
//! Two things say that a machine is down, as they do for Kubernetes, which replaces the pods of StatefulSets on them: the Node was
//! deleted, by an administrator or by the cloud that has the machine no more; or it is not ready and has the taint
//! `node.kubernetes.io/out-of-service`. Kubernetes then deletes the Pods there. A kubelet that is alive after all hears of that
//! and ends them within their grace. So they have ended when that is over, and not before: nothing may run twice.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_model::mutant;
use tokio::time::Instant;

use super::status::{Deletion, Seen};
use crate::backend::{ContainerState, ExitReason, ExitRecord, PodId, PodState};

/// What a kubelet may need beyond a pod's grace: to hear of the deletion, and to kill what is left.
pub(super) const MARGIN: Duration = Duration::from_secs(30);

/// Pods that are being deleted and whose Nodes are gone, with the time since when both is known.
#[derive(Default)]
pub(super) struct Orphans(BTreeMap<PodId, Instant>);

impl Orphans {
    /// The end of a Pod whose Node is gone now, once it is certain.
    pub(super) fn end(&mut self, seen: &Seen, deletion: Deletion, now: Instant) -> Option<PodState> {
        let since = *self.0.entry(seen.id.clone()).or_insert(now);
        let patience = if mutant!(orphans_get_no_grace) { Duration::ZERO } else { deletion.grace + MARGIN };
        (now - since >= patience).then(|| PodState::Ended(lost(seen, deletion)))
    }

    /// The Node of a Pod may be there, or the Pod is gone: if it is an orphan again, its time begins anew.
    pub(super) fn forget(&mut self, id: &PodId) {
        self.0.remove(id);
    }
}

fn lost(seen: &Seen, deletion: Deletion) -> ExitRecord {
    let started = seen.containers.iter().filter_map(|container| match container.state {
        ContainerState::Running { since_ms } => Some(since_ms),
        ContainerState::Waiting { .. } | ContainerState::Ended(_) => None,
    });
    let node = seen.node.as_deref().unwrap_or_default();
    ExitRecord {
        started_at_ms: started.min(),
        finished_at_ms: deletion.asked_ms,
        code: None,
        signal: None,
        reason: ExitReason::Lost,
        message: format!("its Node {node} was deleted or is out of service, and no kubelet reported its end"),
        dropped_log_bytes: 0,
        containers: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::{Node, Pod};
    use serde_json::{Value, json};

    use super::super::node::NodeView;
    use super::super::view::View;
    use super::*;

    const TAINT: &str = "node.kubernetes.io/out-of-service";

    /// One of our Pods, bound to the Node `n`, with a grace of 45 s.
    fn pod(is_deleted: bool) -> Pod {
        let identity =
            json!({"name": "a", "namespace": "team", "job": "a", "job_uid": "u", "epoch": "7", "gpus": []});
        let running = json!({"running": {"startedAt": "2026-11-21T10:00:00Z"}});
        let mut pod = json!({
            "metadata": {
                "name": "a", "namespace": "team", "uid": "1", "resourceVersion": "12",
                "labels": {"muster.sh/owner": "m", "muster.sh/pod": "u-7-0-0"},
                "annotations": {"muster.sh/identity": identity.to_string()},
            },
            "spec": {"nodeName": "n", "terminationGracePeriodSeconds": 45, "containers": []},
            "status": {"phase": "Running", "containerStatuses": [
                {"name": "main", "image": "i", "imageID": "", "ready": true, "restartCount": 0, "state": running},
            ]},
        });
        if is_deleted {
            pod["metadata"]["deletionTimestamp"] = json!("2026-11-21T10:00:05Z");
            pod["metadata"]["deletionGracePeriodSeconds"] = json!(0);
        }
        serde_json::from_value(pod).unwrap()
    }

    fn node(ready: &str, taints: &Value) -> Node {
        let conditions = json!([{"type": "Ready", "status": ready}]);
        let node = json!({"metadata": {"name": "n"}, "spec": {"taints": taints}, "status": {"conditions": conditions}});
        serde_json::from_value(node).unwrap()
    }

    fn cluster(pod: &Pod, node: Option<&Node>) -> View {
        let view = View::new("m");
        view.apply_pod(pod);
        view.replace_nodes(node.map(|node| ("n".to_owned(), NodeView::of(node))).into_iter().collect());
        view
    }

    fn end(view: &View) -> Option<PodState> {
        view.own().iter().find_map(|seen| view.end_of_orphan(seen))
    }

    /// After how many seconds its Pod has ended; none: it has not within an hour.
    async fn ends_after(view: &View) -> Option<u32> {
        for second in 0..3600 {
            if end(view).is_some() {
                return Some(second);
            }
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        None
    }

    #[tokio::test(start_paused = true)]
    async fn a_pod_outlives_its_node_by_what_a_kubelet_may_need() {
        let view = cluster(&pod(true), None);
        assert_eq!(ends_after(&view).await, Some(75));
        let Some(PodState::Ended(end)) = end(&view) else { panic!("it has ended") };
        assert_eq!((end.reason, end.started_at_ms.is_some()), (ExitReason::Lost, true));
        let (taint, down) = (json!([{"key": TAINT, "effect": "NoExecute"}]), "Unknown");
        assert_eq!(ends_after(&cluster(&pod(true), Some(&node(down, &taint)))).await, Some(75));
    }

    #[tokio::test(start_paused = true)]
    async fn a_pod_may_run_while_nobody_says_that_its_machine_is_down() {
        let taint = json!([{"key": TAINT, "effect": "NoExecute"}]);
        assert_eq!(ends_after(&cluster(&pod(true), Some(&node("True", &taint)))).await, None);
        assert_eq!(ends_after(&cluster(&pod(true), Some(&node("Unknown", &json!([]))))).await, None);
        assert_eq!(ends_after(&cluster(&pod(false), None)).await, None, "its kubelet was not told to end it");
        let unlisted = View::new("m");
        unlisted.apply_pod(&pod(true));
        assert_eq!(ends_after(&unlisted).await, None, "Nodes are not known yet");
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_begins_anew_when_the_cluster_was_silent() {
        let view = cluster(&pod(true), None);
        assert!(end(&view).is_none());
        tokio::time::advance(Duration::from_secs(74)).await;
        view.set_silent(true);
        assert!(end(&view).is_none());
        view.set_silent(false);
        assert_eq!(
            ends_after(&view).await,
            Some(75),
            "its kubelet may not have heard of the deletion either"
        );
    }

    #[cfg(mutants)]
    #[test]
    fn a_mutant_of_orphans_is_caught() {
        muster_model::mutants::assert_each_is_caught(&[(
            "orphans_get_no_grace",
            a_pod_outlives_its_node_by_what_a_kubelet_may_need as fn(),
        )]);
    }
}
