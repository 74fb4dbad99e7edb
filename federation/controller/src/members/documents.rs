//! Resolves the objects that pod templates reference, at the leader, and sends them to the member with the job.
//!
//! ```text
//!  Full, Delta --references of each attempt--> state --open--> Documents, before the message itself
//!  one of them changed --------------------------------------> Documents again, to sessions that were told of it
//! ```
//!
//! Only [`open`] resolves a reference to values. This module stores only names: values are sent in one message to the
//! member that holds the attempt, which keeps them in memory. If this replica lacks a Secret's key, the pod waits, and
//! the Secret is sent when the key arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use muster_core::State;
use muster_kubeapi::kinds::{self, Reference};
use muster_leader::SessionId;
use muster_model::{DesiredAttempt, Epoch, Event, Key, Kind, ToMember};
use muster_proto::federation::{AttemptDocuments, DocumentKind, HubMessage, PodDocument};

use crate::secrets::{KeyId, SealError, Vault};

/// The model's name of ConfigMaps.
const CONFIG_MAPS: &str = "configmaps";
/// The model's name of Secrets.
const SECRETS: &str = "secrets";
/// The model's name of Services.
const SERVICES: &str = "services";
/// Maximum bytes of values per attempt. Documents over the limit are omitted, and the pod reports them as missing.
const ATTEMPT_MAX_BYTES: usize = 16 << 20;
/// Bytes of values per message; an attempt is never split across messages.
const MESSAGE_BYTES: usize = 16 << 20;

/// The objects that an attempt's template references.
struct Named {
    namespace: Arc<str>,
    references: BTreeSet<Reference>,
}

/// Tracks, by name, the documents sent to each session.
pub struct TravellingDocuments {
    vault: Vault,
    /// The vault's key ids at the last check.
    keys: Vec<KeyId>,
    told: BTreeMap<SessionId, BTreeMap<Epoch, Named>>,
}

impl TravellingDocuments {
    pub fn new(vault: Vault) -> TravellingDocuments {
        TravellingDocuments { keys: vault.ids(), vault, told: BTreeMap::new() }
    }

    /// Returns the documents that must be sent on the session before `message`.
    pub fn before(&mut self, session: SessionId, message: &ToMember, state: &State) -> Vec<HubMessage> {
        match message {
            ToMember::Full { attempts, .. } => {
                self.told.insert(session, BTreeMap::new());
                self.tell(session, attempts, state)
            }
            ToMember::Delta { changed, gone, .. } => {
                if let Some(told) = self.told.get_mut(&session) {
                    gone.iter().for_each(|epoch| drop(told.remove(epoch)));
                }
                self.tell(session, changed, state)
            }
            ToMember::Ack { .. }
            | ToMember::ReportsTaken { .. }
            | ToMember::Close { .. }
            | ToMember::Transfers { .. } => Vec::new(),
        }
    }

    /// Returns messages that resend changed objects to the attempts that reference them, since a pod may be waiting for
    /// one.
    pub fn changed(&self, events: &[Event], state: &State) -> Vec<(SessionId, HubMessage)> {
        let keys = events.iter().filter_map(|event| match event {
            Event::Changed { key, .. } => Some(key),
            _ => None,
        });
        keys.flat_map(|key| self.object_changed(key, state)).collect()
    }

    fn object_changed(&self, key: &Key, state: &State) -> Vec<(SessionId, HubMessage)> {
        let name = key.name.to_string();
        let reference = match key.kind.as_str() {
            CONFIG_MAPS => Reference::ConfigMap(name),
            SECRETS => Reference::Secret(name),
            SERVICES => Reference::Service(name),
            _ => return Vec::new(),
        };
        let names_it =
            |named: &Named| named.namespace == key.namespace && named.references.contains(&reference);
        self.again(names_it, state)
    }

