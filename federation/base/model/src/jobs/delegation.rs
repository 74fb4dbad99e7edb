//! The rights that a job with hub access borrows from its creator (decision 0161).

use std::sync::Arc;

use crate::{Epoch, Key, TimeMs};

/// A job's creator, whose rights its pods use. The hub takes it from the request that creates the job, never from its document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Delegation {
    /// The creator's name.
    pub user: Arc<str>,
    /// The groups of the creator's credential.
    pub groups: Vec<Arc<str>>,
    /// The record of that credential, or its OIDC provider. The certificates of early releases have neither.
    pub source: Option<Key>,
    /// The time at which the pods lose the rights, if there is one.
    pub ends: Option<TimeMs>,
    /// The number of jobs between the user and this one.
    pub depth: u32,
}

impl Delegation {
    /// Begins each [`Delegation::secret_name`].
    pub const SECRET_PREFIX: &str = "muster-hub-access-";

    /// The name of the Secret that brings an attempt's token to its member. The hub does not store that Secret.
    pub fn secret_name(epoch: Epoch) -> String {
        format!("{}{}", Delegation::SECRET_PREFIX, epoch.0)
    }
}
