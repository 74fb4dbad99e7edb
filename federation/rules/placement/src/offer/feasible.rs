//! Finds the feasible members for a job, with reasons for the others. Permanent obstacles are checked first, so that a
//! job is never told to wait for a member that cannot run it.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_model::{
    Capability, GpuModel, GrantPolicy, NodeFree, NodeShape, Nodes, PartitionPolicy, PriceClass, Readiness,
    Resources, SpotUse, Taint, TaintEffect, TimeMs, level, node_keys,
};

use super::cost::Quote;
use super::deadline;
use super::health::check_excluded_gpus;
use super::node_subsets::{NodeSubset, one_value, subsets, taint_on_gpus};
use super::storage::{has_volumes, runs_with_volumes, supports_files};
use super::whole_nodes;
use super::zones::Zones;
use crate::known::member::Member;
use crate::known::prices::Prices;
use crate::known::view::View;
use crate::packing::fit::{Fit, Gang, emptied};
use crate::packing::packer::Packer;
use crate::packing::typical::Typical;
use crate::packing::usage::{GpuUse, Usage};
use crate::reason::rejected::Rejected;
use crate::reason::text::Bytes;
use crate::request::demand::{Demand, LowestPrices, pods};

/// One way to run a job at a member, priced.
#[derive(Clone, Debug)]
pub struct Offer {
    pub gpus: GpuUse,
    /// The allowed Nodes; `None` allows all.
    pub nodes: Option<Arc<BTreeSet<u32>>>,
    /// The part of these Nodes that each pod set may use; empty if all sets may use all of them.
    pub by_set: Vec<Arc<BTreeSet<u32>>>,
    /// The Nodes that the job takes last, because it has failed there or has a sibling there.
    pub avoided: Option<Arc<BTreeSet<u32>>>,
    /// The partition policy that the job gets there.
    pub policy: GrantPolicy,
    /// Whether pods that prefer one topology domain may be spread over several.
    pub apart: bool,
    pub zones: Zones,
    /// Whether an interruption could make the job miss its deadline.
    pub risks_deadline: bool,
    pub quote: Quote,
}

/// A feasibility check that passes or returns a reason.
type Filter = fn(&Demand, &Member) -> Result<(), Rejected>;

/// Filters that waiting does not change, except for a member that has yet to join.
const FILTERS: [Filter; 17] = [
    is_wanted,
    has_joined,
    may_use_namespace,
    runs_template,
    honours_non_root,
    has_volumes,
    matches_cluster_selector,
    tolerates_taints,
    may_use_spot,
    may_read_data,
    can_read_data,
    can_copy_data,
    can_fence,
    has_recent_agent,
    reaches_hub,
    supports_files,
    is_no_misfit,
];

/// The ways to run a job at a member, whether it has room now or not.
pub fn offers(
    prices: &Prices,
    demand: &Demand,
    member: &Member,
    now: TimeMs,
) -> Result<Vec<Offer>, Rejected> {
    let (uses, subsets) = ways(demand, member)?;
    let nodes = &member.cluster().status.nodes;
    let ways = uses.iter().flat_map(|gpus| subsets.iter().map(move |subset| (gpus, subset)));
    let priced = ways.map(|(gpus, subset)| {
        fits_a_node(demand, gpus, nodes, subset)?;
        let offer = offer(prices, demand, member, gpus.clone(), now)?;
        let NodeSubset { nodes, by_set, apart, zones } = subset.clone();
        Ok(Offer { nodes, by_set, apart, zones, ..offer })
    });
    let (mut offers, mut refusals) = (Vec::new(), Vec::new());
    for result in priced {
        match result {
            Ok(offer) => offers.push(offer),
            Err(refusal) => refusals.push(refusal),
        }
    }
    drop_needless_spans(&mut offers, |offer| could_ever_fit(demand, offer, nodes).is_ok());
    match refusals.into_iter().next() {
        Some(refusal) if offers.is_empty() => Err(refusal),
        _ => Ok(offers),
    }
}

pub(super) fn lowest_prices(view: &View, demand: &Demand) -> LowestPrices {
    let mut lowest = LowestPrices::default();
    for member in view.possible_members().filter(|member| is_suitable(demand, member)) {
        let prices = ways(demand, member).into_iter().flat_map(|(uses, _)| uses).filter_map(|gpus| {
            let (price, _) = view.prices().compute(member.cluster(), gpus.model.as_ref()?)?;
            Some(price.scaled(gpus.gpu_milli(&demand.spec).into(), 1000))
        });
        let is_spot = member.cluster().spec.price_class == PriceClass::Spot;
        let known = if is_spot { &mut lowest.spot } else { &mut lowest.steady };
        let allowed = prices.filter(|price| demand.options.max_hourly_cost.is_none_or(|max| *price <= max));
        *known = allowed.chain(*known).min();
    }
    lowest
}

