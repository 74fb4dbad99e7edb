//! Says whether the burst pools would rent machines for a job that is not stored yet.

use std::sync::Arc;

use muster_model::{JobSpec, Kind, kinds};
use muster_placement::PlacementReport;

use super::Leader;
use crate::burst::would_grow;

impl Leader {
    /// Whether a job lacks only machines, and a pool would add some if the job waited alone.
    pub fn would_rent(&self, report: &PlacementReport, spec: &Arc<JobSpec>) -> bool {
        if report.obstacle.is_some() || report.holding_queue().is_some() {
            return false;
        }
        let view = &self.planner.view;
        let mut pools = self.state.list(&Kind::new(kinds::BURST_POOL), None, None);
        pools.any(|pool| would_grow(pool, &self.state, view, &report.job, spec, self.now, &self.config))
    }
}
