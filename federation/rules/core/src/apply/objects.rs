//! Creates, updates and deletes objects by Kubernetes' rules for uids, revisions, finalizers and owners.

use std::sync::Arc;

use muster_model::{
    Answer, AuditVerb, Budget, BurstPool, Cluster, ClusterStatus, Dataset, Delete, Deletion, GameDay,
    GameDayStatus, Job, JobSpec, Key, Meta, Notifier, Object, Precondition, Propagation, Put, PutMode, Quota,
    Rejection, ResourceQuota, Revision, Spec, Status, TypedVersion, Uid, kinds, level,
};

use super::Step;
use super::origin::settle_demands;
use crate::index::FOREGROUND;
use crate::state::Garbage;

impl Step<'_> {
    /// Creates or replaces, and audits it.
    pub(super) fn put(&mut self, put: &Put) -> Result<Answer, Rejection> {
        let (verb, result) = match put.mode {
            PutMode::Create { uid } => (AuditVerb::Create, self.create(put, uid)),
            PutMode::Replace(precondition) => (AuditVerb::Update, self.replace(put, precondition)),
        };
        self.audit(&put.principal, verb, &put.key, result)
    }

    fn create(&mut self, put: &Put, uid: Uid) -> Result<Answer, Rejection> {
        if let Some(there) = self.state.load(&put.key) {
            // Each create gets a fresh uid, so an equal uid means a retry.
            let retried = there.meta.uid == uid
                || (put.idempotency.is_some() && there.meta.idempotency == put.idempotency);
            return if retried && !muster_model::mutant!(retry_not_idempotent) {
                Ok(Answer::Stored(there))
            } else {
                Err(Rejection::AlreadyExists(put.key.clone()))
            };
        }
        self.namespace_takes(&put.key)?;
        let meta = Meta {
            uid,
            created: self.time,
            generation: 1,
            revision: Revision::default(),
            deletion: None,
            finalizers: put.finalizers.clone(),
            owners: put.owners.clone(),
            idempotency: put.idempotency,
            typed_version: TypedVersion(put.typed_version),
            creator: self.creator_of(put),
            has_demands: self.has_demands(put),
        };
        let status = self.first_status(&put.key, &put.spec);
        let mut object = Object { key: put.key.clone(), meta, document: put.document.clone(), status };
        if let Status::Job(job) = &mut object.status {
            self.state.pin_models(&put.key.namespace, &mut job.spec)?;
        }
        settle_demands(&mut object);
        self.fix_data_versions(&mut object);
        self.pin_dependencies(&mut object)?;
        self.enroll(None, &mut object)?;
        self.check_object_counts(&object)?;
        self.check_checkpoint_source(&object)?;
        self.link_tree(None, &object)?;
        self.provide_inputs(&mut object)?;
        self.inherit_checkpoints(&mut object);
        self.join_series(&mut object);
        self.avoid_checkpoint_folder_of_namesake(&mut object);
        let object = self.store(object);
        self.tell_created_job(&object);
        self.tell_opening_balance(&object);
        self.tell_models(&object);
        self.tell_data_versions(&object);
        self.announce_reader(&object);
        Ok(Answer::Stored(self.bind_new_claim(object)))
    }

    fn new_job(&self, spec: &Arc<JobSpec>) -> Job {
        let mut job = Job::new(spec, self.time);
        if self.state.feature_level >= level::ARRIVAL_ORDER {
            *job.arrival = self.next_revision();
        }
        job
    }

    fn replace(&mut self, put: &Put, precondition: Precondition) -> Result<Answer, Rejection> {
        let there = self.find(&put.key)?;
        check_precondition(&there, precondition)?;
        super::models::refuse_version(&there)?;
        if there.is_job_input() {
            return Err(Rejection::Forbidden(put.key.clone(), "the outputs of a job are immutable"));
        }
        let mut object = Object::clone(&there);
        object.document = put.document.clone();
        object.meta.owners = put.owners.clone();
        object.meta.finalizers = put.finalizers.clone();
        object.meta.typed_version = TypedVersion(put.typed_version);
        object.status = self.next_status(&there, &put.spec);
        settle_demands(&mut object);
        self.enroll(Some(&there), &mut object)?;
        self.check_new_scopes(&there, &object)?;
        self.link_tree(Some(&there), &object)?;
        if muster_model::mutant!(kept_folders_count_as_edits) {
            self.forget_preemptions_if_edited(&there, &mut object);
        }
        self.keep_checkpoint_folders(&there, &mut object);
        self.forget_preemptions_if_edited(&there, &mut object);
        if body_changed(&there, &object) || spec_changed(&there.status, &object.status) {
            object.meta.generation += 1;
        }
        // A no-op update stores nothing, as in kube-apiserver.
        if object == *there {
            return Ok(Answer::Stored(there));
        }
        // Watchers see only the deletion when the last finalizer is removed, as in kube-apiserver.
        if self.state.feature_level >= level::API_PARITY && self.is_free(&object) {
            self.remove(&object.key);
            return Ok(Answer::Removed(Arc::new(object)));
        }
        let object = self.store(object);
        let object = self.follow_job_spec(&there, object);
        self.follow_dataset(&object.key);
        self.follow_stop_policy(&object);
        if object.meta.deletion.is_some() {
            return Ok(self.remove_if_free(&object.key));
        }
        Ok(Answer::Stored(object))
    }

    /// Deletes as a principal asked, and audits it.
    pub(super) fn delete_asked(&mut self, delete: &Delete) -> Result<Answer, Rejection> {
        let result = self.delete(delete);
        self.audit(&delete.principal, AuditVerb::Delete, &delete.key, result)
    }

    fn delete(&mut self, delete: &Delete) -> Result<Answer, Rejection> {
        let there = self.find(&delete.key)?;
        check_precondition(&there, delete.precondition)?;
        super::models::refuse_version(&there)?;
        self.may_delete(&there)?;
        Ok(self.start_deletion(&there, delete.propagation, delete.grace_s))
    }

    fn may_delete(&self, object: &Object) -> Result<(), Rejection> {
        let forbid = |why| Err(Rejection::Forbidden(object.key.clone(), why));
        match &object.status {
            Status::Namespace(_) if &*object.key.name == "default" => {
                forbid("this namespace may not be deleted")
            }
            Status::Cluster(_)
                if self.state.jobs_on(&super::members::name_of(&object.key)).next().is_some() =>
            {
                forbid(
                    "jobs are on this cluster: cordon it and wait for them, or declare it lost, then delete it",
                )
            }
            Status::Dataset(_) if self.state.run_holding_dataset(&object.key).is_some() => forbid(
                "a running pipeline reads these files; wait for its end, or use `muster pipeline stop`",
            ),
            Status::Dataset(_) if self.is_read_input(object) => {
                forbid("an unfinished job reads these files; the dataset goes by itself after that job")
            }
            Status::GameDay(day) if day.status.run.is_some() => {
                forbid("a run is under way: `muster gameday abort` ends it")
            }
            _ => Ok(()),
        }
    }

    /// Marks the object as being deleted, stops its attempt, and removes it unless something blocks that.
    pub(super) fn start_deletion(
        &mut self,
        there: &Object,
        propagation: Propagation,
        grace_s: Option<u64>,
    ) -> Answer {
        self.release_reservation(there);
        let Some(there) = self.state.load(&there.key) else { return Answer::Done };
        let uid = there.meta.uid;
        let mut object = Object::clone(&there);
        let first_time = object.meta.deletion.is_none();
        if first_time {
            let grace_s = grace_s.unwrap_or_else(|| there.job().map_or(0, |job| job.spec.grace.0 / 1000));
            object.meta.deletion = Some(Deletion { at: self.time, grace_s });
        }
        // A new driver of the same name must not find the children of this one, so they go first.
        let is_driver = there.job().is_some_and(|job| job.spec.rules.delegation.is_some());
        let propagation = match propagation {
            Propagation::Background if is_driver => Propagation::Foreground,
            asked => asked,
        };
        let foreground =
            propagation == Propagation::Foreground && self.has_blocking_dependents(&there.key, uid);
        if foreground && !object.meta.finalizers.iter().any(|f| &**f == FOREGROUND) {
            object.meta.finalizers.push(FOREGROUND.into());
        }
        self.queue_dependents(uid, propagation, foreground);
        let namespace_goes = matches!(there.status, Status::Namespace(_));
        if namespace_goes {
            self.state.garbage.insert(Garbage::Namespace(Arc::clone(&there.key.name)));
        }
        let is_live = object.job().is_some_and(|job| job.is_live());
        let held = namespace_goes
            || !object.meta.finalizers.is_empty()
            || (is_live && !muster_model::mutant!(deleted_job_forgets_attempt))
            || has_members(&object)
            || self.has_holders(&object.key)
            || self.is_claim_in_use(&object.key);
        if !held {
            return self.remove(&there.key).map_or(Answer::Done, Answer::Removed);
        }
        super::jobs::stop_for_deletion(&mut object, self.time);
        if object == *there {
            return Answer::Deleting(there);
        }
        Answer::Deleting(self.store(object))
    }

    fn queue_dependents(&mut self, uid: Uid, propagation: Propagation, foreground: bool) {
        if !self.has_dependents(uid) {
            return;
        }
        let garbage = match propagation {
            Propagation::Orphan => Garbage::Orphans(uid),
            Propagation::Foreground if foreground => Garbage::Dependents(uid),
            // After the owner: queued when the owner is removed.
            Propagation::Background | Propagation::Foreground => return,
        };
        self.state.garbage.insert(garbage);
    }

    /// Removes an object that is being deleted if nothing holds it any more.
    pub(super) fn remove_if_free(&mut self, key: &Key) -> Answer {
        let Some(object) = self.state.load(key) else { return Answer::Done };
        if !self.is_free(&object) {
            return Answer::Stored(object);
        }
        self.remove(key).map_or(Answer::Done, Answer::Removed)
    }

    /// Whether the object is being deleted and nothing holds it.
    fn is_free(&self, object: &Object) -> bool {
        if object.meta.deletion.is_none() {
            return false;
        }
        let held = !object.meta.finalizers.is_empty()
            || object.job().is_some_and(|job| job.is_live())
            || has_members(object)
            || self.has_holders(&object.key)
            || self.is_claim_in_use(&object.key)
            || matches!(object.status, Status::Namespace(_)) && self.namespace_holds(&object.key.name);
        !held
    }

    pub(super) fn namespace_takes(&self, key: &Key) -> Result<(), Rejection> {
        if key.namespace.is_empty() {
            return Ok(());
        }
        match self.state.get(&Key::namespace(&key.namespace)) {
            None => Err(Rejection::NamespaceMissing(Arc::clone(&key.namespace))),
            Some(namespace) if namespace.meta.deletion.is_some() => {
                Err(Rejection::NamespaceTerminating(Arc::clone(&key.namespace)))
            }
            Some(_) => Ok(()),
        }
    }

    /// Returns the initial status of a new object.
    fn first_status(&self, key: &Key, spec: &Spec) -> Status {
        match spec {
            Spec::Opaque => Status::Opaque,
            Spec::Quota(spec) => Status::Quota(Arc::new(Quota { spec: spec.clone(), status: None })),
            Spec::Budget(spec) => {
                Status::Budget(Box::new(Budget::open(*spec, self.hourly_in(&key.namespace), self.time)))
            }
            Spec::ResourceQuota(spec) => Status::ResourceQuota(Box::new(ResourceQuota::new(spec))),
            Spec::IdlePolicy(spec) => Status::IdlePolicy(Arc::clone(spec)),
            Spec::Notifier(spec) => Status::Notifier(Box::new(Notifier::new(spec, self.state.revision))),
            Spec::Namespace(spec) => Status::Namespace(spec.clone()),
            Spec::Job(spec) => Status::Job(Box::new(self.new_job(spec))),
            Spec::Cluster(spec) => {
                Status::Cluster(Box::new(Cluster { spec: spec.clone(), status: ClusterStatus::default() }))
            }
            Spec::Placement(spec) => Status::Placement(Arc::clone(spec)),
            Spec::Dataset(spec) => Status::Dataset(Arc::new(Dataset::new(spec))),
            Spec::PriceBook(spec) => Status::PriceBook(Arc::clone(spec)),
            Spec::JoinToken(spec) => Status::JoinToken(Box::new(spec.clone())),
            Spec::Credential(spec) => Status::Credential(Box::new(spec.clone())),
            Spec::BurstPool(spec) => Status::BurstPool(Box::new(BurstPool::new(spec))),
            Spec::GameDay(spec) => Status::GameDay(Box::new(GameDay {
                spec: Arc::clone(spec),
                status: GameDayStatus::default(),
            })),
        }
    }

    /// Returns an updated job: the new spec with the parts that the hub has decided.
    fn job_with_spec(&self, job: &Job, spec: &Arc<JobSpec>) -> Box<Job> {
        let mut job = Box::new(job.clone());
        let fenced_on_spot = job.spec.constraints.fenced_on_spot;
        let checkpointed_in = job.spec.constraints.checkpointed_in.clone();
        let before = std::mem::replace(&mut job.spec, Arc::clone(spec));
        if !spec.constraints.device_claims.is_empty() {
            // A job that started without stored claims was not counted, and cannot be while it runs.
            if job.is_live() && before.constraints.device_claims.is_empty() {
                Arc::make_mut(&mut job.spec).set_device_claims(Vec::new());
            }
            Arc::make_mut(&mut job.spec).keep_resolved_claims(&before);
        }
        if before.rules.models != spec.rules.models && !muster_model::mutant!(updates_change_models) {
            Arc::make_mut(&mut job.spec).rules.models.clone_from(&before.rules.models);
        }
        if before.rules.delegation != spec.rules.delegation && !muster_model::mutant!(updates_end_hub_access)
        {
            Arc::make_mut(&mut job.spec).rules.delegation.clone_from(&before.rules.delegation);
        }
        if before.rules.chain != spec.rules.chain {
            Arc::make_mut(&mut job.spec).rules.chain.clone_from(&before.rules.chain);
        }
        if before.constraints.data_versions != spec.constraints.data_versions {
            Arc::make_mut(&mut job.spec)
                .constraints
                .data_versions
                .clone_from(&before.constraints.data_versions);
        }
        if checkpointed_in.is_some() {
            Arc::make_mut(&mut job.spec).constraints.checkpointed_in = checkpointed_in;
        }
        // Jobs of older versions stay under `Keep`, however often they are changed or read again.
        if spec.constraints.fenced_on_spot != fenced_on_spot && !muster_model::mutant!(old_jobs_get_fenced) {
            Arc::make_mut(&mut job.spec).constraints.fenced_on_spot = fenced_on_spot;
        }
        // A job that has had shares stays spread, even if its parallelism rises to its completions.
        if job.spread.is_some() {
            Arc::make_mut(&mut job.spec).constraints.independent = true;
        }
        job.finish_if_written(self.time);
        job
    }

    /// Returns the status of an updated object: the new spec with the existing progress.
    fn next_status(&self, there: &Object, spec: &Spec) -> Status {
        match (&there.status, spec) {
            (Status::Job(job), Spec::Job(spec)) => Status::Job(self.job_with_spec(job, spec)),
            (Status::Cluster(cluster), Spec::Cluster(spec)) => {
                Status::Cluster(Box::new(Cluster { spec: spec.clone(), status: cluster.status.clone() }))
            }
            (Status::BurstPool(pool), Spec::BurstPool(spec)) => {
                Status::BurstPool(Box::new(self.pool_with_spec(pool, spec)))
            }
            (Status::Dataset(dataset), Spec::Dataset(spec)) => {
                Status::Dataset(Arc::new(self.dataset_with_spec(&there.key, dataset, spec)))
            }
            (Status::GameDay(day), Spec::GameDay(spec)) => {
                let status = day.status.clone();
                Status::GameDay(Box::new(GameDay { spec: Arc::clone(spec), status }))
            }
            (Status::Quota(quota), Spec::Quota(spec)) => {
                Status::Quota(Arc::new(Quota { spec: spec.clone(), status: quota.status.clone() }))
            }
            (Status::Budget(budget), Spec::Budget(spec)) => {
                Status::Budget(Box::new(Budget { spec: *spec, ..**budget }))
            }
            (Status::ResourceQuota(quota), Spec::ResourceQuota(spec)) => {
                Status::ResourceQuota(Box::new(ResourceQuota {
                    spec: Arc::clone(spec),
                    used: quota.used.clone(),
                }))
            }
            (Status::Notifier(old), Spec::Notifier(spec)) => {
                Status::Notifier(Box::new(Notifier { spec: Arc::clone(spec), ..Notifier::clone(old) }))
            }
            (Status::Event(event), Spec::Opaque) => Status::Event(event.clone()),
            (Status::VolumeClaim(member), Spec::Opaque) => Status::VolumeClaim(member.clone()),
            (Status::Run(run), Spec::Opaque) => Status::Run(run.clone()),
            (Status::Transfer(transfer), Spec::Opaque) => Status::Transfer(Arc::clone(transfer)),
            _ => self.first_status(&there.key, spec),
        }
    }
}

