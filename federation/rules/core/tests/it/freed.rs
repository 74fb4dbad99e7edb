//! An attempt that only stores its files gives its GPUs back, and is billed up to its program's end.

use muster_model::*;

use crate::world::*;

/// Returns a world whose job `x` has run on 8 GPUs for 10 s, and the time of its start.
fn running() -> (World, TimeMs) {
    let mut world = World::new();
    world.ok(Command::RaiseFeatureLevel { level: level::FEATURE_LEVEL });
    world.ok(create_job("x", 100, 1, 8));
    world.plan("x", "a");
    let since = TimeMs(world.now);
    world.report("x", ReportedState::Running { since });
    world.now += 10_000;
    (world, since)
}

fn report_freed(world: &mut World, since: TimeMs) {
    let mut report = world.report_of("x", ReportedState::Running { since }).unwrap();
    report.freed_at = Some(TimeMs(since.0 + 4_000));
    let member = MemberName::new("a");
    world.ok(Command::ReportAttempts { member, incarnation: incarnation(1), reports: vec![report] });
}

#[test]
fn the_gpus_are_given_back_once_and_billed_until_then() {
    let (mut world, since) = running();
    let free = world.free_gpus("a");
    let hourly = world.job("x").unwrap().attempt.as_ref().unwrap().hourly();
    report_freed(&mut world, since);
    report_freed(&mut world, since);
    assert_eq!(world.free_gpus("a"), free + 8);
    assert!(!world.job("x").unwrap().is_finished());

    let ended = ReportedState::Ended {
        outcome: AttemptOutcome::Succeeded,
        exit_code: Some(0),
        at: TimeMs(world.now),
    };
    let reports = Vec::from_iter(world.report_of("x", ended));
    let command =
        Command::ReportAttempts { member: MemberName::new("a"), incarnation: incarnation(1), reports };
    let events = world.apply(command).events;
    assert_eq!(world.free_gpus("a"), free + 8);
    let booking =
        events.iter().find_map(|event| if let Event::Booked(it) = event { Some(it) } else { None }).unwrap();
    assert_eq!(booking.gpu_ms, 8 * 4_000);
    assert_eq!(booking.run.cost[0].amount, hourly.for_duration(DurationMs(4_000)));
    assert_eq!(booking.run.submission.as_ref().unwrap().requests.gpu_milli, 8_000);
}

#[test]
fn a_stopping_attempt_keeps_its_gpus() {
    let (mut world, since) = running();
    let free = world.free_gpus("a");
    world.ok(delete(job_key("x"), Propagation::Background));
    report_freed(&mut world, since);
    assert_eq!(world.free_gpus("a"), free);
}
