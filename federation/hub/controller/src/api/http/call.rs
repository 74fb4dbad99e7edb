//! The context of one request: user, request head and shared API state.

use std::sync::Arc;

use axum::body::Body;
use bytes::{Bytes, BytesMut};
use http::HeaderMap;
use http::header::HeaderName;
use http::request::Parts;
use http_body_util::BodyExt;
use muster_core::State;
pub use muster_kubeapi::refusal::check_level;
use muster_kubeapi::schema::Schemas;
use muster_kubeapi::status::Status;
use muster_kubeapi::validate::{StructureError, structure};
use muster_kubeapi::{document, negotiate};
use muster_model::{Answer, AuditVerb, Command, Connect, Decision, Entry, Key, Rejection, level};
use muster_proto::log::level_of;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;

use super::gate::Ticket;
use super::refusal;
use super::state::Api;
use super::turn::Turn;
use super::user::User;
use crate::clock::now;

/// An oversized body is drained up to this multiple of the limit.
const PATIENCE_WITH_TOO_LARGE: usize = 8;

/// A request whose user is known.
#[derive(Clone)]
pub struct Call {
    /// The shared state of this replica's API.
    pub api: Arc<Api>,
    pub user: User,
    /// The head of the request.
    pub parts: Arc<Parts>,
    /// The request's concurrency slot, also held by responses that outlive the call.
    pub ticket: Ticket,
    /// The basis of all permissions that the request has needed so far.
    pub decision: Arc<Mutex<Decision>>,
}

impl Call {
    /// A header's value, if it is text.
    pub fn header(&self, name: &HeaderName) -> Option<&str> {
        header(&self.parts.headers, name)
    }

    /// Parses a body that is not stored, in any encoding, and checks its types against a schema definition.
    ///
    /// # Errors
    /// 400 or 415 for a body that cannot be read.
    pub fn document(&self, definition: &str, body: &[u8]) -> Result<Value, Status> {
        let (schemas, encoding) =
            (Schemas::embedded(), negotiate::content_type(self.header(&http::header::CONTENT_TYPE))?);
        let parsed = document::parse(body, encoding, Some((schemas, definition)));
        let value = parsed.map_err(|error| Status::bad_request(error.to_string()))?.value;
        for error in structure(schemas, definition, &value) {
            if let StructureError::WrongType { decoding, .. } = error {
                return Err(Status::bad_request(decoding));
            }
        }
        if value.is_object() { Ok(value) } else { Err(Status::bad_request("the body must be an object")) }
    }

    /// Commits a command, or with `dry_run` applies it to a copy of the state.
    ///
    /// # Errors
    /// Hub errors and an outdated decision; any other rejection is returned as an [`Answer`].
    pub async fn propose(&self, command: Command, dry_run: bool) -> Result<Answer, Status> {
        if !dry_run {
            let turn = self.parts.extensions.get::<Turn>();
            let earlier = turn.and_then(Turn::earlier_ended);
            let proposal = self.api.hub.propose_after(earlier, self.authorized(command));
            let answer = match turn {
                Some(turn) => Box::pin(turn.take(proposal)).await,
                None => proposal.await,
            };
            let answer = answer.map_err(|error| refusal::of_hub(&error))?;
            let is_outdated = matches!(answer, Answer::Rejected(Rejection::DecisionOutdated));
            return if is_outdated { Err(refusal::outdated()) } else { Ok(answer) };
        }
        let mut state = self.newest().await?;
        Ok(state.apply(&Entry { time: now(), command }).answer)
    }

    /// Records an action on a pod, or on a Node if the namespace is empty, in the audit chain. Actions run only after
    /// they are recorded.
    ///
    /// # Errors
    /// 503 without a leader, or while a replica could not read it.
    pub async fn record(
        &self,
        verb: AuditVerb,
        namespace: &str,
        name: &str,
        detail: &str,
    ) -> Result<(), Status> {
        let (principal, namespace) = (self.user.principal(), namespace.into());
        let connect =
            Connect { principal, verb, kind: "".into(), namespace, name: name.into(), detail: detail.into() };
        let command = Command::Connect(connect);
        check_level(level_of(&command), self.api.hub.stale().feature_level())?;
        self.propose(command, false).await.map(drop)
    }

