//! The named volumes of a member's entry, and those of one pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{Volume, VolumeUse};
use serde_json::Value;

/// A volume of the member's entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteVolume {
    /// What the hub is told.
    pub offer: Volume,
    /// On a cluster, its source in Pod syntax, such as `{"nfs": {..}}`.
    pub source: Value,
}

/// The named volumes that a pod may use, and those that its job's annotation asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodVolumes {
    pub of_member: Arc<[SiteVolume]>,
    pub named: Vec<VolumeUse>,
    /// The volumes that the pod got, by their names in its template. [`crate::volumes::attach`] fills it.
    pub attached: BTreeMap<String, SiteVolume>,
}
