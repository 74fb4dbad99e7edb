//! Indexes derived from the objects, so that no step has to scan them all.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use muster_model::{
    ContentDigest, DataUse, Deletion, DependencyStage, DurationMs, FaultPhase, Job, JobPhase, Key, Kind,
    MemberName, Object, Status, TimeMs, Uid, kinds,
};

use crate::by_key::ByKey;
use crate::workloads::next_timer;

/// How long an event is kept after it last happened, as kube-apiserver's `--event-ttl`.
pub const EVENT_TTL: DurationMs = DurationMs::HOUR;
/// How long a code for the console can be used.
pub const LOGIN_CODE_TTL: DurationMs = DurationMs::from_secs(300);
/// How long the result of a pipeline's step can be reused, if the store keeps its files that long.
pub const STEP_CACHE_TTL: DurationMs = DurationMs::from_secs(30 * 24 * 3600);
/// How long counts of tokens are kept: enough to compare a month with that of the year before.
const TOKEN_DAY_TTL: DurationMs = DurationMs::from_secs(400 * 24 * 3600);
/// How long a finished job without a TTL was kept below `level::KEPT_JOBS`.
pub const FINISHED_TTL: DurationMs = DurationMs::from_secs(7 * 24 * 3600);
/// How long a fault is kept after its end.
pub const FAULT_TTL: DurationMs = DurationMs::from_secs(24 * 3600);
/// The memory of a finished job or a run without its document, indexes included.
const OBJECT_BYTES: u64 = 1_024;
/// The finalizer of a foreground deletion, by Kubernetes' name.
pub const FOREGROUND: &str = "foregroundDeletion";

/// Derived from the objects: rebuilt on restore, never in a snapshot.
#[derive(Clone, Debug, Default)]
pub struct Indexes {
    /// The number of objects of each kind.
    pub counts: OrdMap<Kind, u64>,
    /// The number of jobs that are not finished.
    pub live_jobs: usize,
    /// Jobs that wait for the end of other attempts.
    pub reserved: OrdSet<Key>,
    /// The holders of live attempts and of reservations, by member.
    pub by_member: OrdMap<MemberName, OrdSet<ByKey>>,
    /// Objects other than Events by expiry time.
    pub expiry: OrdSet<(TimeMs, ByKey)>,
    /// Events by expiry time. At their limit each write needs the oldest, however many jobs expire before it.
    pub event_expiry: OrdSet<(TimeMs, ByKey)>,
    /// Finished jobs without a TTL, by when they expire below `level::KEPT_JOBS`.
    pub untimed: OrdSet<(TimeMs, ByKey)>,
    /// The expiry times of archived objects.
    pub archived_expiry: OrdSet<(TimeMs, Key)>,
    /// Objects in memory that may be archived, by their end.
    pub finished: OrdSet<(TimeMs, ByKey)>,
    /// The estimated total size of the objects in `finished`.
    pub finished_bytes: u64,
    /// Open faults by expiry time.
    pub open_faults: OrdSet<(TimeMs, Key)>,
    /// The game days that have a run under way: one at most.
    pub running_days: OrdSet<Key>,
    /// Transfers that are open, by their target.
    pub open_transfers: OrdSet<(MemberName, Key)>,
    /// Datasets by the members that hold a full or partial copy.
    pub copies: OrdSet<(MemberName, Key)>,
    /// Unfinished jobs, datasets and open transfers by the digest that they need.
    pub tree_users: OrdSet<(ContentDigest, Key)>,
    /// Trees and models by the working folders that they came from.
    pub made_from: OrdSet<(ContentDigest, Key)>,
    /// Unfinished jobs by the Datasets of their models.
    pub model_users: OrdSet<(Arc<str>, Key)>,
    /// The number of unfinished jobs and shares that read a dataset's version, by its namespace.
    pub data_readers: OrdMap<(Arc<str>, DataUse), u64>,
    /// The charged bytes of trees and uploads by namespace.
    pub stored_bytes: OrdMap<Arc<str>, u64>,
    /// Jobs whose outputs are not all stored.
    pub missing_outputs: OrdSet<Key>,
    /// Members that have not reported their attempts since a restore, by the latest creation time of affected jobs.
    pub awaited: OrdSet<(TimeMs, Key)>,
    /// Objects by the uid of each owner.
    pub dependents: OrdSet<(Uid, Key)>,
    /// Unfinished jobs by the uid of each job that they wait for.
    pub waiters: OrdSet<(Uid, Key)>,
    /// Jobs that wait until the outputs of several pods are joined.
    pub gathering: OrdSet<Key>,
    /// Objects in foreground deletion.
    pub foreground: OrdMap<Uid, Key>,
}

