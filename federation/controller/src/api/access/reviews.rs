//! `kubectl auth can-i`, with `--list` too, and `kubectl auth whoami`: reviews of the asking user itself.

use bytes::Bytes;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use muster_kubeapi::schema::Schemas;
use muster_kubeapi::status::Status;
use muster_kubeapi::{document, negotiate};
use serde_json::{Value, json};

use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};

/// Returns the kind of review served at a path, if any.
pub fn review_of(path: &str) -> Option<Review> {
    match path {
        "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews" => Some(Review::Access),
        "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews" => Some(Review::Rules),
        "/apis/authentication.k8s.io/v1/selfsubjectreviews" => Some(Review::Subject),
        _ => None,
    }
}

/// The kind of self-review.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Review {
    /// `kubectl auth can-i`.
    Access,
    /// `kubectl auth can-i --list`.
    Rules,
    /// `kubectl auth whoami`.
    Subject,
}

impl Review {
    /// Returns the schema name of the body, needed because kubectl sends protobuf.
    fn definition(self) -> &'static str {
        match self {
            Review::Access => "io.k8s.api.authorization.v1.SelfSubjectAccessReview",
            Review::Rules => "io.k8s.api.authorization.v1.SelfSubjectRulesReview",
            Review::Subject => "io.k8s.api.authentication.v1.SelfSubjectReview",
        }
    }
}

/// Answers a review.
///
/// # Errors
/// 400 for a body that cannot be read.
pub fn answer(call: &Call, review: Review, body: &Bytes) -> Answered {
    let encoding = negotiate::content_type(call.header(&CONTENT_TYPE))?;
    let schema = Some((Schemas::embedded(), review.definition()));
    let parsed =
        document::parse(body, encoding, schema).map_err(|error| Status::bad_request(error.to_string()))?;
    let mut value = parsed.value;
    if !value.is_object() {
        return Err(Status::bad_request("the body must be a review object"));
    }
    value["status"] = match review {
        Review::Access => access(call),
        Review::Rules => rules(call),
        Review::Subject => {
            json!({"userInfo": {"username": call.user.name, "groups": groups(call)}})
        }
    };
    Ok(respond::json(StatusCode::CREATED, &value))
}

fn access(call: &Call) -> Value {
    if call.user.is_master() {
        return json!({"allowed": true, "reason": "member of system:masters"});
    }
    json!({"allowed": false, "reason": "only members of the group system:masters may do this until RBAC is served"})
}

/// Returns all of the user's permissions in RBAC form.
fn rules(call: &Call) -> Value {
    let (resources, paths) = match call.user.is_master() {
        true => (
            json!([{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}]),
            json!([{"verbs": ["*"], "nonResourceURLs": ["*"]}]),
        ),
        false => {
            let open = [
                "/api",
                "/api/*",
                "/apis",
                "/apis/*",
                "/openapi",
                "/openapi/*",
                "/version",
                "/livez",
                "/readyz",
                "/healthz",
            ];
            (json!([]), json!([{"verbs": ["get"], "nonResourceURLs": open}]))
        }
    };
    json!({"resourceRules": resources, "nonResourceRules": paths, "incomplete": false})
}

fn groups(call: &Call) -> Vec<&str> {
    let own = call.user.groups.iter().map(String::as_str).filter(|group| *group != "system:authenticated");
    own.chain(["system:authenticated"]).collect()
}
