//! The hub's part of the table of stops: quota, deadlines, checkpoints and events, for whole jobs and for shares.

use std::fmt::Write;

use expect_test::expect;
use muster_model::*;
use serde_json::{Value, json};

use super::{Fleet, job};
use crate::clients::queues::{object, queue, settings};

const DEADLINE_SECONDS: u64 = 100;

/// Something that happens to the job `j`, which has two pods and holds all quota of its queue.
type Change = fn(&mut Fleet);

/// Each stop, with the change that ends it.
const STOPS: [(&str, Change, Change); 10] = [
    ("preempted", |it| it.apply([job("urgent", "q", 1, 2, 1)]), |it| it.end(&Key::job("default", "urgent"))),
    ("held by a drained queue", |it| set_queue(it, "HoldAndDrain"), |it| set_queue(it, "None")),
    ("held by a deactivation", |it| set_active(it, false), |it| set_active(it, true)),
    ("held by a stopped queue", |it| set_queue(it, "Hold"), |it| set_queue(it, "None")),
    ("suspended", |it| set_suspend(it, true), |it| set_suspend(it, false)),
    ("over budget", |it| set_budget(it, "0"), |it| set_budget(it, "1000")),
    ("drained", |it| set_drain(it, true), |it| set_drain(it, false)),
    ("noticed", |it| it.give_notice("m", true), |it| it.restore("m")),
    ("fenced", fence, |it| it.restore("m")),
    ("drained and then held", drain_and_hold, |it| set_queue(it, "None")),
];

fn key() -> Key {
    Key::job("default", "j")
}

fn document(is_spread: bool) -> Value {
    let mut job = job("j", "q", 2, 1, 0);
    let options = json!({"partitionPolicy": "Fence", "checkpoint": {"path": "/saved", "interval": "10m"}});
    job["metadata"]["annotations"] =
        json!({"muster.sh/gang": (!is_spread).to_string(), "muster.sh/placement-spec": options.to_string()});
    job["spec"]["activeDeadlineSeconds"] = json!(DEADLINE_SECONDS);
    job["spec"]["backoffLimit"] = json!(0);
    job
}

fn running(is_spread: bool) -> Fleet {
    let mut fleet = Fleet::default();
    fleet.join("m", 1, 1);
    fleet.apply(settings(json!({})));
    fleet.apply([object("ResourceFlavor", "any", &json!({}))]);
    set_queue(&mut fleet, "None");
    fleet.apply([document(is_spread)]);
    fleet.settle();
    assert_eq!(holders(&fleet).len(), if is_spread { 2 } else { 1 });
    fleet.advance(DurationMs::from_secs(10));
    fleet
}

/// Returns the job or its shares, as far as they have an attempt.
fn holders(fleet: &Fleet) -> Vec<Object> {
    let object = fleet.state.get(&key()).unwrap();
    fleet.state.attempts_of(object).map(|(holder, _)| holder.clone()).collect()
}

fn attempts(fleet: &Fleet) -> Vec<(Key, Epoch)> {
    holders(fleet).iter().map(|holder| (holder.key.clone(), holder.attempt().unwrap().epoch)).collect()
}

fn end_all(fleet: &mut Fleet, outcome: &AttemptOutcome) {
    for (key, _) in attempts(fleet) {
        fleet.report(
            &key,
            ReportedState::Ended { outcome: outcome.clone(), exit_code: Some(0), at: fleet.now },
        );
    }
}

fn set_queue(fleet: &mut Fleet, policy: &str) {
    let spec = json!({"stopPolicy": policy, "preemption": {"withinClusterQueue": "LowerPriority"}});
    fleet.apply(queue("q", &[("any", 2)], spec));
}

fn set_active(fleet: &mut Fleet, is_active: bool) {
    fleet.commit(Command::SetActive(SetActive { job: key(), is_active, principal: Principal::new("petra") }));
}

fn set_suspend(fleet: &mut Fleet, suspend: bool) {
    let spec = JobSpec { suspend, ..JobSpec::clone(&fleet.job("j").spec) };
    let mode = PutMode::Replace(Precondition::default());
    fleet.commit(crate::clients::put(&key(), mode, Spec::Job(spec.into()), None));
}

fn set_budget(fleet: &mut Fleet, limit: &str) {
    fleet.apply([object("Budget", "team", &json!({"monthlyLimit": limit}))]);
}

fn set_drain(fleet: &mut Fleet, on: bool) {
    let principal = Principal::new("petra");
    fleet.commit(Command::Drain(Drain {
        member: MemberName::new("m"),
        owner: "petra".into(),
        on,
        deadline: None,
        principal,
    }));
    if on {
        evict(fleet);
    }
}

fn evict(fleet: &mut Fleet) {
    let evictions =
        attempts(fleet).into_iter().map(|(job, epoch)| Eviction { job, epoch, message: "".into() });
    fleet.commit(Command::CommitPlan(Plan { evictions: evictions.collect(), ..Plan::default() }));
}

fn drain_and_hold(fleet: &mut Fleet) {
    evict(fleet);
    set_queue(fleet, "HoldAndDrain");
}

fn fence(fleet: &mut Fleet) {
    fleet.lose("m");
    let attempts = attempts(fleet);
    fleet.commit(Command::FenceAttempts {
        member: MemberName::new("m"),
        attempts,
        reason: FenceReason::DeadlinePassed,
    });
}

