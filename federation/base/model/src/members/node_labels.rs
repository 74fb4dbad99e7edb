//! Labels and taints of a member's Nodes: which of them a job may use.

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{IndexSet, Requirement, Taint, TaintEffect};

/// Key prefix of taints stored as labels, followed by effect and key. No real label has it.
const TAINT: &str = "taint:";

/// Pseudo-label key for the namespaces that a restricted member may use. No real label has it.
const NAMESPACE: &str = "namespace:";

/// A label, and the Nodes that have it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeLabel {
    /// The label's key.
    pub key: Arc<str>,
    /// The label's value.
    pub value: Arc<str>,
    /// The positions of the Nodes in the member, as `0-3,7`.
    pub nodes: Arc<str>,
}

/// The labels of a member's Nodes, sorted by key and value. If it reports none, its Nodes have the member's labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeLabels(pub Arc<Vec<NodeLabel>>);

/// Skips an empty list, so that state digests of older versions stay valid.
impl Hash for NodeLabels {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.are_told() {
            self.0.hash(state);
        }
    }
}

impl NodeLabels {
    /// Whether the member reports Node labels.
    pub fn are_told(&self) -> bool {
        !self.0.is_empty()
    }

    /// Adds the namespaces to which the member is restricted. An empty list means no restriction.
    #[must_use]
    pub fn with_namespaces(self, namespaces: &[String]) -> NodeLabels {
        if namespaces.is_empty() {
            return self;
        }
        let mut all = Arc::unwrap_or_clone(self.0);
        let label = |name: &String| NodeLabel {
            key: NAMESPACE.into(),
            value: name.as_str().into(),
            nodes: "".into(),
        };
        all.extend(namespaces.iter().map(label));
        all.sort();
        all.dedup();
        NodeLabels(Arc::new(all))
    }

    /// Returns the namespaces that the member may use; empty if it may use all.
    pub fn namespaces(&self) -> impl Iterator<Item = &Arc<str>> {
        self.of_key(NAMESPACE).map(|label| &label.value)
    }

    /// The taints that a Node has.
    pub fn taints_of(&self, node: u32) -> impl Iterator<Item = Taint> {
        self.taints().filter(move |(_, on)| IndexSet::has(on, node)).map(|(taint, _)| taint)
    }

    /// The value of a label that a Node has.
    pub fn value_of(&self, node: u32, key: &str) -> Option<Arc<str>> {
        self.of_key(key).find(|label| IndexSet::has(&label.nodes, node)).map(|label| Arc::clone(&label.value))
    }

    /// Returns the Nodes with an untolerated taint, or `None` if there is no such taint.
    pub fn tainted(&self, tolerates: impl Fn(&Taint) -> bool, nodes: u32) -> Option<BTreeSet<u32>> {
        let mut hostile = self.taints().filter(|(taint, _)| !tolerates(taint)).peekable();
        hostile.peek()?;
        let on = hostile.flat_map(|(_, on)| IndexSet::parse(on, nodes).iter().collect::<Vec<_>>());
        Some(on.collect())
    }

    fn taints(&self) -> impl Iterator<Item = (Taint, &str)> {
        let first = self.0.partition_point(|label| *label.key < *TAINT);
        self.0[first..]
            .iter()
            .map_while(|label| Some((Taint::of_label(&label.key, &label.value)?, &*label.nodes)))
    }

    /// Returns the adapters of fast networks that a Node offers, by the names of their resources.
    pub fn network_devices(&self, node: u32) -> impl Iterator<Item = &str> {
        let own = self.0.iter().filter_map(|label| Some((crate::labelled_resource(&label.key)?, label)));
        own.filter(move |(name, label)| crate::is_network_device(name) && IndexSet::has(&label.nodes, node))
            .map(|(name, _)| name)
    }

    /// Whether any Node has a label with this key.
    pub fn has_key(&self, key: &str) -> bool {
        self.of_key(key).next().is_some()
    }

    /// Groups the Nodes by their value for this label.
    pub fn alike(&self, key: &str, nodes: u32) -> impl Iterator<Item = BTreeSet<u32>> {
        self.of_key(key).map(move |label| IndexSet::parse(&label.nodes, nodes).iter().collect())
    }

