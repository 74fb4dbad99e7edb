//! Checkpoint settings in attempts, the region of a job's checkpoints, and the lost work in the ledger.

use std::sync::Arc;

use muster_model::*;

use crate::world::*;

const MINUTE: u64 = 60_000;

fn placement(path: &str) -> Spec {
    let interval = DurationMs(10 * MINUTE);
    let checkpoint = Checkpoint { path: path.into(), interval, size_bytes: 1 << 30, location: None };
    Spec::Placement(Arc::new(PlacementSpec { checkpoint: Some(checkpoint), ..PlacementSpec::default() }))
}

fn job() -> Spec {
    let placement = PlacementChoice::Named("saves".into());
    Spec::Job(Arc::new(JobSpec { placement, ..JobSpec::clone(&job_spec(1, 2, false)) }))
}

fn replace(world: &mut World, key: Key, spec: Spec) {
    world.ok(put(key, PutMode::Replace(Precondition::default()), spec));
}

/// Returns a hub whose job `j` has two GPUs, saves every ten minutes and is granted on `a`.
fn granted(level: u32) -> World {
    let mut world = World::new();
    world.ok(Command::RaiseFeatureLevel { level });
    world.ok(create(Key::new(kinds::PLACEMENT, "default", "saves"), 90, placement("/first")));
    world.ok(create(Key::job("default", "j"), 100, job()));
    world.plan("j", "a");
    world
}

fn start(world: &mut World) {
    world.report("j", ReportedState::Running { since: TimeMs(world.now) });
}

fn attempt(world: &World) -> &Attempt {
    world.job("j").unwrap().attempt.as_deref().unwrap()
}

#[test]
fn only_the_work_since_the_last_checkpoint_is_lost() {
    for (level, silent_minutes, outcome, lost_gpu_minutes) in [
        (level::CHECKPOINTS, 0, AttemptOutcome::Stopped, 2 * 4),
        (level::CHECKPOINTS, 30, AttemptOutcome::Fenced, 2 * 34),
        (level::CHECKPOINTS, 0, AttemptOutcome::Succeeded, 0),
        (level::CHECKPOINTS - 1, 0, AttemptOutcome::Stopped, 2 * 24),
    ] {
        let mut world = granted(level);
        let key = Key::run(&Key::job("default", "j"), attempt(&world).epoch);
        start(&mut world);
        world.now += 24 * MINUTE;
        if silent_minutes > 0 {
            world.ok(Command::SetReady { member: MemberName::new("a"), ready: false });
            world.now += silent_minutes * MINUTE;
        }
        world.ended("j", outcome.clone());
        let Status::Run(run) = &world.state.load(&key).unwrap().status else { panic!("no run") };
        assert_eq!(run.lost_gpu_ms / MINUTE, lost_gpu_minutes, "{outcome:?} at level {level}");
    }
}

#[test]
fn a_changed_placement_applies_from_the_next_attempt() {
    let path = |world: &World| attempt(world).checkpoint.as_ref().unwrap().path.to_string();
    let mut world = granted(level::CHECKPOINTS);
    replace(&mut world, Key::new(kinds::PLACEMENT, "default", "saves"), placement("/second"));
    assert_eq!(path(&world), "/first");
    world.ended("j", AttemptOutcome::Stopped);
    world.plan("j", "b");
    assert_eq!(path(&world), "/second");
}

#[test]
fn a_job_keeps_the_region_in_which_it_first_ran() {
    let region = |world: &World| world.job("j").unwrap().spec.constraints.checkpointed_in.as_deref().cloned();
    let mut world = granted(level::CHECKPOINTS);
    for member in ["a", "b"] {
        let key = Key::cluster(member);
        let spec = world.state.get(&key).unwrap().cluster().unwrap().spec.clone();
        replace(
            &mut world,
            key,
            Spec::Cluster(ClusterSpec { location: Location::region("aws", member), ..spec }),
        );
    }
    world.ended("j", AttemptOutcome::Stopped);
    assert_eq!(region(&world), None, "it has not run");
    for member in ["b", "a"] {
        world.plan("j", member);
        start(&mut world);
        world.ended("j", AttemptOutcome::Stopped);
        replace(&mut world, Key::job("default", "j"), job());
        assert_eq!(region(&world), Some(Location::region("aws", "b")));
    }
}
