//! Gives attempts their checkpoint settings, and keeps the paths of `muster checkpoint` in place.

use std::sync::Arc;

use muster_model::{
    Checkpoint, CheckpointDir, CheckpointLayout, Job, Key, Location, Object, SavedProgress, Status, kinds,
    level, mutant,
};

use super::Step;

impl Step<'_> {
    /// Returns the progress with which an attempt of this job begins.
    pub(super) fn first_progress(job: &Object) -> Option<SavedProgress> {
        job.job()?.spec.checkpoint_dir().map(|_| SavedProgress::default())
    }

    /// Returns the checkpoint settings for a new attempt of this job.
    pub(super) fn checkpoint_for(&self, job: &Object) -> Option<Arc<Checkpoint>> {
        if self.state.feature_level < level::CHECKPOINTS {
            return None;
        }
        let declared = self.state.declared_checkpoint(job);
        if job.job()?.spec.has_checkpoint_folder() {
            return Some(Arc::new(CheckpointDir::settings(declared)));
        }
        declared.cloned().map(Arc::new)
    }

    /// Returns the region of a job's attempt if it is the first to write checkpoints of a known size.
    pub(super) fn first_checkpoint_region(&self, job: &Object) -> Option<Arc<Location>> {
        let is_first = |it: &&Job| it.spec.constraints.checkpointed_in.is_none() && !job.is_share();
        let attempt = job.job().filter(is_first)?.attempt.as_deref()?;
        attempt.checkpoint.as_ref().filter(|checkpoint| checkpoint.size_bytes > 0)?;
        let member = self.state.get(&Key::cluster(attempt.assignment.member.as_str()))?;
        Some(Arc::new(Location { zone: None, ..member.cluster()?.spec.location.clone() }))
    }

    /// Gives a new job a folder with its kind if a job of another kind has its usual one.
    pub(super) fn avoid_checkpoint_folder_of_namesake(&self, object: &mut Object) {
        if self.state.feature_level < level::CHECKPOINT_FOLDERS || mutant!(kinds_share_a_checkpoint_folder) {
            return;
        }
        let Some(path) = self.path_of_job_folder(object) else { return };
        let Key { namespace, name, .. } = &object.key;
        let mut namesakes =
            kinds::WORK.iter().filter_map(|(kind, ..)| self.state.load(&Key::new(kind, namespace, name)));
        let is_taken = namesakes.any(|other| self.path_of_job_folder(&other) == Some(path));
        if is_taken && let Status::Job(job) = &mut object.status {
            Arc::make_mut(&mut job.spec).rules.checkpoint_has_kind = true;
        }
    }

    /// Keeps the folders of a changed job, so that no index starts over.
    pub(super) fn keep_checkpoint_folders(&self, there: &Object, object: &mut Object) {
        if self.state.feature_level < level::CHECKPOINT_FOLDERS || mutant!(resize_moves_checkpoints) {
            return;
        }
        let (Some(old), Status::Job(job)) = (there.job(), &mut object.status) else { return };
        let has_place = self.checkpoint_path(there).is_some() || old.spec.checkpoint_dir().is_some();
        let may_have_saved = old.attempts > 0 && has_place;
        let mut layout = old.spec.rules.checkpoint_layout;
        if layout.is_none() && may_have_saved && old.spec.checkpoint_layout() != job.spec.checkpoint_layout()
        {
            layout = Some(match old.spec.checkpoint_layout() {
                CheckpointLayout::Shared if old.spec.completion.completions == Some(1) => {
                    CheckpointLayout::FirstIndexShared
                }
                before => before,
            });
        }
        if layout.is_none() && !old.spec.rules.checkpoint_has_kind {
            return;
        }
        let spec = Arc::make_mut(&mut job.spec);
        spec.rules.checkpoint_layout = layout;
        spec.rules.checkpoint_has_kind = old.spec.rules.checkpoint_has_kind;
        // Shares have different epochs, and would fence each other in one folder.
        if layout == Some(CheckpointLayout::Shared) && job.spread.is_none() {
            spec.constraints.independent = false;
        }
    }

    fn checkpoint_path<'a>(&'a self, job: &'a Object) -> Option<&'a str> {
        let path = &self.state.declared_checkpoint(job)?.path;
        (!path.is_empty()).then(|| path.trim_end_matches('/'))
    }

    /// Returns a job's `checkpoint.path` if its pods use the folder `NAMESPACE/NAME` there.
    fn path_of_job_folder<'a>(&'a self, job: &'a Object) -> Option<&'a str> {
        let spec = &job.job()?.spec;
        if spec.rules.checkpoint_has_kind || spec.checkpoint_layout() == CheckpointLayout::PerIndex {
            return None;
        }
        self.checkpoint_path(job)
    }
}
