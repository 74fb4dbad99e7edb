//! Retries on other Nodes, hardware faults, hangs, and the choice of connected GPUs.

use std::sync::Arc;

use muster_member_machine::*;
use muster_model::*;

use crate::places::pass;
use crate::rig::{Rig, capacity, desired, failed, pod, stopped, with_spec};

fn report(rig: &Rig) -> &AttemptReport {
    &rig.reports[&Epoch(5)]
}

fn has_failed(rig: &Rig) -> bool {
    matches!(report(rig).state, ReportedState::Ended { outcome: AttemptOutcome::Failed(_), .. })
}

fn crashed(job: DesiredAttempt) -> Rig {
    let mut rig = Rig::with(vec![desired(5, 1, Some(1))]);
    rig.running(5, 0);
    rig.delta(vec![job], &[]);
    rig.seen(pod(5, 0), failed());
    pass(&mut rig, 1..4);
    rig
}

/// Runs a gang with one rank on each Node, until its ranks have ended after a hang.
fn hung(earlier_hangs: u32, percents: [Option<u32>; 2]) -> Rig {
    let mut job = with_spec(desired(5, 2, Some(2)), |spec| spec.rules.hang_timeout = Some(DurationMs::HOUR));
    job.claims = [0, 1].map(|node| PodClaim { pod_set: 0, node, pods: 1 }).into();
    job.faults.hangs = earlier_hangs;
    let mut rig = Rig::with(vec![job]);
    (0..2).for_each(|serial| rig.running(5, serial));
    let ranks = percents.map(|gpu_percent| RankState {
        pod: "p".into(),
        node: "n".into(),
        gpu_percent,
        last_lines: "step 7".into(),
    });
    rig.step(Input::Hung { epoch: Epoch(5), ranks: (0..).zip(ranks).collect(), is_injected: false });
    // The evidence must outlive the agent.
    rig.restart(1, vec![(pod(5, 0), stopped()), (pod(5, 1), stopped())]);
    rig.open();
    rig
}

#[test]
fn a_retry_asks_for_another_node_and_does_not_wait_for_one() {
    for node in [0, 1] {
        let job = desired(5, 1, Some(1));
        let mut rig = crashed(job.clone());
        assert_eq!(report(&rig).closed, job.claims);
        rig.delta(vec![DesiredAttempt { claims: vec![PodClaim { pod_set: 0, node, pods: 1 }], ..job }], &[]);
        pass(&mut rig, 4..7);
        assert!(rig.log.contains(&format!("10000 start 5/1 node {node}")), "{}", rig.log);
        assert_eq!(report(&rig).closed, []);
    }
}

#[test]
fn a_retry_never_starts_on_a_quarantined_node() {
    let mut rig = crashed(DesiredAttempt { quarantined: vec![0], ..desired(5, 1, Some(1)) });
    pass(&mut rig, 4..14);
    assert!(!rig.log.contains("start 5/1") && rig.log.contains("ending 5 Stopped"), "{}", rig.log);
}

#[test]
fn three_hardware_faults_cost_no_retry() {
    for (earlier, node, age_ms, is_free) in
        [(2, 0, 0, true), (3, 0, 0, false), (0, 1, 0, false), (0, 0, 5_000, false)]
    {
        let mut job = with_spec(desired(5, 1, Some(1)), |spec| spec.backoff_limit = 0);
        job.faults.hardware = earlier;
        let mut rig = Rig::with(vec![job]);
        rig.running(5, 0);
        let mut capacity = capacity(1);
        let signal = NodeSignal {
            node,
            message: "XID 79".into(),
            since: TimeMs(rig.now.real_ms - age_ms),
            may_be_old: false,
        };
        Arc::make_mut(&mut capacity.hardware).signals.push(signal);
        rig.step(Input::CapacityChanged(capacity));
        rig.seen(pod(5, 0), failed());
        pass(&mut rig, 1..4);
        assert_eq!(has_failed(&rig), !is_free, "{}", rig.log);
    }
}

#[test]
fn a_hang_blames_a_node_only_if_its_rank_alone_was_idle() {
    for (percents, node) in [
        ([Some(100), Some(0)], Some(1)),
        ([Some(0); 2], None),
        ([Some(0), None], None),
        ([Some(100); 2], None),
    ] {
        let faults = report(&hung(0, percents)).faults.clone().unwrap();
        assert_eq!(faults.recent, [PodFault { kind: PodFaultKind::Hang, node }]);
        assert_eq!(&*faults.ranks[1].last_lines, "step 7");
    }
}

#[test]
fn the_third_hang_fails_the_job() {
    assert_eq!([0, 1, 2].map(|earlier| has_failed(&hung(earlier, [None; 2]))), [false, false, true]);
}

#[test]
fn a_pod_gets_the_best_connected_gpus_and_a_single_gpu_parts_no_pair() {
    let links = [((0, 3), GpuLink::NvLink), ((0, 2), GpuLink::PcieSwitch), ((0, 1), GpuLink::NumaNode)];
    for (known, gpus, expected) in [(0, 2, "[0, 3]"), (1, 2, "[0, 2]"), (0, 1, "[1]")] {
        let mut rig = Rig::with(vec![]);
        rig.step(Input::GpusLinked(GpuLinks(links[known..].iter().copied().collect())));
        let mut job = desired(5, 1, Some(1));
        job.requests[0].gpu_milli = gpus * 1000;
        rig.delta(vec![job], &[]);
        assert!(rig.log.contains(&format!("gpus {expected}")), "{}", rig.log);
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[
        ("retries_stay_on_their_node", a_retry_asks_for_another_node_and_does_not_wait_for_one as fn()),
        ("retries_ignore_quarantine", a_retry_never_starts_on_a_quarantined_node),
        ("hardware_faults_are_always_free", three_hardware_faults_cost_no_retry),
        ("any_idle_rank_is_suspected", a_hang_blames_a_node_only_if_its_rank_alone_was_idle),
        ("hung_jobs_restart_for_ever", the_third_hang_fails_the_job),
        ("gpu_links_are_ignored", a_pod_gets_the_best_connected_gpus_and_a_single_gpu_parts_no_pair),
    ]);
}
