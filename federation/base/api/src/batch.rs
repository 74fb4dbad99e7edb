//! Many requests to objects in one: `muster apply` and `muster delete`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most requests in one batch.
pub const REQUESTS_MAX: usize = 256;
/// The kinds that a batch may address. The admission of one such object never reads another.
pub const KINDS: [&str; 7] = ["Job", "JobSet", "PyTorchJob", "RayJob", "TrainJob", "ConfigMap", "Service"];

/// Requests that the hub serves concurrently. Their writes enter the log in this order.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Batch {
    pub requests: Vec<BatchedRequest>,
}

/// A request to one object of the Kubernetes API.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BatchedRequest {
    /// `GET`, `POST`, `PATCH` or `DELETE`.
    pub method: String,
    /// The path with its query.
    pub path: String,
    /// The body as JSON text. That of a `PATCH` is a merge patch.
    #[serde(default)]
    pub body: String,
    /// The `Idempotency-Key` of a create, which makes it safe to repeat.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
}

impl BatchedRequest {
    /// Returns the media type of the body.
    pub fn content_type(&self) -> &'static str {
        if self.method == "PATCH" { "application/merge-patch+json" } else { "application/json" }
    }
}

/// The answers to a batch, in the order of its requests. Each request succeeds or fails by itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BatchAnswers {
    pub answers: Vec<BatchedAnswer>,
}

/// The answer that a request would have got alone.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct BatchedAnswer {
    /// The HTTP status code.
    pub code: u16,
    /// The `Warning` headers.
    pub warnings: Vec<String>,
    /// The body as JSON text.
    pub body: String,
}
