//! Attempts that the hub moves while something blocks the eviction of their pods.

use expect_test::expect;
use muster_member_machine::*;
use muster_model::*;

use crate::rig::{Rig, desired, fenced, pod};

/// One pod that runs under `Fence`, is to be moved, and is held back.
fn held_back() -> (Rig, DesiredAttempt) {
    let attempt = fenced(desired(5, 1, Some(1)), 20_000);
    let mut rig = Rig::with(vec![attempt.clone()]);
    rig.running(5, 0);
    rig.holds_back = true;
    rig.take_log();
    rig.delta(vec![DesiredAttempt { stop: Some(StopReason::Evicted), ..attempt.clone() }], &[]);
    (rig, attempt)
}

#[test]
fn what_is_held_back_goes_on_under_its_deadline() {
    let (mut rig, _) = held_back();
    for seq in 1..=12 {
        rig.pass(2_000);
        rig.ack(seq, &[5]);
    }
    let log = rig.take_log();
    assert!(!log.contains("stop"), "24 s are longer than its deadline: {log}");
    assert_eq!(log.matches("ask to move 5").count(), 5, "{log}");
    rig.step(Input::MayMove { epoch: Epoch(5) });
    expect![[r#"
        24000 persist ending 5 Stopped
        24000 stop 5/0 3000 Moved
    "#]]
    .assert_eq(&rig.take_log());
}

#[test]
fn a_deletion_is_not_held_back() {
    let (mut rig, attempt) = held_back();
    rig.take_log();
    rig.delta(vec![DesiredAttempt { stop: Some(StopReason::Deleted), ..attempt }], &[]);
    expect![[r#"
        0 persist attempt 5, ending 5 Stopped
        0 stop 5/0 3000 Stopped
    "#]]
    .assert_eq(&rig.take_log());
}

#[test]
fn nothing_is_held_back_past_a_deadline() {
    let (mut rig, attempt) = held_back();
    rig.take_log();
    let overdue = DesiredAttempt { stop: Some(StopReason::Evicted), is_overdue: true, ..attempt };
    rig.delta(vec![overdue], &[]);
    expect![[r#"
        0 persist attempt 5, ending 5 Stopped
        0 stop 5/0 3000 Stopped
    "#]]
    .assert_eq(&rig.take_log());
}

#[test]
fn a_move_that_became_a_deletion_is_demanded_anew() {
    let (mut rig, attempt) = held_back();
    rig.step(Input::MayMove { epoch: Epoch(5) });
    rig.pass(2_000);
    rig.take_log();
    rig.delta(vec![DesiredAttempt { stop: Some(StopReason::Deleted), ..attempt }], &[]);
    expect![[r#"
        2000 persist attempt 5
        2000 stop 5/0 3000 Stopped
    "#]]
    .assert_eq(&rig.take_log());
}

#[test]
fn what_is_held_back_stays_when_it_is_not_moved_any_more() {
    let (mut rig, attempt) = held_back();
    rig.take_log();
    rig.delta(vec![attempt.clone()], &[]);
    // An answer still in flight belongs to the cancelled move.
    rig.step(Input::MayMove { epoch: Epoch(5) });
    expect![[r#"
        0 persist attempt 5
    "#]]
    .assert_eq(&rig.take_log());
    rig.delta(vec![DesiredAttempt { stop: Some(StopReason::Evicted), ..attempt.clone() }], &[]);
    expect![[r#"
        0 persist attempt 5
        0 ask to move 5
    "#]]
    .assert_eq(&rig.take_log());
    // A stop that has begun completes despite later messages.
    rig.step(Input::MayMove { epoch: Epoch(5) });
    rig.delta(vec![attempt], &[]);
    rig.seen(pod(5, 0), crate::rig::stopped());
    expect![[r#"
        0 persist ending 5 Stopped
        0 stop 5/0 3000 Moved
        0 persist dead 5/0 Stopped, ended 5
    "#]]
    .assert_eq(&rig.take_log());
}

#[test]
fn nobody_is_asked_about_an_attempt_without_pods() {
    let attempt = desired(5, 1, Some(1));
    let mut rig = Rig::with(vec![attempt.clone()]);
    rig.seen(pod(5, 0), crate::rig::failed());
    rig.holds_back = true;
    rig.take_log();
    rig.delta(vec![DesiredAttempt { stop: Some(StopReason::Evicted), ..attempt }], &[]);
    expect![[r#"
        0 persist attempt 5, ending 5 Stopped, ended 5
    "#]]
    .assert_eq(&rig.take_log());
}

/// The tests above catch each mutant.
#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[(
        "moves_ask_nobody",
        what_is_held_back_goes_on_under_its_deadline as fn(),
    )]);
}
