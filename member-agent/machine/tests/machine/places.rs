//! Nodes that stop accepting pods: waiting work returns to the hub, and running pods are left alone.

use expect_test::expect;
use muster_member_machine::*;
use muster_model::*;

use crate::rig::{Rig, capacity, completed, desired, end, failed, pod, stopped, with_spec};

/// Sets the first of two Nodes to the resources `left`, or to full capacity for `None`.
pub fn first_node(rig: &mut Rig, left: Option<Resources>) {
    let mut capacity = capacity(1);
    let whole = NodeShape { nodes: 1, ..capacity.shapes[0].clone() };
    let first = NodeShape { allocatable: left.unwrap_or(whole.allocatable), ..whole.clone() };
    capacity.shapes = vec![first, whole];
    rig.step(Input::CapacityChanged(capacity));
}

/// One pod, which has just ended by a drain of its Node.
fn evicted() -> Rig {
    let mut rig = Rig::with(vec![desired(5, 1, Some(1))]);
    rig.running(5, 0);
    first_node(&mut rig, Some(Resources::default()));
    rig.seen(pod(5, 0), failed());
    rig.take_log();
    rig
}

/// Time passes in contact with the hub.
pub fn pass(rig: &mut Rig, beats: std::ops::Range<u64>) {
    for seq in beats {
        rig.pass(2_000);
        rig.ack(seq, &[]);
    }
}

