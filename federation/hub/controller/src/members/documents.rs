//! Resolves the objects that pod templates reference, and those that select their pods, at the leader, and sends them to the
//! member with the job.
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
use muster_kubeapi::access::JobScope;
use muster_kubeapi::kinds::{self, Reference};
use muster_kubeapi::pod_security::{Policy, is_label};
use muster_leader::SessionId;
use muster_model::{Delegation, DesiredAttempt, Epoch, Event, JobSpec, Key, ToMember, variable};
use muster_proto::federation::{AttemptDocuments, DocumentKind, HubMessage, PodDocument, PodSecurity};

use super::selecting::{self, Selectors};
use crate::identity::certificates::Certificates;
use crate::secrets::{KeyId, SealError, Vault, job_token};

/// The kinds that travel, by the model's names.
const KINDS: [(&str, DocumentKind); 7] = [
    ("configmaps", DocumentKind::ConfigMap),
    (muster_model::kinds::SECRET, DocumentKind::Secret),
    ("serviceaccounts", DocumentKind::ServiceAccount),
    (muster_model::kinds::VOLUME_CLAIM, DocumentKind::VolumeClaim),
    (selecting::SERVICES, DocumentKind::Service),
    (selecting::BUDGETS, DocumentKind::DisruptionBudget),
    (selecting::POLICIES, DocumentKind::NetworkPolicy),
];
/// Maximum bytes of values per attempt. Documents over the limit are omitted, and the pod reports them as missing.
const ATTEMPT_MAX_BYTES: usize = 16 << 20;
/// Bytes of values per message; an attempt is never split across messages.
const MESSAGE_BYTES: usize = 16 << 20;

/// The objects that travel with an attempt.
struct Named {
    attempt: Arc<DesiredAttempt>,
    /// Those that its templates reference, whether they exist or not.
    references: BTreeSet<Key>,
    /// Those that select its pods.
    selecting: BTreeSet<Key>,
}

/// Tracks, by name, the documents sent to each session.
pub struct TravellingDocuments {
    vault: Vault,
    certificates: Certificates,
    /// The vault's key ids at the last check.
    keys: Vec<KeyId>,
    selectors: Selectors,
    told: BTreeMap<SessionId, BTreeMap<Epoch, Named>>,
}

impl TravellingDocuments {
    pub fn new(vault: Vault, certificates: Certificates) -> TravellingDocuments {
        TravellingDocuments {
            keys: vault.ids(),
            vault,
            certificates,
            selectors: Selectors::default(),
            told: BTreeMap::new(),
        }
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
    pub fn changed(&mut self, events: &[Event], state: &State) -> Vec<(SessionId, HubMessage)> {
        let keys = events.iter().filter_map(|event| match event {
            Event::Changed { key, .. } => Some(key),
            _ => None,
        });
        let travels = |key: &&Key| kind_of(key).is_some() || key.is(muster_model::kinds::NAMESPACE);
        keys.filter(travels).flat_map(|key| self.object_changed(key, state)).collect()
    }

    fn object_changed(&mut self, key: &Key, state: &State) -> Vec<(SessionId, HubMessage)> {
        if key.is(muster_model::kinds::NAMESPACE) {
            return self.again(|named| named.attempt.job.namespace == key.name, state);
        }
        let mut deselected = BTreeSet::new();
        if self.selectors.forget(key) {
            let attempts = self.told.values_mut().flat_map(BTreeMap::values_mut);
            for named in attempts.filter(|named| named.attempt.job.namespace == key.namespace) {
                let now = self.selectors.selecting(&named.attempt, state);
                let before = std::mem::replace(&mut named.selecting, now);
                deselected.extend(before.contains(key).then_some(named.attempt.epoch));
            }
        }
        let has_it = |named: &Named| named.references.contains(key) || named.selecting.contains(key);
        self.again(|named| has_it(named) || deselected.contains(&named.attempt.epoch), state)
    }

    /// Returns messages that resend Secrets to the attempts that reference them, if this replica's keys have changed.
    pub fn keys_changed(&mut self, state: &State) -> Vec<(SessionId, HubMessage)> {
        let keys = self.vault.ids();
        if std::mem::replace(&mut self.keys, keys) == self.keys {
            return Vec::new();
        }
        let is_secret = |key: &Key| kind_of(key) == Some(DocumentKind::Secret);
        self.again(
            |named| named.references.iter().any(is_secret) || named.attempt.spec.rules.delegation.is_some(),
            state,
        )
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
            let references =
                references.iter().map(|reference| key_of(&attempt.job.namespace, reference)).collect();
            let selecting = self.selectors.selecting(attempt, state);
            let named = Named { attempt: Arc::clone(attempt), references, selecting };
            let documents = self.documents(attempt.epoch, &named, state);
            let has_claims = claim_templates(&attempt.spec).next().is_some();
            if !named.references.is_empty()
                || !named.selecting.is_empty()
                || has_claims
                || attempt.spec.rules.delegation.is_some()
                || documents.mlflow_uri.is_some()
                || !documents.pod_security.labels.is_empty()
            {
                all.push(documents);
            }
            self.told.entry(session).or_default().insert(attempt.epoch, named);
        }
        in_messages(all)
    }

