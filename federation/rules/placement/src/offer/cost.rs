//! Prices a job at a member: compute, expected waste, egress, and the cost of waiting for data.

use std::sync::Arc;

use muster_model::{
    Cluster, CostKind, CostLine, DataNeed, DatasetSpec, DurationMs, GpuModel, Location, MicroUsd, PriceClass,
    TimeMs,
};

use crate::known::member::Member;
use crate::known::prices::{Prices, Route};
use crate::packing::usage::GpuUse;
use crate::reason::basis::Basis;
use crate::reason::rejected::Rejected;
use crate::request::ahead::Ahead;
use crate::request::datasets::{Carriage, NeededData};
use crate::request::demand::{Demand, pods};

/// A job's itemized cost at one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quote {
    /// Compute per hour, all pods together.
    pub hourly: MicroUsd,
    pub lines: Vec<PricedLine>,
    /// The sum of all lines.
    pub total: MicroUsd,
    /// What the readers of the job's outputs would pay more because of this place. It only affects the rank.
    pub ahead: MicroUsd,
    /// The time needed to transfer the missing data.
    pub transfer: DurationMs,
    /// The time until the carried datasets are there. Unlike `transfer`, it includes routes of unknown speed.
    pub data_arrival: DurationMs,
    /// The expected wait in the member's own queue.
    pub queue_wait: DurationMs,
    /// Whether other users of a Slurm site leave too few GPUs for the job.
    pub is_crowded_out: bool,
    /// Datasets that must be present at the member before a pod starts.
    pub data: Vec<DataNeed>,
    /// The expected interruptions per hour, in billionths.
    pub interruptions_nano_per_hour: u64,
}

/// One line of a quote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PricedLine {
    pub kind: CostKind,
    pub amount: MicroUsd,
    pub basis: Basis,
}

impl Quote {
    /// Prices a job at a member; `Err` if its data cannot get there.
    pub fn new(
        prices: &Prices,
        demand: &Demand,
        member: &Member,
        gpus: &GpuUse,
        now: TimeMs,
    ) -> Result<Quote, Rejected> {
        let (member, cluster) = (&member.name(), member.cluster());
        let (mut quote, spec) = (Quote::default(), &cluster.spec);
        match &gpus.model {
            Some(model) => {
                let listed = quote.add_compute(prices, demand, cluster, model, gpus.gpu_milli(&demand.spec));
                if let Some(listed) = listed.filter(|_| spec.price_class == PriceClass::Spot) {
                    quote.add_waste(demand, listed, prices.observed_rate(&spec.location, model, now));
                }
            }
            None => quote.add(CostKind::Compute, MicroUsd(0), Basis::NoGpu),
        }
        for needed in &demand.datasets {
            match needed.carried() {
                Some(data) if demand.reads_directly(needed, cluster) => {
                    let carriage = needed.direct_carriage(data, prices, cluster, pods(demand))?;
                    quote.add_carriage(carriage, demand, needed);
                }
                Some(data) => {
                    quote.add_carriage(needed.carriage(data, prices, member, cluster)?, demand, needed)
                }
                None => quote.add_data(prices, demand, needed, &spec.location)?,
            }
        }
        quote.add_checkpoints(prices, demand, cluster);
        quote.add_queue_wait(demand, cluster, gpus)?;
        if let Some(ahead) = &demand.ahead {
            quote.add_outputs(prices, ahead, &spec.location);
            quote.ahead = ahead.surcharge(member, cluster);
        }
        Ok(quote)
    }

    /// Whether the GPUs have no price at the place, so that the compute line is an estimate.
    pub fn is_estimated(&self) -> bool {
        self.lines.iter().any(|line| matches!(line.basis, Basis::Estimate { .. }))
            && !muster_model::mutant!(estimate_counts_as_price)
    }