fn check_precondition(object: &Object, precondition: Precondition) -> Result<(), Rejection> {
    let key = || object.key.clone();
    match precondition {
        Precondition { uid: Some(uid), .. } if uid != object.meta.uid => {
            Err(Rejection::UidChanged { key: key(), expected: uid, found: object.meta.uid })
        }
        Precondition { revision: Some(revision), .. } if revision != object.meta.revision => {
            Err(Rejection::Conflict { key: key(), expected: revision, found: object.meta.revision })
        }
        _ => Ok(()),
    }
}

/// Whether a change of the document starts a new generation. A status that names the observed generation must not.
fn body_changed(old: &Object, new: &Object) -> bool {
    let with_status = [
        kinds::DEPLOYMENT,
        kinds::REPLICA_SET,
        kinds::INFERENCE_SERVICE,
        kinds::DISRUPTION_BUDGET,
        kinds::WORKLOAD,
    ];
    if !with_status.iter().chain(&kinds::PIPELINES).any(|kind| new.key.is(kind)) {
        return old.document.body != new.document.body;
    }
    let without_status = |object: &Object| {
        let mut body = object.document.body_text(&object.key.name, "");
        body.truncate(body.rfind(r#","status":{"#).unwrap_or(body.len()));
        body
    };
    without_status(old) != without_status(new)
}

fn spec_changed(old: &Status, new: &Status) -> bool {
    match (old, new) {
        (Status::Job(old), Status::Job(new)) => without_status(&old.spec) != without_status(&new.spec),
        (Status::Cluster(old), Status::Cluster(new)) => old.spec != new.spec,
        (Status::BurstPool(old), Status::BurstPool(new)) => old.spec != new.spec,
        (Status::GameDay(old), Status::GameDay(new)) => old.spec != new.spec,
        (Status::Dataset(old), Status::Dataset(new)) => old.spec != new.spec,
        (old, new) => old != new,
    }
}

fn without_status(spec: &JobSpec) -> JobSpec {
    let mut spec = spec.clone();
    spec.rules.written = None;
    spec.set_device_claims(Vec::new());
    spec
}

/// Whether this is a burst pool with members left. It must outlive them, since only it records their resources.
fn has_members(object: &Object) -> bool {
    object.burst_pool().is_some_and(|pool| pool.active().next().is_some())
}
