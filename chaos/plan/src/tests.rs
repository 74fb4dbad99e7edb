//! Plans on small fleets.

use std::sync::Arc;

use expect_test::{Expect, expect};
use muster_model::*;
use proptest::prelude::*;

use crate::*;

fn fleet(members: &[(&str, &str, u64)]) -> Fleet {
    let member = |(i, (name, region, gpus)): (usize, &(&str, &str, u64))| {
        let labels = [("region".into(), Arc::from(*region))].into();
        let uid = Uid(i as u128 + 1);
        (
            MemberName::new(*name),
            FleetMember { uid, labels, is_ready: true, gpus: *gpus, ..FleetMember::default() },
        )
    };
    let replicas = ["c1", "c2", "c3"].map(Arc::from).to_vec();
    Fleet { members: members.iter().enumerate().map(member).collect(), replicas, leader: "c1".into() }
}

fn small() -> Fleet {
    fleet(&[("a", "eu", 8), ("b", "eu", 16), ("c", "us", 8)])
}

fn of_members(kind: FaultKind, count: u32, region: Option<&str>) -> GameDayFault {
    let selector = region.map(|region| Requirement::In("region".into(), vec![region.into()]));
    GameDayFault {
        kind,
        after: DurationMs(0),
        ttl: DurationMs(10_000),
        count,
        targets: TargetChoice::Members { selector: Selector(selector.into_iter().collect()), names: vec![] },
        draw: Added::default(),
        options: Added::default(),
    }
}

fn of_replicas(kind: FaultKind, count: u32) -> GameDayFault {
    GameDayFault { targets: TargetChoice::Replicas { names: vec![] }, ..of_members(kind, count, None) }
}

fn day(faults: Vec<GameDayFault>) -> GameDaySpec {
    GameDaySpec {
        seed: 7,
        faults,
        probes: vec![ProbeKind::NoLostJob],
        limits: GameDayLimits {
            members: 2,
            replicas: 2,
            gpus: Some(24),
            duration: DurationMs(60_000),
            jobs: Added::default(),
        },
        ..GameDaySpec::default()
    }
}

fn text(spec: &GameDaySpec, fleet: &Fleet) -> String {
    let plan = match resolve(spec, fleet) {
        Ok(plan) => plan,
        Err(error) => return format!("{error}\n"),
    };
    if let Err(error) = over(&plan, &spec.limits, fleet) {
        return format!("{error}\n");
    }
    let line = |step: &FaultStep| {
        let nodes =
            if step.options.nodes.is_empty() { String::new() } else { format!(" {:?}", step.options.nodes) };
        format!("+{} {} {}{nodes} for {}\n", step.after.0, step.kind.word(), step.target.name(), step.ttl.0)
    };
    plan.steps.iter().map(line).collect()
}

fn check(faults: Vec<GameDayFault>, want: &Expect) {
    want.assert_eq(&text(&day(faults), &small()));
}

