//! The documents that a pod template references, as sent with the job. Kept in memory only, because they include
//! Secrets.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
pub use muster_proto::federation::{DocumentKind, PodDocument};

/// The objects that travel with one attempt. Clones share them; `Debug` shows no value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Documents(Arc<Vec<PodDocument>>);

impl Documents {
    pub fn new(documents: Vec<PodDocument>) -> Documents {
        Documents(Arc::new(documents))
    }

    /// Adds a document that the hub did not send.
    pub(crate) fn add(&mut self, document: PodDocument) {
        Arc::make_mut(&mut self.0).push(document);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &PodDocument> {
        self.0.iter()
    }

    /// The values of a document, if it is there.
    pub fn get(&self, kind: DocumentKind, name: &str) -> Option<&BTreeMap<String, Bytes>> {
        let found = self.0.iter().find(|document| document.kind == kind && document.name == name);
        found.map(|document| &document.data)
    }

    /// Returns a copy that is safe to persist: Secrets keep their keys but have empty values.
    pub(crate) fn without_secrets(&self) -> Documents {
        let blank = |document: &PodDocument| match document.kind {
            DocumentKind::Secret => PodDocument {
                data: document.data.keys().map(|key| (key.clone(), Bytes::new())).collect(),
                ..document.clone()
            },
            _ => document.clone(),
        };
        Documents(Arc::new(self.0.iter().map(blank).collect()))
    }
}

/// Returns the kind as spelled in Kubernetes messages.
pub(crate) fn word(kind: DocumentKind) -> String {
    kind.name().to_lowercase()
}
