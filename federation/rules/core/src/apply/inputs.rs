//! Makes a Dataset of each stored tree that a job reads, so that it is priced, moved and cached like any other.
//!
//! ```text
//!  job --data version--> Dataset JOB.files-HASH --digest--> a tree with the packs of the outputs
//! ```
//!
//! The Dataset goes with that tree, at the first expiry at which no unfinished job reads it.

use std::sync::Arc;

use muster_model::{
    DataCopy, Dataset, DatasetSpec, Document, DurationMs, InputFiles, JobInput, JobSpec, Key, Object,
    Rejection, Status, Tree, TreePurpose, kinds, mutant,
};

use super::Step;

impl Step<'_> {
    /// Provides the files that a new job names.
    pub(super) fn provide_inputs(&mut self, object: &mut Object) -> Result<(), Rejection> {
        let Status::Job(job) = &mut object.status else { return Ok(()) };
        if job.spec.inputs().is_empty() {
            return Ok(());
        }
        for input in job.spec.inputs() {
            self.provide(&object.key.namespace, input).map_err(|reason| Rejection::Invalid {
                field: "metadata.annotations[muster.sh/inputs]",
                reason: format!("the input {} cannot be read: {reason}", input.name).into(),
            })?;
        }
        pin_versions(Arc::make_mut(&mut job.spec));
        Ok(())
    }

    /// Creates the Dataset of an input, unless it exists. The error is a phrase for users.
    pub(super) fn provide(&mut self, namespace: &str, input: &JobInput) -> Result<(), String> {
        let key = Key::new(kinds::DATASET, namespace, &input.data.dataset);
        let there = self.state.get(&key).and_then(|object| object.dataset());
        match (there, &input.files) {
            (Some(dataset), _) if dataset.version(&input.data).is_some() => Ok(()),
            (Some(_), _) => Err(format!("the dataset {} has other files now", key.name)),
            (None, None) => Err(format!("the dataset {} was deleted", key.name)),
            (None, Some(files)) => self.create_input(key, input, files),
        }
    }

    fn create_input(&mut self, key: Key, input: &JobInput, files: &InputFiles) -> Result<(), String> {
        let digest = input.data.digest;
        let source = self.state.tree(&Key::new(kinds::TREE, &key.namespace, &files.tree));
        let source = source.filter(|tree| tree.root == Some(digest)).cloned();
        let source =
            source.ok_or("its files have expired or were removed; run the job that wrote them again")?;
        let spec = DatasetSpec {
            version: Arc::clone(&input.data.version),
            size_bytes: files.bytes,
            replicas: Vec::new(),
            allowed_regions: Vec::new(),
            partial: Vec::new(),
            digest: Some(digest),
        };
        let mut dataset = Dataset::new(&Arc::new(spec));
        // The member's next report would come too late for the planner. It corrects a copy that is gone.
        if let TreePurpose::Output(output) = &source.purpose
            && *output.details.is_kept
            && self.state.get(&Key::cluster(output.member.as_str())).is_some()
            && !mutant!(kept_outputs_are_fetched)
        {
            let version = Arc::clone(&input.data.version);
            let copy =
                DataCopy { version, digest, size_bytes: files.bytes, missing_bytes: 0, folder: "".into() };
            dataset.copies.insert(output.member.clone(), copy);
        }
        self.keep_as_folder(&key.namespace, source);
        let meta = self.derived_meta(&key);
        self.store(Object {
            key,
            meta,
            document: Document::default(),
            status: Status::Dataset(Arc::new(dataset)),
        });
        Ok(())
    }

    /// Gives a tree's packs a second tree under their digest, which a Dataset can keep. Outputs expire on their own.
    pub(super) fn keep_as_folder(&mut self, namespace: &str, tree: Tree) {
        let Some(root) = tree.root else { return };
        let folder = Key::tree(namespace, root);
        if self.state.tree(&folder).is_none_or(|there| matches!(there.purpose, TreePurpose::Relay(_))) {
            let keep = DurationMs::HOUR;
            let expires = self.time.plus(keep);
            let source = muster_model::Added::default();
            self.store_tree(folder, Tree { purpose: TreePurpose::Folder, keep, expires, source, ..tree });
        }
    }

    /// Removes the Datasets of a tree that apply has made, and that no job reads any more.
    pub(super) fn drop_unread_inputs(&mut self, tree: &Key) {
        let inputs = self.state.users_of_tree(tree).filter(|user| user.is_job_input());
        let unread = inputs.filter(|input| {
            if mutant!(read_inputs_expire) {
                return true;
            }
            !self.is_read_input(input)
        });
        for key in Vec::from_iter(unread.map(|input| input.key.clone())) {
            self.remove(&key);
        }
    }

    /// Whether this is the Dataset of an input that an unfinished job reads.
    pub(super) fn is_read_input(&self, object: &Object) -> bool {
        object.is_job_input() && object.dataset().is_some_and(|dataset| self.is_read(&object.key, dataset))
    }
}

/// Adds the inputs to the versions that the job keeps.
pub(super) fn pin_versions(spec: &mut JobSpec) {
    for input in spec.inputs().to_vec() {
        if spec.constraints.data_version(&input.data.dataset).is_none() {
            spec.constraints.data_versions.push(input.data);
        }
    }
}
