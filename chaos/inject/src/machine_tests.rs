//! Tests of the fault host's state machine.

use std::sync::Arc;

use muster_model::{
    Added, Direction, DurationMs, FaultKind, FaultNews, FaultOptions, FaultOrder, TimeMs, Uid,
};

use crate::clock::Moment;
use crate::link::{LinkError, ReportReply};
use crate::machine::{Action, HostMachine, Input};
use crate::record::FaultRecord;

const UID: Uid = Uid(9);

fn at(boot_ms: u64) -> Moment {
    Moment { boot_id: "a".to_owned(), boot_ms, real_ms: 1_000_000 + boot_ms }
}

fn order(kind: FaultKind, left_ms: u64, wanted: bool) -> FaultOrder {
    FaultOrder {
        id: "f".into(),
        uid: UID,
        kind,
        options: Added::default(),
        wanted,
        left: DurationMs(left_ms),
        expires: TimeMs(1_000_100 + left_ms),
    }
}

fn reported(news: FaultNews, reply: Result<ReportReply, LinkError>) -> Input {
    Input::Reported { id: "f".into(), news, reply }
}

fn agreed(left_ms: u64) -> Input {
    reported(FaultNews::Injecting, Ok(ReportReply::Taken { left: DurationMs(left_ms) }))
}

fn injected(done: bool) -> Input {
    Input::Injected { id: "f".into(), done }
}

/// Returns the reports among these actions.
fn news(actions: &[Action]) -> Vec<FaultNews> {
    let report = |action: &Action| match action {
        Action::Report { news, .. } => Some(*news),
        _ => None,
    };
    actions.iter().filter_map(report).collect()
}

fn injection(actions: &[Action]) -> Option<FaultRecord> {
    actions.iter().find_map(|action| match action {
        Action::Inject(record) => Some(record.clone()),
        _ => None,
    })
}

/// A host on which a fault of this kind is in effect, injected at 100 for 5 s.
fn with(kind: FaultKind) -> (HostMachine, FaultRecord) {
    let mut host = HostMachine::default();
    let asked = host.step(Input::Orders(vec![order(kind, 5_000, true)]), &at(100));
    assert_eq!(news(&asked), [FaultNews::Injecting]);
    let record = injection(&host.step(agreed(5_000), &at(100))).expect("the hub agreed");
    host.step(injected(true), &at(100));
    (host, record)
}

#[test]
fn a_partition_is_written_down_first_and_ends_by_the_hosts_own_clock() {
    let mut host = HostMachine::default();
    host.step(Input::Orders(vec![order(FaultKind::Partition, 5_000, true)]), &at(100));
    let actions = host.step(agreed(5_000), &at(120));
    assert!(matches!(&*actions, [Action::Inject(_)]), "nothing is done before it lies on disk: {actions:?}");
    let actions = host.step(injected(true), &at(130));
    assert_eq!(actions, [Action::Gate { closed: true }, Action::Ask]);
    assert_eq!(host.step(Input::Tick, &at(5_099)).len(), 1, "it asks whether somebody aborted it");
    // The hub stays unreachable.
    let actions = host.step(Input::Tick, &at(5_100));
    assert!(matches!(&*actions, [Action::Note(_), Action::Gate { closed: false }, Action::Report { .. }]));
    let reverted = FaultNews::Reverted { at: TimeMs(1_005_100), missed: false };
    assert_eq!(news(&actions), [reverted]);
    let unheard = host.step(reported(reverted, Err(LinkError("late".to_owned()))), &at(6_000));
    assert_eq!(unheard, []);
    assert_eq!(news(&host.step(Input::Tick, &at(6_250))), [reverted]);
    let taken = Ok(ReportReply::Taken { left: DurationMs(0) });
    let actions = host.step(reported(reverted, taken), &at(6_300));
    assert_eq!(actions, [Action::Remove { id: "f".into() }]);
    host.step(Input::Removed { id: "f".into(), done: true }, &at(6_300));
    assert!(host.is_idle());
}

#[test]
fn an_outage_ends_by_the_hosts_own_clock_and_cuts_nothing_else() {
    let mut host = HostMachine::default();
    host.step(Input::Orders(vec![order(FaultKind::Outage, 5_000, true)]), &at(100));
    host.step(agreed(5_000), &at(120));
    let actions = host.step(injected(true), &at(130));
    assert_eq!((actions, host.in_effect().count()), (vec![], 1));
    let actions = host.step(Input::Tick, &at(5_100));
    assert!(matches!(&*actions, [Action::Note(_), Action::Report { .. }]), "{actions:?}");
    assert_eq!(host.in_effect().count(), 0);
}

#[test]
fn link_and_disk_faults_poll_for_an_abort_and_end_on_time() {
    for kind in [FaultKind::Silence, FaultKind::Delay, FaultKind::ZoneLoss, FaultKind::FullDisk] {
        let (mut host, _) = with(kind);
        assert_eq!(host.step(Input::Tick, &at(5_099)), [Action::Ask], "{kind:?}");
        assert_eq!(news(&host.step(Input::Tick, &at(5_100))).len(), 1, "{kind:?}");
        assert_eq!(host.in_effect().count(), 0, "{kind:?}");
    }
}

