//! S1: an acknowledged write is never lost.
//!
//! A job whose creation was acknowledged is there on every replica after healing, with the uid that was acknowledged,
//! unless somebody asked to delete it or its time to live passed. The last acknowledged suspend or resume holds.

use std::collections::{BTreeMap, BTreeSet};

use muster_core::State;
use muster_model::{JobPhase, Key, TimeMs, Uid};

use super::{JobChange, Violation, note};

/// The writes that were acknowledged to clients.
#[derive(Debug, Default)]
pub struct AcknowledgedWrites {
    created: BTreeMap<Key, Uid>,
    delete_asked: BTreeSet<Key>,
    removed: BTreeSet<Key>,
    suspended: BTreeMap<Key, bool>,
}

impl AcknowledgedWrites {
    /// Records an acknowledged job creation.
    pub fn created(&mut self, key: &Key, uid: Uid) {
        self.created.insert(key.clone(), uid);
    }

    /// Records that a client is about to delete this job.
    pub fn delete_asked(&mut self, key: &Key) {
        self.delete_asked.insert(key.clone());
    }

    /// Records an acknowledged suspend or resume; `None` if the outcome is unknown.
    pub fn suspended(&mut self, key: &Key, suspended: Option<bool>) {
        match suspended {
            Some(suspended) => drop(self.suspended.insert(key.clone(), suspended)),
            None => drop(self.suspended.remove(key)),
        }
    }

    /// Expects only the jobs that `is_kept` selects from now on, and forgets all suspend states.
    pub(super) fn forget(&mut self, is_kept: impl Fn(&Key, Uid) -> bool) {
        self.created.retain(|key, uid| is_kept(key, *uid));
        self.suspended.clear();
    }

    /// How many creations were acknowledged.
    pub fn count(&self) -> usize {
        self.created.len()
    }

    /// Checks that a removed job was deleted by a client or had expired.
    pub(crate) fn changed(&mut self, change: JobChange<'_>, time: TimeMs, found: &mut Vec<Violation>) {
        let (Some(old), None) = (change.old_job(), change.new) else { return };
        self.removed.insert(change.key.clone());
        let expired = match (&old.phase, old.spec.ttl_after_finished) {
            (JobPhase::Finished(finish), Some(ttl)) => finish.at.plus(ttl) <= time,
            _ => false,
        };
        if !expired && !self.delete_asked.contains(change.key) {
            note(found, "S1", format!("{} was removed; nobody asked for it", change.key));
        }
    }

    /// Checks after healing that a replica has every acknowledged write.
    pub fn check(&self, replica: usize, state: &State, found: &mut Vec<Violation>) {
        for (key, uid) in self.created.iter().filter(|(key, _)| !self.removed.contains(*key)) {
            let Some(object) = state.get(key) else {
                note(found, "S1", format!("{key} was acknowledged; replica {replica} does not have it"));
                continue;
            };
            if object.meta.uid != *uid {
                note(found, "S1", format!("{key} was acknowledged as {uid}, it is {}", object.meta.uid));
            }
            let suspended = object.job().map(|job| job.spec.suspend);
            if let Some(acknowledged) = self.suspended.get(key)
                && suspended != Some(*acknowledged)
            {
                note(
                    found,
                    "S1",
                    format!("{key}: suspend {acknowledged} was acknowledged, it is {suspended:?}"),
                );
            }
        }
    }
}
