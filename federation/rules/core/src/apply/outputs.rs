//! Records the outputs that members could not store, and keeps those of a slot's pods in order (decision 0088).

use muster_model::{
    Answer, AwaitedOutputs, EventSeverity, ExtraFiles, Inputs, Key, MissingOutputs, Object, Output,
    Rejection, ReportUnstored, Tree, TreePurpose, Unstored, kinds, mutant,
};

use super::Step;

impl Step<'_> {
    /// Replaces an agent's count. Only a live attempt can add pods, so a fenced one gains no right to write.
    pub(super) fn count_unstored(&mut self, report: &ReportUnstored) -> Result<Answer, Rejection> {
        let object = self.state.get(&report.job).filter(|job| job.meta.uid == report.job_uid).cloned();
        let object = object.ok_or_else(|| Rejection::NotFound(report.job.clone()))?;
        let mut records = object.job().into_iter().flat_map(|job| &job.missing_outputs);
        let old = records.find(|old| old.unstored.is_of_same_agent(&report.unstored));
        let new = self.record_after(&object, old, report);
        let new = new.ok_or_else(|| Rejection::Forbidden(report.job.clone(), "the pod's attempt is over"))?;
        self.replace_record(&object, new);
        Ok(Answer::Done)
    }

    /// Returns the record after a report, or `None` if the member may not send it.
    fn record_after(
        &self,
        job: &Object,
        old: Option<&MissingOutputs>,
        report: &ReportUnstored,
    ) -> Option<MissingOutputs> {
        let unstored = report.unstored.clone();
        let Some(epoch) = report.epoch else { return Some(MissingOutputs { unstored, ..old?.clone() }) };
        let mut attempts = self.state.attempts_of(job).map(|(_, attempt)| attempt);
        let attempt =
            attempts.find(|live| live.epoch == epoch && live.assignment.member == unstored.member)?;
        let data = attempt.assignment.data.iter().map(|need| need.data.clone()).collect();
        Some(MissingOutputs {
            unstored,
            since: old.map_or(self.time, |old| old.since),
            epoch: old.map_or(epoch, |old| old.epoch.max(epoch)),
            inputs: Inputs { data },
        })
    }

    /// Stores an agent's record, or drops one without pods. A changed condition gets an Event.
    fn replace_record(&mut self, object: &Object, new: MissingOutputs) {
        let before = condition_reason(object);
        let object = self.change_job(object, |job| {
            let records = &mut job.missing_outputs;
            match records.iter_mut().find(|old| old.unstored.is_of_same_agent(&new.unstored)) {
                Some(old) => *old = new,
                None => records.push(new),
            }
            records.retain(|record| record.unstored.pods() > 0);
        });
        let after = condition_reason(&object);
        if after == before {
            return;
        }
        let Some(message) = object.job().and_then(|job| MissingOutputs::message(&job.missing_outputs)) else {
            return self.note(
                &object,
                "OutputsStored",
                "No outputs are missing any more",
                EventSeverity::Normal,
            );
        };
        let reason = if after == Some(MissingOutputs::LOST) { "OutputsLost" } else { "OutputsNotStored" };
        self.note(&object, reason, &message, EventSeverity::Warning);
    }

    /// Counts the outputs that a removed member kept as lost.
    pub(super) fn lose_kept_outputs(&mut self, removed: &Key) {
        if !removed.is(kinds::CLUSTER) {
            return;
        }
        for key in self.state.indexes.missing_outputs.clone() {
            let Some(object) = self.state.load(&key) else { continue };
            let records = object.job().into_iter().flat_map(|job| &job.missing_outputs);
            for old in records.filter(|old| old.unstored.member.as_str() == &*removed.name) {
                let message =
                    "the outputs that it could not store are lost, because the member was removed".into();
                let unstored =
                    Unstored { kept: 0, lost: old.unstored.pods(), message, ..old.unstored.clone() };
                let Some(current) = self.state.load(&key) else { continue };
                self.replace_record(&current, MissingOutputs { unstored, ..old.clone() });
            }
        }
    }

    /// Lets the members of a deleted job store the outputs that they kept, for as long as outputs are retained.
    pub(super) fn await_kept_outputs(&mut self, removed: &Object) {
        let records = removed.job().into_iter().flat_map(|job| &job.missing_outputs);
        for MissingOutputs { unstored, epoch, .. } in records {
            let is_awaited =
                unstored.kept > 0 && unstored.retention.is_set() && !mutant!(deletions_lose_outputs);
            if !is_awaited || self.namespace_takes(&removed.key).is_err() {
                continue;
            }
            let job_uid = removed.meta.uid;
            let key = AwaitedOutputs::key(&removed.key, &job_uid.to_string(), &unstored.member);
            let member = unstored.member.clone();
            let awaited = AwaitedOutputs { job: removed.key.clone(), job_uid, member, epoch: *epoch };
            let keep = *unstored.retention;
            let tree = Tree {
                purpose: TreePurpose::Awaited(awaited),
                root: None,
                bytes: 0,
                places: Vec::new(),
                keep,
                expires: self.time.plus(keep),
                source: muster_model::Added::default(),
            };
            self.store_tree(key, tree);
        }
    }

    /// Whether the member counted outputs while their attempt was live, and so may still store them.
    pub(super) fn is_awaited(&self, upload: &Key, output: &Output) -> bool {
        output.job.namespace == upload.namespace
            && self.state.awaits_outputs(&output.job, output.job_uid, &output.member, output.epoch)
    }

    /// Prepares the commit of a tree beside outputs: removes the oldest of its part from a full slot.
    pub(super) fn make_way_for_extra(&mut self, key: &Key, new: &ExtraFiles) {
        let mut others = Vec::new();
        for object in self.state.trees_in_slot(&new.output).filter(|object| object.key != *key) {
            if let Some(TreePurpose::Extra(other)) = object.tree().map(|tree| &tree.purpose)
                && other.part == new.part
            {
                others.push((other.output.order(), object.key.clone()));
            }
        }
        others.sort();
        for (_, oldest) in others.iter().rev().skip(Output::EARLIER_MAX) {
            self.remove(oldest);
        }
    }

    /// Whether the tree of these outputs already has those of a later pod.
    pub(super) fn would_replace_later(&self, output: &Output) -> bool {
        let there = self.state.output(&output.key(&output.job.namespace));
        output.details.is_set()
            && there.is_some_and(|there| there.order() > output.order())
            && !mutant!(late_outputs_replace_newer)
    }

    /// Prepares the commit of outputs: reports those that they replace, and removes the oldest of a full slot.
    pub(super) fn make_way_for(&mut self, key: &Key, output: &Output) {
        if !output.details.is_set() {
            return;
        }
        if let Some(replaced) = self.state.output(key).filter(|there| there.order() != output.order()) {
            let message = format!(
                "The outputs of pod {} replace those of pod {}, because the store has no room for both",
                output.pod, replaced.pod
            );
            self.note_removal(&output.job, &message);
        }
        let others = self.state.outputs_in_slot(output).filter(|(object, _)| object.key != *key);
        let mut others: Vec<_> = others.map(|(object, other)| (other.order(), object.key.clone())).collect();
        others.sort();
        for (_, oldest) in others.iter().rev().skip(Output::EARLIER_MAX) {
            self.remove(oldest);
            let message = format!(
                "The oldest outputs of slot {} are removed, because those of {} earlier pods are kept",
                output.slot,
                Output::EARLIER_MAX
            );
            self.note_removal(&output.job, &message);
        }
    }

    fn note_removal(&mut self, job: &Key, message: &str) {
        if let Some(job) = self.state.load(job) {
            self.note(&job, "OutputsRemoved", message, EventSeverity::Warning);
        }
    }
}

/// Returns the end of the message about a job's completion.
pub(super) fn completion_caveat(object: &Object) -> &'static str {
    if condition_reason(object).is_some() { ", but not all of its outputs are stored" } else { "" }
}

fn condition_reason(object: &Object) -> Option<&'static str> {
    let records = &object.job()?.missing_outputs;
    (!records.is_empty()).then(|| MissingOutputs::reason(records))
}
