//! Finds the Pod that a request names.

use std::sync::Arc;

use muster_kubeapi::path::Request;
use muster_kubeapi::status::Status;
use muster_model::{MemberName, Revision, Uid};

use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::api::items::pod::shown;
use crate::api::items::templates::Template;
use crate::api::objects::members::joined;
use crate::members::MirroredPod;

/// Waits until a new leader has listed the stored Pods, and reconnecting members have reported theirs.
///
/// # Errors
/// 503 if this replica has stopped leading.
pub async fn settled(call: &Call) -> Result<(), Status> {
    // A new leader becomes young before it follows, so the other order could miss both.
    if !call.api.mirrors.is_following() || call.api.mirrors.is_young() {
        caught_up(call, call.newest().await?.revision()).await?;
        let members: Vec<MemberName> =
            joined(&call.api.hub.stale()).into_iter().map(|(member, _)| member).collect();
        call.api.mirrors.settled(&members).await;
    }
    // A replica that lost the lead while it waited has no mirrors, and would answer that no pod exists.
    call.api.mirrors.is_following().then_some(()).ok_or_else(leader_changed)
}

/// Waits until the stored Pods are listed as of this revision.
///
/// # Errors
/// 503 if this replica has stopped leading.
pub async fn caught_up(call: &Call, revision: Revision) -> Result<(), Status> {
    call.api.mirrors.wait_for_revision(revision).await.then_some(()).ok_or_else(leader_changed)
}

fn leader_changed() -> Status {
    refusal::unavailable("the leader has just changed; try again")
}

/// The mirror that a request names.
///
/// # Errors
/// 404 if the pod does not exist.
pub fn find(call: &Call, request: &Request) -> Result<Arc<MirroredPod>, Status> {
    let (namespace, name) =
        (request.namespace.as_deref().unwrap_or_default(), request.name.as_deref().unwrap_or_default());
    call.api.mirrors.get(namespace, name).ok_or_else(|| Status::not_found(request.resource, name))
}

/// Checks the pod's uid, to rule out a later pod with the same name.
///
/// # Errors
/// 409 if the uid differs.
pub fn has_uid(request: &Request, pod: &MirroredPod, expected: &str) -> Result<(), Status> {
    let found = uid_of(pod).to_string();
    let changed = || refusal::uid_differs(request.resource, pod.name(), expected, &found);
    if found == expected { Ok(()) } else { Err(changed()) }
}

/// Returns the uid that clients see.
pub fn uid_of(pod: &MirroredPod) -> Uid {
    let derived = || shown(pod, &Template::default()).uid();
    pod.stored.as_ref().map_or_else(derived, |stored| stored.meta.uid)
}
