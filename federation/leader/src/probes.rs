//! Game-day probes that the leader evaluates itself, and the latest result of the edge's submission probe.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_core::State;
use muster_model::{
    AttemptReport, AttemptState, Epoch, Event, Key, Kind, MemberName, PartitionPolicy, ProbeKind,
    ProbeSample, ReportedState, kinds,
};

/// Probe observations since the run began or this leader took it over.
#[derive(Clone, Debug)]
pub struct Probes {
    /// Expected number of jobs: the initial count, adjusted by each event.
    jobs_told: u64,
    /// Number of jobs in the state.
    jobs_stored: u64,
    /// Attempts that ran beside another one of the same job.
    doubles: BTreeMap<(Key, Epoch), MemberName>,
    /// Result of the last test submission.
    submitted: Option<Result<(), Arc<str>>>,
}

impl Probes {
    /// Creates probes that start from the current job count.
    pub fn new(state: &State) -> Probes {
        let jobs = jobs(state);
        Probes { jobs_told: jobs, jobs_stored: jobs, doubles: BTreeMap::new(), submitted: None }
    }

    /// Updates the expected job count from an event.
    pub fn update(&mut self, event: &Event) {
        let Event::Changed { key, old, new, .. } = event else { return };
        if key.work().is_some() {
            self.jobs_told += u64::from(old.is_none());
            self.jobs_told -= u64::from(new.is_none()).min(self.jobs_told);
        }
    }

    /// Counts the stored jobs; `state` must reflect the events passed so far.
    pub fn stored(&mut self, state: &State) {
        self.jobs_stored = jobs(state);
    }

    /// Checks a member's reports for double runs (S4): two running attempts of a job that does not allow it.
    pub fn reported(&mut self, member: &MemberName, reports: &[AttemptReport], state: &State) {
        for report in reports {
            let key = (report.job.clone(), report.epoch);
            match report.state {
                ReportedState::Running { .. } if runs_elsewhere(report, state) => {
                    self.doubles.insert(key, member.clone());
                }
                ReportedState::Accepted | ReportedState::Running { .. } => {}
                ReportedState::Ended { .. } => drop(self.doubles.remove(&key)),
            }
        }
    }

    /// Records the result of a test submission.
    pub fn submitted(&mut self, outcome: Result<(), Arc<str>>) {
        self.submitted = Some(outcome);
    }

    /// Returns a probe's current sample, if it has one.
    pub fn sample(&mut self, kind: ProbeKind) -> Option<ProbeSample> {
        let outcome = match kind {
            ProbeKind::NoLostJob if self.jobs_told == self.jobs_stored => Ok(()),
            ProbeKind::NoLostJob => {
                Err(format!("{} jobs were told of, {} are stored", self.jobs_told, self.jobs_stored).into())
            }
            ProbeKind::NoDoubleRun => match self.doubles.first_key_value() {
                None => Ok(()),
                Some(((job, epoch), member)) => {
                    Err(format!("{job} runs on {member} under epoch {} and elsewhere", epoch.0).into())
                }
            },
            // Consume the result: the next sample needs another submission.
            ProbeKind::SubmitWorks => self.submitted.take()?,
        };
        let holds = outcome.is_ok();
        Some(ProbeSample { kind, holds, seen: outcome.err().unwrap_or_else(|| "".into()) })
    }
}

fn jobs(state: &State) -> u64 {
    kinds::WORK.iter().map(|(kind, ..)| state.count(&Kind::new(*kind))).sum()
}

fn runs_elsewhere(report: &AttemptReport, state: &State) -> bool {
    let Some(object) = state.get(&report.job).filter(|object| object.meta.uid == report.uid) else {
        return false;
    };
    let attempt = object.attempt();
    attempt.is_some_and(|attempt| {
        attempt.epoch != report.epoch
            && matches!(attempt.state, AttemptState::Running { .. })
            && attempt.assignment.policy.partition != PartitionPolicy::DuplicateOk
    })
}
