//! The options of faults, and the report that a fault touched nothing.

use expect_test::expect;
use muster_model::*;

use super::{at, check_command, check_status, uid};

fn spec() -> FaultSpec {
    let options = FaultOptions {
        direction: Direction::Outbound,
        delay: DurationMs(200),
        bytes_per_second: 4_096,
        nodes: vec!["n1".into()],
        jobs: Some(vec![uid(7)]),
    };
    let target = FaultTarget::Replica("c1".into());
    FaultSpec { kind: FaultKind::Delay, target, ttl: DurationMs(9_000), options: Added(options) }
}

#[test]
fn options_of_a_fault() {
    let start = StartFault {
        id: "f".into(),
        uid: uid(5),
        spec: FaultSpec { kind: FaultKind::NodeKill, ..spec() },
        owner: FaultOwner::Principal(Principal::new("ada")),
        principal: Principal::new("ada"),
        replicas: vec![],
    };
    check_command(
        Command::StartFault(Box::new(start)),
        level::FAULT_OPTIONS,
        &expect![[r#"
        08011088d2b9c49f342019d20a500a016612100a1b2c3d000040008000000000
        0000051a2d080712041202633118a8462220080310c80118802022026e312a12
        0a100a1b2c3d00004000800000000000000722050a036164612a03616461
    "#]],
    );
}

#[test]
fn report_of_a_missed_fault() {
    let news = FaultNews::Reverted { at: at(3), missed: true };
    let report = ReportFault { id: "f".into(), uid: uid(5), host: spec().target, news };
    check_command(
        Command::ReportFault(report),
        level::FAULT_OPTIONS,
        &expect![[r#"
        08011088d2b9c49f342019da0a270a016612100a1b2c3d000040008000000000
        0000051a04120263318a010908c0e9b9c49f341001
    "#]],
    );
}

#[test]
fn end_of_a_missed_fault() {
    let end = FaultEnd {
        at: at(2),
        active_since: None,
        cause: FaultEndCause::Host,
        confirmed: None,
        missed: Added(true),
    };
    let fault = Fault {
        spec: spec(),
        owner: FaultOwner::Principal(Principal::new("ada")),
        expires: at(9),
        aborted: None,
        voters: 3,
        phase: FaultPhase::Reverted(end),
    };
    check_status(
        Status::Fault(Box::new(fault)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00d20a4d0a2d080a12041202633118a8462220080310c80118802022026e31
        2a120a100a1b2c3d00004000800000000000000712050a0361646118b098bac4
        9f34280392010b08d8e1b9c49f3418032801
    "#]],
    );
}
