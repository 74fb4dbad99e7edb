//! Gets Nodes from the cluster's autoscaler (decision 0131). All state is in the cluster, so any pass can be cut short.
//!
//! ```text
//!  order --> one placeholder Pod for each Node --all are bound--> Nodes labelled and held --> placeholders deleted
//! ```

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Namespace, Node, Pod};
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams};
use muster_model::label::{self, ORDERED_BY};
use muster_model::{annotation, node_keys};
use muster_proto::federation::pb::{NodeOrder, NodeOrders, OrderProgress, TaskResult};
use muster_shim::clock::wall_clock;
use serde_json::{Value, json};

use super::autoscaler::RequestState;
use super::placeholder_pod::{self, DO_NOT_DISRUPT, has_ended, node_of, scheduling_problem};
use crate::api::calls::{CallError, Calls, NO_GRACE_SECONDS, Target, within};
use crate::nodes::{node_lifetime, notices};

const SYSTEM: &str = "muster-system";
const NO_SCALE_DOWN: &str = "cluster-autoscaler.kubernetes.io/scale-down-disabled";

pub(crate) struct Placeholders<'a> {
    pub(crate) calls: &'a Calls,
    pub(crate) owner: &'a str,
    /// Their namespace, if the agent is kept to some.
    pub(crate) namespace: Option<&'a str>,
}

/// Our objects on the cluster.
struct Found {
    /// The placeholders, by group.
    pods: BTreeMap<String, Pod>,
    /// The Nodes that are held for a group, and without a group those that are marked as quarantined.
    nodes: Vec<Node>,
}

impl Found {
    fn taken_hosts(&self) -> Vec<String> {
        self.nodes.iter().filter_map(|node| node.labels().get(node_keys::HOSTNAME).cloned()).collect()
    }

    /// Whether a placeholder is on a Node that was held or quarantined after its creation.
    fn is_misplaced(&self, pod: &Pod) -> bool {
        node_of(pod).is_some_and(|name| self.nodes.iter().any(|node| node.name_any() == name))
    }
}