    fn documents(&self, epoch: Epoch, named: &Named, state: &State) -> AttemptDocuments {
        let mut left = ATTEMPT_MAX_BYTES;
        let mut documents: Vec<PodDocument> = claim_templates(&named.attempt.spec).collect();
        documents.extend(self.hub_access(&named.attempt, state));
        for key in named.references.union(&named.selecting) {
            let found = open(&self.vault, state, key).unwrap_or_else(|error| {
                tracing::error!(epoch = epoch.0, %error, "a Secret was not sent with its attempt");
                None
            });
            if let Some(document) = found.filter(|document| bytes_of(document) <= left) {
                left -= bytes_of(&document);
                documents.push(document);
            }
        }
        let namespace = state.get(&Key::namespace(&named.attempt.job.namespace));
        let mlflow_uri = namespace.and_then(|namespace| kinds::mlflow_uri(namespace));
        AttemptDocuments { epoch, documents, pod_security: pod_security(&named.attempt, state), mlflow_uri }
    }

    /// Returns the Secret with the variables by which an attempt's pods call the hub, if they may.
    fn hub_access(&self, attempt: &DesiredAttempt, state: &State) -> Option<PodDocument> {
        attempt.spec.rules.delegation.as_ref()?;
        let scope = JobScope { job: attempt.job.clone(), uid: attempt.job_uid(), epoch: attempt.epoch };
        let token = job_token::seal(&self.vault, state, &scope)
            .inspect_err(
                |error| tracing::error!(job = %scope.job, %error, "a token was not sent with its attempt"),
            )
            .ok()?;
        let data = BTreeMap::from([
            (variable::HUB_TOKEN.to_owned(), Bytes::from(token)),
            (variable::HUB_CA.to_owned(), Bytes::from(self.certificates.set().bundle())),
        ]);
        Some(PodDocument { kind: DocumentKind::Secret, name: Delegation::secret_name(attempt.epoch), data })
    }
}

/// Judges an attempt by its namespace's present labels, which may be stricter than those at the job's creation.
fn pod_security(attempt: &DesiredAttempt, state: &State) -> PodSecurity {
    let Some(namespace) = state.get(&Key::namespace(&attempt.job.namespace)) else {
        return PodSecurity::default();
    };
    let mut labels = kinds::labels(namespace);
    labels.retain(|key, _| is_label(key));
    if labels.is_empty() {
        return PodSecurity::default();
    }
    let enforce = Policy::of(&labels).enforce;
    let body = kinds::render::tree(&attempt.body);
    let refusal =
        attempt.spec.templates().into_iter().find_map(|place| enforce.refusal(body.pointer(place)?));
    PodSecurity { labels, refusal }
}

/// Reads the values of a referenced object, if it exists. No other code reads them.
fn open(vault: &Vault, state: &State, key: &Key) -> Result<Option<PodDocument>, SealError> {
    let Some((object, kind)) = state.get(key).zip(kind_of(key)) else { return Ok(None) };
    let data = match kind {
        DocumentKind::ConfigMap => kinds::config_map_data(object),
        DocumentKind::Secret => kinds::secret_data(&*vault.open_object(object)?),
        DocumentKind::Service => kinds::service_data(object),
        DocumentKind::ServiceAccount => kinds::account_data(object),
        // It travels as the copy that the job stores.
        DocumentKind::ClaimTemplate => return Ok(None),
        DocumentKind::VolumeClaim | DocumentKind::DisruptionBudget | DocumentKind::NetworkPolicy => {
            BTreeMap::from([(
                "spec".to_owned(),
                kinds::render::body(object)["spec"].to_string().into_bytes(),
            )])
        }
    };
    let data = data.into_iter().map(|(key, value)| (key, Bytes::from(value))).collect();
    Ok(Some(PodDocument { kind, name: key.name.to_string(), data }))
}

fn kind_of(key: &Key) -> Option<DocumentKind> {
    KINDS.into_iter().find(|(name, _)| key.is(name)).map(|(_, kind)| kind)
}

fn key_of(namespace: &str, reference: &Reference) -> Key {
    let (kind, name) = match reference {
        Reference::ConfigMap(name) => (DocumentKind::ConfigMap, name),
        Reference::Secret(name) => (DocumentKind::Secret, name),
        Reference::Service(name) => (DocumentKind::Service, name),
        Reference::ServiceAccount(name) => (DocumentKind::ServiceAccount, name),
        Reference::VolumeClaim(name) => (DocumentKind::VolumeClaim, name),
    };
    let (kind, _) = KINDS.into_iter().find(|(_, known)| *known == kind).expect("all kinds are listed");
    Key::new(kind, namespace, name)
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

/// Returns the copies of the templates that travel with a job.
fn claim_templates(spec: &JobSpec) -> impl Iterator<Item = PodDocument> {
    let mut by_name = BTreeMap::<Arc<str>, PodDocument>::new();
    for claim in &spec.constraints.device_claims {
        let (Some(name), Some(text)) = (&claim.template, &claim.spec) else { continue };
        let mut data = BTreeMap::from([("spec".to_owned(), Bytes::copy_from_slice(text.as_bytes()))]);
        if claim.gpus > 0 {
            data.insert(PodDocument::COUNTED.to_owned(), Bytes::new());
        }
        let document = PodDocument { kind: DocumentKind::ClaimTemplate, name: name.to_string(), data };
        by_name.insert(Arc::clone(name), document);
    }
    by_name.into_values()
}
