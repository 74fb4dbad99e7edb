//! The planner's input: members, the queue and the objects that jobs reference, kept current by events.

mod members;
pub mod memory;
mod queues;
mod restores;
mod spot;
mod store;

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::{
    Dataset, DurationMs, Event, Job, JobPhase, JobSpec, Key, MemberName, MicroUsd, Object, PlacementChoice,
    PlacementSpec, Revision, Status, TimeMs, Transfer, kinds,
};
use muster_quota::Quotas;

use self::spot::Spot;
use self::store::Store;
pub use self::store::StoredCopy;
use super::closed_claims::ClosedClaims;
use super::member::Member;
use super::member_changes::each_most;
use super::outcome::PlacementPlan;
use super::prices::Prices;
use super::reservations::{MAX_RESERVATIONS, NodeReservation, RESERVE_AFTER, Reservations};
use super::running::{Running, attempt, touches};
use super::spread_jobs::{SpreadJobs, queued_spec};
use super::stuck::{START_PATIENCE, Stuck};
use crate::packing::mix::Mix;
use crate::queue::order::Queue;
use crate::queue::position::{ClassId, Position};

/// The planner's view of the state, updated incrementally.
#[derive(Clone, Debug, Default)]
pub struct View {
    revision: Revision,
    /// The members, without the room that is reserved for preemptors.
    members: BTreeMap<MemberName, Member>,
    stored_members: BTreeMap<MemberName, Arc<Object>>,
    quotas: Quotas,
    placements: BTreeMap<Key, Arc<PlacementSpec>>,
    datasets: BTreeMap<Key, Arc<Dataset>>,
    /// The PersistentVolumeClaims, each with its member once it is bound.
    volumes: BTreeMap<Key, Option<MemberName>>,
    /// Transfers that are known, open or not, by dataset.
    transfers: BTreeMap<Key, BTreeMap<MemberName, Arc<Transfer>>>,
    wait_costs: BTreeMap<Arc<str>, MicroUsd>,
    prices: Prices,
    mix: Mix,
    queue: Queue,
    running: Running,
    reservations: Reservations,
    closed: ClosedClaims,
    stuck: Stuck,
    /// Whether any member or pool has arm64 Nodes.
    has_arm: bool,
    spread: SpreadJobs,
    spot: Spot,
    store: Store,
    /// Set while some replica would reject a preemptor that needs the ResourceQuota of its victims.
    victims_keep_quota: bool,
    /// Members that have not reported their attempts since a restore, with the latest creation time of jobs that may
    /// run there.
    awaited: BTreeMap<MemberName, TimeMs>,
    /// Jobs newer than the backup, each with a member on which its work may still be alive.
    holds: BTreeMap<Key, MemberName>,
}

impl View {
    /// Plans only what every replica can apply.
    pub fn follow_level(&mut self, level: u32) {
        let victims_keep_quota = level < muster_model::level::VICTIMS_FREE_QUOTA;
        if std::mem::replace(&mut self.victims_keep_quota, victims_keep_quota) && !victims_keep_quota {
            self.gained_if(|view| view.quotas.has_queues());
        }
    }

    pub(crate) fn victims_free_quota(&self) -> bool {
        !self.victims_keep_quota
    }

