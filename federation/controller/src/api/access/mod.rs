//! Authentication and authorization of requests.

pub mod authn;
pub mod authz;
pub mod reviews;