    /// Returns messages that resend Secrets to the attempts that reference them, if this replica's keys have changed.
    pub fn keys_changed(&mut self, state: &State) -> Vec<(SessionId, HubMessage)> {
        let keys = self.vault.ids();
        if std::mem::replace(&mut self.keys, keys) == self.keys {
            return Vec::new();
        }
        let is_secret = |reference: &Reference| matches!(reference, Reference::Secret(_));
        self.again(|named| named.references.iter().any(is_secret), state)
    }

    fn again(&self, which: impl Fn(&Named) -> bool, state: &State) -> Vec<(SessionId, HubMessage)> {
        let mut messages = Vec::new();
        for (session, told) in &self.told {
            let attempts = told.iter().filter(|(_, named)| which(named));
            let attempts = attempts.map(|(epoch, named)| self.documents(*epoch, named, state)).collect();
            messages.extend(in_messages(attempts).into_iter().map(|message| (*session, message)));
        }
        messages
    }

    /// Forgets a closed session.
    pub fn closed(&mut self, session: SessionId) {
        self.told.remove(&session);
    }

    fn tell(
        &mut self,
        session: SessionId,
        attempts: &[Arc<DesiredAttempt>],
        state: &State,
    ) -> Vec<HubMessage> {
        let mut all = Vec::new();
        for attempt in attempts {
            let references = kinds::references(&attempt.body, &attempt.spec.templates());
            if references.is_empty() {
                continue;
            }
            let named = Named { namespace: Arc::clone(&attempt.job.namespace), references };
            all.push(self.documents(attempt.epoch, &named, state));
            self.told.entry(session).or_default().insert(attempt.epoch, named);
        }
        in_messages(all)
    }

    fn documents(&self, epoch: Epoch, named: &Named, state: &State) -> AttemptDocuments {
        let mut left = ATTEMPT_MAX_BYTES;
        let mut documents = Vec::new();
        for reference in &named.references {
            let found = open(&self.vault, state, &named.namespace, reference).unwrap_or_else(|error| {
                tracing::error!(epoch = epoch.0, %error, "a Secret was not sent with its attempt");
                None
            });
            if let Some(document) = found.filter(|document| bytes_of(document) <= left) {
                left -= bytes_of(&document);
                documents.push(document);
            }
        }
        AttemptDocuments { epoch, documents }
    }
}

/// Reads the values of a referenced object, if it exists. No other code reads them.
fn open(
    vault: &Vault,
    state: &State,
    namespace: &str,
    reference: &Reference,
) -> Result<Option<PodDocument>, SealError> {
    let (kind, of, name) = match reference {
        Reference::ConfigMap(name) => (CONFIG_MAPS, DocumentKind::ConfigMap, name),
        Reference::Secret(name) => (SECRETS, DocumentKind::Secret, name),
        Reference::Service(name) => (SERVICES, DocumentKind::Service, name),
    };
    let key = Key { kind: Kind::new(kind), namespace: namespace.into(), name: name.as_str().into() };
    let Some(object) = state.get(&key) else { return Ok(None) };
    let data = match of {
        DocumentKind::ConfigMap => kinds::config_map_data(object),
        DocumentKind::Secret => kinds::secret_data(&*vault.open_object(object)?),
        DocumentKind::Service => kinds::service_data(object),
    };
    let data = data.into_iter().map(|(key, value)| (key, Bytes::from(value))).collect();
    Ok(Some(PodDocument { kind: of, name: name.clone(), data }))
}

fn bytes_of(document: &PodDocument) -> usize {
    document.data.iter().map(|(key, value)| key.len() + value.len()).sum()
}

fn in_messages(attempts: Vec<AttemptDocuments>) -> Vec<HubMessage> {
    let mut messages = Vec::new();
    let (mut part, mut bytes) = (Vec::new(), 0);
    for attempt in attempts {
        let more: usize = attempt.documents.iter().map(bytes_of).sum();
        if bytes + more > MESSAGE_BYTES && !part.is_empty() {
            messages.push(HubMessage::Documents(std::mem::take(&mut part)));
            bytes = 0;
        }
        bytes += more;
        part.push(attempt);
    }
    if !part.is_empty() {
        messages.push(HubMessage::Documents(part));
    }
    messages
}
