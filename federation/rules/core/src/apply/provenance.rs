//! Records where results came from: the digests of a job's images, and the attempt behind a tree (decision 0162).

use muster_model::{Answer, DurationMs, ReportImages, TreePurpose, TreeSource, level};

use super::Step;
use crate::ledger::Bill;

impl Step<'_> {
    pub(super) fn record_images(&mut self, report: &ReportImages) -> Answer {
        for seen in &report.seen {
            if let Some(object) = self.state.load(&seen.job)
                && self.state.takes_image(&object, &report.member, seen)
            {
                self.change_job(&object, |job| job.images.push(seen.image.clone()));
            }
        }
        Answer::Done
    }

    /// Describes the attempt whose files are being committed.
    pub(super) fn source_of(&self, purpose: &TreePurpose) -> Option<TreeSource> {
        if self.state.feature_level < level::PROVENANCE {
            return None;
        }
        let (job, uid, epoch) = match purpose {
            TreePurpose::Checkpoint(it) => (&it.writer.job, it.writer.job_uid, it.writer.epoch),
            other => other.pod().map(|pod| (&pod.job, pod.job_uid, pod.epoch))?,
        };
        let object = self.state.load(job).filter(|object| object.meta.uid == uid)?;
        let code = object.job()?.spec.rules.files.as_ref().and_then(|files| files.workdir);
        let mut source = TreeSource { code, ..TreeSource::default() };
        let live = self.state.attempts_of(&object).find(|(_, attempt)| attempt.epoch == epoch);
        if let Some((_, attempt)) = live {
            source.held = self.time.since(attempt.granted_at).max(DurationMs(1));
            source.cost = Bill::of(attempt, self.time).total();
        }
        Some(source)
    }
}
