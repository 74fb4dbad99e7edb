//! An idle job is reclaimed only as announced, and a Run keeps the use of its GPUs.

use muster_core::{booking_link, check_invariants};
use muster_model::*;

use crate::world::*;

const COUNTDOWN: DurationMs = DurationMs(60_000);

/// The job `x` runs on member `a`.
fn running() -> World {
    let mut world = World::new();
    world.ok(Command::RaiseFeatureLevel { level: level::GPU_USE });
    world.ok(create_job("x", 100, 1, 1));
    start(&mut world);
    world
}

fn start(world: &mut World) {
    world.plan("x", "a");
    world.report("x", ReportedState::Running { since: TimeMs(world.now) });
}

fn epoch(world: &World) -> Epoch {
    world.job("x").unwrap().attempt.as_ref().unwrap().epoch
}

/// Returns whether apply took the decision.
fn decide(world: &mut World, step: IdleStep) -> bool {
    let command = IdleCommand { job: job_key("x"), uid: Uid(100), step };
    let answer = world.apply(Command::Idle(Box::new(command))).answer;
    assert_eq!(check_invariants(&world.state), []);
    !matches!(answer, Answer::Rejected(_))
}

fn warn(world: &mut World, action: IdleAction) {
    let epoch = epoch(world);
    let warn =
        WarnIdle { policy: "all".into(), action, epoch, idle_for: DurationMs::HOUR, countdown: COUNTDOWN };
    assert!(decide(world, IdleStep::Warn(warn)));
}

fn set_suspend(suspend: bool) -> Command {
    put(job_key("x"), PutMode::Replace(Precondition::default()), Spec::Job(job_spec(1, 1, suspend)))
}

fn suspension() -> IdleStep {
    let Command::Put(put) = set_suspend(true) else { unreachable!() };
    IdleStep::Suspend(put)
}

#[test]
fn a_job_is_reclaimed_only_after_its_countdown() {
    let mut world = running();
    assert!(!decide(&mut world, IdleStep::Delete), "without a warning");
    warn(&mut world, IdleAction::Delete);
    assert!(!decide(&mut world, IdleStep::Delete), "during the countdown");
    world.now += COUNTDOWN.0;
    warn(&mut world, IdleAction::Delete);
    assert!(!decide(&mut world, suspension()), "in another way");
    assert!(decide(&mut world, IdleStep::Delete), "a repeated warning does not move the countdown");
    assert!(world.state.get(&job_key("x")).unwrap().meta.deletion.is_some());
}

