//! Label selectors, as Kubernetes defines them.

use std::collections::BTreeMap;
use std::sync::Arc;

/// Key prefix of the pseudo-label that holds a Node's count of a resource. No real label has it.
const RESOURCE: &str = "resource:";

/// One requirement on a label.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Requirement {
    /// The label is there with one of these values.
    In(Arc<str>, Vec<Arc<str>>),
    /// The label is absent or has another value than these.
    NotIn(Arc<str>, Vec<Arc<str>>),
    /// The label is there.
    Exists(Arc<str>),
    /// The label is absent.
    Absent(Arc<str>),
    /// The label is a number above this one.
    Above(Arc<str>, i64),
    /// The label is a number below this one.
    Below(Arc<str>, i64),
    /// The label is there, with one value for all pods of a job.
    Same(Arc<str>),
    /// One value for all pods, where there is room for that.
    SameIfPossible(Arc<str>),
}

/// All of these requirements; the empty selector matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Selector(pub Vec<Requirement>);

impl Selector {
    /// Whether these labels satisfy every requirement; else the first that they do not.
    pub fn check(&self, labels: &BTreeMap<Arc<str>, Arc<str>>) -> Result<(), &Requirement> {
        self.0.iter().find(|r| !r.holds(labels)).map_or(Ok(()), Err)
    }
}

/// Returns the pseudo-label key under which Nodes report their count of an untracked resource.
pub fn resource_label(resource: &str) -> Arc<str> {
    format!("{RESOURCE}{resource}").into()
}

/// Returns the resource whose count a pseudo-label holds.
pub fn labelled_resource(key: &str) -> Option<&str> {
    key.strip_prefix(RESOURCE)
}

impl Requirement {
    /// Requires a Node with at least `count` of a resource.
    pub fn has(resource: &str, count: u64) -> Requirement {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        Requirement::Above(resource_label(resource), count.saturating_sub(1))
    }

    /// Returns the resource and its minimum count per Node, if this is a resource requirement.
    pub fn resource(&self) -> Option<(&str, i64)> {
        match self {
            Requirement::Above(key, than) => Some((labelled_resource(key)?, than.saturating_add(1))),
            _ => None,
        }
    }

    /// Returns the label key.
    pub fn key(&self) -> &Arc<str> {
        match self {
            Requirement::In(key, _)
            | Requirement::NotIn(key, _)
            | Requirement::Exists(key)
            | Requirement::Absent(key)
            | Requirement::Above(key, _)
            | Requirement::Below(key, _)
            | Requirement::Same(key)
            | Requirement::SameIfPossible(key) => key,
        }
    }

    /// Whether the label may have this value, or be absent. A text that is no number is neither above nor below one.
    pub fn allows(&self, value: Option<&str>) -> bool {
        let is_in = |values: &[Arc<str>]| value.is_some_and(|value| values.iter().any(|one| **one == *value));
        let number = || value.and_then(|value| value.parse::<i64>().ok());
        match self {
            Requirement::In(_, values) => is_in(values),
            Requirement::NotIn(_, values) => !is_in(values),
            Requirement::Exists(_) | Requirement::Same(_) => value.is_some(),
            Requirement::Absent(_) => value.is_none(),
            Requirement::Above(_, than) => number().is_some_and(|number| number > *than),
            Requirement::Below(_, than) => number().is_some_and(|number| number < *than),
            Requirement::SameIfPossible(_) => true,
        }
    }

    /// Whether the labels satisfy the requirement. Resource requirements always pass, since members without per-Node
    /// labels report no such resources.
    fn holds(&self, labels: &BTreeMap<Arc<str>, Arc<str>>) -> bool {
        self.resource().is_some() || self.allows(labels.get(self.key()).map(|value| &**value))
    }
}

impl std::fmt::Display for Requirement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some((resource, count)) = self.resource() {
            return write!(f, "{count} {resource} on its Node");
        }
        match self {
            Requirement::In(key, values) if values.len() == 1 => write!(f, "{key}={}", values[0]),
            Requirement::In(key, values) => write!(f, "{key} in ({})", values.join(",")),
            Requirement::NotIn(key, values) => write!(f, "{key} notin ({})", values.join(",")),
            Requirement::Exists(key) => f.write_str(key),
            Requirement::Absent(key) => write!(f, "!{key}"),
            Requirement::Above(key, than) => write!(f, "{key}>{than}"),
            Requirement::Below(key, than) => write!(f, "{key}<{than}"),
            Requirement::Same(key) | Requirement::SameIfPossible(key) => write!(f, "one {key} for all pods"),
        }
    }
}
