//! The facts about a member's files that its agent's level cannot tell (decision 0088).

use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// A member's disk, and the limits of its backend. Agents below [`crate::log::level::FILES`] report the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileSupport {
    /// Identifies the file system with the member's datasets, or is empty. Members with the same one copy directly.
    pub disk: Arc<str>,
    /// The limit for all datasets of a job, if the member copies them into each pod.
    pub pod_copy_mib: Option<u64>,
    /// A sentence on why pods cannot have working folders, setup scripts or outputs. Empty if they can.
    pub refusal: Arc<str>,
    /// The named volumes of its entry.
    pub volumes: Vec<crate::Volume>,
}

impl FileSupport {
    /// Whether the agent reported nothing.
    pub fn is_empty(&self) -> bool {
        self.disk.is_empty()
            && self.pod_copy_mib.is_none()
            && self.refusal.is_empty()
            && self.volumes.is_empty()
    }
}

/// Skips an empty value, so that state digests of older versions stay valid.
impl Hash for FileSupport {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if !self.is_empty() {
            (&self.disk, self.pod_copy_mib, &self.refusal).hash(state);
        }
        self.volumes.iter().for_each(|volume| volume.hash(state));
    }
}
