//! Kubernetes Events. Repeats are counted, as in Kubernetes' event correlator, and all expire after an hour.

use std::sync::Arc;

use muster_model::{
    Answer, Document, EventSeverity, EventSpec, Key, Meta, Object, Rejection, Status, Uid, kinds,
};

use super::Step;
use crate::by_key::ByKey;
use crate::digest::hash128;
use crate::state::events::event_namespace;

/// Maximum number of Events, about 0.6 kB each. The oldest are deleted first.
const EVENTS_MAX: u64 = 200_000;

impl Step<'_> {
    /// Records an Event for the object with this key.
    pub(super) fn note_object(
        &mut self,
        involved: &Key,
        reason: &Arc<str>,
        message: &Arc<str>,
        severity: EventSeverity,
        source: &Arc<str>,
    ) -> Result<Answer, Rejection> {
        let object = self.find(involved)?;
        self.note_from(&object, reason, message, severity, source);
        Ok(Answer::Done)
    }

    /// Records an Event for an object.
    pub(super) fn note(&mut self, object: &Object, reason: &str, message: &str, severity: EventSeverity) {
        self.note_from(object, reason, message, severity, "muster");
    }

    /// Records an Event for a new object, skipping the search for repeats.
    pub(super) fn note_created(&mut self, object: &Object, reason: &str, message: &str) {
        let first = self.first_event(object, reason, message, EventSeverity::Normal, "muster");
        self.tell(object, None, Box::new(first));
    }

    fn note_from(
        &mut self,
        object: &Object,
        reason: &str,
        message: &str,
        severity: EventSeverity,
        source: &str,
    ) {
        // Shares are hidden, so their Events go to their job.
        let job = object.is_share().then(|| self.state.load(&object.job_key())).flatten();
        let object = job.as_deref().unwrap_or(object);
        let again = self.earlier_event(object, reason, message, source);
        let event = match again.as_ref().map(|object| &object.status) {
            Some(Status::Event(event)) => event.clone(),
            _ => Box::new(self.first_event(object, reason, message, severity, source)),
        };
        self.tell(object, again, event);
    }

    /// Increments the Event's count and stores it, replacing `again` if given.
    fn tell(&mut self, object: &Object, again: Option<Arc<Object>>, mut event: Box<EventSpec>) {
        if self.state.is_scratch {
            return;
        }
        event.count += 1;
        event.last = self.time;
        let (key, meta) = match again {
            Some(object) => (object.key.clone(), object.meta.clone()),
            None => {
                // Name by revision, so that an object's Events list in order even within one second.
                let name = format!("{}.{:016x}", object.key.name, self.next_revision().0);
                let hash = hash128(&(object.meta.uid, &*event.reason, &*event.message, &*event.source));
                (Key::new(kinds::EVENT, event_namespace(object), &name), self.event_meta(hash))
            }
        };
        self.store(Object { key, meta, document: Document::default(), status: Status::Event(event) });
        self.bound_events();
    }

    /// Finds an identical earlier Event of this object.
    fn earlier_event(
        &self,
        object: &Object,
        reason: &str,
        message: &str,
        source: &str,
    ) -> Option<Arc<Object>> {
        let is_identical = |event: &EventSpec| {
            (&*event.reason, &*event.message, &*event.source) == (reason, message, source)
        };
        let (found, _) = self.state.events_of(object).find(|(_, event)| is_identical(event))?;
        Some(Arc::clone(found))
    }

    fn first_event(
        &self,
        object: &Object,
        reason: &str,
        message: &str,
        severity: EventSeverity,
        source: &str,
    ) -> EventSpec {
        EventSpec {
            involved: object.key.clone(),
            involved_uid: object.meta.uid,
            reason: reason.into(),
            message: message.into(),
            severity,
            count: 0,
            first: self.time,
            last: self.time,
            source: source.into(),
        }
    }

    /// Builds an Event's metadata. The uid derives from content and revision, so all replicas agree on it.
    fn event_meta(&self, hash: u128) -> Meta {
        Meta { generation: 0, ..Meta::new(Uid(hash128(&(hash, self.next_revision()))), self.time) }
    }

    fn bound_events(&mut self) {
        if self.state.count(&muster_model::Kind::new(kinds::EVENT)) <= EVENTS_MAX {
            return;
        }
        let oldest = self.state.indexes.event_expiry.get_min().cloned();
        if let Some((_, ByKey(event))) = oldest {
            self.remove(&event.key);
        }
    }
}