impl Indexes {
    /// Adds an object to all indexes.
    pub fn add(&mut self, object: &Arc<Object>) {
        let key = &object.key;
        *self.counts.entry(key.kind.clone()).or_default() += 1;
        self.live_jobs += usize::from(is_live_job(object));
        if object.job().and_then(Job::reservation).is_some() {
            self.reserved.insert(key.clone());
        }
        for member in members_of(object) {
            self.by_member.entry(member.clone()).or_default().insert(ByKey(Arc::clone(object)));
        }
        if let Some(at) = expires_at(object) {
            self.expiry_of(key).insert((at, ByKey(Arc::clone(object))));
        }
        if let Some(at) = untimed_until(object) {
            self.untimed.insert((at, ByKey(Arc::clone(object))));
        }
        if let Some(at) = archivable_since(object) {
            self.finished.insert((at, ByKey(Arc::clone(object))));
            self.finished_bytes += estimated_bytes(object);
        }
        if let Some(fault) = object.fault().filter(|fault| fault.is_open()) {
            self.open_faults.insert((fault.expires, key.clone()));
        }
        if object.game_day().is_some_and(|day| day.status.run.is_some()) {
            self.running_days.insert(key.clone());
        }
        if let Some(transfer) = object.transfer().filter(|transfer| transfer.is_open()) {
            self.open_transfers.insert((transfer.target.clone(), key.clone()));
        }
        for member in holders(object) {
            self.copies.insert((member.clone(), key.clone()));
        }
        if let Some(until) = awaited_until(object) {
            self.awaited.insert((until, key.clone()));
        }
        for owner in &object.meta.owners {
            self.dependents.insert((owner.uid, key.clone()));
        }
        if is_in_foreground_deletion(object) {
            self.foreground.insert(object.meta.uid, key.clone());
        }
        self.add_files(object);
    }

    fn expiry_of(&mut self, key: &Key) -> &mut OrdSet<(TimeMs, ByKey)> {
        let is_event = key.is(kinds::EVENT) || muster_model::mutant!(jobs_make_room_for_events);
        if is_event { &mut self.event_expiry } else { &mut self.expiry }
    }

    fn add_files(&mut self, object: &Object) {
        for dependency in object.awaited_jobs() {
            self.waiters.extend(dependency.uids().map(|uid| (uid, object.key.clone())));
            if dependency.stage == DependencyStage::Gathering {
                self.gathering.insert(object.key.clone());
            }
        }
        if lacks_outputs(object) {
            self.missing_outputs.insert(object.key.clone());
        }
        for used in object.used_models() {
            self.model_users.insert((used.dataset(), object.key.clone()));
        }
        for digest in object.used_trees() {
            self.tree_users.insert((digest, object.key.clone()));
        }
        for digest in code_of(object) {
            self.made_from.insert((digest, object.key.clone()));
        }
        for data in object.used_data() {
            *self.data_readers.entry((Arc::clone(&object.key.namespace), data.clone())).or_default() += 1;
        }
        if let Some(tree) = object.tree() {
            *self.stored_bytes.entry(Arc::clone(&object.key.namespace)).or_default() += tree.charged_bytes();
        }
    }

    fn remove_files(&mut self, object: &Object) {
        for dependency in object.awaited_jobs() {
            for uid in dependency.uids() {
                self.waiters.remove(&(uid, object.key.clone()));
            }
            self.gathering.remove(&object.key);
        }
        if lacks_outputs(object) {
            self.missing_outputs.remove(&object.key);
        }
        for used in object.used_models() {
            self.model_users.remove(&(used.dataset(), object.key.clone()));
        }
        for digest in object.used_trees() {
            self.tree_users.remove(&(digest, object.key.clone()));
        }
        for digest in code_of(object) {
            self.made_from.remove(&(digest, object.key.clone()));
        }
        for data in object.used_data() {
            let version = (Arc::clone(&object.key.namespace), data.clone());
            let readers = self.data_readers.remove(&version).unwrap_or(0);
            if readers > 1 {
                self.data_readers.insert(version, readers - 1);
            }
        }
        let Some(tree) = object.tree() else { return };
        let namespace = &object.key.namespace;
        let left = self.stored_bytes.remove(namespace).unwrap_or(0).saturating_sub(tree.charged_bytes());
        if left > 0 {
            self.stored_bytes.insert(Arc::clone(namespace), left);
        }
    }