/// Whether a member meets a job's requirements, ignoring cost and current usage.
pub(super) fn is_suitable(demand: &Demand, member: &Member) -> bool {
    let Ok((uses, subsets)) = ways(demand, member) else { return false };
    let nodes = &member.cluster().status.nodes;
    let fits = |gpus, subset| match fits_a_node(demand, gpus, nodes, subset) {
        Ok(()) => true,
        Err(refusal) => refusal.is_temporary(),
    };
    uses.iter().any(|gpus| subsets.iter().any(|subset| fits(gpus, subset)))
}

/// Checks that a member could hold such a job if it were empty.
pub fn could_hold(view: &View, demand: &Demand, member: &Member, now: TimeMs) -> Result<(), Rejected> {
    let nodes = &member.cluster().status.nodes;
    let mut result = Err(Rejected::NodesClosed);
    for offer in offers(view.prices(), demand, member, now)? {
        result = result.or_else(|_| could_ever_fit(demand, &offer, nodes));
    }
    result
}

/// Whether an empty member could hold all pods of a job within its highest price, now or once its Nodes are open.
pub(super) fn could_ever_take(view: &View, demand: &Demand, member: &Member) -> bool {
    // No deadline has passed at the time 0.
    match could_hold(view, demand, member, TimeMs(0)) {
        Ok(()) => true,
        Err(refusal) => refusal.is_temporary() && is_suitable(demand, member),
    }
}

/// Returns the GPU options and Node subsets that a job may use on a member.
fn ways(demand: &Demand, member: &Member) -> Result<(Vec<GpuUse>, Vec<NodeSubset>), Rejected> {
    for filter in FILTERS {
        filter(demand, member)?;
    }
    let subsets = subsets(demand, member)?;
    let has = models(&member.cluster().status.nodes, &subsets);
    let uses = demand.gpu_uses(&has, member.cluster().has(Capability::GpuVendors));
    if uses.is_empty() {
        check_excluded_gpus(demand, member)?;
        if let Some(taint) = taint_on_gpus(demand, member) {
            return Err(Rejected::NodeTaint(taint));
        }
        return Err(Rejected::GpuModel { wanted: demand.models(), has });
    }
    Ok((whole_nodes::counted(uses, demand, member.cluster(), &subsets), subsets))
}

/// Fits all pods into the free capacity outside `blocked` Nodes, or reports the shortfall.
pub fn room(
    demand: &Demand,
    offer: &Offer,
    member: &Member,
    typical: &Typical,
    blocked: &BTreeSet<u32>,
) -> Result<Fit, Rejected> {
    let fit = member.packer(typical).fit(gang(demand, offer), blocked);
    fit.ok_or_else(|| busy(demand, offer, &member.cluster().status.nodes))
}

/// Builds the packer's input for a job and an offer.
pub fn gang<'a>(demand: &'a Demand, offer: &'a Offer) -> Gang<'a> {
    let Offer { gpus, nodes, by_set, .. } = offer;
    Gang {
        spec: &demand.spec,
        model: gpus.model.as_ref(),
        requests: &gpus.requests,
        only: nodes.as_deref(),
        avoided: offer.avoided.as_deref(),
        by_set,
    }
}

/// Whether the gang would fit if nothing else ran there.
pub fn could_ever_fit(demand: &Demand, offer: &Offer, nodes: &Nodes) -> Result<(), Rejected> {
    let empty = emptied(nodes);
    match Packer::new(&empty, &Typical::default()).fit(gang(demand, offer), &BTreeSet::new()) {
        Some(_) => Ok(()),
        None => Err(Rejected::GangTooLarge {
            pods: pods(demand),
            request: total_request(demand, &offer.gpus),
            total: free_of(&empty, offer).0,
            one: match offer.zones {
                Zones::One => Some(node_keys::ZONE.into()),
                _ => one_value(demand).filter(|_| !offer.apart).map(|(label, _)| Arc::clone(label)),
            },
        }),
    }
}

