//! The state: objects by key, a few scalars, and derived indexes.

pub(crate) mod archive;
mod attempts;
mod checkpoints;
pub(crate) mod costs;
pub(crate) mod dependencies;
pub(crate) mod events;
pub(crate) mod exposure;
pub(crate) mod gpu_states;
mod holds;
mod models;
mod outputs;
mod provenance;
mod replicas;
pub(crate) mod results;
mod retries;
mod scratch;
mod transfers;
mod trees;

use std::sync::Arc;

use imbl::OrdSet;
use muster_model::snapshot::{Header, LedgerHead};
use muster_model::{
    Attempt, Document, FaultOrder, FaultTarget, JobSpec, Key, Kind, MemberName, Object, Revision, Silence,
    Status, TimeMs, TransferOrder, Uid, kinds, level,
};
use muster_quota::Quotas;

use self::archive::Archived;
use crate::audit::ChainHead;
use crate::digest::hash128;
use crate::index::{Indexes, is_live_job};
use crate::intern::Pool;
use crate::objects::Objects;

/// The state of the hub. Cheap to clone: a clone is a frozen view.
#[derive(Clone, Debug, Default)]
pub struct State {
    pub(crate) objects: Objects,
    pub(crate) archived: OrdSet<Archived>,
    pub(crate) revision: Revision,
    pub(crate) time: TimeMs,
    pub(crate) generation: u16,
    pub(crate) audit: ChainHead,
    pub(crate) ledger: ChainHead,
    pub(crate) feature_level: u32,
    /// Whether the state comes from a backup and no entry was applied since.
    pub(crate) restored: bool,
    /// Whether the state belongs to a forecast, and so keeps no Events, Runs and digest.
    pub(crate) is_scratch: bool,
    pub(crate) garbage: OrdSet<Garbage>,
    pub(crate) indexes: Indexes,
    pub(crate) quotas: Quotas,
    texts: Pool<str>,
    specs: Pool<JobSpec>,
    objects_digest: u128,
}

/// Pending garbage collection after a deletion.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Garbage {
    /// The objects of a namespace that is being deleted.
    Namespace(Arc<str>),
    /// The dependents of an owner that was deleted, or is being deleted in the foreground.
    Dependents(Uid),
    /// The dependents of an owner that was deleted without them.
    Orphans(Uid),
}

/// A snapshot does not match its header.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// Objects are missing, or changed.
    #[error("the snapshot's digest is {expected:032x}, its objects give {found:032x}")]
    DigestDiffers {
        /// The digest in the header.
        expected: u128,
        /// The digest of the restored state.
        found: u128,
    },
}

impl State {
    /// An empty state of this hub generation (0 for a new hub; a restore raises it).
    pub fn new(generation: u16) -> State {
        State { generation, ..State::default() }
    }

    /// The last revision.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The time of the last entry.
    pub fn time(&self) -> TimeMs {
        self.time
    }

    /// Returns the head of the audit chain.
    pub fn audit(&self) -> ChainHead {
        self.audit
    }

    /// Returns the head of the ledger chain.
    pub fn ledger(&self) -> ChainHead {
        self.ledger
    }

    /// Returns the feature level that all voters support. It never falls, and nothing above it is written.
    pub fn feature_level(&self) -> u32 {
        self.feature_level
    }

    /// The object of this name, if it is in memory. Finished jobs and runs need [`State::load`].
    pub fn get(&self, key: &Key) -> Option<&Arc<Object>> {
        self.objects.get(key)
    }

    /// The objects in memory, in key order.
    pub fn objects(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.objects.of_kinds(|_| true)
    }

