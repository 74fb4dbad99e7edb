//! The kinds that name users and their rights.

pub(super) mod oidc_provider;
pub(super) mod rbac;
pub(super) mod reviews;
pub(super) mod service_account;
pub(super) mod signing_request;