fn offer(
    prices: &Prices,
    demand: &Demand,
    member: &Member,
    gpus: GpuUse,
    now: TimeMs,
) -> Result<Offer, Rejected> {
    let cluster = member.cluster();
    let quote = Quote::new(prices, demand, member, &gpus, now)?;
    if let Some(max) = demand.options.max_hourly_cost.filter(|max| quote.hourly > *max) {
        return Err(Rejected::TooExpensive { hourly: quote.hourly, max });
    }
    let risks_deadline = deadline::check(demand, cluster.spec.price_class, &quote, now)?;
    let policy = demand.policy(cluster);
    let avoided = demand.spec.rules.share_of.map(|job| cluster.status.health.failures_of(job));
    let avoided = avoided.filter(|nodes| !nodes.is_empty()).map(Arc::new);
    let NodeSubset { nodes, by_set, apart, zones } = NodeSubset::default();
    Ok(Offer { gpus, nodes, avoided, by_set, policy, apart, zones, risks_deadline, quote })
}

fn is_wanted(_: &Demand, member: &Member) -> Result<(), Rejected> {
    if member.is_being_deleted() { Err(Rejected::BeingDeleted) } else { Ok(()) }
}

/// Rejects members that have not joined or not yet reported their capacity.
fn has_joined(_: &Demand, member: &Member) -> Result<(), Rejected> {
    let status = &member.cluster().status;
    match status.joined_at {
        None => Err(Rejected::NotJoined),
        Some(_) if status.ready == Readiness::Unknown && status.nodes.shapes.is_empty() => {
            Err(Rejected::NotReady(None))
        }
        Some(_) => Ok(()),
    }
}

/// Where an agent has rights in some namespaces only, jobs of others would be refused by its cluster.
fn may_use_namespace(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let allowed: Vec<Arc<str>> = member.cluster().status.node_labels.namespaces().cloned().collect();
    if allowed.is_empty() || allowed.contains(&demand.namespace) {
        return Ok(());
    }
    Err(Rejected::Namespace { namespace: Arc::clone(&demand.namespace), allowed })
}

/// A member that runs only commands would fail these jobs for good. Its mounts need the same Linux namespaces as its fences.
fn runs_template(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let (cluster, constraints) = (member.cluster(), &demand.spec.constraints);
    let takes_any_template = cluster.has(Capability::AllPodFields) || !cluster.has(Capability::Programs);
    if takes_any_template || muster_model::mutant!(refused_templates_are_placed) {
        return Ok(());
    }
    if let Some(verdict) = runs_with_volumes(demand, cluster) {
        return verdict;
    }
    match (&constraints.needs_kubernetes, &constraints.needs_mounts) {
        (Some(_), _) if constraints.image.suffices && cluster.has(Capability::Images) => Ok(()),
        (Some(why), _) if constraints.image.suffices => Err(Rejected::NeedsImages(Arc::clone(why))),
        (Some(why), _) => Err(Rejected::NeedsKubernetes(Arc::clone(why))),
        (None, Some(field)) if !cluster.status.can_fence => Err(Rejected::CannotMount(Arc::clone(field))),
        (None, _) => Ok(()),
    }
}

/// A container from an image gets the template's user. Any other command gets the user that the member chooses.
fn honours_non_root(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let (cluster, constraints) = (member.cluster(), &demand.spec.constraints);
    if !constraints.demands.non_root || muster_model::mutant!(non_root_jobs_run_as_root) {
        return Ok(());
    }
    // Apptainer keeps the user of the Slurm job.
    let is_in_container = cluster.has(Capability::Images)
        && !cluster.has(Capability::OwnQueue)
        && constraints.image.key.is_some();
    let is_honoured =
        is_in_container || cluster.has(Capability::AllPodFields) || cluster.has(Capability::NonRoot);
    if is_honoured || !cluster.has(Capability::Programs) { Ok(()) } else { Err(Rejected::RunsAsRoot) }
}

fn reaches_hub(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    if demand.spec.rules.delegation.is_none() || muster_model::mutant!(drivers_run_anywhere) {
        return Ok(());
    }
    if member.cluster().has(Capability::HubAccess) { Ok(()) } else { Err(Rejected::NoHubAccess) }
}

/// A job that cannot start would otherwise occupy each member that its pool buys for other jobs.
fn is_no_misfit(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    if demand.barred.iter().any(|name| *name == member.name()) { Err(Rejected::Misfit) } else { Ok(()) }
}

fn matches_cluster_selector(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    if muster_model::mutant!(place_ignores_selector) {
        return Ok(());
    }
    let checked = demand.options.cluster_selector.check(&member.cluster().spec.labels);
    checked.map_err(|requirement| Rejected::ClusterSelector(requirement.clone()))
}

fn tolerates_taints(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let hard =
        |taint: &&Taint| taint.effect != TaintEffect::PreferNoSchedule && !demand.spec.tolerates(taint);
    member.cluster().spec.taints.iter().find(hard).map_or(Ok(()), |taint| Err(Rejected::Taint(taint.clone())))
}

