//! Samples of attempt reports, for the golden files.

use muster_model::*;

use super::samples::{at, incarnation, job, uid};

fn waiting() -> Option<Box<Waiting>> {
    let (reason, message) = ("ErrImagePull".into(), "image: pod train-x7k2p: not found".into());
    Some(Box::new(Waiting { reason, message, since: at(20) }))
}

pub fn waits() -> Command {
    let mut reports = reports();
    reports.truncate(1);
    reports[0].waiting = waiting();
    Command::ReportAttempts { member: MemberName::new("onprem-a"), incarnation: incarnation(), reports }
}

pub fn waiting_job() -> Job {
    let mut job = job(JobPhase::Active, Some(AttemptState::Accepted));
    job.attempt.as_mut().expect("it has one").waiting = waiting();
    job
}

/// Returns the commands that report and exchange claims on cordoned Nodes.
pub fn closed() -> [(&'static str, Command); 2] {
    let mut reports = reports();
    reports.truncate(1);
    reports[0].closed = vec![PodClaim { pod_set: 1, node: 300, pods: 1 }];
    let (member, incarnation) = (MemberName::new("onprem-a"), incarnation());
    let exchange = Exchange {
        job: Key::job("team-a", "train"),
        epoch: Epoch::new(2, Revision(4711)),
        claims: vec![PodClaim { pod_set: 1, node: 301, pods: 1 }],
    };
    let plan = Plan { based_on: Revision(4711), exchanges: vec![exchange], ..Plan::default() };
    [
        ("carried-report-closed", Command::ReportAttempts { member, incarnation, reports }),
        ("carried-exchange-commit-plan", Command::CommitPlan(plan)),
    ]
}

pub fn closed_job() -> Job {
    let mut job = job(JobPhase::Active, Some(AttemptState::Running { since: at(30) }));
    job.attempt.as_mut().expect("it has one").closed = vec![PodClaim { pod_set: 1, node: 300, pods: 1 }];
    job
}

pub fn reports() -> Vec<AttemptReport> {
    let failure = FinishReason { reason: "DeadlineExceeded".into(), message: "2 h passed".into() };
    let ended = |outcome, exit_code| ReportedState::Ended { outcome, exit_code, at: at(60) };
    let states = vec![
        ReportedState::Running { since: at(30) },
        ended(AttemptOutcome::Succeeded, Some(0)),
        ended(AttemptOutcome::Failed(failure), Some(-9)),
        ended(AttemptOutcome::Stopped, Some(143)),
        ended(AttemptOutcome::Fenced, None),
        ended(AttemptOutcome::Lost, None),
    ];
    let report = |(i, state)| AttemptReport {
        job: Key::job("team-a", &format!("train-{i}")),
        uid: uid(5),
        epoch: Epoch::new(2, Revision(4711)),
        state,
        pods: PodCounts { active: 1, ready: 2, succeeded: 3, failed: 4, terminating: 0 },
        completed_indexes: "0-1,3".into(),
        index_failures: IndexFailures::default(),
        children: ChildProgress::default(),
        waiting: None,
        closed: vec![],
        gpu_use: None,
        faults: None,
        freed_at: None,
    };
    states.into_iter().enumerate().map(report).collect()
}
