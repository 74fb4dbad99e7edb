//! The time from one change until the state machine and the planner rest, in a full fleet with a long backlog.

use std::sync::Arc;
use std::time::Instant;

use muster_model::{DurationMs, JobSpec};
use muster_sim::fleet::{Fleet, job, spec_of};
use muster_sim::queues::{in_queue, object, queue, settings};
use muster_sim::splitmix::SplitMix64;
use serde_json::json;

use crate::bench::context::Context;
use crate::bench::figures::percentile;
use crate::bench::progress;
use crate::bench::report::{Role, Sample};

const PREEMPTING: &str = "the same with preemption";
const IDENTICAL: &str = "identical jobs in one cohort";
pub const CASES: [&str; 3] = ["1,000,000 waiting jobs", PREEMPTING, IDENTICAL];
pub const ADD: &str = "add a job, p99";
pub const FREE: &str = "free a Node, p99";

pub fn measure(context: &Context, case: &str, seed: u64) -> Vec<Sample> {
    let (queues, changes) =
        context.amount(if case == IDENTICAL { (10, 100) } else { (1_000, 1_000) }, (10, 5));
    let (jobs, different) = (context.amount(1_000_000, 500), if case == IDENTICAL { 1 } else { queues * 50 });
    let (mut fleet, mut random) = (empty_fleet(queues, case), SplitMix64(seed));
    let sizes = [1, 2, 4, 8].map(|gpus| spec_of(job("any", "any", 1, gpus, 0)));
    // Deadlines make the specs differ.
    let spec = |number: u64, size: u64| {
        let spec = JobSpec {
            active_deadline: Some(DurationMs::from_secs(100_000 + number)),
            ..sizes[size as usize].clone()
        };
        Arc::new(in_queue(spec, &format!("q{}", number % queues), 0))
    };
    (0..queues * 25 / 2).for_each(|number| fleet.submit(&format!("node-{number}"), spec(number, 3)));
    fleet.settle();
    let (mut on_whole_nodes, bar) = (std::mem::take(&mut fleet.started), progress::bar("jobs", jobs));
    let specs: Vec<_> = (0..different).map(|number| spec(number, random.bits() % 4)).collect();
    for (number, spec) in bar.wrap_iter(0..jobs).zip(specs.iter().cycle()) {
        fleet.submit(&format!("job-{number}"), Arc::clone(spec));
    }
    fleet.end_victims();
    let (mut added, mut freed) = (Vec::new(), Vec::new());
    for number in 0..changes {
        let late = spec(random.bits() % (queues * 100), random.bits() % 4);
        added.push(timed(&mut fleet, |fleet| fleet.submit(&format!("late-{number}"), late)));
        on_whole_nodes.retain(|job| fleet.attempt(job).is_some_and(|attempt| !attempt.is_stopping()));
        let ending = on_whole_nodes.swap_remove(random.bits() as usize % on_whole_nodes.len());
        freed.push(timed(&mut fleet, |fleet| fleet.end(&ending)));
        assert!(!std::mem::take(&mut fleet.started).is_empty(), "a free Node starts a job");
        fleet.end_victims();
    }
    let figures = [
        ("add a job, p50", &added, 0.5),
        (ADD, &added, 0.99),
        ("free a Node, p50", &freed, 0.5),
        (FREE, &freed, 0.99),
    ];
    figures
        .map(|(metric, times, share)| Sample::new(Role::Muster, case, metric, "ms", percentile(times, share)))
        .into()
}

/// Returns a cohort and a member with 1,000 GPUs for every ten queues, under fair sharing.
fn empty_fleet(queues: u64, case: &str) -> Fleet {
    let mut fleet = Fleet::default();
    (0..queues / 10).for_each(|number| fleet.join(&format!("m{number}"), 125, 1 + number % 3));
    fleet.apply(settings(json!({"fairSharing": {}})));
    fleet.apply([object("ResourceFlavor", "any", &json!({}))]);
    for number in 0..queues {
        let mut spec = json!({"cohortName": format!("c{}", number % (queues / 10))});
        if case == PREEMPTING {
            spec["preemption"] = json!({"reclaimWithinCohort": "Any", "withinClusterQueue": "LowerPriority"});
        }
        fleet.apply(queue(&format!("q{number}"), &[("any", 100)], spec));
    }
    fleet
}

fn timed(fleet: &mut Fleet, change: impl FnOnce(&mut Fleet)) -> f64 {
    fleet.now = fleet.now.plus(DurationMs(10));
    let start = Instant::now();
    change(fleet);
    fleet.settle();
    start.elapsed().as_secs_f64() * 1_000.0
}
