//! Claims on closed Nodes are replaced, and capacity accounting stays correct.

use muster_core::check_invariants;
use muster_model::*;

use crate::world::{World, create_job, incarnation};

fn claim(node: u32, pods: u32) -> PodClaim {
    PodClaim { pod_set: 0, node, pods }
}

/// Two pods with four GPUs each, on the two Nodes of member `a`.
fn running() -> World {
    let mut world = World::new();
    world.ok(create_job("j", 100, 2, 4));
    world.plan("j", "a");
    world.report("j", ReportedState::Running { since: TimeMs(1) });
    world
}

fn attempt(world: &World) -> &Attempt {
    world.job("j").and_then(|job| job.attempt.as_deref()).expect("it runs")
}

/// Reports these claims as closed.
fn report_closed(world: &mut World, closed: Vec<PodClaim>) {
    let object = world.state.get(&Key::job("default", "j")).expect("the job");
    let report = AttemptReport {
        job: object.key.clone(),
        uid: object.meta.uid,
        epoch: attempt(world).epoch,
        state: ReportedState::Running { since: TimeMs(1) },
        pods: PodCounts::default(),
        completed_indexes: "".into(),
        index_failures: IndexFailures::default(),
        children: ChildProgress::default(),
        waiting: None,
        closed,
        gpu_use: None,
        faults: None,
        freed_at: None,
    };
    let member = MemberName::new("a");
    world.ok(Command::ReportAttempts { member, incarnation: incarnation(1), reports: vec![report] });
}

fn exchange(world: &mut World, epoch: Epoch, claims: Vec<PodClaim>) -> PlanAnswer {
    let exchange = Exchange { job: Key::job("default", "j"), epoch, claims };
    let answer = world.ok(Command::CommitPlan(Plan { exchanges: vec![exchange], ..Plan::default() }));
    assert_eq!(check_invariants(&world.state), []);
    let Answer::Planned(answer) = answer else { panic!("{answer:?}") };
    answer
}

#[test]
fn a_closed_place_goes_for_another_and_what_runs_stays() {
    let mut world = running();
    let epoch = attempt(&world).epoch;
    report_closed(&mut world, vec![claim(0, 1)]);
    assert_eq!(exchange(&mut world, epoch, vec![claim(1, 1)]).rejected, []);
    let now = attempt(&world);
    assert_eq!((now.epoch, &*now.assignment.claims, &*now.closed), (epoch, &[claim(1, 2)][..], &[][..]));
    // A report sent before the member learned of the exchange.
    report_closed(&mut world, vec![claim(0, 1)]);
    assert_eq!(attempt(&world).closed, []);
    let done = ReportedState::Ended { outcome: AttemptOutcome::Succeeded, exit_code: Some(0), at: TimeMs(9) };
    world.report("j", done);
    assert_eq!((world.free_gpus("a"), check_invariants(&world.state)), (16, vec![]));
}

#[test]
fn what_does_not_fit_what_is_missed_changes_nothing() {
    let mut world = running();
    let epoch = attempt(&world).epoch;
    let refusals = [
        (epoch, vec![claim(1, 1)], "the attempt misses no such places"),
        (Epoch(epoch.0 - 1), vec![claim(1, 1)], "the attempt is over"),
        (epoch, vec![claim(1, 2)], "the attempt misses no such places"),
        (epoch, vec![PodClaim { pod_set: 1, ..claim(1, 1) }], "the attempt misses no such places"),
        (epoch, vec![claim(7, 1)], "the claimed Node has not so much free any more"),
    ];
    for (number, (epoch, claims, reason)) in refusals.into_iter().enumerate() {
        let before = attempt(&world).assignment.clone();
        assert_eq!(exchange(&mut world, epoch, claims).rejected, [(Key::job("default", "j"), reason)]);
        assert_eq!(attempt(&world).assignment, before);
        if number == 0 {
            report_closed(&mut world, vec![claim(0, 1)]);
        }
    }
}
