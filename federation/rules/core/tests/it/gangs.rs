//! Gangs of which some ranks completed before their attempt ended: which ranks the next attempt has left.

use std::sync::Arc;

use muster_core::check_invariants;
use muster_model::*;

use crate::world::{World, create, incarnation, job_spec, put};

const RANKS: u32 = 2;
/// The first level at which gangs restart as a whole in each attempt.
const LEVEL: u32 = 12;

/// How an attempt ends without an end of its job.
#[derive(Clone, Copy, Debug)]
enum Way {
    Suspended,
    Moved,
    MemberLost,
}

const WAYS: [Way; 3] = [Way::Suspended, Way::Moved, Way::MemberLost];

fn gang(change: impl FnOnce(&mut JobSpec)) -> Arc<JobSpec> {
    let mut spec = JobSpec::clone(&job_spec(RANKS, 1, false));
    spec.completion.indexed = true;
    change(&mut spec);
    Arc::new(spec)
}

/// A gang whose ranks cannot run without each other.
fn whole(spec: &mut JobSpec) {
    spec.rules.gang_restart = true;
}

/// An interdependent gang of a master and a worker, where the master decides success.
fn master_and_worker(spec: &mut JobSpec) {
    whole(spec);
    let one = ChildSet {
        jobs: 1,
        completion: Completion { parallelism: 1, completions: Some(1), indexed: true },
        backoff_limit: 0,
        active_deadline: None,
        rules: JobRules::default(),
        after: Vec::new(),
        template: "".into(),
        labels: Vec::new(),
    };
    let success = ChildSuccess { any: false, sets: vec![0] };
    let sets = vec![one.clone(), one];
    spec.rules.child_jobs = Some(Arc::new(ChildJobs { sets, on_failure: None, success, network: None }));
}

fn report(world: &mut World, state: ReportedState, completed: &str) {
    let object = world.state.get(&Key::job("default", "g")).expect("the job");
    let attempt = object.job().and_then(|job| job.attempt.as_deref()).expect("it has an attempt");
    let done = IndexSet::parse(completed, RANKS).len();
    let report = AttemptReport {
        job: object.key.clone(),
        uid: object.meta.uid,
        epoch: attempt.epoch,
        state,
        pods: PodCounts { succeeded: done, ..PodCounts::default() },
        completed_indexes: completed.into(),
        index_failures: IndexFailures::default(),
        children: ChildProgress::default(),
        waiting: None,
        closed: Vec::new(),
        gpu_use: None,
        faults: None,
        freed_at: None,
    };
    let member = attempt.assignment.member.clone();
    world.ok(Command::ReportAttempts { member, incarnation: incarnation(1), reports: vec![report] });
}

fn suspend(world: &mut World, spec: &Arc<JobSpec>, suspend: bool) {
    let spec = Arc::new(JobSpec { suspend, ..JobSpec::clone(spec) });
    world.ok(put(Key::job("default", "g"), PutMode::Replace(Precondition::default()), Spec::Job(spec)));
}

/// Ends an attempt with these completed ranks, and returns the completed ranks passed to the next attempt.
fn left(level: u32, spec: &Arc<JobSpec>, completed: &str, way: Way) -> (String, u32) {
    let mut world = World::new();
    world.ok(Command::RaiseFeatureLevel { level });
    world.ok(create(Key::job("default", "g"), 100, Spec::Job(Arc::clone(spec))));
    world.plan("g", "a");
    report(&mut world, ReportedState::Running { since: TimeMs(1) }, completed);
    let at = TimeMs(world.now);
    let stopped = ReportedState::Ended { outcome: AttemptOutcome::Stopped, exit_code: None, at };
    match way {
        Way::Suspended => {
            suspend(&mut world, spec, true);
            report(&mut world, stopped, completed);
            suspend(&mut world, spec, false);
        }
        Way::Moved => {
            let epoch = world.job("g").unwrap().attempt.as_ref().unwrap().epoch;
            let eviction = Eviction { job: Key::job("default", "g"), epoch, message: "drained".into() };
            world.ok(Command::CommitPlan(Plan { evictions: vec![eviction], ..Plan::default() }));
            report(&mut world, stopped, completed);
        }
        Way::MemberLost => {
            let principal = Principal::new("dana");
            world.ok(Command::SetReady { member: MemberName::new("a"), ready: false });
            world.ok(Command::DeclareLost { member: MemberName::new("a"), principal });
        }
    }
    assert_eq!(world.plan("g", "b").placed, 1, "{way:?}");
    assert_eq!(check_invariants(&world.state), []);
    let job = world.job("g").unwrap();
    (job.completed_indexes.to_string(), job.pods.succeeded)
}

