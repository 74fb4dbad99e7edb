//! The hub's answer to spot notices, and its choices for jobs with a deadline.

use expect_test::expect;
use muster_model::*;
use serde_json::{Value, json};

use super::{Fleet, job};
use crate::clients::queues::{object, queue, settings};

const MINUTE: u64 = 60_000;

fn key(name: &str) -> Key {
    Key::job("default", name)
}

/// Spot zones `a` and `b` at $1 and $1.20, and `steady` on demand at $3.
fn fleet(nodes: u32) -> Fleet {
    let mut fleet = Fleet::default();
    fleet.rent("a", PriceClass::Spot, nodes, MicroUsd(1_000_000));
    fleet.rent("b", PriceClass::Spot, nodes, MicroUsd(1_200_000));
    fleet.rent("steady", PriceClass::OnDemand, nodes, MicroUsd(3_000_000));
    fleet
}

fn submit(fleet: &mut Fleet, name: &str, options: &Value) {
    let mut job = job(name, "", 1, 1, 0);
    job["metadata"]["labels"].take();
    job["metadata"]["annotations"] = json!({"muster.sh/placement-spec": options.to_string()});
    fleet.apply([job]);
    fleet.settle();
}

fn ten_hours_within(fleet: &Fleet, minutes: u64) -> Value {
    let deadline = fleet.now.plus(DurationMs(minutes * MINUTE)).to_string();
    json!({"expectedDuration": "10h", "deadline": deadline, "checkpoint": {"interval": "10m"}})
}

fn pass(fleet: &mut Fleet, ms: u64) {
    fleet.advance(DurationMs(ms));
    fleet.settle();
}

/// Returns `a` for a job on that member, `a!` while it stops there, and `a!>b` if it has a place on `b`.
fn place(fleet: &Fleet, name: &str) -> String {
    let job = fleet.state.get(&key(name)).and_then(|object| object.job()).unwrap();
    let here = job
        .attempt
        .iter()
        .map(|it| format!("{}{}", it.assignment.member, if it.is_stopping() { "!" } else { "" }));
    here.chain(job.reservation().map(|next| format!(">{}", next.assignment.member))).collect()
}

fn end(fleet: &mut Fleet, name: &str) {
    fleet.end(&key(name));
    fleet.settle();
}

#[test]
fn a_replacement_is_reserved_at_once_and_granted_at_the_end() {
    let mut fleet = fleet(1);
    submit(&mut fleet, "j", &json!({}));
    fleet.give_notice("a", true);
    fleet.settle();
    assert_eq!(place(&fleet, "j"), "a!>b");
    end(&mut fleet, "j");
    assert_eq!(place(&fleet, "j"), "b");
}

#[test]
fn a_job_in_a_queue_takes_its_quota_along() {
    let mut fleet = fleet(1);
    fleet.apply(settings(json!({})));
    fleet.apply([object("ResourceFlavor", "any", &json!({}))]);
    fleet.apply(queue("team", &[("any", 1)], json!({})));
    fleet.apply([job("j", "team", 1, 1, 0), job("later", "team", 1, 1, 0)]);
    fleet.settle();
    fleet.give_notice("a", true);
    fleet.settle();
    end(&mut fleet, "j");
    assert_eq!([place(&fleet, "j"), place(&fleet, "later")], ["b", ""]);
}

#[test]
fn a_recommendation_moves_a_job_only_to_a_free_place() {
    let mut fleet = fleet(1);
    fleet.lose("b");
    submit(&mut fleet, "j", &json!({"spot": "require"}));
    fleet.give_notice("a", false);
    fleet.settle();
    assert_eq!(place(&fleet, "j"), "a");
    fleet.restore("b");
    fleet.settle();
    assert_eq!(place(&fleet, "j"), "a!>b");
}

#[test]
fn a_job_returns_to_a_node_whose_notice_was_withdrawn() {
    let mut fleet = fleet(1);
    fleet.lose("b");
    submit(&mut fleet, "j", &json!({"spot": "require"}));
    fleet.give_notice("a", true);
    fleet.settle();
    end(&mut fleet, "j");
    assert_eq!(place(&fleet, "j"), "");
    fleet.restore("a");
    fleet.settle();
    assert_eq!(place(&fleet, "j"), "a");
}

