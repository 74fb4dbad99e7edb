//! Walks the objects that a user may list, and shares the answers that are made from them.

use std::sync::Arc;

use bytes::Bytes;
use http::StatusCode;
use muster_api::common::ObjectRef;
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_kubeapi::kinds::StoredKind;
use muster_kubeapi::status::Status;
use muster_model::{Key, Kind, Object, kinds};
use serde::Serialize;

use super::rows;
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::items::roster::{Brief, Roster};
use crate::api::items::shared::Shared;

/// Returns what the request's user may list.
pub fn visibility(call: &Call) -> Visibility {
    authz::grants(call).visibility("list")
}

/// Returns the visible objects of a kind that are in memory. Other namespaces cost nothing.
pub fn listed<'a>(
    state: &'a State,
    visible: &'a Visibility,
    kind: &'a str,
) -> impl Iterator<Item = &'a Arc<Object>> {
    visible.namespaces(kind).into_iter().flat_map(move |namespace| {
        let shows_all = visible.shows(&Key::new(kind, namespace, ""));
        let only = (!namespace.is_empty()).then_some(namespace);
        state.list(&Kind::new(kind), only, None).filter(move |object| shows_all || visible.shows(&object.key))
    })
}

/// Returns the jobs in memory as they were at most two seconds ago.
///
/// # Errors
/// 503 without a leader.
pub async fn roster(call: &Call) -> Result<Arc<Roster>, Status> {
    let walk = |earlier| async move {
        let state = call.newest().await?;
        call.api.scans.run(move || Roster::new(state, earlier, brief)).await
    };
    Box::pin(call.api.scans.roster(walk)).await
}

/// Sums up a job for the roster.
pub fn brief(object: &Arc<Object>) -> Option<Brief> {
    let job = object.job()?;
    let state = rows::state_of(object, job);
    Some(Brief {
        object: Arc::clone(object),
        created: object.meta.created,
        queued_at: job.queued_at,
        gpu_milli: job.spec.total_request().gpu_milli,
        rank: rows::STATES.iter().position(|known| *known == state)?,
        is_live: job.is_live(),
        has_run: rows::has_run(job),
        has_trouble: rows::has_trouble(job),
    })
}

/// Returns the visible archived jobs with exactly this name.
pub fn archived(state: &State, visible: &Visibility, name: &str) -> Vec<Arc<Object>> {
    let mut found = Vec::new();
    if name.is_empty() || state.archived_count() == 0 {
        return found;
    }
    for namespace in state.list(&Kind::new(kinds::NAMESPACE), None, None) {
        for (kind, ..) in kinds::WORK {
            let key = Key::new(kind, &namespace.key.name, name);
            if visible.shows(&key) && state.get(&key).is_none() {
                found.extend(state.load(&key));
            }
        }
    }
    found
}

/// Names a stored object of any kind.
pub fn object_ref(key: &Key) -> ObjectRef {
    let stored = || StoredKind::of(&key.kind).map(|kind| kind.resource.kind);
    let kind = key.work().map(|(_, kind)| kind).or_else(stored).unwrap_or_default();
    ObjectRef { kind: kind.to_owned(), namespace: key.namespace.to_string(), name: key.name.to_string() }
}

/// Returns the path and the query, which tell shared results apart.
pub fn request_of(call: &Call) -> &str {
    call.parts.uri.path_and_query().map_or("", |path| path.as_str())
}

/// Responds with an answer that viewers with the same rights share.
///
/// # Errors
/// Those of `make`.
pub async fn shared_answer<Answer: Serialize>(
    call: &Call,
    answers: &Shared<Bytes>,
    visible: &Visibility,
    make: impl Future<Output = Result<Answer, Status>>,
) -> Answered {
    let encoded = async {
        let answer = make.await?;
        serde_json::to_vec(&answer).map(Bytes::from).map_err(|error| Status::internal(&error.to_string()))
    };
    let json = answers.get(visible, request_of(call), encoded).await?;
    Ok(respond::json_bytes(StatusCode::OK, json))
}