#[test]
fn a_job_on_a_silent_member_is_not_reclaimed() {
    let mut world = running();
    warn(&mut world, IdleAction::Delete);
    world.now += COUNTDOWN.0;
    world.ok(Command::SetReady { member: MemberName::new("a"), ready: false });
    assert!(!decide(&mut world, IdleStep::Delete));
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_the_reclaim_are_caught() {
    mutants::assert_each_is_caught(&[
        ("idle_countdown_ignored", a_job_is_reclaimed_only_after_its_countdown),
        ("silent_jobs_are_reclaimed", a_job_on_a_silent_member_is_not_reclaimed),
    ]);
}

#[test]
fn a_suspension_frees_the_gpus_and_is_no_failure() {
    let mut world = running();
    warn(&mut world, IdleAction::Suspend);
    world.now += COUNTDOWN.0;
    assert!(decide(&mut world, suspension()));
    world.ended("x", AttemptOutcome::Stopped);
    let job = world.job("x").unwrap();
    assert_eq!((&job.phase, job.pods.failed, world.free_gpus("a")), (&JobPhase::Suspended, 0, 16));
    assert_eq!(job.idle.as_deref(), Some(&IdleState { is_suspended: true, ..IdleState::default() }));
    world.ok(set_suspend(false));
    assert_eq!(world.job("x").unwrap().idle, None);
}

#[test]
fn a_warning_does_not_cover_the_next_attempt() {
    let mut world = running();
    warn(&mut world, IdleAction::Delete);
    world.ended("x", AttemptOutcome::Stopped);
    start(&mut world);
    world.now += COUNTDOWN.0;
    assert!(!decide(&mut world, IdleStep::Delete));
}

#[test]
fn postponements_add_up_to_the_limit() {
    let postpone = |minutes: u64| {
        let by = DurationMs::from_secs(minutes * 60);
        IdleStep::Postpone(PostponeIdle { by, limit: DurationMs::HOUR, principal: Principal::new("ada") })
    };
    let mut world = running();
    warn(&mut world, IdleAction::Delete);
    let announced = world.job("x").unwrap().idle_warning().unwrap().due;
    let taken = [40, 21, 20].map(|minutes| decide(&mut world, postpone(minutes)));
    assert_eq!(taken, [true, false, true]);
    warn(&mut world, IdleAction::Delete);
    assert_eq!(world.job("x").unwrap().idle_warning().unwrap().due, announced.plus(DurationMs::HOUR));
}

#[test]
fn the_ledger_has_the_use_and_the_idle_money_of_a_run() {
    let mut world = running();
    let started = world.job("x").unwrap().attempt.as_ref().unwrap().state.started().unwrap();
    world.now += DurationMs::HOUR.0;
    let totals = UseTotals { idle_gpu_ms: DurationMs::HOUR.0 / 4, ..UseTotals::default() };
    let at = started.plus(DurationMs::HOUR);
    let report = AttemptReport {
        freed_at: None,
        job: job_key("x"),
        uid: Uid(100),
        epoch: epoch(&world),
        state: ReportedState::Ended { outcome: AttemptOutcome::Succeeded, exit_code: Some(0), at },
        pods: PodCounts::default(),
        completed_indexes: "".into(),
        index_failures: IndexFailures::default(),
        children: ChildProgress::default(),
        waiting: None,
        closed: Vec::new(),
        gpu_use: Some(Box::new(totals)),
        faults: None,
    };
    let member = MemberName::new("a");
    let applied =
        world.apply(Command::ReportAttempts { member, incarnation: incarnation(1), reports: vec![report] });
    let mut events = applied.events.into_iter();
    let Some(Event::Booked(mut booking)) = events.find(|event| matches!(event, Event::Booked(_))) else {
        panic!("the run is booked");
    };
    assert_eq!(booking.run.idle_cost(booking.gpu_ms), MicroUsd(2_000_000));
    assert_eq!(booking_link(&booking, [0; 32]), booking.chain);
    booking.run.gpu_use = None;
    assert_ne!(booking_link(&booking, [0; 32]), booking.chain, "the chain covers the use");
}

#[test]
fn each_gpu_of_a_member_is_in_one_state() {
    let mut world = World::new();
    world.ok(Command::RaiseFeatureLevel { level: level::GPU_USE });
    world.ok(create_job("x", 100, 1, 4));
    start(&mut world);
    let gpu = |sample| GpuUse { gpu_milli: 1_000, recent: vec![Some(50), sample], ..GpuUse::default() };
    let attempt = AttemptUse {
        epoch: epoch(&world),
        running_for: DurationMs::HOUR,
        quiet: Quiet::default(),
        totals: UseTotals::default(),
        gpus: vec![gpu(Some(80)), gpu(Some(0)), gpu(None)],
    };
    let report = std::sync::Arc::new(UseReport { attempts: vec![attempt], ..UseReport::default() });
    let states = |world: &World, reporter: &str| {
        let fleet = FleetUse([(MemberName::new(reporter), report.clone())].into());
        world.state.gpu_states(world.state.get(&Key::cluster("a")).unwrap(), &fleet)[&GpuModel::new("A100")]
    };
    let seen = states(&world, "a");
    assert_eq!([seen.busy, seen.idle, seen.unmeasured, seen.free], [1_000, 1_000, 2_000, 12_000]);
    assert_eq!((seen.percent(), seen.idle_hourly), (Some(40), MicroUsd(2_000_000)));
    assert_eq!(states(&world, "b").unmeasured, 4_000, "a member reports only on its own attempts");
    world.ok(Command::SetReady { member: MemberName::new("a"), ready: false });
    let seen = states(&world, "a");
    assert_eq!((seen.unreachable, seen.total()), (16_000, 16_000));
}
