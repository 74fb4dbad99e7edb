//! S25: each index of a spread job completes exactly once.
//!
//! On the hub, each index is in one place after every entry: completed, failed, waiting, or in one share. In true time, an
//! index counts only after its pod has succeeded, and then never starts again. A success is repeated only if its share was
//! given up without the member's report.

use std::collections::{BTreeMap, BTreeSet};

use muster_core::State;
use muster_model::{Command, Epoch, Event, IndexSet, Job, JobPhase, Object, PartitionPolicy, Spread, Uid};

use super::{JobChange, LivePod, Violation, job_change, note};

/// The successes of spread jobs, in true time and as the hub counts them.
#[derive(Debug, Default)]
pub struct IndexesCompleteOnce {
    jobs: BTreeMap<Uid, Successes>,
}

#[derive(Debug, Default)]
struct Successes {
    /// The share and the index of each pod that exited with 0.
    pods: Vec<(Epoch, Option<u32>)>,
    /// The hub's completed indexes.
    counted: IndexSet,
}

impl IndexesCompleteOnce {
    /// Records that a share's pod exited with 0.
    pub fn succeeded(&mut self, job: Uid, epoch: Epoch, index: Option<u32>) {
        self.jobs.entry(job).or_default().pods.push((epoch, index));
    }

    /// Checks that a starting pod's index is not completed.
    pub fn started(&self, pod: &LivePod, found: &mut Vec<Violation>) {
        if let Some((job, index)) = pod.work.filter(|_| pod.policy != PartitionPolicy::DuplicateOk)
            && self.jobs.get(&job).is_some_and(|known| known.counted.contains(index))
        {
            note(found, "S25", format!("index {index} of job {job} starts again after it completed"));
        }
    }

    /// Checks the spread jobs that an entry changed.
    pub fn after(&mut self, command: &Command, events: &[Event], state: &State, found: &mut Vec<Violation>) {
        let changes = || events.iter().filter_map(job_change);
        let keys: BTreeSet<_> = changes().filter_map(|change| change.new).map(Object::job_key).collect();
        for object in keys.iter().filter_map(|key| state.get(key)) {
            let (Some(job), Some(spread)) = (object.job(), object.spread()) else { continue };
            let shares = state.shares_of(&object.key).filter_map(|share| share.job());
            let known = self.jobs.entry(object.meta.uid).or_default();
            if let Err(problem) = known.count(job).and_then(|()| check_places(job, spread, shares)) {
                note(found, "S25", format!("{}: {problem}", object.key));
            }
        }
        if matches!(command, Command::ReportAttempts { .. }) {
            changes().for_each(|change| self.check_last_report(change, found));
        }
    }

    /// Forgets the hub's counts, which a restore sets back.
    pub(super) fn restored(&mut self) {
        self.jobs.values_mut().for_each(|known| known.counted.clear());
    }

    /// Checks that the report of a share's end includes all of its successes.
    fn check_last_report(&self, change: JobChange<'_>, found: &mut Vec<Violation>) {
        let (Some(attempt), Some(share)) = (change.old.and_then(Object::attempt), change.new_job()) else {
            return;
        };
        let known = share.spec.rules.share_of.and_then(|job| self.jobs.get(&job));
        let Some(known) = known.filter(|_| share.attempt.is_none()) else { return };
        let returned = share.unfinished();
        for (count, (_, index)) in (1..).zip(known.pods.iter().filter(|(epoch, _)| *epoch == attempt.epoch)) {
            if index.map_or(count > share.pods.succeeded, |index| returned.contains(index)) {
                note(
                    found,
                    "S25",
                    format!("epoch {:x} ends without its success of index {index:?}", attempt.epoch.0),
                );
            }
        }
    }
}

impl Successes {
    /// Compares the hub's counts with the pods that succeeded.
    fn count(&mut self, job: &Job) -> Result<(), String> {
        let (completed, succeeded) = (job.completed(), job.pods.succeeded);
        let real: IndexSet = self.pods.iter().filter_map(|(_, index)| *index).collect();
        if succeeded as usize > self.pods.len() || !completed.without(&real).is_empty() {
            return Err(format!(
                "counts {succeeded} pods ({completed}), but {} succeeded ({real})",
                self.pods.len()
            ));
        }
        if !self.counted.without(&completed).is_empty() {
            return Err(format!("its completed indexes went from {} to {completed}", self.counted));
        }
        if job.spec.completion.indexed && completed.len() != succeeded {
            return Err(format!("counts {succeeded} pods for the indexes {completed}"));
        }
        self.counted = completed;
        Ok(())
    }
}

/// Checks that no index is lost or in two places. Without indexes, only the sum is checked.
fn check_places<'a>(job: &Job, spread: &Spread, shares: impl Iterator<Item = &'a Job>) -> Result<(), String> {
    let (all, succeeded) = (job.spec.completion.completions.unwrap_or(0), job.pods.succeeded);
    if let JobPhase::Finished(finish) = &job.phase {
        let is_early = finish.failure.is_none() && job.spec.rules.on_success.is_empty() && succeeded != all;
        return if is_early { Err(format!("complete with {succeeded} of {all} pods")) } else { Ok(()) };
    }
    let failed = |job: &Job| IndexSet::parse(&job.index_failures.failed, all);
    let retries = spread.retries.iter().filter(|retry| !retry.is_assigned).map(|retry| retry.index).collect();
    let mut places = vec![spread.free.clone(), retries, failed(job)];
    places.extend(shares.flat_map(|share| [share.unfinished(), failed(share)]));
    let mut seen = job.completed();
    for index in places.iter().flat_map(IndexSet::iter).filter(|_| job.spec.completion.indexed) {
        if seen.contains(index) {
            return Err(format!("index {index} is in two places"));
        }
        seen.insert(index);
    }
    let sum = succeeded + places.iter().map(IndexSet::len).sum::<u32>();
    if sum == all { Ok(()) } else { Err(format!("accounts for {sum} of its {all} completions")) }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use muster_model::Completion;

    use super::*;
    use crate::invariants::tests::object;

    /// A job or a share with four indexes.
    fn job(completed: &str) -> Job {
        let mut job = object("a").job().unwrap().clone();
        Arc::make_mut(&mut job.spec).completion =
            Completion { parallelism: 2, completions: Some(4), indexed: true };
        job.pods.succeeded = IndexSet::parse(completed, 4).len();
        Job { completed_indexes: completed.into(), ..job }
    }

    #[test]
    fn lost_and_doubled_indexes_are_found() {
        for (free, problem) in [
            ("2,3", None),
            ("3", Some("accounts for 3 of its 4 completions")),
            ("1,3", Some("index 1 is in two places")),
            ("0,2,3", Some("index 0 is in two places")),
        ] {
            let spread = Spread { free: IndexSet::parse(free, 4), ..Spread::default() };
            assert_eq!(check_places(&job("0"), &spread, [job("0,2,3")].iter()).err().as_deref(), problem);
        }
    }

    #[test]
    fn invented_and_forgotten_completions_are_found() {
        let mut known = Successes { pods: vec![(Epoch(1), Some(2))], ..Successes::default() };
        assert_eq!(
            ["1", "2", ""].map(|completed| known.count(&job(completed)).is_ok()),
            [false, true, false]
        );
    }
}
