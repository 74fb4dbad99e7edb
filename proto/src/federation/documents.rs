//! Data of the objects that travel with a job, as sent to the member that runs the pods.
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
    pub pod_security: PodSecurity,
    /// The MLflow server of the job's namespace.
    pub mlflow_uri: Option<String>,
}

/// What the Pod Security labels of a job's namespace mean for an attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodSecurity {
    /// The labels, for the namespace on a cluster.
    pub labels: BTreeMap<String, String>,
    /// Why no further pod may start, if a label has changed since the hub admitted the job.
    pub refusal: Option<String>,
}

/// One object that travels with a job.
#[derive(Clone, PartialEq, Eq)]
pub struct PodDocument {
    pub kind: DocumentKind,
    /// The document's name in the job's namespace.
    pub name: String,
    /// Values by key. A Secret's are in plain text; a ServiceAccount has its annotations; the other kinds but
    /// ConfigMap have their `spec` as JSON.
    pub data: BTreeMap<String, Bytes>,
}

/// The kinds of object that travel with a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DocumentKind {
    ConfigMap,
    Secret,
    Service,
    ServiceAccount,
    VolumeClaim,
    DisruptionBudget,
    NetworkPolicy,
    /// Also has the key [`PodDocument::COUNTED`] if the hub counts its devices.
    ClaimTemplate,
}

impl PodDocument {
    /// The key that marks a ResourceClaimTemplate whose devices the hub counts.
    pub const COUNTED: &str = "counted";
}

impl DocumentKind {
    /// Returns the kind's name in the Kubernetes API.
    pub fn name(self) -> &'static str {
        match self {
            DocumentKind::ConfigMap => "ConfigMap",
            DocumentKind::Secret => "Secret",
            DocumentKind::Service => "Service",
            DocumentKind::ServiceAccount => "ServiceAccount",
            DocumentKind::VolumeClaim => "PersistentVolumeClaim",
            DocumentKind::DisruptionBudget => "PodDisruptionBudget",
            DocumentKind::NetworkPolicy => "NetworkPolicy",
            DocumentKind::ClaimTemplate => "ResourceClaimTemplate",
        }
    }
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
        let mut wire = Self {
            epoch: attempt.epoch.0,
            mlflow_uri: attempt.mlflow_uri.clone(),
            pod_security_labels: attempt.pod_security.labels.clone().into_iter().collect(),
            pod_security_refusal: attempt.pod_security.refusal.clone().unwrap_or_default(),
            ..Self::default()
        };
        for document in &attempt.documents {
            let field = match document.kind {
                DocumentKind::ConfigMap | DocumentKind::Secret => &mut wire.documents,
                DocumentKind::Service => &mut wire.services,
                DocumentKind::ServiceAccount
                | DocumentKind::VolumeClaim
                | DocumentKind::DisruptionBudget
                | DocumentKind::NetworkPolicy => &mut wire.companions,
                DocumentKind::ClaimTemplate => &mut wire.claim_templates,
            };
            field.push(document.into());
        }
        wire
    }
}

impl TryFrom<pb::AttemptDocuments> for AttemptDocuments {
    type Error = FieldError;

    fn try_from(attempt: pb::AttemptDocuments) -> Result<Self, FieldError> {
        let mut documents: Vec<PodDocument> = convert_all(attempt.documents, "documents")?;
        documents.extend(convert_all::<_, PodDocument>(attempt.services, "services")?);
        documents.extend(convert_all::<_, PodDocument>(attempt.companions, "companions")?);
        documents.extend(convert_all::<_, PodDocument>(attempt.claim_templates, "claim_templates")?);
        let pod_security = PodSecurity {
            labels: attempt.pod_security_labels.into_iter().collect(),
            refusal: Some(attempt.pod_security_refusal).filter(|refusal| !refusal.is_empty()),
        };
        Ok(Self { epoch: Epoch(attempt.epoch), documents, pod_security, mlflow_uri: attempt.mlflow_uri })
    }
}

impl From<&PodDocument> for pb::PodDocument {
    fn from(document: &PodDocument) -> Self {
        let kind = match document.kind {
            DocumentKind::ConfigMap => pb::DocumentKind::ConfigMap,
            DocumentKind::Secret => pb::DocumentKind::Secret,
            DocumentKind::Service => pb::DocumentKind::Service,
            DocumentKind::ServiceAccount => pb::DocumentKind::ServiceAccount,
            DocumentKind::VolumeClaim => pb::DocumentKind::VolumeClaim,
            DocumentKind::DisruptionBudget => pb::DocumentKind::DisruptionBudget,
            DocumentKind::NetworkPolicy => pb::DocumentKind::NetworkPolicy,
            DocumentKind::ClaimTemplate => pb::DocumentKind::ClaimTemplate,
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
            pb::DocumentKind::ServiceAccount => DocumentKind::ServiceAccount,
            pb::DocumentKind::VolumeClaim => DocumentKind::VolumeClaim,
            pb::DocumentKind::DisruptionBudget => DocumentKind::DisruptionBudget,
            pb::DocumentKind::NetworkPolicy => DocumentKind::NetworkPolicy,
            pb::DocumentKind::ClaimTemplate => DocumentKind::ClaimTemplate,
            pb::DocumentKind::Unspecified => return Err(FieldError::new("kind", UNKNOWN_VALUE)),
        };
        let data = document.data.into_iter().collect();
        Ok(Self { kind, name: nonempty(document.name, "name")?, data })
    }
}