#[test]
fn ranks_that_need_each_other_all_start_in_the_next_attempt() {
    for way in WAYS {
        assert_eq!(left(LEVEL, &gang(whole), "1", way), (String::new(), 0), "{way:?}");
        assert_eq!(left(LEVEL, &gang(master_and_worker), "1", way), (String::new(), 0), "{way:?}");
    }
}

#[test]
fn ranks_that_work_alone_keep_what_they_completed() {
    for way in WAYS {
        assert_eq!(left(LEVEL, &gang(|_| {}), "1", way), ("1".to_owned(), 1), "{way:?}");
    }
}

#[test]
fn a_gang_that_completed_while_it_was_stopped_does_nothing_again() {
    for way in WAYS {
        assert_eq!(left(LEVEL, &gang(whole), "0,1", way).0, "0,1", "{way:?}");
        assert_eq!(left(LEVEL, &gang(master_and_worker), "0", way).0, "0", "{way:?}");
    }
}

#[test]
fn entries_of_before_mean_what_they_meant() {
    for way in WAYS {
        assert_eq!(left(LEVEL - 1, &gang(whole), "1", way), ("1".to_owned(), 1), "{way:?}");
    }
}

/// Gives the job another number of ranks.
fn resize(world: &mut World, spec: &Arc<JobSpec>, ranks: u32) {
    let mut spec = JobSpec::clone(spec);
    (spec.completion.parallelism, spec.completion.completions) = (ranks, Some(ranks));
    spec.pod_sets[0].count = ranks;
    world.ok(put(
        Key::job("default", "g"),
        PutMode::Replace(Precondition::default()),
        Spec::Job(spec.into()),
    ));
}

#[test]
fn ranks_that_need_each_other_start_anew_when_there_are_more_or_fewer() {
    for (change, restarts) in [(whole as fn(&mut JobSpec), true), (|_| {}, false)] {
        for ranks in [1, 3] {
            let mut world = World::new();
            world.ok(Command::RaiseFeatureLevel { level: LEVEL });
            let spec = gang(change);
            world.ok(create(Key::job("default", "g"), 100, Spec::Job(Arc::clone(&spec))));
            world.plan("g", "a");
            report(&mut world, ReportedState::Running { since: TimeMs(1) }, "1");
            resize(&mut world, &spec, ranks);
            let state = world.job("g").unwrap().attempt.as_ref().unwrap().state;
            assert_eq!(matches!(state, AttemptState::Stopping { .. }), restarts, "{ranks} ranks");
        }
    }
}

#[test]
fn a_reserved_place_is_given_up_when_the_job_needs_another_number_of_pods() {
    let mut world = World::new();
    world.ok(Command::RaiseFeatureLevel { level: LEVEL });
    let spec = gang(|_| {});
    world.ok(create(Key::job("default", "g"), 100, Spec::Job(Arc::clone(&spec))));
    world.plan("g", "a");
    report(&mut world, ReportedState::Running { since: TimeMs(1) }, "");
    let epoch = world.job("g").unwrap().attempt.as_ref().unwrap().epoch;
    let eviction = Eviction { job: Key::job("default", "g"), epoch, message: "drained".into() };
    world.ok(Command::CommitPlan(Plan { evictions: vec![eviction], ..Plan::default() }));
    world.plan("g", "b");
    assert!(matches!(world.job("g").unwrap().phase, JobPhase::Reserved(_)));
    resize(&mut world, &spec, 3);
    assert_eq!(world.job("g").unwrap().phase, JobPhase::Queued);
    assert_eq!(check_invariants(&world.state), []);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_gangs_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("half_gangs_resume", ranks_that_need_each_other_all_start_in_the_next_attempt),
        ("resized_gangs_go_on", ranks_that_need_each_other_start_anew_when_there_are_more_or_fewer),
    ]);
}
