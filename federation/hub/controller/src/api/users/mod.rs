//! Issues, lists and revokes credentials, disables users, and sets the OIDC provider.

pub mod endpoints;
pub mod gateway_renewal;
mod issue;
mod keys;
pub mod sessions;
pub mod signing_requests;
pub mod token_requests;
