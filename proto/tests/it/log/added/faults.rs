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
    check_command(Command::StartFault(Box::new(start)), level::FAULT_OPTIONS, &expect![""]);
}

#[test]
fn report_of_a_missed_fault() {
    let news = FaultNews::Reverted { at: at(3), missed: true };
    let report = ReportFault { id: "f".into(), uid: uid(5), host: spec().target, news };
    check_command(Command::ReportFault(report), level::FAULT_OPTIONS, &expect![""]);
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
    check_status(Status::Fault(Box::new(fault)), &expect![""]);
}