#[test]
fn plans_and_what_is_wrong_with_them() {
    use FaultKind::*;
    check(
        vec![
            of_members(Partition, 1, Some("us")),
            GameDayFault { after: DurationMs(5), ..of_replicas(Kill, 1) },
        ],
        &expect![[r#"
            +0 partition c for 10000
            +5 kill c1 for 10000
        "#]],
    );
    check(
        vec![of_members(Drain, 3, Some("eu"))],
        &expect![[r#"
        spec.faults[0].targets: 3 wanted, 2 in contact match
    "#]],
    );
    check(
        vec![of_members(Drain, 3, None)],
        &expect![[r#"
        spec.limits.members: 3 would be under a fault at one time, at most 2 may
    "#]],
    );
    check(
        vec![of_replicas(Pause, 2)],
        &expect![[r#"
        hub quorum: 2 would be under a fault at one time, at most 1 may
    "#]],
    );
    check(
        vec![of_replicas(Drain, 1)],
        &expect![[r#"
            spec.faults[0].kind: drain is for members, not for hub replicas
        "#]],
    );
    let late = GameDayFault { after: DurationMs(55_000), ..of_members(Drain, 1, None) };
    check(
        vec![late],
        &expect![[r#"
        spec.limits.duration: the last fault ends after 65000 ms, at most 60000 ms may pass
    "#]],
    );
    check(
        vec![of_members(Pause, 1, Some("us")), of_members(Partition, 1, Some("us"))],
        &expect![[r#"
        spec.faults: two faults of one process at one time: c
    "#]],
    );
    let later = GameDayFault { after: DurationMs(10_000), ..of_members(Partition, 1, Some("us")) };
    check(
        vec![of_members(Pause, 1, Some("us")), later],
        &expect![[r#"
        +0 pause c for 10000
        +10000 partition c for 10000
    "#]],
    );
    let few_gpus = GameDaySpec {
        limits: GameDayLimits { gpus: Some(15), ..day(vec![]).limits },
        ..day(vec![of_members(Drain, 2, Some("eu"))])
    };
    expect![[r#"
        spec.limits.gpus: 24 would be under a fault at one time, at most 15 may
    "#]]
    .assert_eq(&text(&few_gpus, &small()));
}

#[test]
fn a_member_that_is_out_of_contact_is_no_target() {
    let mut fleet = small();
    fleet.members.get_mut(&MemberName::new("c")).unwrap().is_ready = false;
    let spec = day(vec![of_members(FaultKind::Kill, 1, Some("us"))]);
    assert_eq!(text(&spec, &fleet), "spec.faults[0].targets: 1 wanted, 0 in contact match\n");
}

#[test]
fn the_hash_is_of_what_is_done_to_whom_and_what_stops_it() {
    let spec = day(vec![of_members(FaultKind::Kill, 1, Some("us"))]);
    let hash = |spec: &GameDaySpec, fleet: &Fleet| plan_hash(spec, &resolve(spec, fleet).unwrap());
    let before = hash(&spec, &small());
    assert_eq!(before, hash(&GameDaySpec { suspend: true, ..spec.clone() }, &small()));
    let joined_again = {
        let mut fleet = small();
        fleet.members.get_mut(&MemberName::new("c")).unwrap().uid = Uid(99);
        fleet
    };
    let others = [
        hash(&spec, &joined_again),
        hash(&GameDaySpec { probes: vec![], ..spec.clone() }, &small()),
        hash(&GameDaySpec { limits: GameDayLimits { members: 3, ..spec.limits }, ..spec.clone() }, &small()),
        hash(&day(vec![of_members(FaultKind::Pause, 1, Some("us"))]), &small()),
        hash(&day(vec![GameDayFault { ttl: DurationMs(1), ..spec.faults[0].clone() }]), &small()),
    ];
    assert!(others.iter().all(|other| *other != before), "{others:?}");
}

/// The digest was computed apart from this code, by the rule of the releases.
#[test]
fn the_hash_of_a_released_spec_stays() {
    let spec = day(vec![of_members(FaultKind::Kill, 1, Some("us"))]);
    assert_eq!(
        format!("{:032x}", plan_hash(&spec, &resolve(&spec, &small()).unwrap()).0),
        "b33d1a5e5437f4a602865275f685e8a1"
    );
}

#[test]
fn the_hash_covers_each_new_setting_but_not_the_leaders_name() {
    let mut spec = day(vec![of_replicas(FaultKind::Silence, 1)]);
    spec.faults[0].draw.leader = true;
    let hash = |spec: &GameDaySpec, fleet: &Fleet| plan_hash(spec, &resolve(spec, fleet).unwrap());
    let after_election = Fleet { leader: "c3".into(), ..small() };
    assert_eq!(text(&spec, &after_election), "+0 silence c3 for 10000\n");
    assert_eq!(hash(&spec, &after_election), hash(&spec, &small()));
    let changes: [fn(&mut GameDaySpec); 5] = [
        |spec| spec.limits.jobs.failed = Some(0),
        |spec| spec.scope.spared_queues.push("q".into()),
        |spec| spec.steady_state.canary = Some(Canary::default()),
        |spec| spec.faults[0].options.direction = Direction::Inbound,
        |spec| spec.faults[0].draw.leader = false,
    ];
    for change in changes {
        let mut changed = spec.clone();
        change(&mut changed);
        assert_ne!(hash(&changed, &small()), hash(&spec, &small()), "{changed:?}");
    }
}

/// `a` is a cluster over the zones x and y, and `b` is a machine in x.
fn zoned() -> Fleet {
    let zone = "topology.kubernetes.io/zone";
    let mut fleet = fleet(&[("a", "eu", 8), ("b", "eu", 8)]);
    let a = fleet.members.get_mut(&MemberName::new("a")).unwrap();
    a.is_cluster = true;
    a.nodes = ["a0", "a1", "a2", ""].map(Arc::from).to_vec();
    let labels = [("pool", "big", "1,2"), (zone, "x", "0,1"), (zone, "y", "2")];
    let labels = labels.map(|(key, value, nodes)| NodeLabel {
        key: key.into(),
        value: value.into(),
        nodes: nodes.into(),
    });
    a.node_labels = NodeLabels(Arc::new(labels.to_vec()));
    let b = fleet.members.get_mut(&MemberName::new("b")).unwrap();
    b.nodes = vec!["b0".into()];
    b.labels.insert(zone.into(), "x".into());
    fleet
}

#[test]
fn nodes_and_zones_are_drawn() {
    let check = |kind, draw: TargetDraw, want: Expect| {
        let fault = GameDayFault { draw: Added(draw), ..of_members(kind, 1, None) };
        want.assert_eq(&text(&day(vec![fault]), &zoned()));
    };
    let nodes =
        |choice: NodeChoice, percent| TargetDraw { nodes: Some(choice), percent, ..TargetDraw::default() };
    let named = |name: &str| NodeChoice { names: vec![name.into()], ..NodeChoice::default() };
    let zone = |name: &str| TargetDraw { zones: vec![name.into()], ..TargetDraw::default() };
    let big = NodeChoice { selector: Selector(vec![Requirement::Exists("pool".into())]), names: vec![] };
    let rolling = TargetDraw { every: DurationMs(10_000), ..nodes(NodeChoice::default(), Some(100)) };
    check(
        FaultKind::NodeKill,
        nodes(named("a1"), None),
        expect![[r#"
        +0 node-kill a ["a1"] for 10000
    "#]],
    );
    check(
        FaultKind::NodeKill,
        nodes(named("gone"), Some(50)),
        expect![[r#"
        spec.faults[0].targets: 1 wanted, 0 in contact match
    "#]],
    );
    check(
        FaultKind::NodeKill,
        nodes(big, Some(100)),
        expect![[r#"
        +0 node-kill a ["a1", "a2"] for 10000
    "#]],
    );
    check(
        FaultKind::NodeDrain,
        rolling,
        expect![[r#"
        +0 node-drain a ["a0"] for 10000
        +10000 node-drain a ["a1"] for 10000
        +20000 node-drain a ["a2"] for 10000
    "#]],
    );
    check(
        FaultKind::SpotNotice,
        nodes(NodeChoice::default(), Some(26)),
        expect![[r#"
        +0 spot-notice a ["a0"] for 10000
        +0 spot-notice b ["b0"] for 10000
    "#]],
    );
    check(
        FaultKind::ZoneLoss,
        zone("x"),
        expect![[r#"
        +0 zone-loss a ["a0", "a1"] for 10000
        +0 zone-loss b for 10000
    "#]],
    );
    check(
        FaultKind::Partition,
        zone("x"),
        expect![[r#"
        +0 partition b for 10000
    "#]],
    );
}

#[test]
fn different_faults_cannot_break_the_quorum_together() {
    let of = |kind, name: &str| {
        GameDayFault::new(kind, DurationMs(5_000), TargetChoice::Replicas { names: vec![name.into()] })
    };
    check(
        vec![of(FaultKind::Silence, "c1"), of(FaultKind::FullDisk, "c2")],
        &expect![[r#"
        hub quorum: 2 would be under a fault at one time, at most 1 may
    "#]],
    );
}

proptest! {
    #[test]
    fn a_plan_is_the_same_for_the_same_fleet_and_draws_nobody_twice(seed: u64, count in 0_u32..4) {
        let spec = GameDaySpec { seed, ..day(vec![of_members(FaultKind::Partition, count.min(3), None)]) };
        let plan = resolve(&spec, &small()).unwrap();
        prop_assert_eq!(&plan, &resolve(&spec, &small()).unwrap());
        let mut targets: Vec<_> = plan.steps.iter().map(|step| step.target.clone()).collect();
        targets.dedup();
        prop_assert_eq!(targets.len(), count as usize);
    }
}
