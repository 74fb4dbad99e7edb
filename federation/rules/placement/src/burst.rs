//! Estimates the price of one more burst pool member and its benefit to the queue.
//!
//! A hypothetical empty member is evaluated by the same rules as real ones, so the estimate counts the jobs that the
//! next cycle would place on it.

pub mod misfits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{
    BurstPool, BurstPoolSpec, Capability, Cluster, ClusterStatus, Job, JobSpec, Key, MicroUsd, Nodes,
    PodClaim, PoolLessons, PriceClass, SpreadOver, TimeMs,
};
use muster_quota::{Choice, Pods, ResourceQuotas, Usage};

use crate::known::member::{Member, takes_jobs};
use crate::known::view::View;
use crate::offer::apart::{Planned, Siblings};
use crate::offer::feasible::{Offer, could_hold, offers, room};
use crate::offer::kind::kind_of;
use crate::offer::resolve::resolve;
use crate::packing::fit::fit;
use crate::packing::typical::Typical;
use crate::queue::order::Class;
use crate::queue::position::Position;
use crate::reason::rejected::Rejected;
use crate::request::application::{Application, within_flavors};
use crate::request::datasets::NeededData;
use crate::request::demand::Demand;

/// Maximum number of job classes examined. Beyond it the result is a lower bound.
const MAX_CLASSES: usize = 256;
/// Maximum number of jobs counted; more would add no information.
const MAX_JOBS: u64 = 1_000;

/// Maximum number of independent pods counted per job.
const MAX_PODS: u32 = 1_000;

/// The queue's demand for one more member of a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PoolDemand {
    /// Waiting jobs that would fit the member together, excluding those that pending members will take.
    pub jobs: u64,
    /// The number of those jobs that no existing member could ever hold, or that have a deadline to meet.
    pub homeless: u64,
    /// The jobs' total cost per hour of waiting.
    pub wait_cost_per_hour: MicroUsd,
    /// The job that has waited longest.
    pub first: Option<Key>,
    /// The Nodes of the member that these jobs would use.
    pub nodes: u32,
    /// The Nodes that the first job needs to start.
    pub nodes_of_first: u32,
    /// The first job of each class that was counted.
    pub examples: Vec<Key>,
    /// The reason why a job is not counted, although it fits the pool's spec.
    pub objection: Option<Arc<str>>,
    /// Whether some jobs are left out only for a moment, after a failed pull.
    pub has_resting: bool,
}

/// Returns the hourly price of one member of this pool.
///
/// # Errors
/// [`Rejected::NoPrice`] if a rented GPU has no price there.
pub fn pool_price(view: &View, pool: &BurstPoolSpec) -> Result<MicroUsd, Rejected> {
    let member = &pool.member;
    let cluster = Cluster { spec: member.clone(), status: ClusterStatus::default() };
    let mut total = MicroUsd(0);
    for shape in &pool.shapes {
        let Some(model) = &shape.gpu_model else { continue };
        // Money is never spent on an estimate, and an owned member costs the pool nothing unless it has a price.
        let owned = (member.price_class == PriceClass::OnPrem).then_some(MicroUsd(0));
        let per_gpu = view.prices().compute(&cluster, model).map(|(price, _)| price).or(owned);
        let per_gpu = per_gpu.ok_or_else(|| Rejected::NoPrice {
            model: model.clone(),
            place: member.location.clone(),
            class: member.price_class,
        })?;
        let gpu_milli = i128::from(shape.allocatable.gpu_milli) * i128::from(shape.nodes);
        total += per_gpu.scaled(gpu_milli, 1000);
    }
    Ok(total)
}

