//! Data of the ConfigMaps and Secrets that pod templates reference, as sent to the member that runs the pods.
//!
//! Values never show in `Debug`: these messages hold secrets.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use muster_model::Epoch;

use super::field::{FieldError, UNKNOWN_VALUE, convert_all, nonempty};
use super::pb;

/// All documents of one attempt. A document that is not listed does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AttemptDocuments {
    /// Identifies the attempt.
    pub epoch: Epoch,
    /// The documents that the attempt's template references.
    pub documents: Vec<PodDocument>,
}

/// One ConfigMap, Secret or Service.
#[derive(Clone, PartialEq, Eq)]
pub struct PodDocument {
    pub kind: DocumentKind,
    /// The document's name in the job's namespace.
    pub name: String,
    /// Values by key. A Secret's are in plain text; a Service has its `spec` as JSON.
    pub data: BTreeMap<String, Bytes>,
}

/// The kinds of object that a template can reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DocumentKind {
    ConfigMap,
    Secret,
    Service,
}

impl fmt::Debug for PodDocument {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<&String> = self.data.keys().collect();
        formatter
            .debug_struct("PodDocument")
            .field("kind", &self.kind)
            .field("name", &self.name)
            .field("keys", &keys)
            .finish()
    }
}

impl From<&AttemptDocuments> for pb::AttemptDocuments {
    fn from(attempt: &AttemptDocuments) -> Self {
        let (services, documents) = attempt
            .documents
            .iter()
            .partition::<Vec<_>, _>(|document| document.kind == DocumentKind::Service);
        let on_wire = |documents: Vec<&PodDocument>| documents.into_iter().map(Into::into).collect();
        Self { epoch: attempt.epoch.0, documents: on_wire(documents), services: on_wire(services) }
    }
}

impl TryFrom<pb::AttemptDocuments> for AttemptDocuments {
    type Error = FieldError;

    fn try_from(attempt: pb::AttemptDocuments) -> Result<Self, FieldError> {
        let mut documents: Vec<PodDocument> = convert_all(attempt.documents, "documents")?;
        documents.extend(convert_all::<_, PodDocument>(attempt.services, "services")?);
        Ok(Self { epoch: Epoch(attempt.epoch), documents })
    }
}

impl From<&PodDocument> for pb::PodDocument {
    fn from(document: &PodDocument) -> Self {
        let kind = match document.kind {
            DocumentKind::ConfigMap => pb::DocumentKind::ConfigMap,
            DocumentKind::Secret => pb::DocumentKind::Secret,
            DocumentKind::Service => pb::DocumentKind::Service,
        };
        let data = document.data.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        Self { kind: kind.into(), name: document.name.clone(), data }
    }
}

impl TryFrom<pb::PodDocument> for PodDocument {
    type Error = FieldError;

    fn try_from(document: pb::PodDocument) -> Result<Self, FieldError> {
        let kind = match document.kind() {
            pb::DocumentKind::ConfigMap => DocumentKind::ConfigMap,
            pb::DocumentKind::Secret => DocumentKind::Secret,
            pb::DocumentKind::Service => DocumentKind::Service,
            pb::DocumentKind::Unspecified => return Err(FieldError::new("kind", UNKNOWN_VALUE)),
        };
        let data = document.data.into_iter().collect();
        Ok(Self { kind, name: nonempty(document.name, "name")?, data })
    }
}
