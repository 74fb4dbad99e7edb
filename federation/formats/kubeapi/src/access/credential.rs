//! The stored record of a token or certificate. Deleting the record revokes the credential.

use muster_model::{Document, Key, Object, Status, TimeMs, annotation};
use serde::{Deserialize, Serialize};

use super::identity::Identity;
use crate::kinds::render;

/// The audiences that mean this hub.
pub const AUDIENCES: [&str; 3] =
    ["muster", "https://kubernetes.default.svc", "https://kubernetes.default.svc.cluster.local"];
/// The audience of keys, which gateways take below `/v1` and the hub nowhere.
pub const MODELS_AUDIENCE: &str = annotation::MODELS;
/// The kind of the marks on users whose credentials are all refused. It is never served.
pub const DISABLED_USERS: &str = "disabledusers.muster.sh";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CredentialForm {
    #[default]
    Token,
    Certificate,
}

/// A credential and its limits. Tokens of older versions have an empty document, and so no limits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Credential {
    /// Stored in the typed part of the object.
    #[serde(skip)]
    pub identity: Identity,
    pub form: CredentialForm,
    pub expires_ms: Option<u64>,
    /// The time at which a gateway last moved `expires_ms`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renewed_ms: Option<u64>,
    /// An empty list means this hub.
    pub audiences: Vec<String>,
    pub bound_to: Vec<BoundObject>,
}

/// An object whose deletion ends a token, such as its ServiceAccount.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BoundObject {
    kind: String,
    namespace: String,
    name: String,
    uid: String,
}

impl Credential {
    pub fn read(object: &Object) -> Option<Credential> {
        let Status::Credential(spec) = &object.status else { return None };
        let identity = Identity {
            name: spec.user.to_string(),
            groups: spec.groups.iter().map(ToString::to_string).collect(),
        };
        let fields = object.document.body_text(&object.key.name, &object.meta.uid.to_string());
        let limits = serde_json::from_str(&["{", &fields, "}"].concat()).ok()?;
        Some(Credential { identity, ..limits })
    }

    pub fn document(&self) -> Document {
        render::document_of(self)
    }

    /// Checks that the credential has not ended.
    ///
    /// # Errors
    /// The reason for its end.
    pub fn check<'a>(&self, now: TimeMs, find: impl Fn(&Key) -> Option<&'a Object>) -> Result<(), String> {
        if let Some(expires) = self.expires_ms.map(TimeMs).filter(|expires| *expires <= now) {
            return Err(format!("the credential expired at {expires}"));
        }
        let is_gone = |bound: &&BoundObject| {
            find(&bound.key()).is_none_or(|object| {
                object.meta.uid.to_string() != bound.uid || object.meta.deletion.is_some()
            })
        };
        self.bound_to
            .iter()
            .find(is_gone)
            .map_or(Ok(()), |bound| Err(format!("the token ended with {}", bound.key())))
    }

    pub fn is_for(&self, audience: &str) -> bool {
        self.audiences.iter().any(|own| own == audience)
            || self.audiences.is_empty() && AUDIENCES.contains(&audience)
    }
}

impl BoundObject {
    pub fn of(object: &Object) -> BoundObject {
        let Key { kind, namespace, name } = &object.key;
        BoundObject {
            kind: kind.to_string(),
            namespace: namespace.to_string(),
            name: name.to_string(),
            uid: object.meta.uid.to_string(),
        }
    }

    pub fn key(&self) -> Key {
        Key::new(&self.kind, &self.namespace, &self.name)
    }
}

/// The key of the object that exists while a user is disabled.
pub fn disabled_key(user: &str) -> Key {
    Key::new(DISABLED_USERS, "", user)
}
