//! ResourceQuotas together with queues, preemption, drains, spreading, reserved Nodes and resource claims.

use expect_test::expect;
use muster_model::*;
use serde_json::{Value, json};

use super::tests::{key, one_queue, preempts};
use super::{Fleet, job, spec_of};
use crate::clients::put;
use crate::clients::queues::{object, uid_of};

fn set_quota(fleet: &mut Fleet, gpus: u64) {
    let hard = json!({"requests.nvidia.com/gpu": gpus.to_string()});
    fleet.apply([object("ResourceQuota", "team", &json!({"hard": hard}))]);
}

/// Returns the GPUs in `status.used`.
fn used(fleet: &Fleet) -> u64 {
    let object = fleet.state.get(&Key::new(kinds::RESOURCE_QUOTA, "default", "team")).unwrap();
    object.resource_quota().unwrap().used[0].units / 1_000
}

fn without_queue(name: &str, pods: u64, gpus: u64) -> Value {
    let mut job = job(name, "", pods, gpus, 0);
    job["metadata"]["labels"] = json!({});
    job
}

fn with_gang(mut job: Value, is_gang: &str) -> Value {
    job["metadata"]["annotations"] = json!({"muster.sh/gang": is_gang});
    job
}

fn holders(fleet: &Fleet, name: &str) -> Vec<Key> {
    let object = fleet.state.get(&key(name)).unwrap();
    fleet.state.attempts_of(object).map(|(holder, _)| holder.key.clone()).collect()
}

/// Drains a member, and ends the job's attempts there.
fn drain(fleet: &mut Fleet, member: &str, name: &str) {
    let member = MemberName::new(member);
    let principal = Principal::new("petra");
    let drain = Drain { member: member.clone(), owner: "petra".into(), on: true, deadline: None, principal };
    fleet.commit(Command::Drain(drain));
    for holder in holders(fleet, name) {
        let attempt = fleet.attempt(&holder).unwrap();
        if attempt.assignment.member == member {
            let evictions = vec![Eviction { job: holder.clone(), epoch: attempt.epoch, message: "".into() }];
            fleet.commit(Command::CommitPlan(Plan { evictions, ..Plan::default() }));
            fleet.settle();
            fleet.end(&holder);
        }
    }
    fleet.wait(1);
}