impl Placeholders<'_> {
    /// Takes the cluster one step towards the orders.
    pub(crate) async fn follow(&self, orders: &NodeOrders) -> Result<TaskResult, CallError> {
        let found = self.find().await?;
        self.mark_nodes(orders, &found).await?;
        self.announce_ends(&found.nodes).await;
        let mut result = TaskResult::default();
        let mut open = BTreeSet::new();
        for order in &orders.wanted {
            let progress = self.pursue(order, &found).await.unwrap_or_else(|error| progress_after(&error));
            if !progress.is_delivered {
                open.extend(&order.groups);
            }
            result.orders.push(progress);
        }
        for (group, pod) in &found.pods {
            if !open.contains(group) && pod.metadata.deletion_timestamp.is_none() {
                result.groups.push(group.clone());
                self.delete(pod).await?;
            }
        }
        Ok(result)
    }

    async fn find(&self) -> Result<Found, CallError> {
        let ours = ListParams::default().labels(&format!("{ORDERED_BY}={}", self.owner));
        let pods = within(Api::<Pod>::all(self.calls.client.clone()).list(&ours)).await?;
        let nodes = within(self.nodes().list(&ours)).await?;
        let pods = pods.into_iter().filter_map(|pod| Some((group_of(&pod)?.clone(), pod))).collect();
        Ok(Found { pods, nodes: nodes.items })
    }

    /// Releases the Nodes that the orders do not name. A quarantined Node gets only the label: it would attract a
    /// placeholder otherwise, and the autoscaler may remove it.
    async fn mark_nodes(&self, orders: &NodeOrders, found: &Found) -> Result<(), CallError> {
        let wanted = orders.wanted.iter().flat_map(|order| &order.groups);
        let kept: BTreeSet<&String> = orders.kept.iter().chain(wanted).collect();
        let mut unmarked: BTreeSet<&String> = orders.quarantined.iter().collect();
        for node in &found.nodes {
            let name = node.name_any();
            let stays = group_of(node).map_or(unmarked.contains(&name), |group| kept.contains(group));
            if stays {
                unmarked.remove(&name);
            } else if !unmarked.contains(&name) {
                self.apply_to_node(&name, json!({})).await?;
            }
        }
        for name in unmarked {
            self.apply_to_node(name, json!({"labels": {ORDERED_BY: self.owner}})).await?;
        }
        Ok(())
    }

    /// Taints the Nodes whose lifetime is nearly over. The hub sends its orders at least once a minute.
    async fn announce_ends(&self, nodes: &[Node]) {
        for node in nodes {
            let is_announced = notices::of_node(node).is_some_and(|notice| notice.is_final);
            let Some(notice) = node_lifetime::notice(node, wall_clock()).filter(|_| !is_announced) else {
                continue;
            };
            if let Err(error) = notices::set_taint(&self.nodes(), node, Some(&notice)).await {
                tracing::warn!(node = node.name_any(), %error, "cannot announce the Node's end; the next pass tries again");
            }
        }
    }

    async fn pursue(&self, order: &NodeOrder, found: &Found) -> Result<OrderProgress, CallError> {
        let is_held = |group: &String| found.nodes.iter().any(|node| group_of(node) == Some(group));
        let lacking: Vec<&String> = order.groups.iter().filter(|group| !is_held(group)).collect();
        let pods: Vec<&Pod> = lacking.iter().filter_map(|group| found.pods.get(*group)).collect();
        let bound: Vec<&str> =
            pods.iter().filter(|pod| !found.is_misplaced(pod)).filter_map(|pod| node_of(pod)).collect();
        if bound.len() == lacking.len() {
            for (group, node) in lacking.iter().zip(bound) {
                self.hold(node, group, order).await?;
            }
            return Ok(OrderProgress { is_delivered: true, ..OrderProgress::default() });
        }

        let without_pod = lacking.iter().copied().filter(|group| !found.pods.contains_key(*group));
        self.create(order, without_pod.collect(), found).await?;
        // The next pass replaces them.
        for pod in pods.iter().filter(|pod| has_ended(pod) || found.is_misplaced(pod)) {
            self.delete(pod).await?;
        }
        let request = match pods.iter().find(|pod| placeholder_pod::owns_request(pod)) {
            Some(first) => self.calls.request_nodes(order, first, &found.taken_hosts()).await?,
            None => RequestState::default(),
        };
        let of_scheduler = pods.iter().find_map(|pod| scheduling_problem(pod));
        let cause = request.message.as_deref().or(of_scheduler).unwrap_or("no reason is given");
        let reason = format!("{} of {} Nodes came; {cause}", bound.len(), lacking.len());
        Ok(OrderProgress { is_delivered: false, is_refused: request.has_failed, reason })
    }

    async fn create(&self, order: &NodeOrder, groups: Vec<&String>, found: &Found) -> Result<(), CallError> {
        if groups.is_empty() {
            return Ok(());
        }
        let system = within(Api::<Namespace>::all(self.calls.client.clone()).get_opt(SYSTEM)).await?;
        let namespace = self.namespace.unwrap_or(if system.is_some() { SYSTEM } else { "default" });
        let has_request =
            !order.provisioning_class.is_empty() && self.calls.takes_provisioning_requests(namespace).await?;
        let lacks_karpenter = self.calls.node_pools().await.is_ok_and(|pools| pools.is_empty());
        let has_zones = !lacks_karpenter || self.has_zones().await?;
        for group in groups {
            let mut manifest = placeholder_pod::manifest(order, group, self.owner, has_request);
            if has_zones {
                placeholder_pod::keep_in_one_zone(&mut manifest["spec"], order);
            }
            if lacks_karpenter && !has_request {
                placeholder_pod::avoid_by_name(&mut manifest["spec"], &found.taken_hosts());
            }
            self.calls.create(namespace, &manifest).await?;
        }
        Ok(())
    }

    /// Whether Nodes are labelled with zones here. A rule about zones would otherwise exclude all of them.
    async fn has_zones(&self) -> Result<bool, CallError> {
        let labelled = ListParams::default().labels(node_keys::ZONE).limit(1);
        Ok(!within(self.nodes().list_metadata(&labelled)).await?.items.is_empty())
    }

    /// The object stays until its kubelet has freed the GPUs. A job's Pod would be refused before that.
    async fn delete(&self, pod: &Pod) -> Result<(), CallError> {
        let target = Target {
            namespace: &pod.namespace().unwrap_or_default(),
            name: &pod.name_any(),
            uid: &pod.uid().unwrap_or_default(),
        };
        match self.calls.delete(target, NO_GRACE_SECONDS).await {
            Err(error) if !error.is_gone() => Err(error),
            _ => Ok(()),
        }
    }

    /// Gives a Node to a group, and keeps both kinds of autoscaler from removing it.
    async fn hold(&self, node: &str, group: &str, order: &NodeOrder) -> Result<(), CallError> {
        let labels = json!({label::NODE_GROUP: group, ORDERED_BY: self.owner});
        let mut annotations = json!({DO_NOT_DISRUPT: "true", NO_SCALE_DOWN: "true"});
        if let Some(seconds) = node_lifetime::of_order(order) {
            annotations[annotation::LIFETIME_SECONDS] = json!(seconds);
        }
        self.apply_to_node(node, json!({"labels": labels, "annotations": annotations})).await
    }

    /// Replaces our fields of a Node. Those that an administrator has set too stay.
    async fn apply_to_node(&self, name: &str, mut metadata: Value) -> Result<(), CallError> {
        // Without the uid, the patch would create a Node that the autoscaler has just removed.
        let named = ListParams::default().fields(&format!("metadata.name={name}"));
        let Some(node) = within(self.nodes().list_metadata(&named)).await?.items.pop() else { return Ok(()) };
        metadata["name"] = json!(name);
        metadata["uid"] = json!(node.uid());
        let patch = Patch::Apply(json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata}));
        within(self.nodes().patch(name, &PatchParams::apply(ORDERED_BY).force(), &patch)).await.map(drop)
    }

    fn nodes(&self) -> Api<Node> {
        Api::all(self.calls.client.clone())
    }
}

/// A quota, a policy or a missing right ends an order. Any other error may pass.
fn progress_after(error: &CallError) -> OrderProgress {
    let is_refused = matches!(error, CallError::Said(status) if matches!(status.code, 400 | 403 | 422));
    OrderProgress { is_delivered: false, is_refused, reason: error.to_string() }
}

fn group_of(object: &impl ResourceExt) -> Option<&String> {
    object.labels().get(label::NODE_GROUP)
}