/// Computes the demand for one more member while `coming` others are being provisioned. Counts only jobs that the
/// planner has tried and failed to place. O(classes x members + jobs that fit).
pub fn pool_demand(
    view: &View,
    pool: &BurstPoolSpec,
    lessons: &PoolLessons,
    coming: usize,
    now: TimeMs,
) -> PoolDemand {
    let declared = Member::of_pool(pool, pool.host.0.as_ref().and_then(|host| view.member(host)), now);
    let room = vec![Nodes::new(pool.shapes.clone()); coming.saturating_add(1)];
    let mut packing = Packing {
        view,
        quotas: view.quotas().resource_quotas().clone(),
        now,
        candidate: declared.clone().with_lessons(lessons),
        declared,
        lessons,
        room,
        demand: PoolDemand::default(),
        first: None,
        used: BTreeSet::new(),
        last_claims: Vec::new(),
        usage: BTreeMap::new(),
    };
    view.queue()
        .classes()
        .filter(|class| class.needs_room)
        .take(MAX_CLASSES)
        .for_each(|class| packing.consider(class));
    let Packing { demand, first, used, .. } = packing;
    PoolDemand { nodes: used.len() as u32, first: first.map(|position| position.job), ..demand }
}

/// Packs jobs onto hypothetical members, pending ones first.
struct Packing<'a> {
    view: &'a View,
    now: TimeMs,
    /// The member as the pool's spec describes it.
    declared: Member,
    /// The same member with the abilities of the pool's last one.
    candidate: Member,
    lessons: &'a PoolLessons,
    room: Vec<Nodes>,
    demand: PoolDemand,
    first: Option<Position>,
    /// The Nodes that have got a pod.
    used: BTreeSet<u32>,
    /// The place of the last job or pod.
    last_claims: Vec<PodClaim>,
    /// The usage of each quota tree, with the jobs counted so far.
    usage: BTreeMap<usize, Usage>,
    /// The ResourceQuotas, with the jobs counted so far.
    quotas: ResourceQuotas,
}