    /// A view of these objects, at this revision.
    pub fn new<'a>(objects: impl Iterator<Item = &'a Arc<Object>>, revision: Revision) -> View {
        View::with_start_patience(objects, revision, START_PATIENCE)
    }

    /// Like [`View::new`], with another time that a member gets to start a job.
    pub fn with_start_patience<'a>(
        objects: impl Iterator<Item = &'a Arc<Object>>,
        revision: Revision,
        patience: DurationMs,
    ) -> View {
        let mut view = View { revision, stuck: Stuck::new(patience), ..View::default() };
        // In order of their keys: members come before jobs.
        for object in objects {
            view.count(None, Some(object));
            view.update_saved_work(None, Some(object));
            view.update_quotas(None, Some(object));
            view.set(&object.key, Some(object));
        }
        view
    }

    /// Applies an event to the view.
    pub fn update(&mut self, event: &Event) {
        if let Event::Changed { key, old, new, revision } = event {
            self.revision = self.revision.max(*revision);
            self.count(old.as_deref(), new.as_deref());
            self.update_saved_work(old.as_deref(), new.as_deref());
            self.update_quotas(old.as_ref(), new.as_ref());
            self.set(key, new.as_ref());
        }
    }

    /// Records the jobs that a plan could not place, so that they are not retried before a gain.
    pub fn note(&mut self, plan: &PlacementPlan) {
        for id in &plan.settled {
            self.queue.settle(*id);
        }
        self.note_admissions(&plan.admissions);
        self.queue.cycle_done(plan.resume.clone());
        for id in &plan.unplaceable {
            self.queue.mark_unplaceable(*id);
        }
        self.reservations.consider(plan.reserved.considered.clone());
        self.closed.settle(&plan.exchanged);
        self.note_spot(plan);
        for (job, left) in &plan.stuck {
            self.stuck.looked(job, left.as_ref(), plan.at);
        }
        self.stuck.rest(&plan.resting);
        for (member, reservation) in &plan.reserved.changes {
            self.reserve(member, reservation.clone());
        }
    }

    /// Records that apply rejected this job's placement. It is not retried before a gain or [`View::retry`], and loses
    /// its reservation until then, since it may be unable to start there.
    pub fn refused(&mut self, job: &Key) {
        self.rest_tree(job);
        if let Some(id) = self.queue.class_of_job(job) {
            self.queue.settle(id);
        }
        if let Some(member) = self.reservations.of_job(job).map(|(member, _)| member.clone()) {
            self.reservations.set(&member, None);
            let oldest = self.queue.firsts().take(MAX_RESERVATIONS).map(|(position, _)| position);
            self.reservations.consider(oldest.cloned().collect());
        }
    }

    /// Marks all waiting jobs for another try.
    pub fn retry(&mut self) {
        self.queue.gain();
        self.reservations.reconsider();
        self.closed.retry();
        self.spot.moves.gained();
    }

    /// Whether a plan may place something, or reserve Nodes.
    pub fn wants_plan(&self, now: TimeMs) -> bool {
        self.queue.wants_cycle()
            || self.queue.lanes.wants_cycle(now, self.revision)
            || !self.closed.open().is_empty()
            || self.stuck.any_due(now)
            || self.moves().open().next().is_some()
            || self.reservations.any_due(now)
            || self.candidates(now).next().is_some()
    }

    /// Returns the revision of the last applied change.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// How many jobs wait for a place.
    pub fn waiting(&self) -> usize {
        self.queue.len()
    }

    /// How many jobs wait, by kind and namespace. The keys have no name.
    pub fn waiting_counts(&self) -> &BTreeMap<Key, u64> {
        self.queue.counts()
    }

    /// The jobs that wait for a place, the next one first.
    pub fn waiting_in_order(&self) -> impl Iterator<Item = &Key> {
        self.queue.in_order()
    }

    /// A waiting job's number in the queue, from 1. O(jobs ahead).
    pub fn position(&self, job: &Key) -> Option<u64> {
        self.queue.number(job)
    }

    /// The members in order of name.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&MemberName, &Member)> {
        self.members.iter()
    }

    pub(crate) fn member(&self, name: &MemberName) -> Option<&Member> {
        self.members.get(name)
    }

    pub(crate) fn prices(&self) -> &Prices {
        &self.prices
    }

    pub(crate) fn mix(&self) -> &Mix {
        &self.mix
    }

    pub(crate) fn queue(&self) -> &Queue {
        &self.queue
    }

    pub(crate) fn running(&self) -> &Running {
        &self.running
    }

    pub(crate) fn closed(&self) -> &ClosedClaims {
        &self.closed
    }

    /// Returns an unfinished job with independent pods.
    pub(crate) fn spread_job(&self, key: &Key) -> Option<&Arc<Object>> {
        self.spread.get(key)
    }

    pub(crate) fn stuck(&self) -> &Stuck {
        &self.stuck
    }

    pub(crate) fn reservations(&self) -> &Reservations {
        &self.reservations
    }

    /// Jobs for which Nodes may be reserved, and that were not considered yet, oldest first.
    pub(crate) fn candidates(&self, now: TimeMs) -> impl Iterator<Item = (Position, ClassId)> {
        let there = self.reservations.by_member().len();
        let may_be_more = there < MAX_RESERVATIONS.min(self.members.len());
        let oldest = self.queue.firsts().take(if may_be_more { MAX_RESERVATIONS } else { 0 });

        let is_new = move |position: &Position| !self.reservations.is_considered(position);
        let waits_long = move |position: &Position| now.since(position.queued_at) >= RESERVE_AFTER;
        oldest
            .filter(move |(position, class)| {
                waits_long(position) && is_new(position) && !self.reservations.has(*class)
            })
            .map(|(position, class)| (position.clone(), class))
    }

    /// Reserves Nodes of a member, or releases them.
    fn reserve(&mut self, member: &MemberName, reservation: Option<Arc<NodeReservation>>) {
        let old = self.reservations.by_member().get(member).cloned();
        if !self.reservations.set(member, reservation) || muster_model::mutant!(release_is_no_gain) {
            return;
        }
        let (Some(old), Some(there)) = (old, self.members.get(member)) else { return };
        let free = &there.cluster().status.nodes.free;
        let room = old.nodes.iter().filter_map(|node| Some(free.get(*node as usize)?.free));
        if let Some(most) = room.reduce(each_most) {
            self.queue.gain_room(member, most);
        }
    }

    pub(crate) fn placement(&self, namespace: &str, name: &str) -> Option<Arc<PlacementSpec>> {
        self.placements.get(&Key::new(kinds::PLACEMENT, namespace, name)).cloned()
    }

    /// Returns a job's placement options, if it has any.
    pub(crate) fn options(&self, namespace: &str, spec: &JobSpec) -> Option<Arc<PlacementSpec>> {
        match &spec.placement {
            PlacementChoice::Default => None,
            PlacementChoice::Inline(options) => Some(Arc::clone(options)),
            PlacementChoice::Named(name) => self.placement(namespace, name),
        }
    }

    pub(crate) fn dataset(&self, key: &Key) -> Option<Arc<Dataset>> {
        self.datasets.get(key).cloned()
    }

    /// The member that a PersistentVolumeClaim is bound to.
    pub(crate) fn volume_member(&self, namespace: &str, claim: &str) -> Option<MemberName> {
        self.volumes.get(&Key::new(kinds::VOLUME_CLAIM, namespace, claim))?.clone()
    }

    /// Whether the hub has a PersistentVolumeClaim of this name, which hides any named volume.
    pub(crate) fn has_claim(&self, namespace: &str, claim: &str) -> bool {
        self.volumes.contains_key(&Key::new(kinds::VOLUME_CLAIM, namespace, claim))
    }

    /// The transfers of a dataset, by their targets.
    pub(crate) fn transfers(&self, dataset: &Key) -> Option<&BTreeMap<MemberName, Arc<Transfer>>> {
        self.transfers.get(dataset)
    }

    pub(crate) fn wait_cost_per_hour(&self, namespace: &str) -> MicroUsd {
        self.wait_costs.get(namespace).copied().unwrap_or_default()
    }

    fn set(&mut self, key: &Key, object: Option<&Arc<Object>>) {
        let status = object.map(|object| &object.status);
        match &*key.kind.0 {
            kind if kinds::is_work(kind) || kind == kinds::SHARE => self.set_job(key, object),
            kinds::CLUSTER => self.set_member(key, object),
            kinds::PLACEMENT => {
                let spec =
                    status.and_then(|s| if let Status::Placement(spec) = s { Some(spec) } else { None });
                self.gained_if(|view| replace(&mut view.placements, key, spec.cloned()));
                self.track_all_moves();
            }
            kinds::DATASET => {
                self.set_dataset(key, object.and_then(|object| object.dataset()));
            }
            kinds::BURST_POOL => {
                self.set_pool(key, object);
                self.set_rented(key, object);
            }
            kinds::TREE => self.set_tree(key, object),
            kinds::INTERRUPTIONS => {
                if let Some(Status::Interruptions(seen)) = status {
                    self.prices.observe(seen);
                }
            }
            kinds::VOLUME_CLAIM => {
                let member = object.map(|claim| claim.volume_member().cloned());
                self.gained_if(|view| replace(&mut view.volumes, key, member));
            }
            kinds::TRANSFER => self.set_transfer(key, object.and_then(|object| object.transfer())),
            kinds::PRICE_BOOK => {
                let spec =
                    status.and_then(|s| if let Status::PriceBook(spec) = s { Some(spec) } else { None });
                self.gained_if(|view| view.prices.set(key, spec.cloned()));
            }
            kinds::NAMESPACE => {
                let spec =
                    status.and_then(|s| if let Status::Namespace(spec) = s { Some(spec) } else { None });
                let cost = spec.map(|s| s.wait_cost_per_hour);
                self.gained_if(|view| replace(&mut view.wait_costs, &key.name, cost));
            }
            _ => {}
        }
    }

    /// Updates a dataset. Only a change of its spec or full copies counts as a gain; partial progress does not.
    fn set_dataset(&mut self, key: &Key, dataset: Option<&Arc<Dataset>>) {
        let old = match dataset {
            Some(dataset) => self.datasets.insert(key.clone(), Arc::clone(dataset)),
            None => self.datasets.remove(key),
        };
        let same = old.zip(dataset).is_some_and(|(old, new)| has_same_sources(&old, new));
        self.gained_if(|_| !same);
    }

    /// Updates a transfer. Only its end counts as a gain; progress does not.
    fn set_transfer(&mut self, key: &Key, transfer: Option<&Arc<Transfer>>) {
        let Some((dataset, target)) = key.name.split_once(':') else { return };
        let dataset = Key::new(kinds::DATASET, &key.namespace, dataset);
        let of_dataset = self.transfers.entry(dataset.clone()).or_default();
        match transfer {
            Some(transfer) => drop(of_dataset.insert(MemberName::new(target), Arc::clone(transfer))),
            None => drop(of_dataset.remove(&MemberName::new(target))),
        }
        if of_dataset.is_empty() {
            self.transfers.remove(&dataset);
        }
        self.gained_if(|_| transfer.is_none_or(|transfer| !transfer.is_open()));
        // A job that waited for this transfer may reserve Nodes from now on.
        if transfer.is_some_and(|transfer| transfer.is_prefetch() && !transfer.is_open()) {
            self.reservations.reconsider();
        }
    }

    /// Updates the workload mix. Running and finished jobs count too, since they predict future requests.
    fn count(&mut self, old: Option<&Object>, new: Option<&Object>) {
        let spec = |object: Option<&Object>| {
            object.filter(|it| !it.is_share()).and_then(Object::job).map(|job| Arc::clone(&job.spec))
        };
        let (old, new) = (spec(old), spec(new));
        if old == new {
            return;
        }
        if let Some(spec) = old {
            self.mix.remove_job(&spec);
        }
        if let Some(spec) = new {
            self.mix.add_job(&spec);
        }
    }

    fn gained_if(&mut self, change: impl FnOnce(&mut View) -> bool) {
        if change(self) {
            self.queue.gain();
            self.reservations.touch_all();
            self.spot.moves.gained();
        }
    }

    /// Records a job's change. A job that is being deleted leaves the queue.
    fn set_job(&mut self, key: &Key, object: Option<&Arc<Object>>) {
        let wanted = object.filter(|object| object.meta.deletion.is_none() && !object.is_share());
        if object.and_then(|object| object.job()).is_none_or(Job::is_finished) {
            self.holds.remove(key);
        }
        if self.spread.set(key, wanted) {
            return;
        }
        let waits = |job: &Job| {
            if job.spread.is_some() { job.wanted_shares() > 0 } else { job.phase == JobPhase::Queued }
        };
        match wanted.and_then(|object| Some((object, object.job()?))) {
            Some((object, job)) if waits(job) && job.reservation().is_none() => {
                let live = if muster_model::mutant!(grant_while_live) { None } else { job.attempt.as_ref() };
                let live_at = live.map(|attempt| &attempt.assignment.member);
                let held_by = live_at.or_else(|| self.awaited_for(object)).cloned();
                self.queue.insert(
                    key,
                    object.meta.uid,
                    job,
                    queued_spec(job, object.meta.uid),
                    held_by.as_ref(),
                );
            }
            _ => self.queue.remove(key),
        }
        self.closed.set(key, object.map(|object| &**object));
        self.stuck.set(key, object.map(|object| &**object));
        for object in self.running.set(key, object).iter().flatten() {
            let Some(attempt) = attempt(object) else { continue };
            let member = &attempt.assignment.member;
            let there = self.reservations.by_member().get(member);
            if there.is_some_and(|reservation| touches(attempt, &reservation.nodes)) {
                self.reservations.touch(member);
            }
        }
        if self.running.set_replica(key, object) {
            self.retry_spread_replicas();
        }
        self.track_move(key);
        self.release_of(key);
    }

    /// Releases the reservation of a job that no longer waits in the same class and position.
    fn release_of(&mut self, key: &Key) {
        let Some((member, reservation)) = self.reservations.of_job(key) else { return };
        let waits = self.queue.class_of_job(key) == Some(reservation.class)
            && self.queue.position(key) == Some(&reservation.position);
        if !waits {
            let member = member.clone();
            self.reserve(&member, None);
        }
    }
}

/// Inserts or removes a value. Returns `false` if nothing changed.
fn replace<K: Ord + Clone, V: PartialEq>(map: &mut BTreeMap<K, V>, key: &K, value: Option<V>) -> bool {
    if map.get(key) == value.as_ref() {
        return false;
    }
    match value {
        Some(value) => drop(map.insert(key.clone(), value)),
        None => drop(map.remove(key)),
    }
    true
}

/// Returns the members with a full copy of a dataset.
fn holders(dataset: &Dataset) -> impl Iterator<Item = &MemberName> {
    dataset.copies.iter().filter(|(_, copy)| copy.is_whole()).map(|(member, _)| member)
}

fn has_same_sources(old: &Dataset, new: &Dataset) -> bool {
    let mut pairs = old.versions().zip(new.versions());
    old.earlier.len() == new.earlier.len()
        && pairs.all(|(old, new)| old.spec == new.spec && holders(old).eq(holders(new)))
}
