//! Reports the cluster's Nodes to the hub by shape, each at a stable position.
//!
//! ```text
//!  view --nodes by name--> places (on disk) --one shape per place, equal neighbours together--> hub
//! ```
//!
//! Claims refer to a Node by position, so positions survive agent restarts. A removed or unschedulable Node has no
//! capacity at its position. A new Node may reuse the position of a removed one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use muster_model::node_keys::{HOSTNAME, NAME};
use muster_model::{
    Hardware, IndexSet, NodeLabel, NodeLabels, NodeShape, NodeSignal, Notice, Notices, PodRoom, Resources,
    Taint,
};
use muster_proto::federation::pb::NodeOrder;
use muster_shim::clock::wall_clock;
use muster_shim::durable::{self, Durability};
use tokio::sync::watch;

use super::node::NodeView;
use crate::autoscaling::arrivals::Arrivals;
use crate::view::View;

/// In the state folder: names by position.
const FILE: &str = "nodes.json";
/// Maximum number of label values reported. Keys with the fewest values take precedence, so large clusters omit
/// per-Node labels such as the host name.
const MOST_LABELS: usize = 4_096;
/// The notices of removed Nodes expire without any event of the cluster.
const LOOK_AGAIN: Duration = Duration::from_secs(60);

/// The Nodes of a cluster. Clones share it.
#[derive(Clone)]
pub struct Inventory {
    view: Arc<View>,
    places: Arc<Mutex<Places>>,
    /// Namespaces whose jobs are accepted. Empty means all.
    namespaces: Arc<[String]>,
    state: PathBuf,
    changes: watch::Receiver<()>,
}

/// The Nodes as the hub sees them.
#[derive(Clone, Debug, Default)]
pub struct ClusterNodes {
    pub shapes: Vec<NodeShape>,
    pub labels: NodeLabels,
    pub notices: Notices,
    pub hardware: Arc<Hardware>,
}

/// The positions and labels of the Nodes.
struct Places {
    /// Node names by position.
    names: Vec<String>,
    /// Cached labels, with the version of the view they were computed from.
    labels: (u64, NodeLabels),
    arrivals: Arrivals,
}

impl Inventory {
    /// Opens the inventory of a view, keeping the positions that earlier agents assigned.
    pub(crate) fn open(view: Arc<View>, state: &Path, namespaces: Vec<String>) -> Inventory {
        // An unreadable file is rebuilt. Claims of running pods then count against other Nodes until they end.
        let names = durable::read_json(state, FILE).ok().flatten().unwrap_or_default();
        let arrivals = Arrivals::open(state, wall_clock());
        let places = Places { names, labels: (0, NodeLabels::default()), arrivals };
        let changes = view.capacity_changed.subscribe();
        let (places, namespaces) = (Arc::new(Mutex::new(places)), namespaces.into());
        Inventory { view, places, namespaces, state: state.to_owned(), changes }
    }

    /// Returns the Nodes' current capacity, labels and notices, after persisting the positions of new Nodes.
    ///
    /// # Errors
    /// The state folder cannot be written.
    pub fn nodes(&self) -> std::io::Result<ClusterNodes> {
        // Read the version first, so that a concurrent change is picked up next time.
        let relabelled = self.view.relabelled();
        let mut nodes = self.view.nodes();
        let mut places = self.lock();
        places.arrivals.close(&mut nodes);
        let settled = settle(&places.names, &nodes);
        if places.names != settled {
            durable::write_json(&self.state, FILE, &settled, Durability::Synced)?;
            places.names = settled;
        }
        if places.labels.0 != relabelled {
            let labels = labels(&places.names, &nodes).with_namespaces(&self.namespaces);
            places.labels = (relabelled, labels);
        }
        let (shapes, notices) = (shapes(&places.names, &nodes), notices(&places.names, &nodes));
        Ok(ClusterNodes {
            hardware: hardware(&places.names, &nodes),
            shapes,
            labels: places.labels.1.clone(),
            notices,
        })
    }

    /// Notes the orders that an autoscaler has yet to deliver.
    pub(crate) fn await_orders(&self, orders: &[NodeOrder]) {
        let nodes = self.view.nodes();
        if self.lock().arrivals.update(orders, &nodes, wall_clock()) {
            self.view.capacity_changed.send_replace(());
        }
    }

    /// Returns why no Node can start pods, or an empty string if there is no problem.
    pub fn trouble(&self) -> Arc<str> {
        self.view.trouble()
    }

    /// Returns a namespace that the agent may use, if it is kept to some.
    pub(crate) fn first_namespace(&self) -> Option<&str> {
        self.namespaces.first().map(String::as_str)
    }

    /// The name of the Node at a position.
    pub(crate) fn name(&self, position: u32) -> Option<String> {
        self.lock().names.get(usize::try_from(position).ok()?).cloned()
    }

    /// Waits until the Nodes may have changed since the last call.
    pub async fn changed(&mut self) {
        // The view, and with it the sender, lives as long as this does.
        let _either = tokio::time::timeout(LOOK_AGAIN, self.changes.changed()).await;
    }