impl Packing<'_> {
    fn consider(&mut self, class: &Class) {
        if let Some(objection) = self.objection(class) {
            self.demand.objection.get_or_insert(objection);
            return;
        }
        self.demand.has_resting |= self.view.stuck().check_image(&class.namespace, &class.spec).is_err();
        let before = self.demand.jobs;
        self.add(class);
        if self.demand.jobs > before {
            self.demand.examples.extend(class.first().map(|first| first.job.clone()));
        }
    }

    /// Returns the lesson, if any, that speaks against a member for these jobs.
    fn objection(&self, class: &Class) -> Option<Arc<str>> {
        if let Some(reason) = self.lessons.objection(kind_of(&class.namespace, &class.spec)) {
            return Some(Arc::clone(reason));
        }
        self.lessons.abilities.as_ref()?;
        let demand = resolve(self.view, &class.namespace, &class.spec).ok()?;
        let refusal = offers(self.view.prices(), &demand, &self.candidate, self.now).err()?;
        could_hold(self.view, &demand, &self.declared, self.now).ok()?;
        Some(format!("the last member: {refusal}").into())
    }

    fn add(&mut self, class: &Class) {
        let job = Application::of_class(self.view, class, self.now);
        let choices = if class.lane.is_some() {
            job.map(|job| job.free_choices()).unwrap_or_default()
        } else {
            vec![Choice::default()]
        };
        let Some((choice, (demand, offer))) =
            choices.iter().find_map(|choice| Some((choice, self.offer(class, choice)?)))
        else {
            return;
        };
        if self.awaits_prefetch(&demand) {
            return;
        }
        // A job with a deadline cannot wait for a busy member. Its offer shows that the pool's price is due.
        let homeless = demand.is_paced() || !has_home(self.view, &demand, self.now);
        for position in class.jobs.keys().map(|position| &**position) {
            let spread = self.view.spread_job(&position.job).and_then(|object| object.job());
            if spread.is_some_and(Job::is_live) && demand.options.spread == Some(SpreadOver::Cluster) {
                return;
            }
            let pods = spread.map_or(1, Job::wanted_shares).min(MAX_PODS);
            match (0..pods)
                .map_while(|_| {
                    self.take_resource_quotas(class, &offer)?;
                    self.take_quota(job, choice, &offer)?;
                    self.put(&demand, &offer)
                })
                .min()
            {
                Some(0) if self.demand.jobs < MAX_JOBS => {
                    self.demand.jobs += 1;
                    self.demand.homeless += u64::from(homeless);
                    self.demand.wait_cost_per_hour += demand.wait_cost_per_hour;
                    if self.first.as_ref().is_none_or(|first| position < first) {
                        self.first = Some(position.clone());
                        self.demand.nodes_of_first =
                            BTreeSet::from_iter(self.last_claims.iter().map(|claim| claim.node)).len() as u32;
                    }
                }
                Some(more) if more > 0 => {}
                // Jobs of a class are alike: where one does not fit, none does.
                _ => return,
            }
        }
    }

    /// Returns a class's best offer on the new member, within a choice of flavors.
    fn offer(&self, class: &Class, choice: &Choice) -> Option<(Demand, Offer)> {
        let demand =
            resolve(self.view, &class.namespace, &within_flavors(self.view, &class.spec, &choice.flavors))
                .ok()?;
        let offers = offers(self.view.prices(), &demand, &self.candidate, self.now).ok()?;
        let planned = Planned { siblings: &[], member: Some(&self.candidate) };
        if !Siblings::new(self.view, &demand, planned, self.now).allow_new(&self.candidate) {
            return None;
        }
        Some((demand, offers.into_iter().min_by_key(|offer| (offer.gpus.rank, offer.quote.total))?))
    }

    /// Counts a job or pod against the ResourceQuotas of its namespace.
    fn take_resource_quotas(&mut self, class: &Class, offer: &Offer) -> Option<()> {
        let pods = Pods::wanted(&class.spec, 1).with_requests(&offer.gpus.requests);
        let fits = self.quotas.excess(&class.namespace, &pods, None).is_none();
        fits.then(|| self.quotas.take(&class.namespace, &pods))
    }

    /// Counts a job or pod against its quota, so that no member is bought for jobs that could not start on it.
    fn take_quota(&mut self, job: Option<Application<'_>>, choice: &Choice, offer: &Offer) -> Option<()> {
        let Some(job) = job else { return Some(()) };
        let needs = job.needs(&offer.gpus.requests, job.elastic.map(|_| 1), offer.quote.hourly);
        let request = job.queue.request(&self.view.quotas().charge(
            &job.queue,
            &job.lane.queue.name,
            &needs,
            &choice.flavors,
        )?)?;
        let usage = self.usage.entry(job.queue.tree_id).or_insert_with(|| job.queue.accounts.planned.clone());
        usage.fits(&request).then(|| usage.add(&request))
    }

    /// Puts a job on the first member with room, and returns the number of members after that one.
    fn put(&mut self, demand: &Demand, offer: &Offer) -> Option<usize> {
        let gpus = &offer.gpus;
        let last = self.room.len().checked_sub(1)?;
        for (index, nodes) in self.room.iter_mut().enumerate() {
            let Some(claims) = fit(nodes, &demand.spec, gpus.model.as_ref(), &gpus.requests) else {
                continue;
            };
            self.used.extend(claims.iter().map(|claim| claim.node));
            self.last_claims.clone_from(&claims);
            for claim in claims {
                let taken = gpus.requests[usize::from(claim.pod_set)].times(u64::from(claim.pods));
                assert!(nodes.take_pods(claim.node, claim.pods, &taken), "a fit claims only what is free");
            }
            return Some(last - index);
        }
        None
    }

    /// Whether such a job lacks only its data, which is on its way to a member with room.
    fn awaits_prefetch(&self, demand: &Demand) -> bool {
        let targets = demand.datasets.iter().flat_map(NeededData::prefetch_targets);
        let mut open =
            targets.filter_map(|name| self.view.member(name)).filter(|member| takes_jobs(member).is_ok());
        open.any(|member| {
            let ways = offers(self.view.prices(), demand, member, self.now).unwrap_or_default();
            ways.iter()
                .any(|offer| room(demand, offer, member, &Typical::default(), &BTreeSet::new()).is_ok())
        })
    }
}

