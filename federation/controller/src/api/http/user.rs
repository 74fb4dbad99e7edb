//! The user of a request.

use muster_model::Principal;

/// A user whose identity was checked by the replica that took the request.
#[derive(Clone, Debug)]
pub struct CheckedUser {
    pub name: String,
    pub groups: Vec<String>,
}

/// The group whose members may do everything.
pub const MASTERS: &str = "system:masters";

/// An authenticated user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    pub name: String,
    pub groups: Vec<String>,
    /// Whether another replica forwarded the request, in which case it is not forwarded again.
    pub passed_on: bool,
}

impl User {
    /// Returns the user's name for the audit log.
    pub fn principal(&self) -> Principal {
        Principal::new(self.name.as_str())
    }

    /// Returns whether the user has all permissions.
    pub fn is_master(&self) -> bool {
        self.groups.iter().any(|group| group == MASTERS)
    }
}
