//! The settings of game days, and their observations of jobs.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::{at, check_spec, check_status, uid};
use crate::log::chaos_samples;

#[test]
fn settings_of_a_game_day() {
    let mut spec = GameDaySpec::default();
    spec.calendar.at = Some(at(1));
    spec.calendar.blackouts.push(Blackout { from: at(2), to: at(3) });
    spec.steady_state.canary = Some(Canary::default());
    let [query, min, max] = ["up", "1", "2"].map(|text| Some(text.into()));
    spec.steady_state.conditions.push(StopCondition {
        name: "n".into(),
        url: "u".into(),
        contains: "c".into(),
        query,
        min,
        max,
    });
    let [namespaces, queues, spared_namespaces, spared_queues] =
        ["a", "b", "c", "d"].map(|name| vec![name.into()]);
    *spec.scope = JobScope { namespaces, queues, spared_namespaces, spared_queues };
    *spec.limits.jobs =
        JobLimits { affected: Some(4), failed: Some(5), gpu_ms: Some(6), recovery: Some(DurationMs(7)) };
    check_spec(
        Spec::GameDay(Arc::new(spec)),
        level::GAME_DAY_VERDICTS,
        &expect![[r#"
        08011088d2b9c49f34201a8a01b2010a220a1167616d652d646179732e657861
        6d706c6512067465616d2d611a05747261696e125cd20a593a0a2a0808041005
        18062007421708f0d9b9c49f34120e08d8e1b9c49f3410c0e9b9c49f344a2412
        0d0a0764656661756c7418b0ea011a130a016e1201751a0163220275702a0131
        320132520c0a01611201621a0163220164180322003a036164614210feed0000
        0000000000000000000000028201120a100a1b2c3d0000400080000000000000
        05
    "#]],
    );
}

fn impact() -> Impact {
    Impact {
        steps: vec![1],
        since: at(1),
        job: Key::job("a", "b"),
        uid: uid(2),
        epoch: Epoch(3),
        indexes: "4".into(),
        member: MemberName::new("m"),
        nodes: vec!["n".into()],
        pods: vec!["p".into()],
        may_duplicate: true,
        healthy_pods: 5,
        current: Some(Epoch(6)),
        detected: Some(at(7)),
        stopped: Some(at(8)),
        replacement: Some(Replacement { member: MemberName::new("o"), granted: at(9) }),
        resumed: Some(at(10)),
        lost: Work { gpu_ms: 11, cost: MicroUsd(12) },
        fate: Fate::Recovered,
        reason: "r".into(),
        is_preempted: Added(false),
        deployment: muster_model::Added::default(),
    }
}

#[test]
fn impacts_and_totals_of_a_run() {
    let mut run = chaos_samples::day().status.last.unwrap();
    *run.observed = JobObservations {
        is_on: true,
        steady_at: Some(at(0)),
        impacts: vec![Arc::new(impact())],
        is_cut: false,
    };
    let status =
        GameDayStatus { previous: Added(run.totals().unwrap()), last: Some(run), ..GameDayStatus::default() };
    check_status(
        Status::GameDay(Box::new(GameDay { spec: Arc::default(), status })),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00e20a8f030a023a0012880322ee0208021088d2b9c49f341a036164612007
        2a560a270802120a0a086f6e7072656d2d611a100a1b2c3d0000400080000000
        0000000920882728e0d4030a2b0803120e120c636f6e74726f6c6c65722d311a
        100000000000000000000000000000000020882728e0d4033210feed00000000
        000000000000000000033a200a0973697465732d322d3010f0d9b9c49f3418e8
        a6bdc49f3420d0aebdc49f34420f08031009180120c890bac49f3428014a1508
        88d2b9c49f34120c626567756e20627920616461527f08011088d2b9c49f341a
        740a010110f0d9b9c49f341a120a0a6a6f62732e62617463681201611a016222
        100a1b2c3d00004000800000000000000228033201343a016d42016e4a017050
        015805600668e088bac49f3470c890bac49f347a0a0a016f10b098bac49f3480
        0198a0bac49f348a0104080b10189001049a01017292012608f8f4bdc49f3412
        1d080212197375626d6974576f726b7320646f6573206e6f7420686f6c643215
        08021002180128f02e30c03e38a8464204080b1018
    "#]],
    );
}

#[test]
fn a_preempted_impact() {
    let mut run = chaos_samples::day().status.last.unwrap();
    run.observed.impacts.push(Arc::new(Impact { is_preempted: Added(true), ..impact() }));
    let status = GameDayStatus { last: Some(run), ..GameDayStatus::default() };
    check_status(
        Status::GameDay(Box::new(GameDay { spec: Arc::default(), status })),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00e20af2020a023a0012eb0222e80208021088d2b9c49f341a036164612007
        2a560a270802120a0a086f6e7072656d2d611a100a1b2c3d0000400080000000
        0000000920882728e0d4030a2b0803120e120c636f6e74726f6c6c65722d311a
        100000000000000000000000000000000020882728e0d4033210feed00000000
        000000000000000000033a200a0973697465732d322d3010f0d9b9c49f3418e8
        a6bdc49f3420d0aebdc49f34420f08031009180120c890bac49f3428014a1508
        88d2b9c49f34120c626567756e2062792061646152791a770a010110f0d9b9c4
        9f341a120a0a6a6f62732e62617463681201611a016222100a1b2c3d00004000
        800000000000000228033201343a016d42016e4a017050015805600668e088ba
        c49f3470c890bac49f347a0a0a016f10b098bac49f34800198a0bac49f348a01
        04080b10189001049a010172a0010192012608f8f4bdc49f34121d0802121973
        75626d6974576f726b7320646f6573206e6f7420686f6c64
    "#]],
    );
}
