//! Jobs made of child jobs: the effects of a child's end, and the start order.

use std::sync::Arc;

use expect_test::{Expect, expect};
use muster_member_machine::*;
use muster_model::*;

use super::places::{first_node, pass};
use super::rig::*;

fn set(jobs: u32, pods: u32, backoff_limit: u32) -> ChildSet {
    ChildSet {
        jobs,
        completion: Completion { parallelism: pods, completions: Some(pods), indexed: true },
        backoff_limit,
        active_deadline: None,
        rules: JobRules::default(),
        after: vec![],
        template: "".into(),
        labels: vec![],
    }
}

fn policy(max_restarts: u32, rules: Vec<ChildFailureRule>) -> Option<ChildFailurePolicy> {
    Some(ChildFailurePolicy { max_restarts, rules })
}

/// A driver without GPUs on Node 1, and two workers with one each on Node 0.
pub fn job(change: impl FnOnce(&mut ChildJobs)) -> DesiredAttempt {
    let mut all = ChildJobs {
        sets: vec![set(1, 1, 0), set(2, 1, 0)],
        on_failure: policy(1, vec![]),
        success: ChildSuccess::default(),
        network: None,
    };
    change(&mut all);
    let small = Resources { gpu_milli: 0, cpu_milli: 100, memory_bytes: 1 << 20 };
    let mut wanted = with_spec(desired(5, 3, Some(3)), |spec| {
        let large = spec.pod_sets[0].request;
        let sets = [("driver", small), ("workers", large)].into_iter().zip(&all.sets);
        let pod_set = |((name, request), set): ((&str, Resources), &ChildSet)| PodSet {
            name: name.into(),
            count: set.jobs * set.pods_at_a_time(),
            request,
        };
        spec.pod_sets = sets.map(pod_set).collect();
        spec.completion = all.completion();
        spec.rules.child_jobs = Some(Arc::new(all));
    });
    wanted.requests = wanted.spec.pod_sets.iter().map(|set| set.request).collect();
    let pods = |set: usize| wanted.spec.pod_sets[set].count;
    wanted.claims = vec![
        PodClaim { pod_set: 0, node: 1, pods: pods(0) },
        PodClaim { pod_set: 1, node: 0, pods: pods(1) },
    ];
    wanted
}

fn check(mut rig: Rig, want: &Expect) {
    want.assert_eq(&rig.take_log());
}

fn stopped() -> Observation {
    end(EndReason::Stopped, Some(143))
}

