//! Gives a job the checkpoints of the job that it resumes from.
//!
//! The trees share their packs with the source's, and outlive them. A job that waits for other jobs gets them a second
//! time when its wait ends, because the source has usually saved again by then.

use std::sync::Arc;

use muster_model::{
    Added, CheckpointWriter, Dependency, IndexSet, Job, JobSpec, Key, Object, Rejection, Status,
    StoredCheckpoint, Tree, TreePurpose, level, mutant,
};

use super::Step;
use super::checkpoint_dirs::figures;

const RESUME_FIELD: &str = "metadata.annotations[muster.sh/resume-from]";

impl Step<'_> {
    /// Refuses a new job that was told to resume, but would start a slot from zero or from an outdated checkpoint.
    pub(super) fn check_checkpoint_source(&self, new: &Object) -> Result<(), Rejection> {
        let Some(source) = required_source(new) else { return Ok(()) };
        let is_waiting = new.job().is_some_and(|job| job.spec.is_waiting());
        let source_job = self.state.get(&source).and_then(|object| object.job());
        if self.state.feature_level >= level::LATE_RESUME
            && let Some(source_job) = source_job
        {
            let may_save = source_job.spec.checkpoint_dir().is_some() && !source_job.is_finished();
            if is_waiting && (may_save || has_kept_files(source_job)) {
                return Ok(());
            }
            if has_kept_files(source_job) {
                let reason = format!(
                    "a member still has files of job {0}; add --after {0} to wait for them",
                    source.name
                );
                return Err(Rejection::Invalid { field: RESUME_FIELD, reason: reason.into() });
            }
        }
        match missing_slot(new, &self.checkpoints_of_source(new)) {
            Some(reason) => Err(Rejection::Invalid { field: RESUME_FIELD, reason: reason.into() }),
            None => Ok(()),
        }
    }

    /// Gives a new job the checkpoints of its source.
    pub(super) fn inherit_checkpoints(&mut self, new: &mut Object) {
        let trees = self.checkpoints_of_source(new);
        let Status::Job(job) = &mut new.status else { return };
        note_inherited(job, &trees);
        self.copy_checkpoints(new, trees);
    }

    /// Whether a job resumes from the job that it waits for, whose final checkpoint may still be on a member.
    pub(super) fn awaits_final_checkpoint(&self, waiter: &Object, dependency: &Dependency) -> bool {
        let is_source = required_source(waiter).is_some_and(|source| source == dependency.job);
        let awaited = self.state.get(&dependency.job).filter(|object| object.meta.uid == dependency.uid);
        self.state.feature_level >= level::LATE_RESUME
            && is_source
            && awaited.and_then(|object| object.job()).is_some_and(has_kept_files)
    }

    /// Replaces the checkpoints of a job whose wait has just ended. The error says why the job cannot start.
    pub(super) fn resume_after_wait(&mut self, waiter: Arc<Object>) -> Result<Arc<Object>, String> {
        let is_due = self.state.feature_level >= level::LATE_RESUME
            && required_source(&waiter).is_some()
            && waiter.job().is_some_and(|job| !job.spec.is_waiting());
        if !is_due || mutant!(waiters_resume_from_their_submission) {
            return Ok(waiter);
        }
        let trees = self.checkpoints_of_source(&waiter);
        if let Some(reason) = missing_slot(&waiter, &trees) {
            return Err(format!("Job cannot resume at the end of its wait: {reason}"));
        }
        let outdated = self.state.checkpoints_of(&waiter.key);
        for key in Vec::from_iter(outdated.into_iter().map(|(object, _)| object.key.clone())) {
            self.remove(&key);
        }
        let waiter = self.change_job(&waiter, |job| {
            job.checkpoints = None;
            note_inherited(job, &trees);
        });
        self.copy_checkpoints(&waiter, trees);
        Ok(waiter)
    }

    fn copy_checkpoints(&mut self, heir: &Object, trees: Vec<Tree>) {
        for tree in trees {
            let (TreePurpose::Checkpoint(old), Some(root)) = (&tree.purpose, tree.root) else { continue };
            let writer =
                CheckpointWriter { job: heir.key.clone(), job_uid: heir.meta.uid, ..old.writer.clone() };
            let key = writer.key(root);
            let checkpoint =
                StoredCheckpoint { writer, is_spare: false, final_place: Added(None), ..old.clone() };
            let expires = self.time.plus(tree.keep);
            self.store_tree(key, Tree { purpose: TreePurpose::Checkpoint(checkpoint), expires, ..tree });
        }
    }

    /// Returns the source's checkpoints for the slots that a job has.
    fn checkpoints_of_source(&self, heir: &Object) -> Vec<Tree> {
        let Some((spec, source)) = heir.job().map(|job| &job.spec).zip(source_of(heir)) else {
            return Vec::new();
        };
        let slots = spec.checkpoint_slots();
        let mut found = self.state.checkpoints_of(&source);
        found.retain(|(_, checkpoint)| slots.contains(checkpoint.writer.slot));
        found.iter().filter_map(|(object, _)| object.tree().cloned()).collect()
    }
}

fn source_of(heir: &Object) -> Option<Key> {
    let source = heir.job()?.spec.checkpoint_dir()?.source.as_ref()?;
    Some(Key::new(&source.kind, &heir.key.namespace, &source.name))
}

/// Returns the source of a job that must not start without a checkpoint. A retry may.
fn required_source(heir: &Object) -> Option<Key> {
    let is_optional = heir.job()?.spec.checkpoint_dir()?.source.as_ref()?.is_optional;
    if is_optional { None } else { source_of(heir) }
}

pub(super) fn has_kept_files(job: &Job) -> bool {
    job.missing_outputs.iter().any(|record| record.unstored.kept > 0)
}

/// Says which slot of a job would start from zero with these checkpoints of its source.
fn missing_slot(heir: &Object, trees: &[Tree]) -> Option<String> {
    let mut covered = IndexSet::default();
    for tree in trees {
        if let TreePurpose::Checkpoint(checkpoint) = &tree.purpose {
            covered.insert(checkpoint.writer.slot);
        }
    }
    let spec: &JobSpec = &heir.job()?.spec;
    let missing = spec.checkpoint_slots().without(&covered).iter().next()?;
    let index = if covered.is_empty() { String::new() } else { format!(" for index {missing}") };
    Some(format!(
        "job {} has no checkpoint{index}; `muster store` lists the stored ones",
        source_of(heir)?.name
    ))
}

/// Gives a job's prices the figures of the first checkpoint that it inherits.
fn note_inherited(job: &mut Job, trees: &[Tree]) {
    for tree in trees {
        if let TreePurpose::Checkpoint(checkpoint) = &tree.purpose {
            let record = Arc::make_mut(job.checkpoints.get_or_insert_default());
            record.last.get_or_insert_with(|| figures(tree, checkpoint));
        }
    }
}