    fn lock(&self) -> MutexGuard<'_, Places> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Assigns positions to new Nodes, reusing those of removed Nodes. Similar Nodes are grouped to keep shapes few.
fn settle(places: &[String], nodes: &BTreeMap<String, NodeView>) -> Vec<String> {
    let known: BTreeSet<&String> = places.iter().collect();
    let mut new: Vec<(&String, &NodeView)> = nodes.iter().filter(|(name, _)| !known.contains(name)).collect();
    new.sort_by_key(|(name, node)| (node.gpu_model.clone(), node.allocatable, (*name).clone()));
    let mut new = new.into_iter().map(|(name, _)| name.clone());
    let mut settled = places.to_vec();
    for place in settled.iter_mut().filter(|place| !nodes.contains_key(*place)) {
        let Some(name) = new.next() else { break };
        *place = name;
    }
    settled.extend(new);
    settled
}

fn shapes(places: &[String], nodes: &BTreeMap<String, NodeView>) -> Vec<NodeShape> {
    let mut shapes: Vec<NodeShape> = Vec::new();
    for place in places {
        let node = nodes.get(place);
        let open = node.filter(|node| node.closed.is_none());
        let gpu_model = node.and_then(|node| node.gpu_model.clone());
        let allocatable = open.map_or_else(Resources::default, |node| node.allocatable);
        let pods = open.map_or_else(PodRoom::default, |node| node.pods);
        match shapes.last_mut() {
            Some(last)
                if last.gpu_model == gpu_model && last.allocatable == allocatable && last.pods == pods =>
            {
                last.nodes += 1;
            }
            _ => shapes.push(NodeShape { gpu_model, allocatable, nodes: 1, pods }),
        }
    }
    shapes
}

fn notices(places: &[String], nodes: &BTreeMap<String, NodeView>) -> Notices {
    let of_place = |(node, name)| Some(Notice { node, ..nodes.get::<String>(name)?.notice.clone()? });
    Notices((0..).zip(places).filter_map(of_place).collect())
}

fn hardware(places: &[String], nodes: &BTreeMap<String, NodeView>) -> Arc<Hardware> {
    let of_place = |(node, name)| Some(NodeSignal { node, ..nodes.get::<String>(name)?.signal.clone()? });
    Arc::new(Hardware { signals: (0..).zip(places).filter_map(of_place).collect(), ..Hardware::default() })
}

/// The labels of the Nodes at these places.
fn labels(places: &[String], nodes: &BTreeMap<String, NodeView>) -> NodeLabels {
    let (name_key, names) = (Arc::from(NAME), distinct_names(places, nodes));
    let mut by_key: BTreeMap<&Arc<str>, BTreeMap<&Arc<str>, Vec<u32>>> = BTreeMap::new();
    for (position, node) in (0_u32..).zip(places.iter().map(|place| nodes.get(place))) {
        for (key, value) in node.into_iter().flat_map(|node| node.labels.iter()) {
            by_key.entry(key).or_default().entry(value).or_default().push(position);
        }
    }
    for (position, name) in &names {
        by_key.entry(&name_key).or_default().insert(name, vec![*position]);
    }
    let mut fewest: Vec<(usize, &Arc<str>)> =
        by_key.iter().map(|(key, values)| (values.len(), *key)).collect();
    // Taints take precedence, because they keep jobs away.
    fewest.sort_by_key(|(values, key)| (!Taint::is_label(key), *values, *key));
    let mut left = MOST_LABELS;
    for (values, key) in fewest {
        match left.checked_sub(values) {
            Some(rest) => left = rest,
            None => drop(by_key.remove(key)),
        }
    }
    let label = |key: &Arc<str>, (value, on): (&Arc<str>, Vec<u32>)| NodeLabel {
        key: Arc::clone(key),
        value: Arc::clone(value),
        nodes: on.into_iter().collect::<IndexSet>().to_string().into(),
    };
    let all = by_key.into_iter().flat_map(|(key, values)| values.into_iter().map(move |one| label(key, one)));
    NodeLabels(Arc::new(all.collect()))
}

/// The names of all Nodes by position, for `matchFields`. Empty if the hub can read them from the host names.
fn distinct_names(places: &[String], nodes: &BTreeMap<String, NodeView>) -> Vec<(u32, Arc<str>)> {
    let differs = |(name, node): (&String, &NodeView)| {
        node.labels.iter().any(|(key, host)| **key == *HOSTNAME && **host != **name)
    };
    if !nodes.iter().any(differs) {
        return Vec::new();
    }
    let present = (0..).zip(places).filter(|(_, name)| nodes.contains_key(*name));
    present.map(|(position, name)| (position, name.as_str().into())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::node::Closed;

    fn node(gpus: u64, closed: Option<Closed>) -> NodeView {
        NodeView {
            gpu_model: Some(muster_model::GpuModel::new("H100")),
            has_product_label: true,
            device: Some("nvidia.com/gpu".to_owned()),
            allocatable: Resources { gpu_milli: gpus * 1000, cpu_milli: 8_000, memory_bytes: 1 << 30 },
            pods: PodRoom(Some(110)),
            failed: 0,
            signal: None,
            closed,
            is_down: false,
            notice: None,
            labels: Arc::new([]),
        }
    }

    fn nodes(list: &[(&str, NodeView)]) -> BTreeMap<String, NodeView> {
        list.iter().map(|(name, node)| ((*name).to_owned(), node.clone())).collect()
    }

    fn summary(places: &[String], nodes: &BTreeMap<String, NodeView>) -> Vec<(u64, u32)> {
        shapes(places, nodes).iter().map(|shape| (shape.allocatable.gpu_milli / 1000, shape.nodes)).collect()
    }

    #[test]
    fn a_node_keeps_its_position_whatever_happens_to_others() {
        let first = nodes(&[("a", node(8, None)), ("b", node(4, None)), ("c", node(8, None))]);
        let places = settle(&[], &first);
        assert_eq!(places, ["b", "a", "c"]);
        assert_eq!(summary(&places, &first), [(4, 1), (8, 2)]);
        let fewer = nodes(&[("b", node(4, Some(Closed::Withheld))), ("c", node(7, None))]);
        assert_eq!(settle(&places, &fewer), places);
        assert_eq!(summary(&places, &fewer), [(0, 1), (0, 1), (7, 1)]);
        let more =
            nodes(&[("b", node(4, None)), ("c", node(8, None)), ("d", node(8, None)), ("e", node(1, None))]);
        let places = settle(&places, &more);
        assert_eq!(places, ["b", "e", "c", "d"]);
        assert_eq!(summary(&places, &more), [(4, 1), (1, 1), (8, 2)]);
    }

    #[test]
    fn the_nodes_of_an_open_order_stay_closed_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let restarted = |at_ms| Arrivals::open(folder.path(), muster_model::TimeMs(at_ms));
        let both = nodes(&[("old", node(8, None)), ("new", node(8, None))]);
        let closed = |arrivals: &Arrivals| -> Vec<String> {
            let mut nodes = both.clone();
            arrivals.close(&mut nodes);
            nodes.into_iter().filter(|(_, node)| node.closed.is_some()).map(|(name, _)| name).collect()
        };
        let orders =
            [NodeOrder { groups: vec!["group".into()], timeout_seconds: 60, ..NodeOrder::default() }];
        restarted(0).update(&orders, &nodes(&[("old", node(8, None))]), muster_model::TimeMs(0));

        let mut arrivals = restarted(1_000);
        assert_eq!(closed(&arrivals), ["new"], "before the hub repeats the order");
        assert!(!arrivals.update(&orders, &both, muster_model::TimeMs(2_000)));
        assert_eq!(closed(&arrivals), ["new"], "after the hub has repeated it");
        assert_eq!(closed(&restarted(60_000)), [""; 0], "after its timeout");

        assert!(arrivals.update(&[], &both, muster_model::TimeMs(3_000)));
        assert_eq!(closed(&restarted(4_000)), [""; 0], "after its end");
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_forgets_open_orders_is_caught() {
        let test: fn() = the_nodes_of_an_open_order_stay_closed_after_a_restart;
        muster_model::mutants::assert_each_is_caught(&[("restart_forgets_arrivals", test)]);
    }

    #[test]
    fn labels_say_at_which_places_they_are() {
        let labelled = |rack: &str, host: &str| NodeView {
            labels: [("host", host), ("rack", rack)].map(|(key, value)| (key.into(), value.into())).into(),
            ..node(8, None)
        };
        let mut all =
            nodes(&[("a", labelled("x", "a")), ("b", labelled("x", "b")), ("d", labelled("y", "d"))]);
        let places = ["a", "b", "gone", "d"].map(str::to_owned);
        let labels_text = |nodes: &BTreeMap<String, NodeView>, places: &[String]| -> Vec<String> {
            let NodeLabels(labels) = labels(places, nodes);
            labels.iter().map(|label| format!("{}={} {}", label.key, label.value, label.nodes)).collect()
        };
        assert_eq!(
            labels_text(&all, &places),
            ["host=a 0", "host=b 1", "host=d 3", "rack=x 0,1", "rack=y 3"]
        );
        let renamed = NodeView { labels: [(HOSTNAME.into(), "ip-1".into())].into(), ..node(8, None) };
        assert_eq!(
            labels_text(&nodes(&[("b", renamed)]), &places),
            ["kubernetes.io/hostname=ip-1 1", "metadata.name=b 1"]
        );
        // Per-Node labels are omitted when there are too many Nodes.
        let many: Vec<String> = (0..=MOST_LABELS).map(|number| format!("n{number:05}")).collect();
        all = many.iter().map(|name| (name.clone(), labelled("x", name))).collect();
        assert_eq!(labels_text(&all, &many), [format!("rack=x 0-{MOST_LABELS}")]);
    }
}
