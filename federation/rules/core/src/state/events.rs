//! Finds the Events of an object.

use std::sync::Arc;

use muster_model::{EventSpec, Key, Object, Status, kinds};

use super::State;

impl State {
    /// Returns the Events that the hub has recorded for an object, oldest first. There are few, since they expire after
    /// an hour.
    pub fn events_of<'a>(
        &'a self,
        object: &'a Object,
    ) -> impl Iterator<Item = (&'a Arc<Object>, &'a EventSpec)> {
        let namespace = event_namespace(object);
        let first = Key::new(kinds::EVENT, namespace, &format!("{}.", object.key.name));
        let later = self.list(&first.kind, Some(namespace), Some(&first));
        let named = later.take_while(move |found| found.key.name.starts_with(&*first.name));
        named.filter_map(|found| match &found.status {
            Status::Event(event) if event.involved_uid == object.meta.uid => Some((found, &**event)),
            _ => None,
        })
    }
}

/// Returns the namespace for an object's Events: its own, or `default`.
pub(crate) fn event_namespace(object: &Object) -> &str {
    if object.key.namespace.is_empty() { "default" } else { &object.key.namespace }
}
