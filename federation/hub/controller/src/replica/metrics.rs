//! Renders the metrics of a replica. Their names are a contract: docs/reference/metrics.md.
//!
//! Only the leader has the gauges of the fleet, and each event is counted by one replica. A sum over all replicas is
//! therefore the fleet's value. No label names a job, a pod, a user or a Node.

mod counters;
mod fleet;
mod page;
mod replica;
mod supplies;
mod teams;

use std::sync::Arc;

use muster_core::State;

use self::page::Page;
use crate::api::Denials;
use crate::clock::now;
use crate::store::Store;
use crate::supplies::Supplies;

/// The sources of a replica's metrics.
pub(crate) struct Metrics {
    pub store: Arc<Store>,
    pub denials: Arc<Denials>,
    pub supplies: Supplies,
}

impl Metrics {
    /// Returns Prometheus text. O(members, queues, namespaces and live attempts)
    pub(crate) fn text(&self) -> String {
        let hub = &self.store.hub;
        let state = hub.stale();
        let mut page = Page::default();
        replica::write(&mut page, hub, &state, &self.denials);
        replica::write_disk(&mut page, &self.store, &state, &self.supplies.config.data_dir);
        supplies::write(&mut page, &self.supplies.list(now()));
        counters::write(&mut page, hub.meters(), &state);
        if hub.leads().is_some() {
            self.write_fleet(&mut page, &state);
        }
        page.finish()
    }

    fn write_fleet(&self, page: &mut Page, state: &State) {
        let hub = &self.store.hub;
        let gpu_use = hub.gpu_use();
        fleet::write(page, state, &gpu_use);
        teams::write(page, state, &gpu_use, now());
        teams::write_jobs(page, state, hub.meters(), now());
    }
}
