//! No pod starts before the hub has committed the attempt's acceptance.

use expect_test::expect;
use muster_member_machine::*;
use muster_model::*;

use crate::rig::*;

/// Returns a connected member whose hub does not acknowledge reports.
fn rig() -> Rig {
    let mut rig = Rig::with(vec![]);
    rig.leaves_open = true;
    rig.delta(vec![desired(5, 1, Some(1))], &[]);
    rig
}

#[test]
fn pods_start_once_the_hub_took_that_the_attempt_is_here() {
    let mut rig = rig();
    rig.pass(2_000);
    expect![[r#"
             0 persist attempt 5
             0 report 1: [5 accepted 0/0/0/0]
    "#]]
    .assert_eq(&rig.take_log());
    rig.hear(ToMember::ReportsTaken { seq: 1 });
    expect![[r#"
        2000 persist pod 5/0
        2000 start 5/0 node 0 gpus [0]
    "#]]
    .assert_eq(&rig.take_log());
}

#[test]
fn what_was_taken_back_meanwhile_never_starts() {
    let mut rig = rig();
    rig.take_log();
    rig.delta(vec![], &[5]);
    rig.hear(ToMember::ReportsTaken { seq: 1 });
    rig.pass(10_000);
    let log = rig.take_log();
    assert!(!log.contains("start"), "{log}");
}

#[test]
fn nothing_is_said_of_what_nobody_here_can_start() {
    let mut rig = Rig::with(vec![]);
    rig.is_silent = true;
    rig.delta(vec![desired(5, 1, Some(1))], &[]);
    rig.pass(2_000);
    expect![[r#"
        0 persist attempt 5
        0 ask to accept 5
        1000 ask to accept 5
        2000 ask to accept 5
    "#]]
    .assert_eq(&rig.take_log());
    rig.open();
    assert!(rig.take_log().ends_with("hello session 2 \n"), "a hello says nothing of it either");
    rig.ack(0, &[]);
    rig.full(vec![desired(5, 1, Some(1))]);
    rig.step(Input::MayAccept { epoch: Epoch(5) });
    assert!(rig.take_log().contains("start 5/0"));
}

#[test]
fn what_keeps_a_pod_from_running_is_told_once_for_each_layer() {
    let mut rig = Rig::with(vec![desired(5, 1, Some(1))]);
    let told = |rig: &mut Rig, reason: &str| {
        let waiting = (!reason.is_empty()).then(|| Waiting {
            reason: reason.into(),
            message: "".into(),
            since: TimeMs(1),
        });
        rig.step(Input::PodWaits { pod: pod(5, 0), waiting });
        let report = &rig.reports[&Epoch(5)];
        let reason = report.waiting.as_ref().map(|waiting| waiting.reason.to_string());
        (report.state == ReportedState::Accepted, reason.unwrap_or_default())
    };
    assert_eq!(told(&mut rig, "ErrImagePull"), (true, "ErrImagePull".to_owned()));
    assert_eq!(told(&mut rig, "ImagePullBackOff"), (true, "ErrImagePull".to_owned()), "they take turns");
    assert_eq!(told(&mut rig, "QuotaExceeded"), (true, "QuotaExceeded".to_owned()));
    assert_eq!(told(&mut rig, ""), (true, String::new()), "it has not begun yet");
    rig.running(5, 0);
    rig.hear(ToMember::ReportsTaken { seq: 1 });
    assert_eq!(told(&mut rig, "CrashLoopBackOff"), (false, "CrashLoopBackOff".to_owned()));
}

/// The tests above catch each mutant.
#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[(
        "accepted_by_a_silent_cluster",
        nothing_is_said_of_what_nobody_here_can_start as fn(),
    )]);
}
