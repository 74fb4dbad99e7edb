//! Fixes the versions of a job's datasets, and keeps a replaced version for as long as jobs or pipelines read it.
//!
//! A job gets its versions at its creation. A dataset that has no files then, or that the job names only later, is fixed by the
//! first grant.

use std::sync::Arc;

use muster_model::{
    Added, DataUse, Dataset, DatasetSpec, EarlierVersion, Event, JobPhase, Key, Object, Status, kinds, level,
    mutant,
};

use super::Step;

impl Step<'_> {
    /// Gives a new job the present versions. A retry brings those of the failed job, and keeps the ones that still exist.
    pub(super) fn fix_data_versions(&self, object: &mut Object) {
        if !self.fixes_data_versions() {
            return;
        }
        let Some(spec) = object.job().map(|job| &job.spec) else { return };
        let mut versions: Vec<DataUse> = Vec::new();
        for name in self.state.placement_of(object).iter().flat_map(|options| &options.datasets) {
            let Some(dataset) = self.changeable_dataset(&object.key.namespace, name) else { continue };
            let brought = spec.constraints.data_version(name).filter(|data| dataset.version(data).is_some());
            versions.extend(brought.cloned().or_else(|| dataset.data_use(name)));
        }
        // Equal specs are shared, and only those with datasets need a copy.
        if let Status::Job(job) = &mut object.status
            && job.spec.constraints.data_versions != versions
        {
            Arc::make_mut(&mut job.spec).constraints.data_versions = versions;
        }
    }

    /// Records the versions that a new job got, because its document has only names.
    pub(super) fn tell_data_versions(&mut self, job: &Object) {
        let names: Vec<String> =
            job.used_data().iter().map(|data| format!("{} {}", data.dataset, data.version)).collect();
        if !names.is_empty() {
            self.note_created(job, "DatasetsResolved", &format!("Reads {}", names.join(", ")));
        }
    }

    /// Returns a dataset with a new spec. The replaced version stays if a job reads it.
    pub(super) fn dataset_with_spec(&self, key: &Key, old: &Dataset, spec: &Arc<DatasetSpec>) -> Dataset {
        let mut new = old.with_spec(spec);
        let is_replaced = old.data_use(&key.name) != new.data_use(&key.name);
        if is_replaced && self.is_read(key, old) && !mutant!(read_data_versions_are_dropped) {
            let dataset = Arc::new(Dataset { earlier: Added::default(), ..old.clone() });
            new.earlier.push(EarlierVersion { dataset, expires: self.time.plus(EarlierVersion::LEASE) });
        }
        new
    }

    /// Removes the expired versions of a dataset, and extends those that a job reads.
    pub(super) fn expire_data_versions(&mut self, key: &Key) {
        let Some(dataset) = self.state.get(key).and_then(|object| object.dataset()) else { return };
        let mut kept = Vec::new();
        for old in dataset.earlier.iter() {
            if old.expires > self.time {
                kept.push(old.clone());
            } else if self.is_read(key, &old.dataset) {
                kept.push(EarlierVersion { expires: self.time.plus(EarlierVersion::LEASE), ..old.clone() });
            }
        }
        self.change_dataset(key, |dataset| dataset.earlier = Added(kept));
        self.follow_dataset(key);
    }

    /// Follows the jobs that this entry has granted or failed.
    pub(super) fn follow_data_readers(&mut self) {
        if !self.fixes_data_versions() {
            return;
        }
        for at in 0..self.events.len() {
            let Event::Changed { old, new: Some(new), .. } = &self.events[at] else { continue };
            let was_reading = old.as_ref().is_some_and(|old| !old.used_data().is_empty());
            let has_data = new.attempt().is_some_and(|attempt| !attempt.assignment.data.is_empty());
            if was_reading && is_failed_job(new) {
                self.keep_for_retry(&Arc::clone(new));
            } else if has_data {
                self.fix_granted_versions(&Arc::clone(new));
            }
        }
    }

    /// Whether a job, or the job of a share, has another version of this dataset.
    pub(super) fn reads_other_version(&self, holder: &Key, data: &DataUse) -> bool {
        let job = self.state.get(holder).and_then(|holder| self.state.get(&holder.job_key()));
        let fixed = job.and_then(|job| job.job()?.spec.constraints.data_version(&data.dataset));
        fixed.is_some_and(|fixed| fixed != data)
    }

    fn fix_granted_versions(&mut self, holder: &Object) {
        let Some(object) = self.state.load(&holder.job_key()) else { return };
        let Some((job, attempt)) = object.job().zip(holder.attempt()) else { return };
        let mut missing = Vec::new();
        for data in attempt.assignment.data.iter().map(|need| &need.data) {
            let dataset = self.changeable_dataset(&object.key.namespace, &data.dataset);
            // An attempt from before the upgrade may read a version that is gone.
            let exists = dataset.is_some_and(|dataset| dataset.version(data).is_some());
            if exists && job.spec.constraints.data_version(&data.dataset).is_none() {
                missing.push(data.clone());
            }
        }
        if !missing.is_empty() {
            self.change_job(&object, |job| {
                Arc::make_mut(&mut job.spec).constraints.data_versions.extend(missing)
            });
        }
    }

    fn keep_for_retry(&mut self, object: &Object) {
        let expires = self.time.plus(EarlierVersion::RETRY_TIME);
        for data in object.job().iter().flat_map(|job| &job.spec.constraints.data_versions) {
            let key = Key::new(kinds::DATASET, &object.key.namespace, &data.dataset);
            self.change_dataset(&key, |dataset| {
                for old in dataset.earlier.iter_mut().filter(|old| old.dataset.offers(data)) {
                    old.expires = expires;
                }
            });
        }
    }

    fn fixes_data_versions(&self) -> bool {
        self.state.feature_level >= level::DATA_VERSIONS && !mutant!(jobs_follow_their_datasets)
    }

    /// Returns a dataset, unless it is a model's version, which is immutable.
    fn changeable_dataset(&self, namespace: &str, name: &str) -> Option<&Arc<Dataset>> {
        let object = self.state.get(&Key::new(kinds::DATASET, namespace, name))?;
        if object.is_model_version() { None } else { object.dataset() }
    }

    pub(super) fn is_read(&self, key: &Key, version: &Dataset) -> bool {
        let Some(data) = version.data_use(&key.name) else { return false };
        self.state.indexes.data_readers.contains_key(&(Arc::clone(&key.namespace), data))
            || self.state.run_holding_version(key, version).is_some()
    }
}

/// Whether this is a job that `muster retry` takes.
fn is_failed_job(object: &Object) -> bool {
    let phase = object.job().map(|job| &job.phase);
    object.key.is(kinds::JOB) && matches!(phase, Some(JobPhase::Finished(finish)) if finish.failure.is_some())
}