#[test]
fn pods_take_the_places_of_their_own_set_and_the_job_ends_with_its_last_child() {
    let mut rig = Rig::with(vec![job(|_| {})]);
    let names: Vec<String> = rig.machine.pods().map(|pod| pod.name()).collect();
    let stems: Vec<&str> = names.iter().map(|name| &name[..name.len() - 6]).collect();
    assert_eq!(stems, ["train-driver-0-0", "train-workers-0-0", "train-workers-1-0"]);
    (0..3).for_each(|serial| rig.running(5, serial));
    rig.pass(5_000);
    (0..3).for_each(|serial| rig.seen(pod(5, serial), completed()));
    check(
        rig,
        &expect![[r#"
            0 persist attempt 5
            0 persist pod 5/0, pod 5/1, pod 5/2
            0 start 5/0 index 0 node 1 gpus []
            0 start 5/1 index 1 node 0 gpus [0]
            0 start 5/2 index 2 node 0 gpus [1]
            0 report 1: [5 running 3/1/0/0  restarts 0 of 0 ready 0 of 0-2]
            5000 report 2: [5 running 3/3/0/0  restarts 0 of 0 ready 0-2 of 0-2]
            5000 persist dead 5/0 Completed
            5000 persist dead 5/1 Completed
            5000 persist dead 5/2 Completed, ending 5 Succeeded, ended 5
        "#]],
    );
}

#[test]
fn a_failed_child_starts_all_anew_until_the_limit_is_reached() {
    let mut rig = Rig::with(vec![job(|_| {})]);
    rig.seen(pod(5, 0), completed());
    rig.seen(pod(5, 1), failed());
    rig.seen(pod(5, 2), stopped());
    rig.pass(2_000);
    rig.seen(pod(5, 4), failed());
    rig.seen(pod(5, 3), stopped());
    rig.seen(pod(5, 5), stopped());
    check(
        rig,
        &expect![[r#"
            0 persist attempt 5
            0 persist pod 5/0, pod 5/1, pod 5/2
            0 start 5/0 index 0 node 1 gpus []
            0 start 5/1 index 1 node 0 gpus [0]
            0 start 5/2 index 2 node 0 gpus [1]
            0 persist dead 5/0 Completed
            0 report 1: [5 running 2/0/1/0 0 restarts 0 of 0 ready  of 1,2]
            0 persist dead 5/1 Error
            0 warn Restarting
            0 stop 5/2 3000 Stopped
            0 persist dead 5/2 Stopped, pod 5/3
            0 start 5/3 index 0 node 1 gpus []
            2000 persist pod 5/4, pod 5/5
            2000 start 5/4 index 1 node 0 gpus [0]
            2000 start 5/5 index 2 node 0 gpus [1]
            2000 persist dead 5/4 Error, ending 5 ReachedMaxRestarts
            2000 stop 5/3 3000 Stopped
            2000 stop 5/5 3000 Stopped
            2000 persist dead 5/3 Stopped
            2000 persist dead 5/5 Stopped, ended 5
        "#]],
    );
}

#[test]
pub fn pods_that_need_each_other_leave_together() {
    for (backoff_limit, leaves) in [(0, true), (1, false)] {
        let mut rig = Rig::with(vec![job(|all| all.sets[1].backoff_limit = backoff_limit)]);
        (0..3).for_each(|serial| rig.running(5, serial));
        first_node(&mut rig, Some(Resources::default()));
        // A worker is evicted; the driver's Node is open.
        rig.seen(pod(5, 1), failed());
        if leaves {
            rig.seen(pod(5, 0), stopped());
            rig.seen(pod(5, 2), stopped());
            rig.running(5, 3);
        }
        pass(&mut rig, 1..12);
        let log = rig.take_log();
        assert_eq!(log.contains("ending 5 Stopped"), leaves, "{log}");
    }
}

#[test]
fn a_retry_takes_a_place_of_its_own_set() {
    let mut rig = Rig::with(vec![job(|all| all.sets[1].backoff_limit = 1)]);
    rig.seen(pod(5, 0), completed());
    rig.seen(pod(5, 1), failed());
    rig.pass(8_000);
    rig.ack(1, &[5]);
    rig.pass(2_000);
    let retry = rig.machine.pod(pod(5, 3)).expect("it is tried again");
    assert_eq!((retry.pod.node, retry.pod.gpus.len()), (0, 1), "and not on the driver's Node");
}

#[test]
fn without_a_policy_the_first_failed_child_fails_the_job() {
    let mut rig = Rig::with(vec![job(|all| all.on_failure = None)]);
    rig.seen(pod(5, 2), failed());
    rig.seen(pod(5, 0), stopped());
    rig.seen(pod(5, 1), stopped());
    let report = rig.machine.phase(Epoch(5)).cloned();
    let Some(Phase::Ended(Ended { outcome: AttemptOutcome::Failed(why), .. })) = report else {
        panic!("{report:?}")
    };
    assert_eq!(
        (&*why.reason, &*why.message),
        ("FailedJobs", "jobset failed due to one or more job failures (first failed job: train-workers-1)")
    );
}

#[test]
fn rules_tell_failures_apart_and_some_restarts_are_free() {
    let rule = |action, reason: &str| ChildFailureRule { action, reasons: vec![reason.into()], sets: vec![] };
    let on_exit = |code, action| FailureRule {
        action,
        pattern: FailurePattern::ExitCodes(ExitCodes { container: None, negated: false, values: vec![code] }),
    };
    let mut rig = Rig::with(vec![job(|all| {
        all.on_failure = policy(
            0,
            vec![
                rule(ChildFailureAction::FailAll, "BackoffLimitExceeded"),
                rule(ChildFailureAction::RestartUncounted, "PodFailurePolicy"),
            ],
        );
        all.sets[1].rules.on_failure =
            vec![on_exit(3, FailureAction::FailJob), on_exit(4, FailureAction::Ignore)];
    })]);
    rig.seen(pod(5, 1), end(EndReason::Error, Some(3)));
    rig.seen(pod(5, 0), stopped());
    rig.seen(pod(5, 2), stopped());
    rig.pass(2_000);
    rig.ack(1, &[5]);
    // Pods 3, 4 and 5 run now. An ignored failure costs only a back-off; the next failure is the first that counts.
    rig.seen(pod(5, 4), end(EndReason::Error, Some(4)));
    rig.pass(8_000);
    rig.ack(5, &[5]);
    rig.pass(2_000);
    rig.seen(pod(5, 6), failed());
    check(
        rig,
        &expect![[r#"
            0 persist attempt 5
            0 persist pod 5/0, pod 5/1, pod 5/2
            0 start 5/0 index 0 node 1 gpus []
            0 start 5/1 index 1 node 0 gpus [0]
            0 start 5/2 index 2 node 0 gpus [1]
            0 persist dead 5/1 Error
            0 warn Restarting
            0 stop 5/0 3000 Stopped
            0 stop 5/2 3000 Stopped
            0 report 1: [5 running 0/0/0/1  ending 2 restarts 0 of 1 ready  of]
            0 persist dead 5/0 Stopped
            0 persist dead 5/2 Stopped, pod 5/3
            0 start 5/3 index 0 node 1 gpus []
            2000 persist pod 5/4, pod 5/5
            2000 start 5/4 index 1 node 0 gpus [0]
            2000 start 5/5 index 2 node 0 gpus [1]
            2000 persist dead 5/4 Error
            5000 report 2: [5 running 2/0/0/1  restarts 0 of 1 ready  of 0,2]
            10000 report 3: [5 running 2/0/0/1  restarts 0 of 1 ready  of 0,2]
            12000 persist pod 5/6
            12000 start 5/6 index 1 node 0 gpus [0]
            12000 persist dead 5/6 Error, ending 5 FailJobSetFailurePolicyAction
            12000 stop 5/3 3000 Stopped
            12000 stop 5/5 3000 Stopped
        "#]],
    );
}

#[test]
fn a_set_waits_for_what_it_depends_on() {
    let mut rig = Rig::with(vec![job(|all| {
        all.sets[1].after = vec![StartAfter { set: 0, complete: false }];
    })]);
    rig.pass(500);
    rig.running(5, 0);
    rig.pass(500);
    check(
        rig,
        &expect![[r#"
            0 persist attempt 5
            0 persist pod 5/0
            0 start 5/0 index 0 node 1 gpus []
            500 persist pod 5/1, pod 5/2
            500 start 5/1 index 1 node 0 gpus [0]
            500 start 5/2 index 2 node 0 gpus [1]
            500 report 1: [5 running 3/1/0/0  restarts 0 of 0 ready 0 of 0-2]
        "#]],
    );
    let mut rig = Rig::with(vec![job(|all| {
        all.sets[1].after = vec![StartAfter { set: 0, complete: true }];
    })]);
    rig.running(5, 0);
    rig.pass(500);
    rig.seen(pod(5, 0), completed());
    check(
        rig,
        &expect![[r#"
            0 persist attempt 5
            0 persist pod 5/0
            0 start 5/0 index 0 node 1 gpus []
            0 report 1: [5 running 1/1/0/0  restarts 0 of 0 ready 0 of 0]
            500 persist dead 5/0 Completed, pod 5/1, pod 5/2
            500 start 5/1 index 1 node 0 gpus [0]
            500 start 5/2 index 2 node 0 gpus [1]
        "#]],
    );
}

#[test]
fn the_driver_alone_may_decide_and_the_others_are_stopped() {
    let mut rig = Rig::with(vec![job(|all| all.success.sets = vec![0])]);
    rig.seen(pod(5, 2), completed());
    rig.seen(pod(5, 0), completed());
    rig.seen(pod(5, 1), stopped());
    check(
        rig,
        &expect![[r#"
            0 persist attempt 5
            0 persist pod 5/0, pod 5/1, pod 5/2
            0 start 5/0 index 0 node 1 gpus []
            0 start 5/1 index 1 node 0 gpus [0]
            0 start 5/2 index 2 node 0 gpus [1]
            0 persist dead 5/2 Completed
            0 report 1: [5 running 2/0/1/0 2 restarts 0 of 0 ready  of 0,1]
            0 persist dead 5/0 Completed, ending 5 Succeeded
            0 stop 5/1 3000 Stopped
            0 persist dead 5/1 Stopped, ended 5
        "#]],
    );
}

#[test]
fn restarts_in_place_and_time_fail_a_child_and_a_restarted_agent_knows() {
    let wanted = job(|all| {
        all.on_failure = policy(2, vec![]);
        all.sets[0].active_deadline = Some(DurationMs(7_000));
        all.sets[1].backoff_limit = 2;
    });
    let mut rig = Rig::with(vec![wanted.clone()]);
    (0..3).for_each(|serial| rig.running(5, serial));
    rig.step(Input::PodRestarted { pod: pod(5, 1), restarts: 1 });
    rig.step(Input::PodRestarted { pod: pod(5, 1), restarts: 2 });
    (0..3).for_each(|serial| rig.seen(pod(5, serial), stopped()));
    rig.ack(1, &[5]);
    rig.pass(7_000);
    (3..6).for_each(|serial| rig.seen(pod(5, serial), stopped()));
    for journal in [rig.journal.clone(), rig.machine.snapshot()] {
        rig.journal = journal;
        rig.take_log();
        let live = (6..9).map(|serial| (pod(5, serial), Observation::Running { since: TimeMs(1) }));
        rig.restart(1, live.collect());
        rig.open();
        let told = rig.reports[&Epoch(5)].children.clone();
        assert_eq!((told.restarts, told.counted_restarts), (2, 2));
    }
    rig.ack(0, &[]);
    rig.full(vec![wanted]);
    rig.seen(pod(5, 7), failed());
    check(
        rig,
        &expect![[r#"
            7000 persist life
            7000 hello session 3 [5 running 3/3/0/0  restarts 2 of 2 ready 0-2 of 0-2]
            7000 report 1: [5 running 3/3/0/0  restarts 2 of 2 ready 0-2 of 0-2]
            7000 persist dead 5/7 Error
        "#]],
    );
}

#[test]
fn a_set_that_needs_ready_pods_waits_for_their_readiness_probes() {
    let mut rig = Rig::with(vec![job(|all| {
        all.sets[1].after = vec![StartAfter { set: 0, complete: false }];
        all.sets[1].backoff_limit = 2;
    })]);
    let since = rig.now.time();
    rig.seen(pod(5, 0), Observation::Unready { since });
    rig.pass(1_000);
    rig.running(5, 0);
    rig.pass(1_000);
    // The set has started: a driver that is unready because a worker is missing must not block its replacement.
    rig.seen(pod(5, 0), Observation::Unready { since });
    rig.seen(pod(5, 1), end(EndReason::NotStarted, None));
    rig.pass(1_000);
    check(
        rig,
        &expect![[r#"
        0 persist attempt 5
        0 persist pod 5/0
        0 start 5/0 index 0 node 1 gpus []
        0 report 1: [5 running 1/0/0/0  restarts 0 of 0 ready  of 0]
        1000 persist pod 5/1, pod 5/2
        1000 start 5/1 index 1 node 0 gpus [0]
        1000 start 5/2 index 2 node 0 gpus [1]
        2000 persist dead 5/1 NotStarted, pod 5/3
        2000 start 5/3 index 1 node 0 gpus [0]
    "#]],
    );
}

#[test]
fn restarts_are_counted_over_moves() {
    let mut moved = job(|_| {});
    moved.children = ChildProgress { restarts: 3, counted_restarts: 1, ..ChildProgress::default() };
    let mut rig = Rig::with(vec![moved]);
    rig.seen(pod(5, 1), failed());
    let phase = rig.machine.phase(Epoch(5)).cloned();
    let Some(Phase::Ending(Ending { outcome: AttemptOutcome::Failed(why), .. })) = phase else {
        panic!("{phase:?}")
    };
    assert_eq!(&*why.reason, "ReachedMaxRestarts");
}

/// The tests above catch each mutant.
#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    let caught_by: [(&str, fn()); 4] = [
        ("pod_sets_mixed_up", a_retry_takes_a_place_of_its_own_set),
        ("child_order_ignored", a_set_waits_for_what_it_depends_on),
        ("child_restarts_forgotten", a_failed_child_starts_all_anew_until_the_limit_is_reached),
        ("restarts_forgotten_by_a_move", restarts_are_counted_over_moves),
    ];
    mutants::assert_each_is_caught(&caught_by);
}
