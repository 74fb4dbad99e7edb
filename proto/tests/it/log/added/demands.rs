//! The demands of jobs, and the lessons of pools.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::{burst_samples, check_spec, check_status};

#[test]
fn demands_of_a_job() {
    let demands = Demands { non_root: true, topology: Some("rack".into()), ..Demands::default() };
    let constraints = Constraints { demands: Added(demands), ..Constraints::default() };
    let spec = JobSpec { constraints, ..JobSpec::default() };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::DEMANDS,
        &expect![[r#"
        08011088d2b9c49f34203b8a01740a1d0a0c6a6f62732e6578616d706c651206
        7465616d2d611a05747261696e1223920120120408011001180630b0ea014202
        0a005200fa060b921e08080112047261636b180322003a036164614210feed00
        000000000000000000000000028201120a100a1b2c3d00004000800000000000
        0005
    "#]],
    );
}

#[test]
fn demands_of_a_batch_script() {
    let mut spec = JobSpec::default();
    *spec.constraints.demands.batch = BatchDemands { has_options: true, whole_nodes: true, all_memory: true };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::BATCH_SCRIPTS,
        &expect![[r#"
        08011088d2b9c49f3420408a01740a1d0a0c6a6f62732e6578616d706c651206
        7465616d2d611a05747261696e1223920120120408011001180630b0ea014202
        0a005200fa060b921e082206080110011801180322003a036164614210feed00
        000000000000000000000000028201120a100a1b2c3d00004000800000000000
        0005
    "#]],
    );
}

#[test]
fn launcher_of_a_gang() {
    let mut spec = JobSpec::default();
    *spec.constraints.demands.launcher = true;
    assert_eq!(level::agent_level_of(&spec), level::LAUNCHERS);
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::LAUNCHERS,
        &expect![[r#"
        08011088d2b9c49f34204a8a016e0a1d0a0c6a6f62732e6578616d706c651206
        7465616d2d611a05747261696e121d92011a120408011001180630b0ea014202
        0a005200fa0605921e023001180322003a036164614210feed00000000000000
        000000000000028201120a100a1b2c3d000040008000000000000005
    "#]],
    );
}

#[test]
fn delegation_of_a_job() {
    let delegation = Delegation {
        user: "ada".into(),
        groups: vec!["vision".into()],
        source: Some(Key::new(kinds::CREDENTIAL, "", "7")),
        ends: Some(TimeMs(9)),
        depth: 1,
    };
    let mut spec = JobSpec::default();
    spec.rules.delegation = Some(Arc::new(delegation));
    assert_eq!(level::agent_level_of(&spec), level::HUB_ACCESS);
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::HUB_ACCESS,
        &expect![[r#"
        08011088d2b9c49f3420438a0199010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e1248920145120408011001180630b0ea0142
        020a005200f20630ba1d2d0a036164611206766973696f6e1a1a0a1563726564
        656e7469616c732e6d75737465722e73681a013720092801180322003a036164
        614210feed00000000000000000000000000028201120a100a1b2c3d00004000
        8000000000000005
    "#]],
    );
}

#[test]
fn lessons_and_console_of_a_pool() {
    let mut pool = BurstPool::new(&Arc::new(burst_samples::pool_spec()));
    *pool.status.lessons = burst_samples::lessons();
    *pool.status.console = burst_samples::console();
    check_status(
        Status::BurstPool(Box::new(pool)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00820adc020ac6010a0f70726f636573732d636c757374657212140a04726f
        6f74120c222f7372762f6275727374221a500a1c0a03617773120975732d6561
        73742d311a0a75732d656173742d316110031801220c0a046469736b12046e76
        6d65220c0a04746965721204676f6c642a0e0a0473706f741204747275651802
        300122290a154e56494449412d413130302d53584d342d38304742120e08c03e
        1080ee05188080808080241801220f120b1080f4031880808080800818012801
        30043880dac40940e0a71248c0a9071290013a7208c0e9b9c49f34121b080610
        011a096e6f20766f6c756d65220a1a086e6f20696d6167651a4c0a1000000000
        000000000000000000000007121b0a0a6a6f62732e626174636812067465616d
        2d611a05747261696e1a10000000000000000000000000000000082209746f6f
        20736d616c6c421a0a0d73706f742d303132333435363712096e6f2064726976
        6572
    "#]],
    );
}