#[test]
fn notices_make_a_zone_dearer_until_they_fade() {
    let mut fleet = fleet(1);
    for _ in 0..6 {
        pass(&mut fleet, 30 * MINUTE);
        fleet.give_notice("a", true);
        fleet.restore("a");
    }
    submit(&mut fleet, "soon", &json!({}));
    assert_eq!(place(&fleet, "soon"), "b");
    let report = fleet.explain(&key("soon")).unwrap().to_string();
    expect!["waste $0.82052: 1.491854179 observed interruptions/h x 1h x (30m lost + 3m restart) x $1.00/h"]
        .assert_eq(report.lines().find(|line| line.contains("observed")).unwrap().trim());
    pass(&mut fleet, 24 * 60 * MINUTE);
    submit(&mut fleet, "later", &json!({}));
    assert_eq!(place(&fleet, "later"), "a");
}

#[test]
fn the_jobs_of_a_lost_zone_move_step_by_step() {
    let (mut fleet, names) = (fleet(4), (0..20).map(|number| format!("j{number:02}")).collect::<Vec<_>>());
    names.iter().for_each(|name| submit(&mut fleet, name, &json!({})));
    fleet.give_notice("a", true);
    fleet.settle();
    names.iter().for_each(|name| end(&mut fleet, name));
    let report = fleet.explain(&key("j19")).unwrap();
    expect![
        "no cluster can take it now; b: cloud/region/a was just lost, and other spot zones fill step by step"
    ]
    .assert_eq(&report.summary());
    let moved = [(); 4].map(|()| {
        let moved = names.iter().filter(|name| place(&fleet, name) == "b").count();
        pass(&mut fleet, 10_000);
        moved
    });
    assert_eq!(moved, [4, 8, 16, 20], "none goes on demand meanwhile");
}

#[test]
fn a_job_waits_for_spot_runs_on_demand_in_time_and_returns() {
    let mut fleet = fleet(1);
    ["a", "b"].into_iter().for_each(|zone| fleet.lose(zone));
    let options = ten_hours_within(&fleet, 12 * 60);
    submit(&mut fleet, "j", &options);
    let report = fleet.explain(&key("j")).unwrap();
    expect![[r#"
        no cluster can take it now; steady: is on demand, and the deadline lets the job wait for spot until 2026-11-20T11:47:05Z
        2026-11-20T22:44:05Z is feasible with 1h57m to spare; expected price $30.00 ($10.00 all on spot, $30.00 without)
    "#]].assert_eq(&format!("{}\n{}\n", report.summary(), report.deadline.unwrap()));
    pass(&mut fleet, 62 * MINUTE);
    assert_eq!(place(&fleet, "j"), "");
    pass(&mut fleet, MINUTE);
    assert_eq!(place(&fleet, "j"), "steady");
    fleet.advance(DurationMs(125 * MINUTE));
    fleet.restore("b");
    fleet.settle();
    assert_eq!(place(&fleet, "j"), "steady!>b");
    end(&mut fleet, "j");
    let saved = fleet.state.get(&key("j")).and_then(|object| object.job()?.saved_work);
    assert_eq!(saved, Some(DurationMs(120 * MINUTE)), "whole intervals after the restart");
}

#[test]
fn a_job_without_slack_avoids_spot_unless_nothing_else_has_room() {
    let mut fleet = fleet(1);
    let options = ten_hours_within(&fleet, 10 * 60 + 10);
    submit(&mut fleet, "j", &options);
    fleet.lose("steady");
    submit(&mut fleet, "k", &options);
    assert_eq!([place(&fleet, "j"), place(&fleet, "k")], ["steady", "a"]);
}

#[test]
fn a_job_does_not_wait_for_spot_that_it_cannot_use() {
    let mut fleet = fleet(1);
    let mut options = ten_hours_within(&fleet, 48 * 60);
    options["spot"] = json!("never");
    submit(&mut fleet, "j", &options);
    assert_eq!(place(&fleet, "j"), "steady");
}

#[test]
fn a_past_deadline_keeps_a_job_from_starting_but_not_from_finishing() {
    let mut fleet = fleet(1);
    let options = ten_hours_within(&fleet, 12 * 60);
    submit(&mut fleet, "begun", &options);
    fleet.advance(DurationMs(13 * 60 * MINUTE));
    submit(&mut fleet, "new", &options);
    fleet.give_notice("a", true);
    fleet.settle();
    end(&mut fleet, "begun");
    assert_eq!([place(&fleet, "begun"), place(&fleet, "new")], ["steady", ""]);
    let report = fleet.explain(&key("new")).unwrap();
    expect![[r#"
        no cluster can take it now; a: none of its Nodes that would do takes pods now
        2026-11-20T22:44:05Z is not feasible
    "#]]
    .assert_eq(&format!("{}\n{}\n", report.summary(), report.deadline.unwrap()));
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[
        ("notices_teach_nothing", notices_make_a_zone_dearer_until_they_fade),
        ("lost_zones_stampede", the_jobs_of_a_lost_zone_move_step_by_step),
    ]);
}
