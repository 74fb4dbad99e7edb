//! Forwards a request to the leader and streams the response back.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::StreamExt;
use http::header::{ACCEPT, CONTENT_TYPE, WARNING};
use http::{HeaderName, HeaderValue, Response, StatusCode};
use muster_consensus::ReplicaId;
use muster_kubeapi::status::Status;
use muster_proto::hub::pb::http_chunk::Part;
use muster_proto::hub::pb::{HttpChunk, HttpHead, HttpRequest};
use tokio::time::Instant;
use tonic::Streaming;

use super::call::Call;
use super::refusal;
use super::respond::{self, Answered};
use crate::hub::{HubError, never_sent};

/// How long a request waits for a leader that can be reached. Longer than an election.
pub const PATIENCE: Duration = Duration::from_secs(5);
/// How long a forwarded request waits for this replica to learn that it leads.
const PASSED_ON_PATIENCE: Duration = Duration::from_secs(1);
const REFUSAL_MAX_BYTES: usize = 64 << 10;
/// Pause between retries.
pub const RETRY: Duration = Duration::from_millis(50);

/// Forwards a read-only request that only the leader can answer. Returns `None` if this replica leads.
///
/// # Errors
/// 503 if no leader is reached in time, or if the request was forwarded here and this replica does not lead.
pub async fn at_leader(call: &Call, body: &Bytes) -> Option<Answered> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let asked = match leader(call, deadline).await {
            Ok(leader) if leader == call.api.hub.id() => return None,
            Ok(leader) => pass_on(call, leader, body.clone()).await,
            Err(status) => return Some(Err(status)),
        };
        if asked.is_ok() || Instant::now() >= deadline {
            return Some(asked);
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Forwards a write to the leader, at most once. Returns `None` if this replica leads.
///
/// # Errors
/// 503 without a leader, and 504 if the leader's answer is lost.
pub async fn write_at_leader(call: &Call, body: &Bytes) -> Result<Option<Response<Body>>, Status> {
    let own = call.api.hub.id();
    if leader(call, Instant::now() + PATIENCE).await? == own {
        return Ok(None);
    }
    // The leader does not see the credential, so it must be valid in the newest state. If the leader has just failed,
    // this read also waits for its successor.
    call.newest().await?;
    let confirmed = leader(call, Instant::now() + PATIENCE).await?;
    if confirmed == own {
        return Ok(None);
    }
    let answered = pass_on(call, confirmed, body.clone()).await;
    answered.map(Some).map_err(|_| refusal::of_hub(&HubError::Unknown))
}

/// The leader, once one is known.
///
/// # Errors
/// 503 if none is found by then.
pub async fn leader(call: &Call, deadline: Instant) -> Result<ReplicaId, Status> {
    let hub = &call.api.hub;
    let mut status = hub.status();
    let deadline = if call.user.passed_on { Instant::now() + PASSED_ON_PATIENCE } else { deadline };
    let known = status.wait_for(|status| match status.replica.leader {
        // A request is forwarded at most once.
        Some(leader) => !call.user.passed_on || leader == hub.id(),
        None => false,
    });
    let found = tokio::time::timeout_at(deadline, known).await.ok().and_then(Result::ok);
    let found = found.and_then(|status| status.replica.leader);
    found.ok_or_else(|| refusal::unavailable("no leader was found; nothing was changed; try again"))
}

/// Forwards the request to another replica and streams its response.
///
/// # Errors
/// 503 if it cannot be reached.
pub async fn pass_on(call: &Call, to: ReplicaId, body: Bytes) -> Answered {
    let uri = call.parts.uri.path_and_query().map_or("/", |path| path.as_str()).to_owned();
    ask(call, to, call.parts.method.as_str(), uri, body).await
}

/// Sends a request with the given method and path to another replica, as the same user.
///
/// # Errors
/// 503 if it cannot be reached.
pub async fn ask(call: &Call, to: ReplicaId, method: &str, uri: String, body: Bytes) -> Answered {
    let request = HttpRequest { method: method.to_owned(), ..as_passed_on(call, uri, &body) };
    let unreachable = |error: tonic::Status| {
        let advice = match method == "GET" || never_sent(&error) {
            true => "try again",
            false => "the outcome is unknown, so check it before you try again",
        };
        refusal::unavailable(&format!(
            "the hub replica that can answer was not reached: {}; {advice}",
            error.message()
        ))
    };
    let mut chunks = call.api.hub.peers().http(to, request).await.map_err(unreachable)?;
    let Some(HttpChunk { part: Some(Part::Head(head)) }) = chunks.message().await.map_err(unreachable)?
    else {
        return Err(Status::internal("a hub replica answered without a head"));
    };
    let response = answer(call, &head, chunks);
    if response.status() != StatusCode::TOO_MANY_REQUESTS {
        return Ok(response);
    }
    let refused = axum::body::to_bytes(response.into_body(), REFUSAL_MAX_BYTES).await;
    let refused =
        refused.map_err(|_| refusal::unavailable("the leader's refusal was cut short; try again"))?;
    Ok(respond::relayed_failure(StatusCode::TOO_MANY_REQUESTS, refused))
}

/// Converts the request to its forwarded form.
pub fn as_passed_on(call: &Call, uri: String, body: &Bytes) -> HttpRequest {
    let text = |name| call.header(&name).unwrap_or_default().to_owned();
    HttpRequest {
        method: call.parts.method.to_string(),
        uri,
        accept: text(ACCEPT),
        content_type: text(CONTENT_TYPE),
        idempotency_key: text(HeaderName::from_static("idempotency-key")),
        body: body.to_vec(),
        user: call.user.identity.name.clone(),
        groups: call.user.identity.groups.clone(),
        impersonator: call.user.impersonator.clone().unwrap_or_default(),
    }
}

fn answer(call: &Call, head: &HttpHead, chunks: Streaming<HttpChunk>) -> Response<Body> {
    let ticket = call.ticket.clone();
    let body = chunks.map(move |chunk| {
        let _held = &ticket;
        chunk.map(|chunk| match chunk.part {
            Some(Part::Body(bytes)) => Bytes::from(bytes),
            Some(Part::Head(_)) | None => Bytes::new(),
        })
    });
    let mut response = Response::new(Body::from_stream(body));
    let code = u16::try_from(head.status).ok().and_then(|code| StatusCode::from_u16(code).ok());
    *response.status_mut() = code.unwrap_or(StatusCode::BAD_GATEWAY);
    let headers = response.headers_mut();
    if let Ok(content_type) = HeaderValue::from_str(&head.content_type) {
        headers.insert(CONTENT_TYPE, content_type);
    }
    for warning in head.warnings.iter().filter_map(|warning| HeaderValue::from_bytes(warning.as_bytes()).ok())
    {
        headers.append(WARNING, warning);
    }
    response
}
