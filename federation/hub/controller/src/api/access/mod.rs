//! Authentication and authorization of requests. The rules are in `muster_kubeapi::access`.
//!
//! ```text
//!  permit: authn --> impersonation --> authz --> Decision --> checked again by apply, and every second for streams
//!  writes also pass: escalation, secret_use, last_admin
//! ```

pub mod authn;
pub mod authz;
pub mod escalation;
pub mod expiry;
pub mod impersonation;
pub mod last_admin;
pub mod logouts;
pub mod managers;
pub mod permit;
pub mod reviews;
pub mod secret_use;
pub mod session;
pub mod sign_on;
