//! The settings of a member that hold on every backend.

use std::collections::BTreeMap;

use crate::TeamCache;

#[derive(Clone, Debug, Default)]
pub struct SiteSettings {
    /// The variables that each pod gets.
    pub env: BTreeMap<String, String>,
    pub team_cache: TeamCache,
    /// Whether pods reach the hub, if the member's entry says so.
    pub hub_access: Option<bool>,
    pub volumes: std::sync::Arc<[crate::volumes::SiteVolume]>,
}
