//! Gives each namespace its own user, from the member's uid range (decision 0090).
//!
//! A uid is never given to another namespace, because files may outlive their jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use muster_backend::BackendError;
use muster_backend::folder::system;
use muster_shim::durable::{self, Durability};
use muster_shim::isolation::Isolation;
use serde::{Deserialize, Serialize};

/// The file in the state folder with the uid of each namespace.
const FILE: &str = "users.json";

/// The uids, and equal gids, that a process member may give to pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UidRange {
    /// The first uid. No user of the machine may have one of the range.
    pub first: u32,
    /// The last uid.
    pub last: u32,
}

/// The users of namespaces. Clones share them.
#[derive(Clone)]
pub(crate) struct Users {
    range: UidRange,
    state: PathBuf,
    given: Arc<Mutex<BTreeMap<String, u32>>>,
}

impl UidRange {
    /// Whether the range has a uid, and leaves out system users and the uids that some programs take as negative.
    pub fn is_valid(self) -> bool {
        self.first >= 1_000 && self.first <= self.last && i32::try_from(self.last).is_ok()
    }

    /// Returns a free uid. The search starts at a hash of the name, so that members with one range mostly agree.
    fn free_uid(self, namespace: &str, given: &BTreeMap<String, u32>) -> Option<u32> {
        let taken: BTreeSet<u32> = given.values().copied().collect();
        let start = self.first + crc32c::crc32c(namespace.as_bytes()) % (self.last - self.first + 1);
        (start..=self.last).chain(self.first..start).find(|uid| !taken.contains(uid))
    }
}

impl Users {
    /// Loads the users, and closes the state folder to them.
    pub(crate) fn open(range: UidRange, state: &Path, isolation: Isolation) -> Result<Users, BackendError> {
        let refuse = |why: &str| Err(BackendError::System("use uidRange", io::Error::other(why.to_owned())));
        if !range.is_valid() {
            return refuse("it must lie between 1000 and 2147483647");
        }
        if !nix::unistd::geteuid().is_root() || isolation != Isolation::PidNamespace {
            return refuse(
                "the agent must run as root, with the right to create namespaces; or leave uidRange out",
            );
        }
        fs::set_permissions(state, Permissions::from_mode(0o700))
            .map_err(system("close the state folder"))?;
        let given = durable::read_json(state, FILE)?.unwrap_or_default();
        Ok(Users { range, state: state.to_owned(), given: Arc::new(Mutex::new(given)) })
    }

    /// Returns a namespace's uid. A new one is on disk before any process has it.
    pub(crate) fn uid_of(&self, namespace: &str) -> Result<u32, BackendError> {
        let mut given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(uid) = given.get(namespace) {
            return Ok(*uid);
        }
        let Some(uid) = self.range.free_uid(namespace, &given) else {
            let message = "other namespaces have all uids of this member's uidRange; widen it".to_owned();
            return Err(BackendError::Unavailable { reason: "QuotaExceeded", message });
        };
        let mut more = given.clone();
        more.insert(namespace.to_owned(), uid);
        durable::write_json(&self.state, FILE, &more, Durability::Synced)
            .map_err(system("save a namespace's uid"))?;
        *given = more;
        Ok(uid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_uid_is_given_twice() {
        let range = UidRange { first: 5_000, last: 5_002 };
        let mut given = BTreeMap::new();
        for namespace in ["a", "b", "c"] {
            let uid = range.free_uid(namespace, &given).unwrap();
            given.insert(namespace.to_owned(), uid);
        }
        assert_eq!(BTreeSet::from_iter(given.values().copied()), BTreeSet::from([5_000, 5_001, 5_002]));
        assert_eq!(range.free_uid("d", &given), None);
    }
}