#[test]
#[cfg(debug_assertions)]
fn mutants_of_the_host_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "link_faults_are_not_reverted",
        link_and_disk_faults_poll_for_an_abort_and_end_on_time,
    )]);
}

#[test]
fn a_restart_continues_a_fault_with_its_options_unless_it_has_expired() {
    let none = FaultOptions::default;
    for (kind, options) in [
        (FaultKind::Delay, FaultOptions { direction: Direction::Inbound, delay: DurationMs(7), ..none() }),
        (FaultKind::Bandwidth, FaultOptions { bytes_per_second: 900, ..none() }),
        (FaultKind::ZoneLoss, FaultOptions { nodes: vec!["n".into()], jobs: Some(vec![UID]), ..none() }),
    ] {
        let order = FaultOrder { options: Added(options.clone()), ..order(kind, 5_000, true) };
        let stored = serde_json::to_string(&FaultRecord::new(&order, &at(100))).unwrap();
        for (now, want) in [(2_000, Some(options)), (5_100, None)] {
            let (host, _) = HostMachine::recover(vec![serde_json::from_str(&stored).unwrap()], &at(now));
            assert_eq!(host.in_effect().find_map(FaultRecord::options), want);
        }
    }
}

#[test]
fn an_answer_that_was_long_under_way_does_not_stretch_a_fault() {
    let mut host = HostMachine::default();
    // This host's wall clock is far behind the hub's, so the hub's expiry time has no effect.
    let behind = |boot_ms: u64| Moment { real_ms: 5, ..at(boot_ms) };
    host.step(Input::Orders(vec![order(FaultKind::Partition, 60_000, true)]), &behind(0));
    host.step(reported(FaultNews::Injecting, Err(LinkError("late".to_owned()))), &behind(4_000));
    let actions = host.step(Input::Tick, &behind(50_000));
    assert_eq!(news(&actions), [FaultNews::Injecting]);
    let actions = host.step(agreed(10_000), &behind(53_000));
    let record = injection(&actions).expect("the hub agreed");
    assert!(!record.deadline.is_over(&behind(59_999)));
    assert!(record.deadline.is_over(&behind(60_000)), "60 s after it was ordered, and no later");
}

#[test]
fn what_the_hub_refuses_or_has_no_time_left_for_is_not_injected() {
    let wanted = Input::Orders(vec![order(FaultKind::Kill, 5_000, true)]);
    let mut host = HostMachine::default();
    host.step(wanted.clone(), &at(100));
    let no = Ok(ReportReply::Refused("over".to_owned()));
    assert_eq!(host.step(reported(FaultNews::Injecting, no), &at(120)), []);
    assert!(host.is_idle());
    host.step(wanted, &at(200));
    let actions = host.step(agreed(0), &at(220));
    assert_eq!(injection(&actions), None);
    assert!(matches!(&*news(&actions), [FaultNews::Reverted { .. }]), "the hub waits for the word");
}

#[test]
fn an_injection_that_fails_is_over_and_said_to_be() {
    let mut host = HostMachine::default();
    host.step(Input::Orders(vec![order(FaultKind::Pause, 5_000, true)]), &at(100));
    host.step(agreed(5_000), &at(120));
    let actions = host.step(injected(false), &at(130));
    assert!(matches!(&*actions, [Action::Release { .. }, Action::Note(_), Action::Report { .. }]));
}

#[test]
fn an_abort_and_a_guard_that_dies_end_it_early() {
    let (mut host, _) = with(FaultKind::Pause);
    let actions = host.step(Input::LetGo { id: "f".into() }, &at(700));
    assert!(matches!(&*actions, [Action::Release { .. }, Action::Note(_), Action::Report { .. }]));
    let (mut host, _) = with(FaultKind::Partition);
    let actions = host.step(Input::Orders(vec![order(FaultKind::Partition, 4_000, false)]), &at(300));
    assert_eq!(news(&actions), [FaultNews::Reverted { at: TimeMs(1_000_300), missed: false }]);
    assert_eq!(host.in_effect().count(), 0);
}

#[test]
fn a_host_that_starts_again_goes_on_with_a_partition_and_ends_a_pause() {
    let (_, partition) = with(FaultKind::Partition);
    let (mut host, first) = HostMachine::recover(vec![partition], &at(2_000));
    assert_eq!(first, [Action::Gate { closed: true }]);
    assert!(matches!(
        &*host.step(Input::Tick, &at(5_100)),
        [Action::Note(_), Action::Gate { closed: false }, ..]
    ));
    for kind in [FaultKind::Pause, FaultKind::Kill, FaultKind::Outage] {
        let (_, record) = with(kind);
        let (mut host, first) = HostMachine::recover(vec![record], &at(2_000));
        assert!(matches!(&*first, [Action::Note(_)]), "{kind:?}");
        assert_eq!(news(&host.step(Input::Tick, &at(2_000))).len(), 1);
    }
}

#[test]
fn what_was_never_here_is_said_to_be_over() {
    let mut host = HostMachine::default();
    let id: Arc<str> = "f".into();
    let actions = host.step(Input::Orders(vec![order(FaultKind::Kill, 0, false)]), &at(50));
    let news = FaultNews::Reverted { at: TimeMs(1_000_050), missed: false };
    assert_eq!(actions, [Action::Report { id, uid: UID, news }]);
}