/// Counts the member's `PreferNoSchedule` taints that the job does not tolerate.
pub fn soft_taints(demand: &Demand, member: &Member) -> u32 {
    let soft =
        |taint: &&Taint| taint.effect == TaintEffect::PreferNoSchedule && !demand.spec.tolerates(taint);
    member.cluster().spec.taints.iter().filter(soft).count() as u32
}

fn may_use_spot(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    match (demand.options.spot, member.cluster().spec.price_class) {
        (SpotUse::Never, PriceClass::Spot) => Err(Rejected::SpotForbidden),
        (SpotUse::Require, class @ (PriceClass::OnPrem | PriceClass::OnDemand)) => {
            Err(Rejected::SpotRequired(class))
        }
        _ => Ok(()),
    }
}

fn may_read_data(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let place = &member.cluster().spec.location;
    demand.datasets.iter().try_for_each(|needed| needed.may_go_to(place))
}

/// Rejects members whose pods cannot read a carried dataset that the job needs.
fn can_read_data(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let why = &member.cluster().status.data_refusal.0;
    match demand.datasets.iter().find(|needed| needed.dataset.spec.digest.is_some()) {
        Some(_) if !why.is_empty() && !muster_model::mutant!(unreadable_data_ignored) => {
            Err(Rejected::CannotReadData(std::sync::Arc::clone(why)))
        }
        _ => Ok(()),
    }
}

/// A Kubernetes member without a volume for datasets copies them into each pod, up to a limit.
fn can_copy_data(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let Some(limit_mib) = member.cluster().status.file_support.pod_copy_mib else { return Ok(()) };
    let limit = limit_mib.saturating_mul(1 << 20);
    let carried = demand.datasets.iter().filter(|needed| needed.dataset.spec.digest.is_some());
    let cached = carried.filter(|needed| !demand.reads_directly(needed, member.cluster()));
    let bytes = cached.map(|needed| needed.size_bytes()).fold(0, u64::saturating_add);
    if bytes <= limit || muster_model::mutant!(pod_copy_limit_ignored) {
        return Ok(());
    }
    let why = format!("the job needs {}, and at most {} are copied into a pod", Bytes(bytes), Bytes(limit));
    Err(Rejected::CannotReadData(why.into()))
}

fn can_fence(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let needed = demand.policy(member.cluster()).partition == PartitionPolicy::Fence;
    let status = &member.cluster().status;
    match needed && !status.can_fence {
        true => Err(Rejected::CannotFence(std::sync::Arc::clone(&status.fence_refusal))),
        false => Ok(()),
    }
}

/// An older agent would ignore the fields of the job that it does not know.
fn has_recent_agent(demand: &Demand, member: &Member) -> Result<(), Rejected> {
    let mut needed = level::agent_level_of(&demand.spec);
    if demand.spec.constraints.demands.batch.has_options && member.cluster().has(Capability::OwnQueue) {
        needed = needed.max(level::BATCH_SCRIPTS);
    }
    if leaves_checkpoint_place_open(demand) && member.cluster().has(Capability::AllPodFields) {
        needed = needed.max(level::FETCHED_MODELS);
    }
    if member.cluster().status.agent_level.0 < needed && !muster_model::mutant!(old_agents_get_any_job) {
        return Err(Rejected::AgentTooOld(needed));
    }
    Ok(())
}

/// Whether the member chooses where the checkpoint folder lies, as for a job that fetches a model. An older agent would
/// not mount that folder in a Pod.
fn leaves_checkpoint_place_open(demand: &Demand) -> bool {
    let Some(dir) = demand.spec.checkpoint_dir() else { return false };
    let has_workdir = demand.spec.rules.files.as_ref().is_some_and(|files| files.workdir.is_some());
    let may_be_absolute = demand.spec.constraints.needs_kubernetes.is_some();
    !dir.depends_on_image && !has_workdir && !may_be_absolute
}

/// Keeps either the offers within one zone, if any could ever hold the gang, or those that span zones.
fn drop_needless_spans(offers: &mut Vec<Offer>, could_hold: impl Fn(&Offer) -> bool) {
    if offers.iter().all(|offer| offer.zones != Zones::Several) {
        return;
    }
    let fits_one = offers.iter().any(|offer| offer.zones == Zones::One && could_hold(offer));
    let needless = if fits_one { Zones::Several } else { Zones::One };
    offers.retain(|offer| offer.zones != needless);
}