    /// The objects in memory of a kind, of one namespace or of all (`None`), from behind `after` on, in key order.
    pub fn list<'a>(
        &'a self,
        kind: &Kind,
        namespace: Option<&'a str>,
        after: Option<&Key>,
    ) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        self.objects.list(kind, namespace, after)
    }

    /// Returns the namespaces that have objects of a kind in memory, in order.
    pub fn namespaces_with<'a>(&'a self, kind: &Kind) -> impl Iterator<Item = &'a Arc<str>> + use<'a> {
        self.objects.namespaces(kind)
    }

    /// Returns the ordered keys, with the kind and namespace of `group`, whose objects have changed, or entered or left memory.
    /// If this state descends from `earlier`, the time depends only on their number.
    pub fn changed_since(&self, earlier: &State, group: &Key) -> Vec<Key> {
        self.objects.changed_since(&earlier.objects, group)
    }

    /// Returns the objects in memory of one kind in one namespace.
    pub fn in_namespace(&self, kind: &str, namespace: &str) -> Vec<Arc<Object>> {
        self.list(&Kind::new(kind), Some(namespace), None).cloned().collect()
    }

    /// Returns the index of queues, their usage, and budgets.
    pub fn quotas(&self) -> &Quotas {
        &self.quotas
    }

    /// How many objects of a kind there are.
    pub fn count(&self, kind: &Kind) -> u64 {
        self.indexes.counts.get(kind).copied().unwrap_or_default()
    }

    /// How many objects of all kinds there are.
    pub fn object_count(&self) -> u64 {
        self.indexes.counts.values().sum()
    }

    /// Returns the jobs that are not finished. O(jobs in memory)
    pub fn live_jobs(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.objects.of_kinds(kinds::is_work).filter(|object| is_live_job(object))
    }

    /// How many jobs are not finished.
    pub fn live_job_count(&self) -> usize {
        self.indexes.live_jobs
    }

    /// Jobs and shares that hold something on this member: a live attempt, or a reservation.
    pub fn holders_on<'a>(&'a self, member: &MemberName) -> impl Iterator<Item = &'a Arc<Object>> + use<'a> {
        self.indexes.by_member.get(member).into_iter().flatten().map(|holder| &holder.0)
    }

    /// The keys of [`State::holders_on`].
    pub fn jobs_on(&self, member: &MemberName) -> impl Iterator<Item = &Key> {
        self.holders_on(member).map(|holder| &holder.key)
    }

    /// The silence of a member whose agent or API server does not answer.
    pub fn silence(&self, member: &MemberName) -> Option<Silence> {
        self.get(&Key::cluster(member.as_str()))?.cluster()?.status.silence()
    }

    /// Why the state of an attempt is unknown, if it is.
    pub fn silence_of(&self, attempt: &Attempt) -> Option<Silence> {
        let member = self.get(&Key::cluster(attempt.assignment.member.as_str()))?;
        member.cluster()?.status.silence_of(attempt, self.time)
    }

    /// Transfers to a member that are open.
    pub fn open_transfers_to(&self, member: &MemberName) -> impl Iterator<Item = &Key> {
        of_member(&self.indexes.open_transfers, member)
    }

    /// Returns the datasets of which a member has a full or partial copy.
    pub fn copies_at(&self, member: &MemberName) -> impl Iterator<Item = &Key> {
        of_member(&self.indexes.copies, member)
    }

    /// Returns the orders for all open transfers to a member, and for the uploads that transfers need from it.
    pub fn transfer_orders(&self, member: &MemberName) -> Vec<TransferOrder> {
        let cluster = self.get(&Key::cluster(member.as_str())).and_then(|object| object.cluster());
        let bytes_per_second = cluster.and_then(|cluster| cluster.spec.transfer_bytes_per_second);
        let order = |key: &Key| {
            let object = self.get(key)?;
            let transfer = object.transfer()?;
            Some(TransferOrder {
                transfer: key.clone(),
                uid: object.meta.uid,
                data: transfer.data.clone(),
                source: transfer.source.clone(),
                folder: Arc::clone(&transfer.folder),
                bytes_per_second,
                keep: if transfer.target == *member { self.other_datasets(transfer) } else { Vec::new() },
            })
        };
        self.open_transfers_to(member).chain(self.uploads_from(member)).filter_map(order).collect()
    }

    /// Returns the open faults, earliest expiry first.
    pub fn open_faults(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.indexes.open_faults.iter().filter_map(|(_, key)| self.get(key))
    }

    /// Returns a host's orders: faults that should be in effect, and those whose revert is unconfirmed.
    pub fn fault_orders(&self, host: &FaultTarget, now: TimeMs) -> Vec<FaultOrder> {
        // A slow replica clock would overstate a fault's remaining time.
        let now = now.max(self.time);
        let order = |object: &Arc<Object>| {
            let fault = object.fault()?;
            let concerns = fault.spec.target == *host && fault.spec.kind.needs_host();
            (concerns && (fault.is_open() || fault.is_unconfirmed())).then(|| FaultOrder {
                id: Arc::clone(&object.key.name),
                uid: object.meta.uid,
                kind: fault.spec.kind,
                options: fault.spec.options.clone(),
                wanted: fault.is_wanted() && fault.expires > now,
                left: fault.expires.since(now),
                expires: fault.expires,
            })
        };
        self.list(&Kind::new(kinds::FAULT), None, None).filter_map(order).collect()
    }

    /// When the next object expires.
    pub fn next_expiry(&self) -> Option<TimeMs> {
        self.first_to_expire().map(|(at, _)| at)
    }

    /// The object that expires next, and when.
    pub(crate) fn first_to_expire(&self) -> Option<(TimeMs, &Key)> {
        let timed = self.indexes.expiry.get_min();
        let event = self.indexes.event_expiry.get_min();
        let untimed = self.indexes.untimed.get_min().filter(|_| !self.keeps_jobs());
        let resident = [timed, event, untimed].into_iter().flatten().map(|(at, object)| (*at, &object.0.key));
        resident.chain(self.indexes.archived_expiry.get_min().map(|(at, key)| (*at, key))).min()
    }

    /// Whether finished jobs without a TTL are kept.
    fn keeps_jobs(&self) -> bool {
        self.feature_level >= level::KEPT_JOBS && !muster_model::mutant!(kept_jobs_expire)
    }

    /// Whether an expiry at this time would delete jobs that are kept once the feature level is raised.
    pub fn would_delete_kept_jobs(&self, now: TimeMs) -> bool {
        !self.keeps_jobs() && self.indexes.untimed.get_min().is_some_and(|(at, _)| *at <= now)
    }

    /// Whether garbage collection is pending for deleted owners or namespaces.
    pub fn has_garbage(&self) -> bool {
        !self.garbage.is_empty()
    }

    /// The hub generation: one more after each restore from a backup.
    pub fn generation(&self) -> u16 {
        self.generation
    }

    /// Whether the state comes from a backup and no entry was applied yet. Any entry starts recovery.
    pub fn is_just_restored(&self) -> bool {
        self.restored
    }

    /// Returns a member that has not reported its attempts since a restore, if any.
    pub fn awaited(&self) -> Option<&Key> {
        self.indexes.awaited.get_max().map(|(_, member)| member)
    }

    /// Whether the job may be running without the hub's knowledge: it existed in the restored backup, and some member
    /// has not yet reported its attempts.
    pub fn may_run_unknown(&self, job: &Object) -> bool {
        let awaited = self.indexes.awaited.get_max();
        awaited.is_some_and(|(until, _)| job.meta.created <= *until)
            && !muster_model::mutant!(placed_before_members_told)
    }

    /// The digest: equal on all replicas that applied the same entries.
    pub fn digest(&self) -> u128 {
        let garbage: Vec<_> = self.garbage.iter().collect();
        let scalars = (self.revision, self.time, self.generation, self.audit, self.ledger, garbage);
        let digest = self.objects_digest.wrapping_add(hash128(&scalars));
        // Skip level 0, so that a hub that was never upgraded keeps its digest.
        if self.feature_level == 0 { digest } else { digest.wrapping_add(hash128(&self.feature_level)) }
    }

    /// Whether the objects' part of the digest is this.
    pub(crate) fn digest_is(&self, objects_digest: u128) -> bool {
        self.objects_digest == objects_digest
    }

    /// The scalars, for a snapshot.
    pub fn header(&self) -> Header {
        let mut header = Header {
            revision: self.revision,
            time: self.time,
            generation: self.generation,
            audit_sequence: self.audit.sequence,
            audit_hash: self.audit.hash,
            ledger: (self.ledger.sequence > 0)
                .then_some(LedgerHead { sequence: self.ledger.sequence, hash: self.ledger.hash }),
            feature_level: self.feature_level,
            restored: self.restored,
            garbage_namespaces: Vec::new(),
            garbage_dependents: Vec::new(),
            garbage_orphans: Vec::new(),
            digest: self.digest(),
        };
        for garbage in &self.garbage {
            match garbage {
                Garbage::Namespace(name) => header.garbage_namespaces.push(Arc::clone(name)),
                Garbage::Dependents(uid) => header.garbage_dependents.push(*uid),
                Garbage::Orphans(uid) => header.garbage_orphans.push(*uid),
            }
        }
        header
    }

    /// The state that a snapshot holds. Errors if the objects are not those the header was made with.
    pub fn restore(header: &Header, objects: impl Iterator<Item = Object>) -> Result<State, RestoreError> {
        State::restore_with(header, objects, |_| {})
    }

    /// Like [`State::restore`], and calls `trim` after each object, so that it can archive before all are in memory.
    pub fn restore_with(
        header: &Header,
        objects: impl Iterator<Item = Object>,
        mut trim: impl FnMut(&mut State),
    ) -> Result<State, RestoreError> {
        let mut state = State { feature_level: header.feature_level, ..State::new(header.generation) };
        for mut object in objects {
            if muster_model::mutant!(snapshot_without_grants)
                && let Status::Job(job) = &mut object.status
            {
                job.attempt = None;
            }
            let object = state.shared(object);
            state.insert(&Arc::new(object));
            trim(&mut state);
        }
        state.revision = header.revision;
        state.time = header.time;
        state.audit = ChainHead { sequence: header.audit_sequence, hash: header.audit_hash };
        if let Some(LedgerHead { sequence, hash }) = header.ledger {
            state.ledger = ChainHead { sequence, hash };
        }
        state.restored = header.restored;
        let namespaces = header.garbage_namespaces.iter().cloned().map(Garbage::Namespace);
        let dependents = header.garbage_dependents.iter().copied().map(Garbage::Dependents);
        let orphans = header.garbage_orphans.iter().copied().map(Garbage::Orphans);
        state.garbage = namespaces.chain(dependents).chain(orphans).collect();
        let found = state.digest();
        if found == header.digest || muster_model::mutant!(snapshot_without_grants) {
            Ok(state)
        } else {
            Err(RestoreError::DigestDiffers { expected: header.digest, found })
        }
    }

    /// Inserts or replaces an object, updates indexes and digest, and returns the previous object.
    pub(crate) fn insert(&mut self, object: &Arc<Object>) -> Option<Arc<Object>> {
        let resident = self.objects.insert(object);
        let old = self.forget(&object.key, resident);
        self.indexes.add(object);
        self.quotas.update(old.as_ref(), Some(object));
        self.objects_digest = self.objects_digest.wrapping_add(self.digest_of(object));
        old
    }

    /// Removes an object and updates indexes and digest.
    pub(crate) fn take_out(&mut self, key: &Key) -> Option<Arc<Object>> {
        let resident = self.objects.remove(key);
        let old = self.forget(key, resident);
        self.quotas.update(old.as_ref(), None);
        old
    }

    /// Takes the previous object of a key out of indexes and digest: `resident`, or else the archived one.
    fn forget(&mut self, key: &Key, resident: Option<Arc<Object>>) -> Option<Arc<Object>> {
        let resident = resident.inspect(|old| self.release_contents(old));
        let old = resident.or_else(|| {
            // A removal copies shared tree nodes even if the key is absent, so look first.
            let old = self.archived.get(key)?.load();
            self.archived.remove(key);
            Some(old)
        })?;
        self.indexes.remove(&old);
        self.objects_digest = self.objects_digest.wrapping_sub(self.digest_of(&old));
        self.texts.release(&old.key.kind.0);
        self.texts.release(&old.key.namespace);
        Some(old)
    }

    /// Releases the shared texts and spec of an object, except those of its key.
    pub(crate) fn release_contents(&mut self, old: &Object) {
        self.texts.release(&old.document.body);
        self.texts.release(&old.document.metadata);
        if let Some(creator) = &old.meta.creator.0 {
            self.texts.release(&creator.0);
        }
        match &old.status {
            Status::Job(job) => {
                self.specs.release(&job.spec);
                self.texts.release(&job.completed_indexes);
            }
            Status::Event(event) => {
                for text in [&event.reason, &event.message, &event.source] {
                    self.texts.release(text);
                }
            }
            _ => {}
        }
    }

    /// Interns the object's strings and spec, incrementing their counts.
    pub(crate) fn shared(&mut self, mut object: Object) -> Object {
        object.key.kind = Kind(self.texts.share(&object.key.kind.0));
        object.key.namespace = self.texts.share(&object.key.namespace);
        object.document = Document {
            metadata: self.texts.share(&object.document.metadata),
            body: self.texts.share(&object.document.body),
        };
        if let Some(creator) = &mut object.meta.creator.0 {
            creator.0 = self.texts.share(&creator.0);
        }
        match &mut object.status {
            Status::Job(job) => {
                job.spec = self.specs.share(&job.spec);
                job.completed_indexes = self.texts.share(&job.completed_indexes);
            }
            // Events of many jobs have identical texts.
            Status::Event(event) => {
                for text in [&mut event.reason, &mut event.message, &mut event.source] {
                    *text = self.texts.share(text);
                }
            }
            _ => {}
        }
        object
    }
}

/// The keys of one member in an index by member.
fn of_member<'a>(index: &'a OrdSet<(MemberName, Key)>, member: &MemberName) -> impl Iterator<Item = &'a Key> {
    let member = member.clone();
    let start = (member.clone(), Key::new("", "", ""));
    index.range(start..).take_while(move |(m, _)| *m == member).map(|(_, key)| key)
}
