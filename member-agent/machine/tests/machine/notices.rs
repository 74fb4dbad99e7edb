//! Attempts on Nodes that their cloud takes back.

use expect_test::expect;
use muster_member_machine::*;
use muster_model::*;

use crate::rig::{Rig, capacity, desired, with_spec};

fn patient(epoch: u64) -> DesiredAttempt {
    let grace = DurationMs(60_000);
    DesiredAttempt { grace, ..with_spec(desired(epoch, 1, Some(1)), |spec| spec.grace = grace) }
}

fn running() -> Rig {
    let mut rig = Rig::with(vec![patient(5)]);
    rig.running(5, 0);
    rig.take_log();
    rig
}

/// Gives one Node a notice, and returns the requests to stop pods.
fn announce(rig: &mut Rig, node: u32, is_final: bool, in_ms: Option<u64>) -> String {
    let until = in_ms.map(|ms| TimeMs(rig.now.real_ms + ms));
    let notices = Notices(vec![Notice { node, is_final, until, cause: "Preempted".into() }]);
    rig.step(Input::CapacityChanged(CapacityChange { notices, ..capacity(1) }));
    rig.take_log().lines().filter(|line| line.contains(" stop ")).collect()
}

#[test]
fn pods_get_their_signal_at_once_and_die_before_their_machine() {
    let stops =
        [Some(120_000), Some(30_000), Some(0), None].map(|in_ms| announce(&mut running(), 0, true, in_ms));
    expect![[r#"
        0 stop 5/0 60000 Stopped
        0 stop 5/0 27000 Stopped
        0 stop 5/0 0 Stopped
        0 stop 5/0 60000 Stopped"#]]
    .assert_eq(&stops.join("\n"));
}

#[test]
fn advice_and_notices_of_other_nodes_stop_nothing() {
    assert_eq!(announce(&mut running(), 0, false, None), "");
    assert_eq!(announce(&mut running(), 1, true, Some(30_000)), "");
}

#[test]
fn a_notice_overrides_a_disruption_budget() {
    let mut rig = running();
    rig.holds_back = true;
    rig.delta(vec![DesiredAttempt { stop: Some(StopReason::Evicted), ..patient(5) }], &[]);
    assert_eq!(announce(&mut rig, 0, true, Some(30_000)), "0 stop 5/0 27000 Stopped");
}

#[test]
fn a_notice_shortens_a_grace_period_that_has_begun() {
    let mut rig = running();
    rig.delta(vec![DesiredAttempt { stop: Some(StopReason::Suspended), ..patient(5) }], &[]);
    rig.pass(4_000);
    rig.take_log();
    assert_eq!(announce(&mut rig, 0, true, Some(30_000)), "4000 stop 5/0 27000 Stopped");
}
