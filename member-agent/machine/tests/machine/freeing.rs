//! Pods that have succeeded give up their GPUs while their files are stored.

use muster_member_machine::{EndReason, Observation, Record};
use muster_model::{AttemptOutcome, DesiredAttempt, Epoch, ReportedState, TimeMs, Uid};

use crate::rig::{Rig, completed, desired, end, pod};

/// The rig confirms no report of a running attempt, so the next one waits for this long.
const RESEND_MS: u64 = 5_000;
const STORING: Observation = Observation::Storing { since: TimeMs(1), finished: TimeMs(9) };

/// Returns the attempt of a job of its own, whose pod takes all GPUs of the Node.
fn whole_node(epoch: u64, completions: u32) -> DesiredAttempt {
    let mut attempt = desired(epoch, 1, Some(completions));
    attempt.uid = Uid(epoch.into());
    attempt.requests[0].gpu_milli = 4_000;
    attempt
}

fn outcome(rig: &Rig, epoch: u64) -> Option<AttemptOutcome> {
    match &rig.reports[&Epoch(epoch)].state {
        ReportedState::Ended { outcome, .. } => Some(outcome.clone()),
        ReportedState::Accepted | ReportedState::Running { .. } => None,
    }
}

#[test]
fn the_next_job_starts_while_the_last_one_stores_its_files() {
    let mut rig = Rig::with(vec![whole_node(5, 1)]);
    rig.seen(pod(5, 0), STORING);
    assert_eq!((rig.reports[&Epoch(5)].freed_at, outcome(&rig, 5)), (Some(TimeMs(9)), None));
    rig.delta(vec![whole_node(6, 1)], &[]);
    rig.pass(RESEND_MS);
    assert!(rig.take_log().contains("start 6/0"));
    rig.seen(pod(5, 0), completed());
    rig.pass(RESEND_MS);
    assert_eq!(outcome(&rig, 5), Some(AttemptOutcome::Succeeded));
}

#[test]
fn a_job_with_more_work_starts_its_next_pod_and_keeps_its_place() {
    let mut rig = Rig::with(vec![whole_node(5, 2)]);
    rig.seen(pod(5, 0), STORING);
    let log = rig.take_log();
    assert!(log.contains("start 5/1") && !log.contains("stop"), "{log}");
    assert_eq!(rig.reports[&Epoch(5)].freed_at, None);

    rig.restart(1, vec![(pod(5, 0), STORING), (pod(5, 1), Observation::Running { since: TimeMs(9) })]);
    rig.pass(1_000);
    assert!(!rig.take_log().contains("stop"), "a new agent takes neither pod for surplus");
}

#[test]
fn a_gpu_has_only_one_upload_behind_it() {
    let mut rig = Rig::with(vec![whole_node(5, 3)]);
    rig.seen(pod(5, 0), STORING);
    rig.seen(pod(5, 1), STORING);
    assert!(!rig.take_log().contains("start 5/2"));
    rig.seen(pod(5, 0), completed());
    assert!(rig.take_log().contains("start 5/2"));
}

#[test]
fn a_gang_keeps_its_place_until_its_last_rank_has_succeeded() {
    let mut rig = Rig::with(vec![desired(5, 2, Some(2))]);
    rig.running(5, 0);
    rig.take_log();
    rig.seen(pod(5, 1), STORING);
    let log = rig.take_log();
    assert!(!log.contains("start") && !log.contains("stop"), "{log}");
    assert!(!rig.journal.iter().any(|record| matches!(record, Record::Freed { .. })));
    rig.seen(pod(5, 0), STORING);
    rig.pass(RESEND_MS);
    let log = rig.take_log();
    assert_eq!(rig.reports[&Epoch(5)].freed_at, Some(TimeMs(9)), "{log}");
}

#[test]
fn a_pod_that_is_lost_with_its_files_runs_again_only_in_a_new_attempt() {
    let mut rig = Rig::with(vec![whole_node(5, 1)]);
    rig.seen(pod(5, 0), STORING);
    rig.take_log();
    rig.restart(1, vec![(pod(5, 0), end(EndReason::Lost, None))]);
    rig.open();
    rig.full(vec![whole_node(5, 1)]);
    assert!(!rig.take_log().contains("start"));
    assert_eq!(outcome(&rig, 5), Some(AttemptOutcome::Stopped));
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        (
            "unfinished_attempts_free_their_gpus",
            a_job_with_more_work_starts_its_next_pod_and_keeps_its_place as fn(),
        ),
        ("uploads_pile_up", a_gpu_has_only_one_upload_behind_it),
        ("freeing_is_forgotten", a_pod_that_is_lost_with_its_files_runs_again_only_in_a_new_attempt),
    ]);
}
