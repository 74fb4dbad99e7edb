//! Finds the results that came from a working folder, and the digests that a job lacks (decision 0162).

use muster_model::{ImageDigest, Key, MemberName, Object, SeenImage, Status, TreePurpose, level, mutant};

use super::State;

impl State {
    /// Whether a digest is new to a job, and comes from the member that had the attempt.
    pub fn takes_image(&self, object: &Object, member: &MemberName, seen: &SeenImage) -> bool {
        let Some(job) = object.job() else { return false };
        if job.images.contains(&seen.image) || job.images.len() >= ImageDigest::PER_JOB_MAX {
            return false;
        }
        // The end of a short attempt can arrive before its pods do, so its Run decides.
        let Some(record) = self.load(&Key::run(&object.key, seen.epoch)) else { return false };
        matches!(&record.status, Status::Run(run) if run.job_uid == object.meta.uid && run.cluster == *member)
    }

    /// Returns the trees and models that came from the code in this tree. It does not expire while there is one.
    pub fn made_from<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Object> {
        let mut code =
            self.tree(key).filter(|tree| tree.purpose == TreePurpose::Folder).and_then(|tree| tree.root);
        if self.feature_level < level::PROVENANCE || mutant!(code_expires_before_its_results) {
            code = None;
        }
        let entries = code.into_iter().flat_map(|digest| {
            let later = self.indexes.made_from.range((digest, Key::new("", "", ""))..);
            later.take_while(move |(used, _)| *used == digest)
        });
        let own = entries.filter(|(_, made)| made.namespace == key.namespace);
        own.filter_map(|(_, made)| self.get(made)).map(|object| &**object)
    }

    /// Returns those of [`State::made_from`] that also protect the code from removal. Files that give way to other uploads
    /// do not, or the logs of old jobs could fill a quota with code.
    pub(super) fn results_of_code<'a>(&'a self, key: &'a Key) -> impl Iterator<Item = &'a Object> {
        self.made_from(key).filter(|made| made.tree().is_none_or(|tree| tree.purpose.is_result()))
    }
}
