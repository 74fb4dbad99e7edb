//! The Pod that stands for one ordered Node. It only has to be bound, so its image is never pulled.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use muster_model::{gke_queued, label, mutant, node_keys};
use muster_proto::federation::pb::NodeOrder;
use serde_json::{Value, json};

pub(crate) const DO_NOT_DISRUPT: &str = "karpenter.sh/do-not-disrupt";
/// The annotations of a Pod for which the Cluster Autoscaler adds no single Node.
const CONSUMES: &str = "autoscaling.x-k8s.io/consume-provisioning-request";
const CLASS: &str = "autoscaling.x-k8s.io/provisioning-class-name";
/// The part of a Node's CPU and memory that a placeholder requests. Machine types double in size, so this excludes
/// the next smaller one and leaves room for daemons.
const REQUESTED_PERCENT: u64 = 75;
/// An order may wait for days in GKE's queue, but must not hold a delivered Node for so long.
const QUEUED_HOLD_SECONDS: u64 = 1800;

/// Returns the placeholder for one group of an order. `has_request` says whether a ProvisioningRequest will cover it.
pub(crate) fn manifest(order: &NodeOrder, group: &str, owner: &str, has_request: bool) -> Value {
    let mut annotations = json!({DO_NOT_DISRUPT: "true"});
    if has_request {
        annotations[CONSUMES] = json!(order.groups.first());
        annotations[CLASS] = json!(order.provisioning_class);
    }
    let labels = json!({label::ORDERED_BY: owner, label::NODE_GROUP: group});
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": group, "labels": labels, "annotations": annotations},
        "spec": spec(order),
    })
}

/// Whether a placeholder gives its name to the ProvisioningRequest of its order.
pub(crate) fn owns_request(pod: &Pod) -> bool {
    pod.annotations().get(CONSUMES) == pod.metadata.name.as_ref()
}

pub(crate) fn has_ended(pod: &Pod) -> bool {
    matches!(pod.status.as_ref().and_then(|status| status.phase.as_deref()), Some("Failed" | "Succeeded"))
}

/// Returns the Node that a placeholder occupies.
pub(crate) fn node_of(pod: &Pod) -> Option<&str> {
    if has_ended(pod) || pod.metadata.deletion_timestamp.is_some() {
        return None;
    }
    pod.spec.as_ref()?.node_name.as_deref()
}

/// Returns the scheduler's reason why a placeholder has no Node.
pub(crate) fn scheduling_problem(pod: &Pod) -> Option<&str> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|it| it.type_ == "PodScheduled" && it.status == "False")?.message.as_deref()
}

/// Makes a placeholder's spec avoid these hosts, instead of Muster's labels. The Cluster Autoscaler imagines a new Node as a copy
/// of an existing one with another host name, so it would add none to a group with a held Node. Karpenter refuses host names.
pub(crate) fn avoid_by_name(spec: &mut Value, hosts: &[String]) {
    let others = json!({"key": node_keys::HOSTNAME, "operator": "NotIn", "values": hosts});
    let nodes = json!({"nodeSelectorTerms": [{"matchExpressions": [others]}]});
    spec["affinity"]["nodeAffinity"] = if hosts.is_empty() {
        Value::Null
    } else {
        json!({"requiredDuringSchedulingIgnoredDuringExecution": nodes})
    };
}

/// Keeps a placeholder in the zone of the others of its order, where a gang can use all of their Nodes. The first one
/// matches its own rule, and so may go anywhere. GKE's queue delivers in one zone by itself.
pub(crate) fn keep_in_one_zone(spec: &mut Value, order: &NodeOrder) {
    if order.groups.len() < 2 || order.provisioning_class == gke_queued::CLASS || mutant!(orders_span_zones) {
        return;
    }
    let of_order = json!({"key": label::NODE_GROUP, "operator": "In", "values": order.groups});
    let together =
        json!([{"topologyKey": node_keys::ZONE, "labelSelector": {"matchExpressions": [of_order]}}]);
    spec["affinity"]["podAffinity"] = json!({"requiredDuringSchedulingIgnoredDuringExecution": together});
}

fn spec(order: &NodeOrder) -> Value {
    let of_class = (order.provisioning_class == gke_queued::CLASS).then_some(gke_queued::TAINT);
    let tolerated = order.tolerated.iter().chain([&order.gpu_resource]).map(String::as_str).chain(of_class);
    let tolerations: Vec<Value> = tolerated.map(|key| json!({"key": key, "operator": "Exists"})).collect();
    let limits = json!({
        &order.gpu_resource: order.gpus.to_string(),
        "cpu": format!("{}m", order.cpu_milli * REQUESTED_PERCENT / 100),
        "memory": format!("{}Mi", (order.memory_bytes >> 20) * REQUESTED_PERCENT / 100),
    });
    json!({
        "restartPolicy": "Never",
        // A bound placeholder frees its Node by itself if the hub falls silent.
        "activeDeadlineSeconds": order.timeout_seconds.clamp(1, if of_class.is_some() { QUEUED_HOLD_SECONDS } else { u64::MAX }),
        "automountServiceAccountToken": false,
        "nodeSelector": order.node_selector,
        "tolerations": tolerations,
        "affinity": affinity(),
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{
            "name": "placeholder",
            "image": "registry.k8s.io/pause:3.10",
            "imagePullPolicy": "Never",
            "resources": {"limits": limits},
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        }],
    })
}

/// Each placeholder needs a Node of its own, which no pool has yet.
fn affinity() -> Value {
    let unmarked =
        [label::NODE_GROUP, label::ORDERED_BY].map(|key| json!({"key": key, "operator": "DoesNotExist"}));
    let nodes = json!({"nodeSelectorTerms": [{"matchExpressions": unmarked}]});
    let placeholders = json!({"matchExpressions": [{"key": label::ORDERED_BY, "operator": "Exists"}]});
    let apart = json!([{"topologyKey": node_keys::HOSTNAME, "labelSelector": placeholders}]);
    json!({
        "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": nodes},
        "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(groups: &[&str], class: &str) -> Value {
        let groups = groups.iter().map(ToString::to_string).collect();
        let order = NodeOrder { groups, provisioning_class: class.to_owned(), ..NodeOrder::default() };
        let mut spec = spec(&order);
        keep_in_one_zone(&mut spec, &order);
        spec["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0].clone()
    }

    #[test]
    fn the_placeholders_of_one_order_share_a_zone() {
        let together = rule(&["a", "b"], "");
        assert_eq!(together["topologyKey"], node_keys::ZONE);
        assert_eq!(together["labelSelector"]["matchExpressions"][0]["values"], json!(["a", "b"]));
        assert_eq!(rule(&["a"], ""), Value::Null);
        assert_eq!(rule(&["a", "b"], gke_queued::CLASS), Value::Null);
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_orders_in_any_zone_is_caught() {
        let caught_by = ("orders_span_zones", the_placeholders_of_one_order_share_a_zone as fn());
        muster_model::mutants::assert_each_is_caught(&[caught_by]);
    }
}
