//! The bytes of a Run's use, and of the decisions about an idle job.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::super::samples::{self, at};
use super::{check_command, check_status};

fn totals() -> Box<UseTotals> {
    Box::new(UseTotals {
        measured_gpu_ms: 4,
        active_gpu_ms: 2,
        idle_gpu_ms: 1,
        peak_memory_bytes: 3,
        is_simulated: true,
        waited_gpu_ms: Added(0),
    })
}

#[test]
fn use_of_a_run() {
    let run = Run { gpu_use: Some(totals()), ..samples::run() };
    check_status(
        Status::Run(Box::new(run)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00c201730a1b0a0a6a6f62732e626174636812067465616d2d611a05747261
        696e12100a1b2c3d00004000800000000000000518e7a4808080808001220d61
        77732d757365312d73706f7428063098a0bac49f3438f8c7ccc49f344092024a
        06080110c0c17c5080be92016a0a08041002180120032801
    "#]],
    );
}

#[test]
fn use_in_a_report() {
    let report = AttemptReport {
        job: Key::job("team-a", "train"),
        uid: samples::uid(5),
        epoch: Epoch(7),
        state: ReportedState::Ended { outcome: AttemptOutcome::Succeeded, exit_code: None, at: at(1) },
        pods: PodCounts::default(),
        completed_indexes: "".into(),
        index_failures: IndexFailures::default(),
        children: ChildProgress::default(),
        waiting: None,
        closed: Vec::new(),
        gpu_use: Some(totals()),
        faults: None,
        freed_at: None,
    };
    let command = Command::ReportAttempts {
        member: MemberName::new("a"),
        incarnation: samples::incarnation(),
        reports: vec![report],
    };
    check_command(
        command,
        level::GPU_USE,
        &expect![[r#"
        08011088d2b9c49f342018a201770a016112240a10f01d000000000000000000
        00000000011210b00700000000000000000000000000021a4c0a1b0a0a6a6f62
        732e626174636812067465616d2d611a05747261696e12100a1b2c3d00004000
        8000000000000005180722008a010908f0d9b9c49f341801f21a0a0804100218
        0120032801
    "#]],
    );
}

#[test]
fn idle_state_of_a_job() {
    let warning =
        IdleWarning { policy: "all".into(), action: IdleAction::Delete, epoch: Epoch(7), due: at(2) };
    let idle = IdleState {
        warning: Some(warning),
        postponed_until: Some(at(1)),
        postponed: DurationMs(3),
        is_suspended: true,
    };
    let job = Job { idle: Some(Box::new(idle)), ..Job::new(&Arc::default(), at(0)) };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009201420a140a12120408011001180630b0ea0142020a00520022003888d2
        b9c49f348a0100f21a1d0a100a03616c6c1003180720d8e1b9c49f3410f0d9b9
        c49f3418032001
    "#]],
    );
}