    /// Removes an object from all indexes.
    pub fn remove(&mut self, object: &Arc<Object>) {
        let key = &object.key;
        if let Some(count) = self.counts.get_mut(&key.kind) {
            *count -= 1;
        }
        self.live_jobs -= usize::from(is_live_job(object));
        if object.job().and_then(Job::reservation).is_some() {
            self.reserved.remove(key);
        }
        for member in members_of(object) {
            self.remove_holder(member, object);
        }
        self.release(object);
        if let Some(at) = expires_at(object).filter(|_| !self.archived_expiry.is_empty()) {
            self.archived_expiry.remove(&(at, key.clone()));
        }
        if let Some(fault) = object.fault() {
            self.open_faults.remove(&(fault.expires, key.clone()));
        }
        if object.game_day().is_some() {
            self.running_days.remove(key);
        }
        if let Some(transfer) = object.transfer() {
            self.open_transfers.remove(&(transfer.target.clone(), key.clone()));
        }
        for member in holders(object) {
            self.copies.remove(&(member.clone(), key.clone()));
        }
        if let Some(until) = awaited_until(object) {
            self.awaited.remove(&(until, key.clone()));
        }
        for owner in &object.meta.owners {
            self.dependents.remove(&(owner.uid, key.clone()));
        }
        self.foreground.remove(&object.meta.uid);
        self.remove_files(object);
    }

    fn remove_holder(&mut self, member: &MemberName, object: &Arc<Object>) {
        let Some(holders) = self.by_member.get_mut(member) else { return };
        holders.remove(&ByKey(Arc::clone(object)));
        if holders.is_empty() {
            self.by_member.remove(member);
        }
    }

    /// Keeps only the key of an object that leaves memory.
    pub fn archive(&mut self, object: &Arc<Object>) {
        self.release(object);
        self.archived_expiry.extend(expires_at(object).map(|at| (at, object.key.clone())));
    }

    /// Removes the entries by time, which hold the object itself.
    fn release(&mut self, object: &Arc<Object>) {
        if let Some(at) = expires_at(object) {
            self.expiry_of(&object.key).remove(&(at, ByKey(Arc::clone(object))));
        }
        if let Some(at) = untimed_until(object) {
            self.untimed.remove(&(at, ByKey(Arc::clone(object))));
        }
        if let Some(at) = archivable_since(object)
            && self.finished.remove(&(at, ByKey(Arc::clone(object)))).is_some()
        {
            self.finished_bytes -= estimated_bytes(object);
        }
    }
}

/// Whether the object is an unfinished job, and not only a share of one.
pub fn is_live_job(object: &Object) -> bool {
    object.job().is_some_and(|job| !job.is_finished()) && !object.is_share()
}

/// Returns the working folders from which a tree or the versions of a model came.
fn code_of(object: &Object) -> impl Iterator<Item = ContentDigest> {
    let versions = object.model().into_iter().flat_map(|model| &model.versions);
    let of_versions = versions.filter_map(|version| version.content.lineage.as_ref()?.workdir);
    of_versions.chain(object.tree().and_then(|tree| tree.source.code))
}

fn lacks_outputs(object: &Object) -> bool {
    object.job().is_some_and(|job| !job.missing_outputs.is_empty())
}

/// The end of a job or run that may leave memory. Objects that a controller or a deletion still looks for stay.
fn archivable_since(object: &Object) -> Option<TimeMs> {
    let owners = &object.meta.owners;
    match &object.status {
        _ if object.meta.deletion.is_some() || owners.iter().any(|owner| owner.block_deletion) => None,
        _ if lacks_outputs(object) => None,
        Status::Run(run) => run.end,
        Status::Job(job) => match &job.phase {
            JobPhase::Finished(finish) if owners.is_empty() => Some(finish.at),
            JobPhase::Suspended
            | JobPhase::Queued
            | JobPhase::Reserved(_)
            | JobPhase::Active
            | JobPhase::Finished(_) => None,
        },
        _ => None,
    }
}