    /// Those of `nodes` Nodes whose value of `key` satisfies the requirement. O(Nodes)
    pub fn satisfying(&self, key: &str, requirement: &Requirement, nodes: u32) -> BTreeSet<u32> {
        let (mut fitting, mut labelled) = (BTreeSet::new(), BTreeSet::new());
        for label in self.of_key(key) {
            let on = IndexSet::parse(&label.nodes, nodes);
            labelled.extend(on.iter());
            if requirement.allows(Some(&label.value)) {
                fitting.extend(on.iter());
            }
        }
        if requirement.allows(None) {
            fitting.extend((0..nodes).filter(|node| !labelled.contains(node)));
        }
        fitting
    }

    /// Returns the labels with this key.
    pub fn of_key(&self, key: &str) -> impl Iterator<Item = &NodeLabel> {
        let first = self.0.partition_point(|label| *label.key < *key);
        self.0[first..].iter().take_while(move |label| *label.key == *key)
    }
}

impl Taint {
    /// Encodes the taint as the key and value of a pseudo-label.
    pub fn as_label(&self) -> (Arc<str>, Arc<str>) {
        (format!("{TAINT}{}:{}", self.effect.as_str(), self.key).into(), Arc::clone(&self.value))
    }

    /// Whether this label key encodes a taint.
    pub fn is_label(key: &str) -> bool {
        key.starts_with(TAINT)
    }

    /// Decodes a taint from a pseudo-label, if it is one.
    pub fn of_label(key: &str, value: &Arc<str>) -> Option<Taint> {
        let (effect, key) = key.strip_prefix(TAINT)?.split_once(':')?;
        Some(Taint { key: key.into(), value: Arc::clone(value), effect: TaintEffect::parse(effect)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels() -> NodeLabels {
        let label = |(key, value, nodes): (&str, &str, &str)| NodeLabel {
            key: key.into(),
            value: value.into(),
            nodes: nodes.into(),
        };
        let all = [
            ("memory", "40960", "0,1"),
            ("memory", "81559", "2,3"),
            ("rack", "a", "0,2"),
            ("rack", "b", "1"),
        ];
        NodeLabels(Arc::new(all.map(label).into()))
    }

    fn matching(requirement: &Requirement) -> Vec<u32> {
        labels().satisfying(requirement.key(), requirement, 4).into_iter().collect()
    }

    #[test]
    fn nodes_are_chosen_by_their_labels() {
        assert_eq!(matching(&Requirement::Above("memory".into(), 50_000)), [2, 3]);
        assert_eq!(matching(&Requirement::In("rack".into(), vec!["a".into()])), [0, 2]);
        assert_eq!(matching(&Requirement::Absent("rack".into())), [3]);
        assert_eq!(matching(&Requirement::NotIn("rack".into(), vec!["a".into()])), [1, 3]);
        assert_eq!(matching(&Requirement::Exists("memory".into())), [0, 1, 2, 3]);
    }

    #[test]
    fn nodes_that_are_alike_come_together() {
        let racks: Vec<Vec<u32>> =
            labels().alike("rack", 4).map(|nodes| nodes.into_iter().collect()).collect();
        assert_eq!(racks, [vec![0, 2], vec![1]]);
        assert_eq!(matching(&Requirement::Same("rack".into())), [0, 1, 2]);
        assert_eq!(matching(&Requirement::SameIfPossible("rack".into())), [0, 1, 2, 3]);
    }

    #[test]
    fn taints_stand_among_the_labels() {
        let taint = |key: &str, effect| Taint { key: key.into(), value: "ml".into(), effect };
        let (team, gpu) = (taint("team", TaintEffect::NoSchedule), taint("gpu", TaintEffect::NoExecute));
        let NodeLabels(all) = labels();
        let mut all = all.to_vec();
        for (taint, nodes) in [(&gpu, "0"), (&team, "0,3")] {
            let (key, value) = taint.as_label();
            all.push(NodeLabel { key, value, nodes: nodes.into() });
        }
        all.push(NodeLabel { key: "zone".into(), value: "z".into(), nodes: "0-3".into() });
        let labels = NodeLabels(Arc::new(all));
        let on = |node| labels.taints_of(node).map(|taint| taint.to_string()).collect::<Vec<_>>();
        assert_eq!(
            (on(0), on(1)),
            (vec!["gpu=ml:NoExecute".to_owned(), "team=ml:NoSchedule".to_owned()], vec![])
        );
        assert_eq!(labels.tainted(|_| false, 4), Some(BTreeSet::from([0, 3])));
        assert_eq!(labels.tainted(|taint| *taint == team, 4), Some(BTreeSet::from([0])));
        assert_eq!(labels.tainted(|_| true, 4), None);
    }
}
