//! The user of a request.

use muster_kubeapi::access::{Identity, JobScope, MASTERS, audit_name};
use muster_model::Principal;

/// An authenticated user. A request that another replica forwarded carries one as an extension.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The user whose rights apply.
    pub identity: Identity,
    /// The authenticated user, if that is another one.
    pub impersonator: Option<String>,
    /// Whether another replica forwarded the request, in which case it is not forwarded again.
    pub passed_on: bool,
}

impl User {
    /// Returns the user's name for the audit log.
    pub fn principal(&self) -> Principal {
        Principal::new(audit_name(&self.identity.name, self.impersonator.as_deref()))
    }

    /// Returns whether the user has all permissions without a binding.
    pub fn is_master(&self) -> bool {
        self.identity.is_in(MASTERS) && JobScope::of(&self.identity).is_none()
    }
}
