//! Plans how a carried dataset reaches a member: missing bytes, source, cost and duration.
//!
//! ```text
//!  whole copy at the member ----> nothing to pay
//!  a transfer under way --------> its bytes are paid by the job it was begun for; only the wait counts
//!  otherwise -------------------> missing bytes x the cheapest route from a whole copy
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    ClusterSpec, DataFetch, DataNeed, DataUse, Dataset, DurationMs, Key, Location, MemberName, MicroUsd,
    Transfer, TransferPhase, kinds,
};

use crate::known::prices::Prices;
use crate::known::view::View;
use crate::reason::basis::{Basis, Provenance, SpeedSource};
use crate::reason::rejected::Rejected;

/// A dataset that a job reads, with its copies and transfers.
#[derive(Clone, Debug)]
pub struct NeededData {
    pub name: Arc<str>,
    /// Spec and copies.
    pub dataset: Arc<Dataset>,
    /// The dataset's transfers by target member.
    pub transfers: BTreeMap<MemberName, Arc<Transfer>>,
    /// Members with a whole copy that are in contact.
    pub sources: Vec<Source>,
}

/// A member that bytes can come from.
#[derive(Clone, Debug)]
pub struct Source {
    pub member: MemberName,
    pub place: Location,
    /// Bytes of its copy.
    pub size_bytes: u64,
}

/// How a dataset gets to a member.
pub struct Carriage {
    /// The entry for the assignment.
    pub need: DataNeed,
    /// The egress cost and its basis.
    pub egress: (MicroUsd, Basis),
    /// The wait for its bytes, if there is one.
    pub wait: Option<Wait>,
}

/// The wait for bytes.
pub struct Wait {
    pub bytes: u64,
    pub wait: DurationMs,
    pub bytes_per_second: u64,
    /// The source of the assumed speed.
    pub source: SpeedSource,
}

/// A candidate source with its price and speed.
struct Route<'a> {
    source: &'a Source,
    price: Option<(MicroUsd, Provenance)>,
    bytes_per_second: Option<u64>,
}

impl NeededData {
    /// Looks up a dataset by name in the job's namespace.
    pub fn new(view: &View, namespace: &str, name: &Arc<str>) -> Result<NeededData, Rejected> {
        let key = Key::new(kinds::DATASET, namespace, name);
        let dataset = view.dataset(&key).ok_or_else(|| Rejected::DatasetMissing(Arc::clone(name)))?;
        let source = |member: &MemberName| {
            let copy = dataset.whole_at(member)?;
            let there = view.member(member).filter(|there| there.is_in_contact())?;
            Some(Source {
                member: member.clone(),
                place: there.cluster().spec.location.clone(),
                size_bytes: copy.size_bytes,
            })
        };
        Ok(NeededData {
            name: Arc::clone(name),
            sources: dataset.copies.keys().filter_map(source).collect(),
            transfers: view.transfers(&key).cloned().unwrap_or_default(),
            dataset,
        })
    }

    /// Returns the version that members must carry, or `None` if the dataset has no digest.
    pub fn carried(&self) -> Option<DataUse> {
        let digest = self.dataset.spec.digest?;
        Some(DataUse {
            dataset: Arc::clone(&self.name),
            version: Arc::clone(&self.dataset.spec.version),
            digest,
        })
    }

    /// Plans how the dataset reaches a member, or fails if it currently cannot.
    pub fn carriage(
        &self,
        data: DataUse,
        prices: &Prices,
        member: &MemberName,
        spec: &ClusterSpec,
    ) -> Result<Carriage, Rejected> {
        let (name, version) = (Arc::clone(&self.name), Arc::clone(&data.version));
        if self.dataset.whole_at(member).is_some() {
            let basis = Basis::AtMember { dataset: name, version, member: member.clone() };
            let need = DataNeed { data, fetch: None };
            return Ok(Carriage { need, egress: (MicroUsd(0), basis), wait: None });
        }
        let transfer = self.transfers.get(member).filter(|transfer| transfer.data == data);
        match transfer.map(|transfer| (transfer, &transfer.phase)) {
            Some((transfer, TransferPhase::Failed { at, reason })) => Err(Rejected::TransferFailed {
                dataset: name,
                source: transfer.source.clone(),
                reason: Arc::clone(reason),
                again: at.plus(Transfer::FAILED_TTL),
            }),
            Some((transfer, TransferPhase::Open)) => Ok(self.in_flight(data, transfer, prices, spec)),
            Some((_, TransferPhase::Complete { .. })) | None => self.fetch(data, prices, member, spec),
        }
    }