/// Whether an existing member could ever hold such a job.
fn has_home(view: &View, demand: &Demand, now: TimeMs) -> bool {
    let stays = |member: &Member| !member.cluster().status.draining;
    view.members().any(|(_, member)| stays(member) && could_hold(view, demand, member, now).is_ok())
}

/// Returns the demand that one job would cause if it waited alone. `None` if it does not fit the pool's next member.
pub fn demand_of_job(
    view: &View,
    pool: &BurstPool,
    namespace: &str,
    spec: &Arc<JobSpec>,
    now: TimeMs,
) -> Option<PoolDemand> {
    let lessons = &pool.status.lessons;
    if lessons.objection(kind_of(namespace, spec)).is_some() {
        return None;
    }
    let host = pool.spec.host.0.as_ref().and_then(|host| view.member(host));
    let largest = if pool.spec.is_autoscaled() { &pool.spec.with_nodes(pool.spec.max) } else { &pool.spec };
    let candidate = Member::of_pool(largest, host, now).with_lessons(lessons);
    let demand = resolve(view, namespace, spec).ok()?;
    could_hold(view, &demand, &candidate, now).ok()?;
    Some(PoolDemand {
        jobs: 1,
        homeless: u64::from(!has_home(view, &demand, now)),
        wait_cost_per_hour: demand.wait_cost_per_hour,
        ..PoolDemand::default()
    })
}

/// Returns the first pool of Terraform whose next member is expected to hold such a job.
pub(crate) fn fitting_pool(view: &View, namespace: &str, spec: &Arc<JobSpec>, now: TimeMs) -> Option<Key> {
    let mut pools = view.terraform_pools().peekable();
    pools.peek()?;
    let demand = resolve(view, namespace, spec).ok()?;
    let (key, _) = pools.find(|(_, member)| could_hold(view, &demand, member, now).is_ok())?;
    Some(key.clone())
}

/// Returns a better reason than `own`, which concerns a member's present Nodes, if its autoscaler could add others.
pub(crate) fn lack_of_nodes(
    view: &View,
    demand: &Demand,
    member: &Member,
    own: &Rejected,
    now: TimeMs,
) -> Option<Rejected> {
    let name = member.name();
    let mut of_pools = Vec::new();
    for (key, pool) in view.autoscaled_pools().filter(|(_, pool)| pool.host.0.as_ref() == Some(&name)) {
        match could_hold(view, demand, &Member::of_pool(pool, Some(member), now), now) {
            Ok(()) => {
                return Some(takes_jobs(member).err().unwrap_or(Rejected::AwaitsNodes(key.name.clone())));
            }
            Err(reason) => of_pools.push(reason),
        }
    }
    let cluster = member.cluster();
    let has_gpus = cluster.status.nodes.shapes.iter().any(|shape| shape.gpu_model.is_some());
    let needs_gpus = demand.spec.pod_sets.iter().any(|set| set.request.gpu_milli > 0);
    let lacks_model = |reason: &Rejected| matches!(reason, Rejected::GpuModel { .. });
    if !needs_gpus || (has_gpus && !lacks_model(own)) {
        return None;
    }
    // Only a pool could have the job's GPUs, so the limits of the nearest one are the cause.
    let nearest = of_pools.into_iter().min_by_key(lacks_model);
    if has_gpus {
        return nearest.filter(|reason| !lacks_model(reason));
    }
    nearest.or_else(|| cluster.has(Capability::Autoscaler).then_some(Rejected::NoPool(name)))
}
