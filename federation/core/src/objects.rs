//! The objects in memory, by kind, namespace and name.
//!
//! Each level is a persistent tree. The lookup of a namespace or a credential thus costs the same beside a million jobs, and
//! that of a job compares only names.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use muster_model::{Key, Kind, Object};

/// A set of objects in the order of their keys. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Objects(OrdMap<Kind, Namespaces>);

type Namespaces = OrdMap<Arc<str>, OrdSet<ByName>>;

impl Objects {
    pub fn get(&self, key: &Key) -> Option<&Arc<Object>> {
        let found = self.0.get(&key.kind)?.get(&key.namespace)?.get(&*key.name)?;
        Some(&found.0)
    }

    /// Adds an object, and returns the one that had its key.
    pub fn insert(&mut self, object: &Arc<Object>) -> Option<Arc<Object>> {
        let namespaces = self.0.entry(object.key.kind.clone()).or_default();
        let names = namespaces.entry(Arc::clone(&object.key.namespace)).or_default();
        names.insert(ByName(Arc::clone(object))).map(|old| old.0)
    }

    pub fn remove(&mut self, key: &Key) -> Option<Arc<Object>> {
        let namespaces = self.0.get_mut(&key.kind)?;
        let names = namespaces.get_mut(&key.namespace)?;
        let old = names.remove(&*key.name)?;
        if names.is_empty() {
            namespaces.remove(&key.namespace);
        }
        Some(old.0)
    }

    /// Returns the objects of the wanted kinds.
    pub fn of_kinds(&self, is_wanted: fn(&str) -> bool) -> impl Iterator<Item = &Arc<Object>> {
        let kinds = self.0.iter().filter(move |(kind, _)| is_wanted(kind.as_str()));
        kinds.flat_map(|(_, namespaces)| namespaces.values()).flatten().map(|found| &found.0)
    }

    /// Returns the objects of a kind behind the key `after`, in one namespace or in all.
    pub fn list<'a>(
        &'a self,
        kind: &Kind,
        namespace: Option<&'a str>,
        after: Option<&Key>,
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        let first = after.map(|key| &*key.namespace).max(namespace).map_or(Unbounded, Included);
        let namespaces = self.0.get(kind).map(|all| all.range::<_, str>((first, Unbounded)));
        let wanted = namespaces
            .into_iter()
            .flatten()
            .take_while(move |(name, _)| namespace.is_none_or(|only| *only == ***name));
        let after = after.cloned();
        wanted.flat_map(move |(namespace, names)| {
            let start = match &after {
                Some(key) if key.namespace == *namespace => Excluded(&*key.name),
                _ => Unbounded,
            };
            names.range::<_, str>((start, Unbounded)).map(|found| &found.0)
        })
    }
}

/// An object that is equal and ordered by its name alone.
#[derive(Clone, Debug)]
struct ByName(Arc<Object>);

impl PartialEq for ByName {
    fn eq(&self, other: &ByName) -> bool {
        self.0.key.name == other.0.key.name
    }
}

impl Eq for ByName {}

impl PartialOrd for ByName {
    fn partial_cmp(&self, other: &ByName) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ByName {
    fn cmp(&self, other: &ByName) -> Ordering {
        self.0.key.name.cmp(&other.0.key.name)
    }
}

impl Borrow<str> for ByName {
    fn borrow(&self) -> &str {
        &self.0.key.name
    }
}
