//! Pods that do not end after their attempt was declared lost.

use muster_member_machine::Observation;
use muster_model::{Epoch, TimeMs, Uid};

use crate::places::pass;
use crate::rig::{Rig, desired, pod};

#[test]
fn later_attempts_report_a_leftover_pod_and_then_start_beside_it() {
    let (same_job, runs) = (desired(5, 1, None).uid, Observation::Running { since: TimeMs(1) });
    for (seen, uid, gpu_milli, starts) in [
        (Observation::Unknown, Uid(6), 4_000, true),
        (Observation::Unknown, same_job, 4_000, true),
        (runs.clone(), same_job, 1_000, true),
        (runs, Uid(6), 4_000, false),
    ] {
        let mut rig = Rig::with(vec![desired(5, 1, Some(1))]);
        rig.seen(pod(5, 0), seen);
        let mut next = desired(6, 1, Some(1));
        (next.uid, next.requests[0].gpu_milli) = (uid, gpu_milli);
        rig.delta(vec![next], &[5]);
        pass(&mut rig, 1..15);
        assert!(!rig.take_log().contains("start 6/0"), "the grace period comes first");
        let waiting = rig.reports[&Epoch(6)].waiting.clone().expect("a reason");
        assert!(waiting.message.starts_with("scheduling: pod default/train-"), "{waiting:?}");
        pass(&mut rig, 15..25);
        assert_eq!(rig.take_log().contains("start 6/0"), starts);
        assert_eq!(rig.reports[&Epoch(6)].waiting.is_none(), starts);
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "lost_pods_hold_gpus",
        later_attempts_report_a_leftover_pod_and_then_start_beside_it as fn(),
    )]);
}
