//! RPCs between replicas: forwarded proposals and requests that only the leader answers.

/// Generated from `proto/hub/v1/hub.proto`.
#[allow(clippy::all)]
pub mod pb {
    tonic::include_proto!("muster.hub.v1");
}