    /// Returns the cost of bringing the data to the member, which a job pays once however many pods run there.
    /// Pods that fetch their data themselves share no such cost.
    pub fn data_cost(&self) -> MicroUsd {
        if self.data.iter().any(|need| need.direct_bytes.is_set()) {
            return MicroUsd(0);
        }
        let is_data = |line: &&PricedLine| match line.kind {
            CostKind::Egress | CostKind::TransferWait => true,
            CostKind::Compute | CostKind::Waste | CostKind::QueueWait => false,
        };
        self.lines_at_start().filter(is_data).map(|line| line.amount).sum()
    }

    /// Returns the costs booked once when the job starts at this member.
    pub fn one_off(&self) -> Vec<CostLine> {
        let is_one_off = |kind: &CostKind| match kind {
            CostKind::Egress => true,
            CostKind::Compute | CostKind::Waste | CostKind::TransferWait | CostKind::QueueWait => false,
        };
        let sum = |kind| CostLine {
            kind,
            amount: self.lines_at_start().filter(|line| line.kind == kind).map(|line| line.amount).sum(),
        };
        CostKind::ALL
            .into_iter()
            .filter(is_one_off)
            .map(sum)
            .filter(|line| line.amount != MicroUsd(0))
            .collect()
    }

    pub(super) fn add(&mut self, kind: CostKind, amount: MicroUsd, basis: Basis) {
        self.total += amount;
        self.lines.push(PricedLine { kind, amount, basis });
    }

    /// GPUs without a price count at an estimate. Returns the price book's interruption rate if there is a price.
    fn add_compute(
        &mut self,
        prices: &Prices,
        demand: &Demand,
        cluster: &Cluster,
        model: &GpuModel,
        gpu_milli: u64,
    ) -> Option<u64> {
        let spec = &cluster.spec;
        let Some((per_gpu, rate)) = prices.compute(cluster, model) else {
            let (estimate, class, duration) = (prices.estimate(model), spec.price_class, demand.duration);
            self.hourly = estimate.price.scaled(i128::from(gpu_milli), 1000);
            let (model, place) = (model.clone(), spec.location.clone());
            let basis = Basis::Estimate { gpu_milli, estimate, class, duration, model, place };
            self.add(CostKind::Compute, self.hourly.for_duration(duration), basis);
            return None;
        };
        self.hourly = per_gpu.scaled(i128::from(gpu_milli), 1000);
        let basis = Basis::Compute {
            gpu_milli,
            price: per_gpu,
            class: spec.price_class,
            place: rate.place.clone(),
            duration: demand.duration,
            duration_source: demand.duration_source,
            from_book: rate.provenance.clone(),
        };
        self.add(CostKind::Compute, self.hourly.for_duration(demand.duration), basis);
        Some(rate.interruptions_nano_per_hour)
    }

    /// interruptions per hour x T x (min(T, checkpoint interval or T) / 2 + restart), priced per hour. The
    /// higher of the listed and the observed rate counts.
    fn add_waste(&mut self, demand: &Demand, listed: u64, observed: u64) {
        let (interruptions_nano_per_hour, restart) = (listed.max(observed), demand.options.restart());
        self.interruptions_nano_per_hour = interruptions_nano_per_hour;
        let interval = demand.options.checkpoint.as_ref().map_or(demand.duration, |c| c.interval);
        let exposed = interval.min(demand.duration);
        let twice_lost = exposed.0.saturating_add(restart.0.saturating_mul(2));
        let numerator = i128::from(interruptions_nano_per_hour)
            .saturating_mul(i128::from(demand.duration.0))
            .saturating_mul(i128::from(twice_lost));
        let hour = i128::from(DurationMs::HOUR.0);
        let amount = self.hourly.scaled(numerator, 2 * 1_000_000_000 * hour * hour);
        let basis = Basis::Waste {
            interruptions_nano_per_hour,
            duration: demand.duration,
            lost: DurationMs(exposed.0 / 2),
            restart,
            is_observed: observed > listed,
            hourly: self.hourly,
        };
        self.add(CostKind::Waste, amount, basis);
    }

