//! Finds the jobs that wait for a job, and the outputs that they get.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{
    ContentDigest, Dependency, DependencyStage, InputFiles, JobInput, Key, Object, Output, TreePurpose, Uid,
    kinds,
};

use super::State;

/// The stored outputs of one pod.
#[derive(Clone, Copy, Debug)]
pub struct StoredOutput<'a> {
    /// The tree's key.
    pub tree: &'a Key,
    /// The tree's root.
    pub root: ContentDigest,
    /// The size of its packs.
    pub bytes: u64,
    /// The pod that wrote them.
    pub output: &'a Output,
}

impl StoredOutput<'_> {
    /// Returns the input of a job that reads them. `has_siblings` tells whether their job has several pods.
    pub fn as_input(&self, name: &Arc<str>, has_siblings: bool) -> JobInput {
        let slot = has_siblings.then_some(&*self.output.slot);
        JobInput {
            name: Arc::clone(name),
            data: JobInput::dataset_of(&self.output.job.name, slot, self.root),
            files: Some(InputFiles { tree: Arc::clone(&self.tree.name), bytes: self.bytes }),
        }
    }
}

impl State {
    /// Returns the unfinished jobs that wait for the job with this uid.
    pub fn waiters_of(&self, job: Uid) -> impl Iterator<Item = &Key> {
        let later = self.indexes.waiters.range((job, Key::new("", "", ""))..);
        later.take_while(move |(awaited, _)| *awaited == job).map(|(_, waiter)| waiter)
    }

    /// Returns all jobs that wait for other jobs, in the order of their keys.
    pub fn waiting_jobs(&self) -> impl Iterator<Item = &Arc<Object>> {
        let keys: BTreeSet<&Key> = self.indexes.waiters.iter().map(|(_, waiter)| waiter).collect();
        keys.into_iter().filter_map(|key| self.get(key))
    }

    /// Returns the dependencies for which the leader must join the outputs of several pods.
    pub fn gatherings(&self) -> impl Iterator<Item = &Dependency> {
        let waiters = self.indexes.gathering.iter().filter_map(|key| self.get(key));
        waiters.flat_map(|waiter| waiter.awaited_jobs()).filter(|it| it.stage == DependencyStage::Gathering)
    }

    /// Returns the result of a completed job, by slot: the last outputs of each slot, unless that pod did not succeed.
    ///
    /// A RayJob's head is stopped after the work is done, so its exit code does not count.
    pub fn final_outputs<'a>(&'a self, job: &'a Key, uid: Uid) -> Vec<StoredOutput<'a>> {
        let mut slots = BTreeMap::<&str, StoredOutput<'_>>::new();
        for (object, output) in self.outputs_of(job).filter(|(_, output)| output.job_uid == uid) {
            let Some(tree) = object.tree() else { continue };
            let Some(root) = tree.root else { continue };
            if slots.get(&*output.slot).is_none_or(|other| other.output.order() < output.order()) {
                slots.insert(
                    &output.slot,
                    StoredOutput { tree: &object.key, root, bytes: tree.bytes, output },
                );
            }
        }
        let counts = |stored: &StoredOutput<'_>| stored.output.exit_code == Some(0) || job.is(kinds::RAY_JOB);
        slots.into_values().filter(counts).collect()
    }

    /// Returns the jobs that wait to read these outputs.
    pub(super) fn waiters_for_tree<'a>(&'a self, key: &Key) -> impl Iterator<Item = &'a Object> + use<'a> {
        let job = match self.tree(key).map(|tree| &tree.purpose) {
            Some(TreePurpose::Checkpoint(checkpoint)) if checkpoint.final_place.is_set() => {
                Some(checkpoint.writer.job_uid)
            }
            purpose => purpose.and_then(TreePurpose::pod).map(|pod| pod.job_uid),
        };
        let waiters = job.into_iter().flat_map(|job| self.waiters_of(job)).filter_map(|key| self.get(key));
        let reads = move |it: &Dependency| it.uids().any(|uid| Some(uid) == job) && it.input.is_some();
        waiters.map(|waiter| &**waiter).filter(move |waiter| waiter.awaited_jobs().any(reads))
    }
}