/// Counts a document in full, although jobs of one template share it.
fn estimated_bytes(object: &Object) -> u64 {
    OBJECT_BYTES + (object.document.metadata.len() + object.document.body.len()) as u64
}

/// Whether the object waits for the deletion of its dependents.
pub fn is_in_foreground_deletion(object: &Object) -> bool {
    object.meta.deletion.is_some() && object.meta.finalizers.iter().any(|f| &**f == FOREGROUND)
}

/// Returns the members on which a job has an attempt or a reservation.
fn members_of(object: &Object) -> impl Iterator<Item = &MemberName> {
    let job = object.job();
    let attempt = job.and_then(|job| job.attempt.as_ref()).map(|attempt| &attempt.assignment.member);
    let reserved = job.and_then(Job::reservation).map(|reservation| &reservation.assignment.member);
    attempt.into_iter().chain(reserved)
}

fn awaited_until(object: &Object) -> Option<TimeMs> {
    object.cluster()?.status.awaited.0
}

/// Returns the members with a full or partial copy of a dataset.
fn holders(object: &Object) -> impl Iterator<Item = &MemberName> {
    let versions = object.dataset().into_iter().flat_map(|dataset| dataset.versions());
    versions.flat_map(|version| version.copies.keys())
}

/// Returns when an object, a job's reservation, or a timer of a job or budget expires.
pub fn expires_at(object: &Object) -> Option<TimeMs> {
    match &object.status {
        Status::Event(event) => Some(event.last.plus(EVENT_TTL)),
        Status::Opaque if object.key.is(kinds::EVENT) => Some(object.meta.created.plus(EVENT_TTL)),
        Status::Opaque if object.key.is(kinds::LOGIN_CODE) => Some(object.meta.created.plus(LOGIN_CODE_TTL)),
        Status::Opaque if object.key.is(kinds::STEP_CACHE) => Some(object.meta.created.plus(STEP_CACHE_TTL)),
        Status::Opaque if object.key.is(kinds::TOKEN_DAY) => Some(object.meta.created.plus(TOKEN_DAY_TTL)),
        Status::Budget(budget) => Some(budget.next_change()),
        Status::JoinToken(token) => Some(token.expires),
        Status::Dataset(dataset) => dataset.earlier.iter().map(|old| old.expires).min(),
        Status::Transfer(transfer) => transfer.expires(),
        Status::Tree(tree) => Some(tree.expires),
        Status::Fault(fault) => Some(match &fault.phase {
            FaultPhase::Pending | FaultPhase::Active { .. } => fault.expires,
            FaultPhase::Reverted(end) => end.at.plus(FAULT_TTL),
        }),
        Status::Job(job) if !is_deleting(object.meta.deletion) => match &job.phase {
            // Members delete their copies of the outputs together with the job.
            JobPhase::Finished(_)
                if lacks_outputs(object) && !muster_model::mutant!(ttl_deletes_unstored_outputs) =>
            {
                None
            }
            JobPhase::Finished(finish) => job.spec.ttl_after_finished.map(|ttl| finish.at.plus(ttl)),
            JobPhase::Suspended | JobPhase::Queued | JobPhase::Reserved(_) | JobPhase::Active => {
                let spread = job.spread.as_ref().filter(|spread| spread.result.is_none());
                let of_spread =
                    spread.into_iter().flat_map(|spread| [spread.next_backoff_end(), job.deadline()]);
                of_spread
                    .chain([job.reservation().map(|it| it.expires), next_timer(job).map(|(at, _)| at)])
                    .flatten()
                    .min()
            }
        },
        _ => None,
    }
}

/// When a finished job without a TTL expires below `level::KEPT_JOBS`.
fn untimed_until(object: &Object) -> Option<TimeMs> {
    let job = object.job().filter(|job| job.spec.ttl_after_finished.is_none())?;
    let JobPhase::Finished(finish) = &job.phase else { return None };
    (!is_deleting(object.meta.deletion)).then(|| finish.at.plus(FINISHED_TTL))
}

fn is_deleting(deletion: Option<Deletion>) -> bool {
    deletion.is_some()
}