    fn add_outputs(&mut self, prices: &Prices, ahead: &Ahead, place: &Location) {
        let Some(way) = ahead.upload(prices, place) else { return };
        let Some((to, (per_gib, from_book))) = way.place.zip(way.link.price) else { return };
        let basis = Basis::Outputs { bytes: ahead.bytes, to, per_gib, from_book };
        self.add(CostKind::Egress, per_gib.for_bytes(ahead.bytes), basis);
    }

    /// Adds the lines for a carried dataset. A transfer in progress is paid by the job that triggered it.
    fn add_carriage(&mut self, carriage: Carriage, demand: &Demand, needed: &NeededData) {
        // Only a transfer to the member can run while the job is still queued.
        let is_transfer = !carriage.need.direct_bytes.is_set();
        self.data.push(carriage.need);
        for leg in carriage.legs {
            let wait = leg.duration();
            if is_transfer {
                self.data_arrival = DurationMs(self.data_arrival.0.saturating_add(wait.0));
            }
            self.add(CostKind::Egress, leg.egress, leg.basis);
            let Some((bytes_per_second, speed)) = leg.speed else { continue };
            self.transfer = DurationMs(self.transfer.0.saturating_add(wait.0));
            let (dataset, per_hour) = (Arc::clone(&needed.name), demand.wait_cost_per_hour);
            let basis =
                Basis::CarriageWait { dataset, bytes: leg.bytes, bytes_per_second, speed, wait, per_hour };
            self.add(CostKind::TransferWait, per_hour.for_duration(wait), basis);
        }
    }

    /// Datasets are copied one after the other, each from where it is cheapest.
    fn add_data(
        &mut self,
        prices: &Prices,
        demand: &Demand,
        needed: &NeededData,
        place: &Location,
    ) -> Result<(), Rejected> {
        let (name, dataset) = (&needed.name, &needed.dataset.spec);
        if dataset.is_in(place) {
            let basis =
                Basis::InPlace { dataset: Arc::clone(name), place: Location { zone: None, ..place.clone() } };
            self.add(CostKind::Egress, MicroUsd(0), basis);
            return Ok(());
        }
        let figure = cheapest_route(prices, name, dataset, place)?;
        let route = &figure.price;
        let bytes = dataset.missing_in(place);
        let basis = Basis::Egress {
            dataset: Arc::clone(name),
            bytes,
            size: dataset.size_bytes,
            from: route.from.clone(),
            to: route.to.clone(),
            per_gib: route.per_gib,
            from_book: figure.provenance(),
        };
        self.add(CostKind::Egress, route.per_gib.for_bytes(bytes), basis);
        let wait = transfer_time(bytes, route.mbps);
        self.transfer = DurationMs(self.transfer.0.saturating_add(wait.0));
        let per_hour = demand.wait_cost_per_hour;
        let basis =
            Basis::TransferWait { dataset: Arc::clone(name), bytes, mbps: route.mbps, wait, per_hour };
        self.add(CostKind::TransferWait, per_hour.for_duration(wait), basis);
        Ok(())
    }
}

/// The copy that costs least to read from here; of equally cheap ones the fastest, then the first by place.
fn cheapest_route<'a>(
    prices: &'a Prices,
    name: &Arc<str>,
    dataset: &DatasetSpec,
    to: &Location,
) -> Result<&'a Route, Rejected> {
    let first = dataset.replicas.first().ok_or_else(|| Rejected::NoReplica(Arc::clone(name)))?;
    let routes = dataset
        .replicas
        .iter()
        .filter_map(|from| prices.egress(from, to))
        .filter(|route| route.price.mbps > 0);
    routes
        .min_by_key(|route| (route.price.per_gib, u64::MAX - route.price.mbps, &route.price.from))
        .ok_or_else(|| Rejected::NoRoute { dataset: Arc::clone(name), from: first.clone(), to: to.clone() })
}

/// A megabit per second is a thousand bits per millisecond.
pub(super) fn transfer_time(bytes: u64, mbps: u64) -> DurationMs {
    let bits = u128::from(bytes) * 8;
    let ms = bits.div_ceil(u128::from(mbps) * 1000);
    DurationMs(u64::try_from(ms).unwrap_or(u64::MAX))
}
