//! Finds the Pod that a request names.

use std::sync::Arc;

use muster_kubeapi::path::Request;
use muster_kubeapi::status::Status;
use muster_model::MemberName;

use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::api::items::pod::shown;
use crate::api::items::templates::Template;
use crate::api::objects::members::joined;
use crate::members::MirroredPod;

/// Waits until reconnecting members have reported their pods to a new leader, which starts with none.
pub async fn settled(call: &Call) {
    if call.api.mirrors.is_young() {
        let members: Vec<MemberName> =
            joined(&call.api.hub.stale()).into_iter().map(|(member, _)| member).collect();
        call.api.mirrors.settled(&members).await;
    }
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
    let found = shown(pod, &Template::default()).uid().to_string();
    let changed = || refusal::uid_differs(request.resource, &pod.pod.name, expected, &found);
    if found == expected { Ok(()) } else { Err(changed()) }
}
