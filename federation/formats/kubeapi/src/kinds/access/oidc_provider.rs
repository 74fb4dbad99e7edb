//! `muster.sh/v1alpha1 OidcProvider`: the hub's single sign-on.
//!
//! The settings stand beside `metadata`, without a `spec`. Every release stores them in that form under the same key, so
//! this kind and `muster auth oidc` share one object, which older replicas can read.

use muster_model::Object;
use serde_json::{Value, json};

use crate::field::FieldError;
use crate::kinds::fields::at::{At, set_default};
use crate::kinds::stored::column::{AGE, NAME, text};
use crate::kinds::stored::kind::StoredKind;
use crate::kinds::stored::opaque::{MUSTER, opaque};
use crate::kinds::stored::render;
use crate::kinds::stored::rows::Rows;
use crate::resource::Resource;

const SETTINGS: [&str; 7] = [
    "issuer",
    "audience",
    "usernameClaim",
    "groupsClaim",
    "prefix",
    "certificateAuthority",
    "requiredClaims",
];

pub(crate) static KIND: StoredKind = StoredKind {
    cells,
    ..opaque(Resource {
        kind: "OidcProvider",
        plural: "oidcproviders",
        singular: "oidcprovider",
        namespaced: false,
        columns: &[
            NAME,
            text("Issuer", "The provider's URL."),
            text("Audience", "The client id that tokens must be issued for."),
            AGE,
        ],
        schema: "sh.muster.v1alpha1.OidcProvider",
        default,
        validate,
        ..MUSTER
    })
};

fn default(object: &mut Value) {
    let Some(top) = object.as_object_mut() else { return };
    // The second release cannot read `requiredClaims`, even if it is empty.
    top.retain(|name, value| !value.is_null() && (name != "requiredClaims" || *value != json!({})));
    set_default(top, "usernameClaim", "sub");
    set_default(top, "groupsClaim", "groups");
    set_default(top, "prefix", "oidc:");
}

fn validate(object: &Value, _: Option<&Value>) -> Vec<FieldError> {
    let root = At::root(object, "");
    let metadata = root.field("metadata");
    let mut errors = Vec::new();
    if metadata.field("name").text() != "hub" {
        errors.push(metadata.field("name").invalid("must be \"hub\"; a hub has one provider"));
    }
    for field in ["finalizers", "ownerReferences"] {
        if metadata.field(field).items().next().is_some() {
            let rule = "sign-on ends exactly when an administrator deletes the provider; remove this field";
            errors.push(FieldError::forbidden(metadata.child(field), rule));
        }
    }
    for field in ["issuer", "audience", "usernameClaim"] {
        if root.field(field).text().is_empty() {
            errors.push(root.field(field).required("must not be empty"));
        }
    }
    // Other kinds keep unknown fields. Here, one would make every replica refuse all tokens.
    for (name, _) in root.entries() {
        if !SETTINGS.contains(&name) && !["apiVersion", "kind", "metadata", "status"].contains(&name) {
            let rule = format!("is not known; the fields beside metadata are {}", SETTINGS.join(", "));
            errors.push(FieldError::forbidden(name, rule));
        }
    }
    errors
}

fn cells(object: &Object, rows: &mut Rows) -> Vec<Value> {
    let body = render::body(object);
    vec![json!(&*object.key.name), body["issuer"].clone(), body["audience"].clone(), rows.age(object)]
}
