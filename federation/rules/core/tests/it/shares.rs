//! A job with independent pods runs as shares, and its limits and policies apply to their sum.

use std::sync::Arc;

use muster_core::check_invariants;
use muster_model::*;
use proptest::prelude::*;

use crate::world::{World, create, delete, incarnation, job_spec, put};

/// A hub with the spread job `j`. The invariants are checked after every entry.
struct Fleet(World);

fn key() -> Key {
    Key::job("default", "j")
}

impl Fleet {
    fn new(completions: u32, parallelism: u32, change: impl FnOnce(&mut JobSpec)) -> Fleet {
        let mut spec = Arc::unwrap_or_clone(job_spec(parallelism, 1, false));
        spec.completion = Completion { parallelism, completions: Some(completions), indexed: true };
        spec.constraints.independent = true;
        change(&mut spec);
        let mut fleet = Fleet(World::new());
        fleet.apply(Command::RaiseFeatureLevel { level: level::SHARES });
        fleet.apply(create(key(), 100, Spec::Job(Arc::new(spec))));
        fleet
    }

    fn apply(&mut self, command: Command) {
        self.0.ok(command);
        assert_eq!(check_invariants(&self.0.state), []);
    }

    fn job(&self) -> &Job {
        self.0.job("j").unwrap()
    }

    fn edit(&mut self, change: impl FnOnce(&mut JobSpec)) {
        let mut spec = JobSpec::clone(&self.job().spec);
        change(&mut spec);
        self.apply(put(key(), PutMode::Replace(Precondition::default()), Spec::Job(Arc::new(spec))));
    }

    fn place(&mut self, member: &str, pods: u32) {
        let (key, uid, mut assignment) = self.0.place("j", member).unwrap();
        assignment.claims = vec![PodClaim { pod_set: 0, node: 0, pods }];
        assignment.one_off = vec![CostLine { kind: CostKind::Egress, amount: MicroUsd(7) }];
        self.apply(Command::CommitPlan(Plan {
            assignments: vec![(key, uid, assignment)],
            ..Plan::default()
        }));
    }

    /// Lists the shares as `MEMBER:INDEXES`, oldest first, with `!` after those that are stopping.
    fn shares(&self) -> String {
        let show = |share: &Arc<Object>| {
            let attempt = share.attempt().unwrap();
            let mark = if attempt.is_stopping() { "!" } else { "" };
            format!("{}:{}{mark}", attempt.assignment.member, share.job().unwrap().unfinished())
        };
        self.0.state.shares_of(&key()).map(show).collect::<Vec<_>>().join(" ")
    }

    /// Reports the end of the nth share, as its member would.
    fn end(&mut self, nth: usize, outcome: AttemptOutcome, change: impl FnOnce(&mut AttemptReport)) {
        let Some(object) = self.0.state.shares_of(&key()).nth(nth).cloned() else { return };
        let (share, attempt) = (object.job().unwrap(), object.attempt().unwrap());
        let mut report = AttemptReport {
            job: key(),
            uid: object.meta.uid,
            epoch: attempt.epoch,
            state: ReportedState::Ended { outcome, exit_code: None, at: TimeMs(self.0.now) },
            pods: share.pods,
            completed_indexes: Arc::clone(&share.completed_indexes),
            index_failures: share.index_failures.clone(),
            children: ChildProgress::default(),
            waiting: None,
            closed: Vec::new(),
            gpu_use: None,
            faults: None,
            freed_at: None,
        };
        change(&mut report);
        let member = attempt.assignment.member.clone();
        self.apply(Command::ReportAttempts { member, incarnation: incarnation(1), reports: vec![report] });
    }

    fn complete(&mut self, nth: usize) {
        self.end(nth, AttemptOutcome::Succeeded, |report| {
            (report.completed_indexes, report.pods.succeeded) = ("0-99999".into(), 100_000)
        });
    }

    /// Fails the nth share's pod, and the indexes in `for_good` permanently.
    fn fail(&mut self, nth: usize, for_good: &str) {
        self.end(nth, AttemptOutcome::Failed(FinishReason::backoff_limit()), |report| {
            report.pods.failed += 1;
            report.index_failures.failed = for_good.into();
        });
    }

    fn stopped(&mut self, nth: usize) {
        self.end(nth, AttemptOutcome::Stopped, |_| {});
    }

    fn pass(&mut self, seconds: u64) {
        self.0.now += seconds * 1000;
        self.apply(Command::Expire { limit: 100 });
    }

    fn lose(&mut self, member: &str) {
        let member = MemberName::new(member);
        self.apply(Command::SetReady { member: member.clone(), ready: false });
        self.apply(Command::DeclareLost { member: member.clone(), principal: Principal::new("admin") });
        self.apply(Command::SetReady { member, ready: true });
    }

    fn result(&self) -> Option<&str> {
        let JobPhase::Finished(finish) = &self.job().phase else { return None };
        Some(finish.failure.as_ref().map_or("Complete", |why| &why.reason))
    }
}