#[test]
fn a_job_needs_both_its_queue_and_its_quota() {
    let mut fleet = one_queue(8, json!({}));
    set_quota(&mut fleet, 10);
    fleet.play([without_queue("outside", 1, 7), job("one", "a", 1, 6, 0), job("two", "a", 1, 3, 0)]);
    assert_eq!(["outside", "one", "two"].map(|name| fleet.place(name)), ["cheap", "", "dear"]);
    assert_eq!(used(&fleet), 10);
    let lacks_quota = fleet.reason("one");
    fleet.finish("outside");
    expect![[r#"
        exceeded quota: team, requested: requests.nvidia.com/gpu=6, used: requests.nvidia.com/gpu=10, limited: requests.nvidia.com/gpu=10
        wait until other jobs end, or raise spec.hard[requests.nvidia.com/gpu] of ResourceQuota team to 16
        needs 6 nvidia.com/gpu in flavor any, and ClusterQueue a has 5 free; held by default/two
        raise the nominalQuota of nvidia.com/gpu in flavor any from 8 to 9 in ClusterQueue a
    "#]].assert_eq(&(lacks_quota + &fleet.reason("one")));

    fleet.play([without_queue("later", 1, 7)]);
    fleet.finish("two");
    assert_eq!(fleet.place("one"), "");
    fleet.finish("later");
    assert_eq!(fleet.place("one"), "cheap", "a job outside the queue has freed the quota");
}

#[test]
fn victims_leave_their_quota_to_the_preemptor() {
    for is_gang in ["true", "false"] {
        let mut fleet = one_queue(6, preempts());
        set_quota(&mut fleet, 6);
        fleet.play([with_gang(job("low", "a", 2, 3, 0), is_gang), job("high", "a", 1, 6, 1)]);
        assert!(!fleet.victims().is_empty(), "{}", fleet.why("high"));
        assert_eq!(fleet.place("high"), "", "it starts only when the victims have ended");
        fleet.play([without_queue("later", 1, 1)]);
        fleet.end_victims();
        assert_eq!(["low", "high", "later"].map(|name| fleet.place(name)), ["", "cheap", ""]);
        assert_eq!(used(&fleet), 6);
    }
}

#[test]
fn a_job_preempts_only_if_its_quota_lets_it_start() {
    let mut fleet = one_queue(6, preempts());
    set_quota(&mut fleet, 5);
    fleet.play([job("low", "a", 1, 4, 0), job("high", "a", 1, 6, 1)]);
    assert!(fleet.victims().is_empty());
    assert!(fleet.reason("high").contains("exceeded quota: team"), "{}", fleet.reason("high"));

    set_quota(&mut fleet, 7);
    fleet.wait(1);
    assert_eq!(fleet.victims(), [key("low")]);
    assert_eq!(used(&fleet), 10, "the preemptor holds its quota while the victim stops");
    fleet.play([without_queue("later", 1, 1)]);
    assert_eq!(fleet.place("later"), "");
    fleet.end_victims();
    assert!(["high", "later"].iter().all(|name| !fleet.place(name).is_empty()));
    assert_eq!(fleet.place("low"), "");
    assert_eq!(used(&fleet), 7);
}

#[test]
fn a_drained_job_needs_its_quota_only_once() {
    for document in [without_queue("j", 2, 3), job("j", "a", 2, 3, 0)] {
        for is_gang in ["true", "false"] {
            let mut fleet = one_queue(16, json!({}));
            set_quota(&mut fleet, 6);
            fleet.play([with_gang(document.clone(), is_gang)]);
            drain(&mut fleet, "cheap", "j");
            for holder in holders(&fleet, "j") {
                assert_eq!(fleet.attempt(&holder).unwrap().assignment.member.as_str(), "dear");
            }
            assert_eq!(used(&fleet), 6, "{}", fleet.why("j"));
        }
    }
}

#[test]
fn a_drained_job_waits_under_a_quota_that_was_cut() {
    let mut fleet = one_queue(16, json!({}));
    fleet.play([without_queue("j", 1, 6)]);
    set_quota(&mut fleet, 4);
    fleet.wait(1);
    assert_eq!((fleet.place("j"), used(&fleet)), ("cheap", 6));
    drain(&mut fleet, "cheap", "j");
    assert_eq!((fleet.place("j"), used(&fleet)), ("", 0));
    assert!(fleet.reason("j").contains("ask for less, or raise"), "{}", fleet.reason("j"));
}

#[test]
fn a_spread_job_fills_its_quota_on_all_members() {
    let mut limits = String::new();
    for document in [without_queue("sweep", 15, 1), job("sweep", "a", 15, 1, 0)] {
        let mut fleet = one_queue(16, json!({}));
        set_quota(&mut fleet, 11);
        fleet.play([with_gang(document, "false")]);
        assert_eq!((holders(&fleet, "sweep").len(), used(&fleet)), (11, 11));
        let report = fleet.why("sweep");
        limits += &format!("{}\n", report.split.as_ref().map_or(report.summary(), ToString::to_string));
        let first = holders(&fleet, "sweep").remove(0);
        fleet.end(&first);
        fleet.settle();
        assert_eq!(used(&fleet), 11, "the next pod takes the freed quota");
        set_quota(&mut fleet, 13);
        fleet.settle();
        assert_eq!(used(&fleet), 13);
    }
    expect![[r#"
        exceeded quota: team, requested: requests.nvidia.com/gpu=1, used: requests.nvidia.com/gpu=11, limited: requests.nvidia.com/gpu=11
        exceeded quota: team, requested: requests.nvidia.com/gpu=1, used: requests.nvidia.com/gpu=11, limited: requests.nvidia.com/gpu=11
    "#]].assert_eq(&limits);
}

#[test]
fn no_nodes_stay_reserved_for_a_job_that_lacks_quota() {
    let mut fleet = Fleet::default();
    fleet.join("m", 1, 1);
    fleet.play([without_queue("small", 1, 2), without_queue("large", 1, 8)]);
    fleet.wait(600);
    let other = Key::job("other", "j");
    fleet.apply([object("Namespace", "other", &json!({}))]);
    let spec = Spec::Job(spec_of(without_queue("j", 1, 2)).into());
    fleet.commit(put(&other, PutMode::Create { uid: uid_of(&other) }, spec, None));
    fleet.wait(1);
    assert!(fleet.attempt(&other).is_none(), "the Node is reserved");
    set_quota(&mut fleet, 4);
    fleet.wait(1);
    assert!(fleet.attempt(&other).is_some());
}

#[test]
fn a_reservation_ends_when_the_claims_of_its_job_grow() {
    let mut fleet = one_queue(6, preempts());
    set_quota(&mut fleet, 12);
    fleet.play([job("low", "a", 1, 6, 0), job("high", "a", 1, 6, 1)]);
    assert!(fleet.job("high").reservation().is_some());
    let mut spec = JobSpec::clone(&fleet.job("high").spec);
    spec.set_device_claims(vec![DeviceClaim { is_resolved: true, gpus: 2, ..DeviceClaim::default() }]);
    fleet.commit(put(&key("high"), PutMode::Replace(Precondition::default()), Spec::Job(spec.into()), None));
    assert!(fleet.job("high").reservation().is_none());
    assert_eq!(used(&fleet), 6);
}