#[test]
fn a_job_is_given_back_when_its_node_stays_closed() {
    let mut rig = evicted();
    pass(&mut rig, 1..12);
    expect![[r#"
        5000 report 2: [5 running 0/0/0/1]
        10000 report 3: [5 running 0/0/0/1]
        15000 report 4: [5 running 0/0/0/1]
        20000 persist ending 5 Stopped, ended 5
        20000 warn NodeClosed
        20000 report 5: [5 Stopped 0/0/0/1]
    "#]]
    .assert_eq(&rig.take_log());
}

#[test]
fn a_node_with_a_new_taint_is_closed_to_who_does_not_tolerate_it() {
    for tolerates in [false, true] {
        let mut job = desired(5, 1, Some(1));
        let taint = Taint { key: "team".into(), value: "ml".into(), effect: TaintEffect::NoExecute };
        let toleration = Toleration { key: Some("team".into()), value: None, effect: None };
        std::sync::Arc::make_mut(&mut job.spec).tolerations.extend(tolerates.then_some(toleration));
        let mut rig = Rig::with(vec![job]);
        rig.running(5, 0);
        let (key, value) = taint.as_label();
        let label = NodeLabel { key, value, nodes: "0".into() };
        let node_labels = NodeLabels(std::sync::Arc::new(vec![label]));
        rig.step(Input::CapacityChanged(CapacityChange { node_labels, ..capacity(1) }));
        rig.seen(pod(5, 0), failed());
        pass(&mut rig, 1..12);
        let log = rig.take_log();
        assert_eq!(
            (log.contains("start 5/1 node 0"), log.contains("NodeClosed")),
            (tolerates, !tolerates),
            "{log}"
        );
    }
}

#[test]
fn a_node_that_opens_again_in_time_keeps_its_job() {
    let mut rig = evicted();
    pass(&mut rig, 1..9);
    first_node(&mut rig, None);
    let log = rig.take_log();
    assert!(log.contains("start 5/1 node 0") && !log.contains("ending"), "{log}");
}

#[test]
fn pods_that_run_stay_on_a_closed_node() {
    let mut rig = Rig::with(vec![desired(5, 2, Some(2))]);
    rig.running(5, 0);
    rig.running(5, 1);
    first_node(&mut rig, Some(Resources::default()));
    rig.seen(pod(5, 0), failed());
    pass(&mut rig, 1..30);
    let log = rig.take_log();
    assert!(!log.contains("ending") && !log.contains("start 5/2"), "the other one runs on: {log}");
}

/// Two pods on two Nodes; the first pod's Node is closed.
fn half_closed(seen: Observation) -> (Rig, DesiredAttempt) {
    let mut two = desired(5, 2, Some(2));
    two.claims = [0, 1].map(|node| PodClaim { pod_set: 0, node, pods: 1 }).to_vec();
    let mut rig = Rig::with(vec![two.clone()]);
    rig.running(5, 1);
    first_node(&mut rig, Some(Resources::default()));
    rig.seen(pod(5, 0), seen);
    (rig, two)
}

#[test]
fn a_pod_gets_another_node_while_others_run() {
    let (mut rig, mut two) = half_closed(failed());
    pass(&mut rig, 1..9);
    assert_eq!(rig.reports[&Epoch(5)].closed, [], "the Node may open again");
    pass(&mut rig, 9..16);
    assert_eq!(rig.reports[&Epoch(5)].closed, [PodClaim { pod_set: 0, node: 0, pods: 1 }]);
    rig.take_log();
    two.claims = vec![PodClaim { pod_set: 0, node: 1, pods: 2 }];
    rig.delta(vec![two], &[]);
    let log = rig.take_log();
    assert!(log.contains("start 5/2 node 1 gpus [1]") && !log.contains("stop"), "{log}");
    pass(&mut rig, 16..20);
    assert_eq!(rig.reports[&Epoch(5)].closed, []);
}

#[test]
fn a_gang_leaves_when_one_of_its_nodes_stays_closed() {
    let mut gang = with_spec(desired(5, 2, Some(2)), |spec| spec.rules.gang_restart = true);
    gang.claims = [0, 1].map(|node| PodClaim { pod_set: 0, node, pods: 1 }).to_vec();
    let mut rig = Rig::with(vec![gang]);
    rig.running(5, 0);
    rig.running(5, 1);
    first_node(&mut rig, Some(Resources::default()));
    rig.seen(pod(5, 0), failed());
    rig.seen(pod(5, 1), stopped());
    pass(&mut rig, 1..6);
    assert!(rig.take_log().contains("start 5/2 node 1"), "they start anew, as far as there are places");
    rig.running(5, 2);
    pass(&mut rig, 6..16);
    let log = rig.take_log();
    assert!(log.contains("ending 5 Stopped") && log.contains("NodeClosed"), "{log}");
}

#[test]
fn a_pod_that_found_no_node_starts_anew_on_another() {
    let (mut rig, mut two) = half_closed(Observation::Unplaced);
    pass(&mut rig, 1..9);
    assert_eq!(rig.reports[&Epoch(5)].closed, [PodClaim { pod_set: 0, node: 0, pods: 1 }]);
    assert!(!rig.take_log().contains("stop"), "its Node may open again");
    two.claims = vec![PodClaim { pod_set: 0, node: 1, pods: 2 }];
    rig.delta(vec![two], &[]);
    assert!(rig.take_log().contains("stop 5/0 3000 Stopped"), "its place is gone");
    rig.seen(pod(5, 0), end(EndReason::NotStarted, None));
    let log = rig.take_log();
    assert!(log.contains("start 5/2 node 1"), "{log}");
}

#[test]
fn a_place_that_nobody_misses_is_not_closed() {
    // The job is over but for the pod that runs.
    let (mut rig, _) = half_closed(completed());
    pass(&mut rig, 1..14);
    assert_eq!(rig.reports[&Epoch(5)].closed, []);
}

#[test]
fn what_was_never_scheduled_leaves_a_closed_node_and_no_other() {
    for (seen, leaves) in [(Observation::Unplaced, true), (Observation::Pending, false)] {
        let mut rig = Rig::with(vec![desired(5, 1, Some(1))]);
        rig.seen(pod(5, 0), seen.clone());
        pass(&mut rig, 1..10);
        assert!(!rig.take_log().contains("stop"), "an open Node may have room later");
        first_node(&mut rig, Some(Resources::default()));
        pass(&mut rig, 10..20);
        assert_eq!(rig.take_log().contains("stop 5/0 3000 Stopped"), leaves, "{seen:?}");
    }
}

#[test]
fn gpus_that_failed_are_not_waited_for_and_those_in_use_are() {
    for failed_gpus in [0, 1] {
        let mut wide = desired(6, 1, Some(1));
        (wide.uid, wide.requests[0].gpu_milli) = (Uid(6), 4_000);
        let mut rig = Rig::with(vec![desired(5, 1, Some(1))]);
        rig.running(5, 0);
        rig.step(Input::GpusFailed { gpus: (0..failed_gpus).map(|gpu| (0, 3 - gpu)).collect() });
        rig.delta(vec![wide], &[]);
        pass(&mut rig, 1..12);
        let log = rig.take_log();
        assert_eq!(log.contains("ending 6 Stopped"), failed_gpus > 0, "{log}");
    }
}

#[test]
fn a_program_that_fails_on_a_gpu_that_does_says_so() {
    for (failed, message) in [(0, "GpuFailed: GPU 0 of its Node does not work"), (3, "")] {
        let mut rig = Rig::with(vec![desired(5, 1, Some(1))]);
        rig.running(5, 0);
        rig.step(Input::GpusFailed { gpus: [(0, failed)].into() });
        rig.seen(pod(5, 0), end(EndReason::Error, Some(1)));
        let view = rig.machine.pod(pod(5, 0)).expect("it is known");
        let PodState::Ended(end) = &view.pod.state else { panic!("{view:?}") };
        assert_eq!(&*end.message, message);
    }
}

/// The tests above catch each mutant.
#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[
        ("closed_nodes_keep_jobs", a_job_is_given_back_when_its_node_stays_closed as fn()),
        ("broken_gangs_stay", super::children::pods_that_need_each_other_leave_together),
        ("closed_places_not_told", a_pod_gets_another_node_while_others_run),
    ]);
}
