//! Notices when the pods of several teams can be the machine's root.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// The namespaces that this agent has served with root's rights. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct RootTeams {
    first: Arc<OnceLock<String>>,
    are_several: Arc<AtomicBool>,
}

impl RootTeams {
    /// Counts a namespace, and warns at the second.
    pub(crate) fn add(&self, namespace: &str) {
        let first = self.first.get_or_init(|| namespace.to_owned());
        if first != namespace && !self.are_several.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                first,
                second = namespace,
                "pods of several namespaces run as this machine's root; a uidRange in the member's entry keeps them apart"
            );
        }
    }

    pub(crate) fn are_several(&self) -> bool {
        self.are_several.load(Ordering::Relaxed)
    }
}