fn event_reasons(fleet: &Fleet) -> String {
    let routine = ["Queued", "Placed", "Started", "Stopped", "Preempting"];
    let events = fleet.state.objects().filter(|object| object.key.name.starts_with("j."));
    let mut reasons: Vec<String> = events
        .filter_map(|object| {
            if let Status::Event(event) = &object.status { Some(event.reason.to_string()) } else { None }
        })
        .filter(|reason| !routine.contains(&reason.as_str()))
        .collect();
    reasons.dedup();
    if reasons.is_empty() { "-".to_owned() } else { reasons.join(", ") }
}

/// Stops the job, lets its pods end, and ends the stop again. Returns what could be seen.
fn observe(is_spread: bool, stop: Change, lift: Change) -> String {
    let mut fleet = running(is_spread);
    let checkpoint = holders(&fleet)[0].attempt().unwrap().checkpoint.clone().unwrap();
    let deadline = fleet.job("j").deadline();
    stop(&mut fleet);
    fleet.settle();
    let pods = match holders(&fleet).first().and_then(Object::job) {
        None => "over".to_owned(),
        Some(job) => format!("{:?}, released {}", job.stop_cause(), job.charge().unwrap().is_released),
    };
    // Pods that the stop leaves running end here for another reason, such as a restart of their member.
    end_all(&mut fleet, &AttemptOutcome::Stopped);
    fleet.settle();
    assert_eq!(attempts(&fleet), []);
    assert!(fleet.state.quotas().holders(&"q".into()).all(|holder| holder.job_key() != key()));
    let events = event_reasons(&fleet);
    let restarts = fleet.job("j").deadline().is_none();
    fleet.advance(DurationMs::from_secs(if restarts { 2 * DEADLINE_SECONDS } else { 1 }));
    lift(&mut fleet);
    fleet.settle();
    let anew = fleet.now.plus(DurationMs::from_secs(DEADLINE_SECONDS));
    assert_eq!(fleet.job("j").deadline(), if restarts { Some(anew) } else { deadline });
    assert_eq!(
        (fleet.job("j").pods.active, fleet.job("j").pods.failed),
        (2, 0),
        "all pods run again at once"
    );
    assert_eq!(holders(&fleet)[0].attempt().unwrap().checkpoint, Some(checkpoint));
    format!("{pods} | {} | {events}", if restarts { "starts anew" } else { "runs on" })
}

#[test]
fn each_stop_has_its_quota_deadline_and_event() {
    let mut table = "stop | attempt | deadline | events\n".to_owned();
    for (name, stop, lift) in STOPS {
        let whole = observe(false, stop, lift);
        assert_eq!(observe(true, stop, lift), whole, "{name}: shares differ from a whole job");
        writeln!(table, "{name} | {whole}").unwrap();
    }
    expect![[r#"
        stop | attempt | deadline | events
        preempted | Some(Preempted), released true | starts anew | Preempted
        held by a drained queue | Some(Preempted), released true | starts anew | ClusterQueueStopped
        held by a deactivation | Some(Preempted), released true | starts anew | Deactivated
        held by a stopped queue | None, released false | starts anew | -
        suspended | Some(Suspended), released false | starts anew | Suspended
        over budget | None, released false | starts anew | -
        drained | Some(Drained), released false | runs on | Moved
        noticed | Some(Drained), released false | runs on | Moved
        fenced | over | runs on | MemberOutOfContact, Fenced
        drained and then held | Some(Preempted), released true | starts anew | Moved, ClusterQueueStopped
    "#]]
    .assert_eq(&table);
}

#[test]
fn the_deadline_of_a_spread_job_runs_until_its_queue_holds_all_pods() {
    let mut fleet = running(true);
    fleet.apply([job("small", "q", 1, 1, 1)]);
    fleet.end_victims();
    assert_eq!(attempts(&fleet).len(), 1);
    assert!(fleet.job("j").deadline().is_some());
    // The other pod completes, and a second job takes its quota.
    end_all(&mut fleet, &AttemptOutcome::Succeeded);
    fleet.apply([job("second", "q", 1, 1, 1)]);
    fleet.settle();
    assert!(fleet.job("j").deadline().is_some(), "a gap between two pods is no hold");
    let pending = Pending { reason: PendingReason::WaitingForQuota, message: "".into() };
    let jobs = vec![PendingJob { job: key(), pending }];
    fleet.commit(Command::RefreshQueues(RefreshQueues { queues: Vec::new(), jobs }));
    fleet.advance(DurationMs::from_secs(2 * DEADLINE_SECONDS));
    assert_eq!((fleet.job("j").deadline(), fleet.job("j").is_finished()), (None, false));
}

#[test]
fn a_job_that_completes_while_it_is_preempted_has_a_start_time() {
    for is_spread in [false, true] {
        let mut fleet = running(is_spread);
        fleet.apply([job("urgent", "q", 1, 2, 1)]);
        fleet.settle();
        // The grace period may outlast the deadline.
        fleet.advance(DurationMs::from_secs(DEADLINE_SECONDS));
        end_all(&mut fleet, &AttemptOutcome::Succeeded);
        let job = fleet.job("j");
        assert!(
            matches!(&job.phase, JobPhase::Finished(finish) if finish.failure.is_none()),
            "{:?}",
            job.phase
        );
        assert!(job.start_time.is_some());
    }
}

#[test]
fn a_job_that_moves_within_its_quota_is_not_stopped_by_its_queue() {
    let mut fleet = running(false);
    fleet.join("other", 1, 1);
    fleet.give_notice("m", true);
    fleet.settle();
    let job = fleet.job("j");
    assert!(job.reservation().is_some() && job.deadline().is_some());
    assert_eq!(job.stop_cause(), Some(StopCause::Drained));
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_of_held_deadlines_is_caught() {
    mutants::assert_each_is_caught(&[(
        "held_deadlines_run_on",
        each_stop_has_its_quota_deadline_and_event as fn(),
    )]);
}
