//! Evictions of single pods that users request at the hub, for example with `kubectl drain`.

use std::sync::Arc;

use muster_proto::federation::{EvictRequest, StreamError, StreamErrorCode};

use crate::answers::error;
use crate::backend::{Backend, BackendError, PodId};

/// Evicts a pod, unless a disruption budget blocks it.
pub(crate) async fn evict(
    request: EvictRequest,
    pod: Option<PodId>,
    backend: Arc<dyn Backend>,
) -> Result<(), StreamError> {
    let missing = || error(StreamErrorCode::NotFound, format!("pod {} is not on this member", request.pod));
    let evicted = backend.evict(pod.ok_or_else(missing)?, request.grace_seconds).await;
    evicted.map_err(|failed| {
        let code = match &failed {
            BackendError::NotFound(_) => StreamErrorCode::NotFound,
            BackendError::NoCluster => StreamErrorCode::BadRequest,
            BackendError::Unavailable { reason: "DisruptionBudget", .. } => StreamErrorCode::TooMany,
            _ => StreamErrorCode::Internal,
        };
        error(code, failed.to_string())
    })
}