/// A job with one pod on each member.
fn on_both(change: impl FnOnce(&mut JobSpec)) -> Fleet {
    let mut fleet = Fleet::new(4, 2, change);
    fleet.place("a", 1);
    fleet.place("b", 8);
    assert_eq!(fleet.shares(), "a:0 b:1");
    fleet
}

#[test]
fn a_lost_member_affects_only_its_pods_and_data_is_paid_once_per_member() {
    let mut fleet = on_both(|_| {});
    fleet.lose("a");
    fleet.place("b", 8);
    assert_eq!(fleet.shares(), "b:1 b:0");
    for _ in 0..4 {
        fleet.complete(0);
        fleet.place("b", 8);
    }
    let job = fleet.job();
    assert_eq!((fleet.result(), &*job.completed_indexes, job.pods.failed), (Some("Complete"), "0-3", 0));
    assert_eq!(job.spread.as_ref().unwrap().cost, MicroUsd(14));
    fleet.pass(61);
    assert!(fleet.0.job("j").is_none(), "its TTL has passed");
}

#[test]
fn failures_of_all_members_count_towards_the_backoff_limit() {
    let mut fleet = on_both(|spec| spec.backoff_limit = 1);
    fleet.fail(0, "");
    fleet.place("b", 1);
    fleet.fail(0, "");
    assert_eq!((&*fleet.shares(), fleet.result()), ("b:2!", None));
    fleet.stopped(0);
    assert_eq!((fleet.result(), fleet.job().pods.failed), (Some("BackoffLimitExceeded"), 2));
}

#[test]
fn container_restarts_of_all_members_count_towards_the_backoff_limit() {
    let mut fleet = on_both(|spec| spec.backoff_limit = 4);
    for (nth, want) in [(0, "a:0 b:1"), (1, "a:0! b:1!")] {
        fleet.end(nth, AttemptOutcome::Stopped, |report| {
            (report.state, report.children.restarts) = (ReportedState::Running { since: TimeMs(1) }, 2)
        });
        assert_eq!(fleet.shares(), want);
    }
}

#[test]
fn a_failed_index_backs_off_and_then_prefers_another_member() {
    let mut fleet = on_both(|spec| spec.rules.backoff_limit_per_index = Some(1));
    fleet.fail(0, "");
    fleet.complete(0);
    fleet.place("b", 1);
    fleet.pass(10);
    fleet.place("a", 1);
    assert_eq!(fleet.shares(), "b:2 a:3");
    fleet.complete(0);
    fleet.place("b", 1);
    assert_eq!(fleet.shares(), "a:3 b:0");
    fleet.fail(1, "0");
    fleet.complete(0);
    assert_eq!((fleet.result(), &*fleet.job().index_failures.failed), (Some("FailedIndexes"), "0"));
}

/// Eight pods on `a`, at a feature level.
fn eight_pods(level: u32) -> Fleet {
    let mut fleet = Fleet::new(60, 8, |spec| spec.backoff_limit = 99);
    fleet.apply(Command::RaiseFeatureLevel { level });
    fleet.place("a", 8);
    fleet
}

/// Fails all pods for this cause, and returns the seconds for which `a` then gets no pods.
fn pause_after(fleet: &mut Fleet, cause: &str) -> Option<u64> {
    let why = FinishReason::backoff_limit();
    let why =
        FinishReason { message: format!("{}; the last pod failed by {cause}", why.message).into(), ..why };
    for _ in 0..8 {
        fleet.end(0, AttemptOutcome::Failed(why.clone()), |report| report.pods.failed += 1);
    }
    let member = fleet.job().spread.as_ref().unwrap().on(&MemberName::new("a")).unwrap();
    member.paused_until.map(|end| (end.0 - fleet.0.now).div_ceil(1000))
}

#[test]
fn shares_that_fail_together_are_one_step_of_the_backoff() {
    let mut fleet = eight_pods(level::STOP_CAUSES);
    for want in [10, 20, 40] {
        assert_eq!(pause_after(&mut fleet, "program: exit code 1"), Some(want));
        fleet.pass(want);
        fleet.place("a", 8);
    }
    assert_eq!(pause_after(&mut eight_pods(level::SHARES), "program: exit code 1"), Some(360));
}

#[test]
fn evicted_shares_raise_no_backoff() {
    for cause in
        ["eviction: EvictionByEvictionAPI: evicting", "eviction: DrainByHub: x", "node: SpotInterruption: x"]
    {
        let mut fleet = eight_pods(level::STOP_CAUSES);
        assert_eq!(pause_after(&mut fleet, cause), None, "{cause}");
        fleet.place("a", 8);
        assert_eq!((&*fleet.shares(), fleet.job().pods.failed), ("a:0 a:1 a:2 a:3 a:4 a:5 a:6 a:7", 8));
        assert_eq!(pause_after(&mut eight_pods(level::SHARES), cause), Some(360));
    }
    let mut fleet = eight_pods(level::STOP_CAUSES);
    assert_eq!(pause_after(&mut fleet, "eviction: Evicted: it used too much disk"), Some(10));
}

