//! The rules of authentication and of Kubernetes' role-based access control.
//!
//! ```text
//!  Credential | OIDC claims --> Identity --+
//!  roles and bindings --> Policy ----------+--> Grants --Action--> the binding and role that allow it, or nothing
//! ```
//!
//! Rights only add up: an action is denied unless a rule allows it. The caller supplies objects and time, and verifies
//! signatures.

mod action;
mod credential;
mod default_roles;
mod freshness;
mod grants;
mod identity;
mod job_scope;
mod oidc;
mod policy;
mod role;
mod rule;
#[cfg(test)]
mod tests;

pub use action::Action;
pub use credential::{
    AUDIENCES, BoundObject, Credential, CredentialForm, DISABLED_USERS, MODELS_AUDIENCE, disabled_key,
};
pub use default_roles::role_updates;
pub use freshness::Freshness;
pub use grants::{Grant, Grants, Visibility};
pub use identity::{
    AUTHENTICATED, GATEWAYS, INITIAL_ADMIN, INSTALLED_GATEWAY, Identity, MASTERS, audit_name,
    split_audit_name,
};
pub use job_scope::JobScope;
pub use oidc::OidcProvider;
pub use policy::Policy;
pub use role::{Binding, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, POLICY_KINDS, ROLE_BINDINGS, ROLES};
pub use rule::{Rule, texts};