    /// Audits and runs an action on a pod or Node. A failure adds a second audit record.
    ///
    /// # Errors
    /// The errors of [`Call::record`] and of the action.
    pub async fn recorded<T>(
        &self,
        verb: AuditVerb,
        namespace: &str,
        name: &str,
        what: &str,
        done: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        self.record(verb, namespace, name, what).await?;
        let done = done.await;
        if let Err(refused) = &done
            && let Err(error) =
                self.record(verb, namespace, name, &format!("{what} refused: {}", refused.message)).await
        {
            tracing::warn!(name, what, error = error.message, "its refusal is not in the audit log");
        }
        done
    }

    /// Returns a linearizable state, which includes every write acknowledged before this call.
    ///
    /// # Errors
    /// 503 without a leader, or if the user's rights have changed in that state.
    pub async fn newest(&self) -> Result<State, Status> {
        let state = self.api.rights.confirm().await.map_err(|error| refusal::of_hub(&error))?;
        if state.upholds(&self.decision.lock()) { Ok(state) } else { Err(refusal::outdated()) }
    }

    /// Commits a command.
    ///
    /// # Errors
    /// Hub errors and rejections.
    pub async fn commit(&self, command: Command) -> Result<Answer, Status> {
        match self.propose(command, false).await? {
            Answer::Rejected(rejection) => Err(refusal::of_apply(&rejection)),
            answer => Ok(answer),
        }
    }

    /// Makes the request's writes depend on these objects staying as they are.
    pub fn rely_on(&self, keys: impl IntoIterator<Item = Key>) {
        let present = &mut self.decision.lock().present;
        present.extend(keys);
        present.sort();
        present.dedup();
    }

    /// Makes the request's writes depend on this object not being created.
    pub fn rely_on_absence(&self, key: Key) {
        let absent = &mut self.decision.lock().absent;
        if !absent.contains(&key) {
            absent.push(key);
        }
    }

    fn authorized(&self, command: Command) -> Command {
        if self.api.hub.feature_level() < level::ACCESS {
            return command;
        }
        Command::Authorized { decision: Box::new(self.decision.lock().clone()), command: Box::new(command) }
    }
}

/// A header's value, if it is text.
pub fn header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    headers.get(name).and_then(|value| value.to_str().ok())
}

/// Reads a whole body. An oversized one is drained for a while and discarded: over HTTP/1, a client that is still
/// sending when the connection closes never sees the response.
///
/// # Errors
/// 413 for an oversized body, 400 for a truncated one.
pub async fn read_body(mut body: Body, max_bytes: usize) -> Result<Bytes, Status> {
    // A buffer that grows by doubling would copy a pack's bytes twice, and fault twice as many pages.
    let announced = usize::try_from(hyper::body::Body::size_hint(&body).lower()).unwrap_or(usize::MAX);
    let mut kept = BytesMut::with_capacity(announced.min(max_bytes));
    let mut length = 0;
    while let Some(frame) = body.frame().await {
        let frame =
            frame.map_err(|error| Status::bad_request(format!("the body could not be read: {error}")))?;
        let Ok(part) = frame.into_data() else { continue };
        length += part.len();
        if length <= max_bytes {
            kept.extend_from_slice(&part);
        } else if length > max_bytes.saturating_mul(PATIENCE_WITH_TOO_LARGE) {
            break;
        }
    }
    if length > max_bytes {
        return Err(Status::too_large(&format!("limit is {max_bytes}")));
    }
    Ok(kept.freeze())
}

/// Parses the JSON body of one of Muster's own endpoints.
pub fn parsed<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Status> {
    serde_json::from_slice(body)
        .map_err(|error| Status::bad_request(format!("the body cannot be read: {error}")))
}
