//! `v1 ServiceAccount`: the identity of a program that uses the hub's API.

use muster_model::Spec;
use serde_json::Value;

use super::kind::{Reading, StoredKind};
use super::opaque::{NAMESPACED, opaque};
use crate::resource::{Resource, Subresource, Verb};

pub(super) static KIND: StoredKind = StoredKind {
    read: |object| Ok(Reading { spec: Spec::Opaque, warnings: Vec::from_iter(warning(object)) }),
    ..opaque(Resource {
        kind: "ServiceAccount",
        plural: "serviceaccounts",
        singular: "serviceaccount",
        short_names: &["sa"],
        subresources: &[Subresource { name: "token", kind: "TokenRequest", verbs: &[Verb::Create] }],
        schema: "io.k8s.api.core.v1.ServiceAccount",
        ..NAMESPACED
    })
};

/// Warns of settings that were probably meant for the pods' account on a member.
fn warning(object: &Value) -> Option<String> {
    let mut annotations = object["metadata"]["annotations"].as_object().into_iter().flatten();
    let is_for_pods =
        annotations.any(|(key, _)| !key.contains("kubernetes.io/") && !key.contains("helm.sh/"));
    (is_for_pods || !object["imagePullSecrets"].is_null()).then(|| {
        format!(
            "ServiceAccount {} exists only at the hub: pods get their cluster's account of this name, or an empty one; for \
             annotations or pull secrets, apply it on each cluster",
            object["metadata"]["name"]
        )
    })
}