#[test]
fn lost_shares_that_a_rule_counts_raise_no_backoff() {
    let pattern = ConditionPattern { kind: DISRUPTION.into(), status: "True".into() };
    let rule =
        FailureRule { action: FailureAction::Count, pattern: FailurePattern::PodConditions(vec![pattern]) };
    let mut fleet = on_both(|spec| (spec.backoff_limit, spec.rules.on_failure) = (6, vec![rule]));
    fleet.apply(Command::RaiseFeatureLevel { level: level::STOP_CAUSES });
    fleet.end(0, AttemptOutcome::Stopped, |report| {
        report.state = ReportedState::Running { since: TimeMs(1) };
        report.pods.active = 1;
    });
    fleet.lose("a");
    assert_eq!((fleet.job().pods.failed, fleet.job().spread.as_ref().unwrap().next_backoff_end()), (1, None));
}

#[test]
fn a_result_stops_the_pods_on_other_members() {
    let check = |change: fn(&mut JobSpec), event: fn(&mut Fleet), want: &str| {
        let mut fleet = on_both(change);
        event(&mut fleet);
        fleet.place("a", 1);
        assert!(fleet.shares().ends_with("b:1!") && fleet.result().is_none(), "{want}: {}", fleet.shares());
        (0..2).for_each(|_| fleet.stopped(0));
        assert_eq!(fleet.result(), Some(want));
    };
    let by_rule = |fleet: &mut Fleet| {
        let why = FinishReason { reason: "PodFailurePolicy".into(), message: "".into() };
        fleet.end(0, AttemptOutcome::Failed(why), |report| report.pods.failed += 1);
    };
    check(|_| {}, by_rule, "PodFailurePolicy");
    check(
        |spec| spec.rules.on_success = vec![SuccessRule { indexes: Some("0".into()), count: None }],
        |it| it.complete(0),
        "Complete",
    );
    check(|spec| spec.active_deadline = Some(DurationMs(5_000)), |it| it.pass(5), "DeadlineExceeded");
    check(|spec| spec.rules.max_failed_indexes = Some(0), |it| it.fail(0, "0"), "MaxFailedIndexesExceeded");
}

#[test]
fn edits_and_deletion_reach_all_shares() {
    let mut fleet = on_both(|_| {});
    fleet.edit(|spec| spec.completion.parallelism = 1);
    assert_eq!(fleet.shares(), "a:0 b:1!");
    fleet.edit(|spec| spec.suspend = true);
    assert_eq!(fleet.shares(), "a:0! b:1!");
    fleet.stopped(0);
    fleet.edit(|spec| (spec.suspend, spec.completion.parallelism) = (false, 3));
    fleet.place("a", 8);
    assert_eq!(fleet.shares(), "b:1! a:0 a:2");
    fleet.apply(delete(key(), Propagation::Background));
    assert_eq!(fleet.shares(), "b:1! a:0! a:2!");
    (0..3).for_each(|_| fleet.stopped(0));
    assert_eq!((fleet.0.job("j"), fleet.0.free_gpus("a")), (None, 16));
}

#[test]
fn only_short_pods_come_in_batches() {
    for (seconds, want) in [(0, "a:1-64"), (2, "a:1-4"), (60, "a:1")] {
        let mut fleet = Fleet::new(100_000, 1, |_| {});
        fleet.place("a", 1);
        fleet.pass(seconds);
        fleet.complete(0);
        fleet.place("a", 1);
        assert_eq!(fleet.shares(), want);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_index_is_accounted_for_and_the_job_ends(indexed: bool, steps in prop::collection::vec((0..12_u8, 0..4_u32), 0..60)) {
        let mut fleet = Fleet::new(30, 3, |spec| {
            (spec.completion.indexed, spec.backoff_limit, spec.ttl_after_finished) = (indexed, 100, None);
        });
        for (step, n) in steps {
            let member = ["a", "b"][n as usize % 2];
            match step {
                0 | 1 => fleet.complete(n as usize),
                2 => fleet.fail(n as usize, ""),
                3 => fleet.stopped(n as usize),
                4 => fleet.lose(member),
                5 => fleet.pass(u64::from(n) * 10),
                6 => fleet.edit(|spec| (spec.suspend, spec.completion.parallelism) = (n == 1, n * 2)),
                7 if indexed && fleet.result().is_none() => fleet.edit(|spec| spec.completion.completions = Some(2 + n * 9)),
                _ => fleet.place(member, n + 1),
            }
        }
        fleet.edit(|spec| (spec.suspend, spec.completion.parallelism) = (false, 3));
        fleet.pass(360);
        for _ in 0..40 {
            fleet.place("a", 1);
            fleet.complete(0);
        }
        prop_assert_eq!(fleet.result(), Some("Complete"));
        prop_assert_eq!((fleet.0.free_gpus("a"), fleet.0.free_gpus("b")), (16, 16));
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_shares_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("failures_counted_per_share", failures_of_all_members_count_towards_the_backoff_limit),
        ("each_failed_share_is_a_step", shares_that_fail_together_are_one_step_of_the_backoff),
        ("evicted_shares_back_off", evicted_shares_raise_no_backoff),
        ("index_assigned_twice", edits_and_deletion_reach_all_shares),
        ("unfinished_indexes_dropped", edits_and_deletion_reach_all_shares),
    ]);
}
