//! Describes ordinary requests of the API, and lets a view use the handler of another route.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::Response;
use http::header::{CONTENT_TYPE, WARNING};
use muster_api::actions::ApiRequest;
use muster_api::url::escape;
use muster_kubeapi::access::Action;
use muster_kubeapi::kinds::StoredKind;
use muster_kubeapi::path::{self, Route};
use muster_kubeapi::resource::{Resource, Verb};
use muster_kubeapi::status::Status;
use muster_model::Key;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::api::access::authz;
use crate::api::http::call::{Call, read_body};
use crate::api::objects::{apply, write};
use crate::api::pods::serve;

pub const JSON: &str = "application/json";
pub const APPLY: &str = "application/apply-patch+yaml";
/// The field manager of the console's writes.
pub const MANAGER: &str = "muster-console";
const ANSWER_MAX_BYTES: usize = 64 << 20;

pub fn collection_path(resource: &Resource, namespace: &str) -> String {
    let root = if resource.group.is_empty() { "api" } else { "apis" };
    let scope =
        if resource.namespaced { format!("/namespaces/{}", escape(namespace)) } else { String::new() };
    format!("/{root}/{}{scope}/{}", resource.api_version(), resource.plural)
}

/// Returns the path of a stored object.
pub fn object_path(key: &Key) -> String {
    let kind = StoredKind::of(&key.kind);
    let collection = kind.map(|kind| collection_path(&kind.resource, &key.namespace)).unwrap_or_default();
    format!("{collection}/{}", escape(&key.name))
}

pub fn get(path: String) -> ApiRequest {
    ApiRequest { method: "GET".to_owned(), path, content_type: JSON.to_owned(), body: Value::Null }
}

pub fn post(path: String, body: Value) -> ApiRequest {
    ApiRequest { method: "POST".to_owned(), path, content_type: JSON.to_owned(), body }
}

pub fn merge_patch(path: &str, body: Value) -> ApiRequest {
    ApiRequest {
        method: "PATCH".to_owned(),
        path: format!("{path}?fieldManager={MANAGER}"),
        content_type: "application/merge-patch+json".to_owned(),
        body,
    }
}

/// Returns the same user's call of another route. The caller must check the right that the route needs.
///
/// # Errors
/// 400 if the request is no valid HTTP.
pub fn redirected(call: &Call, request: &ApiRequest) -> Result<Call, Status> {
    let head = http::Request::builder()
        .method(request.method.as_str())
        .uri(request.path.as_str())
        .header(CONTENT_TYPE, request.content_type.as_str());
    let (parts, ()) = head.body(()).map_err(|error| Status::bad_request(error.to_string()))?.into_parts();
    Ok(Call { parts: Arc::new(parts), ..call.clone() })
}

/// Reads the answer of another route's handler.
///
/// # Errors
/// 503 for a failure that another replica answered, because the leader changed meanwhile.
pub async fn answer_of<Answer: DeserializeOwned>(response: Response<Body>) -> Result<Answer, Status> {
    if !response.status().is_success() {
        return Err(Status::service_unavailable("the leader has just changed; try again"));
    }
    let body = read_body(response.into_body(), ANSWER_MAX_BYTES).await?;
    serde_json::from_slice(&body).map_err(|error| Status::internal(&error.to_string()))
}

/// Returns the object that a request would store. The request must have a query.
///
/// # Errors
/// The refusal that the request would get.
pub async fn dry_run(call: &Call, request: &ApiRequest, warnings: &mut Vec<String>) -> Result<Value, Status> {
    let body = Bytes::from(request.body.to_string());
    let dry = ApiRequest { path: format!("{}&dryRun=All", request.path), ..request.clone() };
    let call = &redirected(call, &dry)?;
    let uri = &call.parts.uri;
    let route =
        path::route(&call.api.registry, &call.parts.method, uri.path(), uri.query().unwrap_or_default())?;
    let Route::Resource(request) = route else { return Err(Status::path_not_found()) };
    let action = Action::of_request(&request);
    if !authz::has(call, &action) {
        return Err(action.forbidden(&authz::missing(&call.api, &call.user.identity, &action)));
    }
    let response = match request.verb {
        _ if serve::are_pods(request.resource) => Box::pin(serve::answer(call, &request, &body)).await?,
        Verb::Create => Box::pin(write::create(call, &request, &body, |_| Ok(()))).await?,
        _ if apply::is_asked(call, &request) => {
            Box::pin(apply::answer(call, &request, &body, |_| Ok(()))).await?
        }
        _ => Box::pin(write::patch(call, &request, &body)).await?,
    };
    for header in response.headers().get_all(WARNING) {
        let text = String::from_utf8_lossy(header.as_bytes());
        let quoted = text.trim_start_matches("299 - ");
        warnings.push(serde_json::from_str(quoted).unwrap_or_else(|_| quoted.to_owned()));
    }
    answer_of(response).await
}
