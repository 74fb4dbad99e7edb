//! S6: whatever an old attempt still does is refused.
//!
//! At each grant, a success report for the job's previous attempt is applied to a copy of the state and must not affect
//! the new attempt. A member starts no pod of an older epoch once a newer epoch of the job has started there.

use std::collections::BTreeMap;

use muster_core::State;
use muster_model::{
    AttemptOutcome, AttemptReport, Command, Entry, Epoch, Key, PodCounts, ReportedState, TimeMs, Uid,
};

use super::{JobChange, LivePod, Violation, note};

/// The latest granted and started epochs of each job.
#[derive(Debug, Default)]
pub struct StaleEpochs {
    last: BTreeMap<Uid, Epoch>,
    newest_started: BTreeMap<(usize, Uid), Epoch>,
}

impl StaleEpochs {
    /// Checks that a new grant has a higher epoch and is unaffected by a report for the previous one.
    pub(crate) fn changed(&mut self, change: JobChange<'_>, after: &State, found: &mut Vec<Violation>) {
        let Some(object) = change.new else { return };
        let Some(attempt) = object.job().and_then(|job| job.attempt.as_deref()) else { return };
        let uid = object.meta.uid;
        let previous = self.last.insert(uid, attempt.epoch).filter(|previous| *previous != attempt.epoch);
        let Some(previous) = previous else { return };
        if previous > attempt.epoch {
            note(
                found,
                "S6",
                format!("{} got epoch {:x} after {:x}", change.key, attempt.epoch.0, previous.0),
            );
        }
        let Some(incarnation) = attempt.incarnation.clone() else { return };
        let mut copy = after.clone();
        let command = Command::ReportAttempts {
            member: attempt.assignment.member.clone(),
            incarnation,
            reports: vec![late_report(change.key, uid, previous, after.time())],
        };
        copy.apply(&Entry { time: after.time(), command });
        let unmoved =
            copy.get(change.key).map(|object| &object.status) == after.get(change.key).map(|o| &o.status);
        if !unmoved {
            let seen =
                format!("{}: a report of epoch {:x} moved {:x}", change.key, previous.0, attempt.epoch.0);
            note(found, "S6", seen);
        }
    }

    /// Resets each job's epoch to that in the backup, until members report newer ones.
    pub fn restored(&mut self, backup: &State) {
        let jobs = backup.objects().filter_map(|object| Some((object.meta.uid, object.job()?)));
        let attempts = jobs.filter_map(|(uid, job)| Some((uid, job.attempt.as_ref()?.epoch)));
        self.last.extend(attempts);
    }

    /// Checks that no newer epoch of the job has started on the pod's member.
    pub fn started(&mut self, pod: &LivePod, found: &mut Vec<Violation>) {
        let newest = self.newest_started.entry((pod.member, pod.uid)).or_insert(pod.id.epoch);
        if *newest > pod.id.epoch {
            let seen = format!(
                "member {} starts epoch {:x} of job {} after {:x}",
                pod.member, pod.id.epoch.0, pod.uid, newest.0
            );
            note(found, "S6", seen);
        }
        *newest = pod.id.epoch.max(*newest);
    }
}

fn late_report(job: &Key, uid: Uid, epoch: Epoch, at: TimeMs) -> AttemptReport {
    AttemptReport {
        job: job.clone(),
        uid,
        epoch,
        state: ReportedState::Ended { outcome: AttemptOutcome::Succeeded, exit_code: Some(0), at },
        pods: PodCounts { succeeded: 1, ..PodCounts::default() },
        completed_indexes: "".into(),
        index_failures: muster_model::IndexFailures::default(),
        children: muster_model::ChildProgress::default(),
        waiting: None,
        closed: Vec::new(),
        gpu_use: None,
        faults: None,
        freed_at: None,
    }
}