    fn in_flight(&self, data: DataUse, transfer: &Transfer, prices: &Prices, spec: &ClusterSpec) -> Carriage {
        let left = transfer.progress.missing_bytes;
        let basis = Basis::InFlight {
            dataset: Arc::clone(&self.name),
            version: Arc::clone(&data.version),
            bytes: left,
            source: transfer.source.clone(),
            job: Arc::clone(&transfer.job.name),
        };
        let source = self.sources.iter().find(|source| source.member == transfer.source);
        let speed = source.and_then(|source| route(source, prices, spec)?.bytes_per_second);
        let wait = wait(left, speed, spec);
        Carriage { need: DataNeed { data, fetch: None }, egress: (MicroUsd(0), basis), wait }
    }

    fn fetch(
        &self,
        data: DataUse,
        prices: &Prices,
        member: &MemberName,
        spec: &ClusterSpec,
    ) -> Result<Carriage, Rejected> {
        let name = || Arc::clone(&self.name);
        let first = self
            .sources
            .first()
            .ok_or_else(|| Rejected::NoCopy { dataset: name(), version: Arc::clone(&data.version) })?;
        let routes = self.sources.iter().filter_map(|source| route(source, prices, spec));
        let per_gib = |route: &Route<'_>| route.price.as_ref().map_or(MicroUsd(0), |(per_gib, _)| *per_gib);
        let best = routes.min_by_key(|route| {
            let slowness = u64::MAX - route.bytes_per_second.unwrap_or(u64::MAX);
            (per_gib(route), slowness, &route.source.member)
        });
        let no_route = || Rejected::NoRoute {
            dataset: name(),
            from: first.place.clone(),
            to: Location { zone: None, ..spec.location.clone() },
        };
        let route = best.ok_or_else(no_route)?;
        let size = route.source.size_bytes;
        let bytes = self.dataset.copies.get(member).map_or(size, |partial| partial.missing_bytes);
        let egress = per_gib(&route).for_bytes(bytes);
        let basis = Basis::Fetch {
            dataset: name(),
            version: Arc::clone(&data.version),
            bytes,
            size,
            source: route.source.member.clone(),
            from: Location { zone: None, ..route.source.place.clone() },
            to: Location { zone: None, ..spec.location.clone() },
            price: route.price,
        };
        let fetch = DataFetch { source: route.source.member.clone(), bytes, egress };
        let wait = wait(bytes, route.bytes_per_second, spec);
        Ok(Carriage { need: DataNeed { data, fetch: Some(fetch) }, egress: (egress, basis), wait })
    }
}

/// Finds the route from a source. Within a region it is free unless priced; between regions it needs a price.
fn route<'a>(source: &'a Source, prices: &Prices, to: &ClusterSpec) -> Option<Route<'a>> {
    match prices.egress(&source.place, &to.location) {
        Some(figure) if figure.price.mbps > 0 => Some(Route {
            source,
            price: Some((figure.price.per_gib, figure.provenance())),
            bytes_per_second: Some(figure.price.mbps.saturating_mul(125_000)),
        }),
        _ if source.place.same_region(&to.location) => {
            Some(Route { source, price: None, bytes_per_second: None })
        }
        _ => None,
    }
}

/// Returns the transfer time at the lower of route speed and member limit, or `None` if both are unknown.
fn wait(bytes: u64, route: Option<u64>, spec: &ClusterSpec) -> Option<Wait> {
    let limit = spec.transfer_bytes_per_second;
    let (bytes_per_second, source) = match (route, limit) {
        (Some(route), Some(limit)) if limit < route => (limit, SpeedSource::Limit),
        (Some(route), _) => (route, SpeedSource::Route),
        (None, Some(limit)) => (limit, SpeedSource::Limit),
        (None, None) => return None,
    };
    let ms = (u128::from(bytes) * 1000).div_ceil(u128::from(bytes_per_second.max(1)));
    let wait = DurationMs(u64::try_from(ms).unwrap_or(u64::MAX));
    Some(Wait { bytes, wait, bytes_per_second, source })
}
