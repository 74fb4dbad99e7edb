//! Jobs at a Slurm site: the price of its queue, its time limit, and the way out of it.

use std::sync::Arc;

use muster_model::*;
use muster_placement::plan;

use crate::fixture::{NOW, World, world};

const FLEET: &str = "member campus onPrem onprem/campus 1*8xA100
    member cloud onDemand aws/us-east-1 1*8xA100
    price onprem/campus A100 1
    price aws/us-east-1 A100 4";

fn minutes(count: u64) -> DurationMs {
    DurationMs::from_secs(count * 60)
}

/// Gives `campus` a partition of four hours with this wait, and adds the lines.
fn site(wait: u64, lines: &str) -> World {
    shared_site(wait, 0, lines)
}

/// The same, where other users hold so many of the eight GPUs.
fn shared_site(wait: u64, foreign_gpus: u32, lines: &str) -> World {
    let mut world = world(FLEET);
    let partition = SitePartition {
        namespace: "default".into(),
        name: "gpu".into(),
        gpu_model: Some(GpuModel::new("A100")),
        time_limit: Some(minutes(240)),
        wait: minutes(wait),
        is_observed: false,
        is_contested: Added(false),
        foreign_gpus: Added(foreign_gpus),
    };
    let mut cluster = world.cluster("campus").clone();
    *Arc::make_mut(&mut cluster.status.hardware).queue =
        Some(SiteQueue { partitions: vec![partition], max_wait: minutes(10) });
    world.put(Key::cluster("campus"), Status::Cluster(Box::new(cluster)), false);
    lines.lines().for_each(|line| world.line(line));
    world
}

fn chosen(wait: u64, lines: &str) -> String {
    plan(&site(wait, lines).view, NOW).plan.assignments[0].2.member.to_string()
}

/// Places the job at a site that promises no wait, and returns the minute in which it is withdrawn.
fn withdrawn_after(lines: &str) -> Option<u64> {
    let mut world = site(0, lines);
    world.apply(&plan(&world.view, NOW).plan);
    let mut job = world.job("j").clone();
    let waiting = Waiting { reason: SiteQueue::WAITS.into(), message: "".into(), since: NOW };
    job.attempt.as_mut().unwrap().waiting = Some(Box::new(waiting));
    world.put(Key::job("default", "j"), Status::Job(Box::new(job)), false);
    (1..30).find(|minute| {
        let found = plan(&world.view, NOW.plus(minutes(*minute)));
        world.view.note(&found);
        !found.plan.evictions.is_empty()
    })
}

#[test]
fn a_job_goes_to_the_cloud_when_the_wait_costs_more() {
    assert_eq!(chosen(600, "job j 1x1"), "campus");
    assert_eq!(chosen(15, "namespace wait=10\njob j 1x1"), "campus");
    assert_eq!(chosen(20, "namespace wait=10\njob j 1x1"), "cloud");
}

#[test]
fn a_wait_is_assumed_while_other_users_hold_the_gpus_and_slurm_promises_none() {
    let member = |foreign_gpus, wait_cost: u32| {
        let world = shared_site(0, foreign_gpus, &format!("namespace wait={wait_cost}\njob j 1x4"));
        plan(&world.view, NOW).plan.assignments[0].2.member.to_string()
    };
    // The cloud costs $12 more, which is ten minutes of waiting at $72 an hour.
    assert_eq!(member(6, 80), "cloud");
    assert_eq!(member(6, 60), "campus");
    assert_eq!(member(4, 80), "campus", "the job fits beside the others");
}

#[test]
fn only_a_job_with_checkpoints_may_outlast_the_time_limit() {
    assert_eq!(chosen(0, "job j 1x1 for=240"), "campus");
    assert_eq!(chosen(0, "job j 1x1 for=4320"), "cloud");
    assert_eq!(chosen(0, "job j 1x1 for=4320 ckpt=10"), "campus");
}

#[test]
fn a_job_leaves_the_queue_after_max_wait_or_when_waiting_has_cost_the_difference() {
    assert_eq!(withdrawn_after("job j 1x1"), Some(10));
    assert_eq!(withdrawn_after("namespace wait=40\njob j 1x1"), Some(5));
    assert_eq!(withdrawn_after("job j 1x1 max=2"), None);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[
        ("queue_waits_are_free", a_job_goes_to_the_cloud_when_the_wait_costs_more),
        (
            "queued_jobs_leave_at_once",
            a_job_leaves_the_queue_after_max_wait_or_when_waiting_has_cost_the_difference,
        ),
    ]);
}