/// Whether each pod set's pod fits an empty Node: eight GPUs on eight Nodes are not one Node with eight.
fn fits_a_node(demand: &Demand, gpus: &GpuUse, nodes: &Nodes, subset: &NodeSubset) -> Result<(), Rejected> {
    for (set, request) in gpus.requests.iter().enumerate() {
        let shapes = subset.shapes(Some(set), nodes);
        let model = gpus.model.as_ref().filter(|_| request.gpu_milli > 0);
        let suitable = |s: &&NodeShape| model.is_none() || s.gpu_model.as_ref() == model;
        let is_open = |shape: &&NodeShape| {
            if muster_model::mutant!(closed_nodes_take_pods) {
                return true;
            }
            shape.takes_pods()
        };
        let mut open = shapes.iter().copied().filter(suitable).filter(is_open).peekable();
        if open.peek().is_none() && shapes.iter().any(suitable) {
            return Err(Rejected::NodesClosed);
        }
        let (mut fits, mut largest) = (false, Resources::default());
        for shape in open.clone() {
            fits |= shape.allocatable.holds(request);
            largest = each_max(&largest, &shape.allocatable);
        }
        if !fits {
            let nodes = open.filter(|s| s.allocatable.gpu_milli == largest.gpu_milli).map(|s| s.nodes).sum();
            let is_gang = demand.spec.has_one_pod() || demand.spec.rules.gang_restart;
            // In a batch script, `--gpus` counts all Nodes.
            let gang = (is_gang && !demand.spec.constraints.demands.batch.is_set()).then(|| pods(demand));
            let model = model.cloned();
            return Err(Rejected::NodeTooSmall { request: *request, largest, model, nodes, gang });
        }
    }
    Ok(())
}

fn busy(demand: &Demand, offer: &Offer, nodes: &Nodes) -> Rejected {
    let is_open = |node: &&NodeFree| nodes.shapes[usize::from(node.shape)].takes_pods();
    let room = suitable(nodes, offer).filter(is_open).map(|node| node.pods.0.map(u64::from));
    if let Some(room) = room.sum::<Option<u64>>().filter(|room| *room < u64::from(pods(demand))) {
        return Rejected::PodLimit { pods: pods(demand), room };
    }
    let (free, most_gpu_milli) = free_of(nodes, offer);
    Rejected::Busy {
        pods: pods(demand),
        request: total_request(demand, &offer.gpus),
        free,
        most_gpu_milli,
        pod_gpu_milli: offer.gpus.requests.iter().map(|request| request.gpu_milli).max().unwrap_or_default(),
    }
}

/// Returns the total free resources of suitable Nodes, and the most free milli-GPUs on one.
fn free_of(nodes: &Nodes, offer: &Offer) -> (Resources, u64) {
    suitable(nodes, offer).fold((Resources::default(), 0), |(sum, most), node| {
        (sum.plus(&node.free), most.max(node.free.gpu_milli))
    })
}

/// Returns the offer's Nodes, limited to its GPU model if it has one.
fn suitable<'a>(nodes: &'a Nodes, offer: &'a Offer) -> impl Iterator<Item = &'a NodeFree> {
    let model_of = move |shape: u16| nodes.shapes.get(usize::from(shape)).and_then(|s| s.gpu_model.as_ref());
    let wanted = offer.gpus.model.as_ref();
    let is_meant = move |node: u32| offer.nodes.as_ref().is_none_or(|only| only.contains(&node));
    let all = (0_u32..).zip(&nodes.free);
    all.filter(move |(number, node)| {
        is_meant(*number) && (wanted.is_none() || model_of(node.shape) == wanted)
    })
    .map(|(_, node)| node)
}

/// The sum of all pods that run at a time.
pub fn usage(demand: &Demand, offer: &Offer) -> Usage {
    Usage { resources: total_request(demand, &offer.gpus), pods: pods(demand) }
}

fn total_request(demand: &Demand, gpus: &GpuUse) -> Resources {
    let sets = demand.spec.pod_sets.iter().zip(&gpus.requests);
    sets.fold(Resources::default(), |sum, (set, request)| sum.plus(&request.times(u64::from(set.count))))
}

fn each_max(a: &Resources, b: &Resources) -> Resources {
    Resources {
        gpu_milli: a.gpu_milli.max(b.gpu_milli),
        cpu_milli: a.cpu_milli.max(b.cpu_milli),
        memory_bytes: a.memory_bytes.max(b.memory_bytes),
    }
}

/// The GPU models of the Nodes that a job may use, each once, in order.
fn models(nodes: &Nodes, subsets: &[NodeSubset]) -> Vec<GpuModel> {
    let shapes = subsets.iter().flat_map(|subset| subset.shapes(None, nodes));
    let models: BTreeSet<_> = shapes.filter_map(|shape| shape.gpu_model.clone()).collect();
    models.into_iter().collect()
}
