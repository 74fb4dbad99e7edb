//! Keeps new Nodes closed while their order is open. Otherwise a job could take one before its placeholder is bound,
//! and the Node would never count as delivered.
//!
//! The open orders are kept on disk. A restarted agent reports its Nodes before the hub repeats the orders, and could
//! no longer tell the new Nodes from the old ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use muster_model::{TimeMs, label, mutant};
use muster_proto::federation::pb::NodeOrder;
use muster_shim::durable::{self, Durability};
use serde::{Deserialize, Serialize};

use crate::nodes::node::{Closed, NodeView};

/// In the state folder: the open orders.
const FILE: &str = "orders.json";

/// The open orders of a member.
pub(crate) struct Arrivals {
    state: PathBuf,
    orders: Vec<OpenOrder>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct OpenOrder {
    groups: Vec<String>,
    node_selector: BTreeMap<String, String>,
    /// The Nodes that existed before the order.
    older: BTreeSet<String>,
    /// The time by which the hub gives the order up.
    deadline_ms: u64,
}

impl Arrivals {
    /// Reads the orders that an earlier agent has left. Overdue ones are dropped, because a restored hub may never end them.
    pub(crate) fn open(state: &Path, now: TimeMs) -> Arrivals {
        // Without a readable file, the hub's next orders begin anew.
        let mut orders: Vec<OpenOrder> = durable::read_json(state, FILE).ok().flatten().unwrap_or_default();
        orders.retain(|order| order.deadline_ms > now.0 && !mutant!(restart_forgets_arrivals));
        Arrivals { state: state.to_owned(), orders }
    }

    /// Replaces the open orders. Returns whether one has ended.
    pub(crate) fn update(
        &mut self,
        orders: &[NodeOrder],
        nodes: &BTreeMap<String, NodeView>,
        now: TimeMs,
    ) -> bool {
        let before = self.orders.len();
        self.orders.retain(|known| orders.iter().any(|order| order.groups == known.groups));
        let kept = self.orders.len();
        for order in orders {
            if self.orders.iter().all(|known| known.groups != order.groups) {
                self.orders.push(OpenOrder::new(order, nodes, now));
            }
        }
        let one_has_ended = kept < before;
        if one_has_ended || self.orders.len() > kept {
            self.store();
        }
        one_has_ended
    }

    pub(crate) fn close(&self, nodes: &mut BTreeMap<String, NodeView>) {
        for (name, node) in nodes {
            if self.orders.iter().any(|order| !order.older.contains(name) && order.may_get(node)) {
                node.closed = Some(Closed::Withheld);
            }
        }
    }

    fn store(&self) {
        if let Err(error) = durable::write_json(&self.state, FILE, &self.orders, Durability::Synced) {
            tracing::warn!(%error, "cannot store the open orders; after a restart, jobs may take their Nodes too early");
        }
    }
}

impl OpenOrder {
    fn new(order: &NodeOrder, nodes: &BTreeMap<String, NodeView>, now: TimeMs) -> OpenOrder {
        OpenOrder {
            groups: order.groups.clone(),
            node_selector: order
                .node_selector
                .iter()
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect(),
            older: nodes.keys().cloned().collect(),
            deadline_ms: now.0.saturating_add(order.timeout_seconds.saturating_mul(1000)),
        }
    }

    fn may_get(&self, node: &NodeView) -> bool {
        let label = |key: &str| node.labels.iter().find(|(its, _)| **its == *key).map(|(_, value)| &**value);
        node.allocatable.gpu_milli > 0
            && self.node_selector.iter().all(|(key, value)| label(key) == Some(value))
            && label(label::NODE_GROUP).is_none_or(|its| self.groups.iter().any(|group| group == its))
    }
}
