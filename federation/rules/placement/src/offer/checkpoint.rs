//! Prices a job's checkpoints as data: the restore after a restart, and the writes to a store in another region.

use std::sync::Arc;

use muster_model::{Cluster, CostKind, DurationMs, Location, MicroUsd, level};

use super::cost::{PricedLine, Quote, transfer_time};
use crate::known::prices::Prices;
use crate::reason::basis::Basis;
use crate::request::demand::{Demand, pods};

/// The name of the data in explanations.
const NAME: &str = "last checkpoint";

/// Bytes that move from one region to another.
#[derive(Clone, Copy)]
struct Trip<'a> {
    bytes: u64,
    from: &'a Location,
    to: &'a Location,
}

impl Quote {
    /// Adds the lines for checkpoints whose size and region are known.
    pub(super) fn add_checkpoints(&mut self, prices: &Prices, demand: &Demand, cluster: &Cluster) {
        let place = &cluster.spec.location;
        let Some(checkpoint) = demand.options.checkpoint.as_ref().filter(|it| it.size_bytes > 0) else {
            return;
        };
        let (constraints, bytes) = (&demand.spec.constraints, checkpoint.size_bytes);
        let first_region = constraints.checkpointed_in.as_deref();
        let Some(store) = checkpoint.location.as_ref().or(first_region) else { return };
        if store.same_region(place) {
            return;
        }
        let place = &Location { zone: None, ..place.clone() };
        if demand.changed_checkpoint_bytes.is_some() {
            // Each pod of a gang restores the whole checkpoint folder.
            let downloads =
                if shares_downloads(cluster) && demand.spec.shares_checkpoints() { 1 } else { pods(demand) };
            let bytes = bytes.saturating_mul(downloads.into());
            self.add_restore(prices, demand, Trip { bytes, from: store, to: place });
        } else if first_region.is_some() {
            self.add_restore(prices, demand, Trip { bytes, from: store, to: place });
        }
        let writers = if constraints.independent { pods(demand).into() } else { 1 };
        let writes = (demand.duration.0 / checkpoint.interval.0.max(1)).saturating_mul(writers);
        if writes > 0 {
            let bytes = demand.changed_checkpoint_bytes.unwrap_or(bytes);
            self.add_writes(prices, writes, Trip { bytes, from: place, to: store });
        }
    }

    /// Returns the lines without checkpoint writes and outputs, which accrue while a pod runs.
    pub(super) fn lines_at_start(&self) -> impl Iterator<Item = &PricedLine> {
        self.lines
            .iter()
            .filter(|line| !matches!(line.basis, Basis::CheckpointWrites { .. } | Basis::Outputs { .. }))
    }

    fn add_restore(&mut self, prices: &Prices, demand: &Demand, trip: Trip<'_>) {
        let Some(route) = prices.egress(trip.from, trip.to) else { return self.add_unpriced(trip) };
        let (bytes, per_gib, mbps) = (trip.bytes, route.price.per_gib, route.price.mbps);
        let (dataset, from, to) = (Arc::from(NAME), trip.from.clone(), trip.to.clone());
        let basis =
            Basis::Egress { dataset, bytes, size: bytes, from, to, per_gib, from_book: route.provenance() };
        self.add(CostKind::Egress, per_gib.for_bytes(bytes), basis);
        if mbps > 0 {
            let (wait, per_hour) = (transfer_time(bytes, mbps), demand.wait_cost_per_hour);
            self.transfer = DurationMs(self.transfer.0.saturating_add(wait.0));
            let basis = Basis::TransferWait { dataset: NAME.into(), bytes, mbps, wait, per_hour };
            self.add(CostKind::TransferWait, per_hour.for_duration(wait), basis);
        }
    }

    fn add_writes(&mut self, prices: &Prices, writes: u64, trip: Trip<'_>) {
        let Some(route) = prices.egress(trip.from, trip.to) else { return self.add_unpriced(trip) };
        let (bytes, per_gib, to) = (trip.bytes, route.price.per_gib, trip.to.clone());
        let basis = Basis::CheckpointWrites { writes, bytes, to, per_gib, from_book: route.provenance() };
        self.add(CostKind::Egress, per_gib.for_bytes(bytes.saturating_mul(writes)), basis);
    }

    /// A missing route excludes no member, because the program moves its checkpoints itself.
    fn add_unpriced(&mut self, trip: Trip<'_>) {
        let basis = Basis::UnpricedCheckpoints { from: trip.from.clone(), to: trip.to.clone() };
        self.add(CostKind::Egress, MicroUsd(0), basis);
    }
}

/// Whether the pods of a gang get copies of one download. On a cluster, they need its dataset volume for that.
fn shares_downloads(cluster: &Cluster) -> bool {
    cluster.status.agent_level.0 >= level::VOLUMES && cluster.status.file_support.pod_copy_mib.is_none()
}
