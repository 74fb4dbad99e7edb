//! `POST /muster/v1/batch`: routes each request of a batch as if its user had sent it alone.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::HeaderValue;
use http::header::{ACCEPT, CONTENT_TYPE, WARNING};
use http::request::Parts;
use muster_api::batch::{Batch, BatchAnswers, BatchedAnswer, BatchedRequest, KINDS, REQUESTS_MAX};
use muster_api::routes;
use muster_kubeapi::path::Route;
use muster_kubeapi::resource::Verb;
use muster_kubeapi::status::Status;
use muster_model::annotation;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

use super::{Target, identified};
use crate::api::http::call::{Call, parsed, read_body};
use crate::api::http::proxy_out;
use crate::api::http::respond::{self, Answered};
use crate::api::http::state::Api;
use crate::api::http::turn::Turn;

/// Serves a batch at the leader, because forwarded proposals can overtake each other.
///
/// A Job with hub access records its creator's credential, which is not forwarded. This replica serves such a batch itself,
/// and keeps the order by waiting for each answer.
///
/// # Errors
/// 400 for a batch that is malformed or too long, 503 without a leader.
pub async fn answer(call: &Call, body: &Bytes) -> Answered {
    let needs_credential = String::from_utf8_lossy(body).contains(annotation::HUB_ACCESS);
    if !needs_credential && let Some(response) = proxy_out::write_at_leader(call, body).await? {
        return Ok(response);
    }
    let Batch { requests } = parsed(body)?;
    if requests.len() > REQUESTS_MAX {
        return Err(Status::bad_request(format!(
            "requests: at most {REQUESTS_MAX} are allowed; send several batches"
        )));
    }
    let mut answers = Vec::new();
    let mut tasks = Vec::new();
    let mut turn = Turn::default();
    for request in requests {
        let served = serve(Arc::clone(&call.api), head_of(call, &request, &turn), request.body, turn.clone());
        if needs_credential {
            answers.push(served.await?);
        } else {
            tasks.push(AbortOnDropHandle::new(tokio::spawn(served.in_current_span())));
        }
        turn = turn.next();
    }
    for task in tasks {
        answers.push(task.await.map_err(|error| Status::internal(&error.to_string()))??);
    }
    respond::answer(&routes::BATCH, &BatchAnswers { answers })
}

/// Returns the head of one request, which has the batch's credentials.
fn head_of(call: &Call, request: &BatchedRequest, turn: &Turn) -> Result<Parts, Status> {
    let mut head = Parts::clone(&call.parts);
    head.method = request.method.parse().map_err(|error| Status::bad_request(format!("method: {error}")))?;
    head.uri = request.path.parse().map_err(|error| Status::bad_request(format!("path: {error}")))?;
    head.headers.insert(CONTENT_TYPE, HeaderValue::from_static(request.content_type()));
    head.headers.remove(ACCEPT);
    // One key would make all creates with `generateName` the same.
    head.headers.remove("idempotency-key");
    if let Some(key) = &request.idempotency_key {
        let key = key.parse().map_err(|_| Status::bad_request("idempotencyKey: must be ASCII text"))?;
        head.headers.insert("idempotency-key", key);
    }
    head.extensions.insert(turn.clone());
    if !may_be_batched(&Target::of(&call.api, &head)?) {
        let kinds = KINDS.join(", ");
        return Err(Status::bad_request(format!(
            "path: a batch gets, creates, patches and deletes single objects of the kinds {kinds}; send this request alone"
        )));
    }
    Ok(head)
}

fn may_be_batched(target: &Target) -> bool {
    let Target::Api(Route::Resource(request)) = target else { return false };
    matches!(request.verb, Verb::Get | Verb::Create | Verb::Patch | Verb::Delete)
        && request.subresource.is_none()
        && KINDS.contains(&request.resource.kind)
}

/// Answers one request. The future is boxed, because the router is its caller too.
fn serve(
    api: Arc<Api>,
    head: Result<Parts, Status>,
    body: String,
    turn: Turn,
) -> BoxFuture<'static, Result<BatchedAnswer, Status>> {
    Box::pin(async move {
        let answered = async { identified(&api, head?, &mut Body::from(body)).await }.await;
        turn.end().await;
        let (head, body) = answered.unwrap_or_else(|status| respond::failure(&status)).into_parts();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        // The size limit of objects bounds the answer.
        let body = read_body(body, usize::MAX).await?;
        Ok(BatchedAnswer {
            code: head.status.as_u16(),
            warnings: head.headers.get_all(WARNING).iter().map(|warning| text(warning.as_bytes())).collect(),
            body: text(&body),
        })
    })
}
