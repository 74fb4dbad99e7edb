//! Random histories on two clusters, with lost members, drains, changes of prices and quotas, and users' actions.

use std::collections::BTreeSet;

use muster_core::check_invariants;
use muster_model::*;
use muster_placement::{QueueReport, View};
use serde_json::json;

use super::{Fleet, job};
use crate::base::Random;
use crate::clients::queue_actions::{
    random_label, random_stop, relabelled, resume_all, set_active, stop_queue,
};
use crate::clients::queues::{QUEUES, random_queue, random_tree};
use crate::clients::{SITES, edit_job, put, resized};

/// `MUSTER_SEEDS` sets another number of histories.
fn histories() -> impl Iterator<Item = (Fleet, Random)> {
    (0..std::env::var("MUSTER_SEEDS").map_or(60, |count| count.parse().unwrap())).map(|seed| {
        println!("seed {seed}");
        let (mut fleet, mut random) = (Fleet::default(), Random::new(seed, 0));
        for site in SITES {
            fleet.join(site, random.between(1, 3) as u32, random.between(1, 4));
        }
        fleet.apply(random_tree(&mut random));
        (fleet, random)
    })
}

#[test]
pub(super) fn no_job_waits_without_a_true_reason() {
    let mut fixed = BTreeSet::new();
    for (mut fleet, mut random) in histories() {
        for step in 0..60 {
            if random.chance(150) {
                disturb(&mut fleet, &mut random)
            } else {
                work(&mut fleet, &mut random, step)
            }
            fleet.settle();
            if step % 6 == 5 {
                fixed.extend(check_at_rest(fleet.clone(), &mut random));
            }
        }
    }
    assert!(fixed.len() >= 3, "only {fixed:?} occurred");
}

#[test]
pub(super) fn every_preemption_leads_to_a_start() {
    let mut preempted = 0;
    for (mut fleet, mut random) in histories() {
        for step in 0..80 {
            work(&mut fleet, &mut random, step);
            fleet.settle();
        }
        fleet.end_victims();
        for status in QUEUES.map(|name| fleet.status(name)) {
            assert_eq!(status.wasted, 0);
            preempted += status.preempted;
        }
        assert!(!fleet.state.quotas().has_handovers());
    }
    assert!(preempted > 100, "{preempted}");
}

#[test]
fn stops_and_edits_keep_the_quotas_and_strand_no_job() {
    for (mut fleet, mut random) in histories() {
        for step in 0..60 {
            if random.chance(500) {
                act_as_user(&mut fleet, &mut random);
            } else {
                work(&mut fleet, &mut random, step);
            }
            fleet.settle();
            if step % 20 == 19 {
                resume(&mut fleet);
                fleet.end_stopping();
                check_at_rest(fleet.clone(), &mut random);
            }
        }
    }
}

/// Stops a queue or a job, resumes all, edits a job, or lets one of its pods finish.
fn act_as_user(fleet: &mut Fleet, random: &mut Random) {
    let jobs = Vec::from_iter(fleet.state.live_jobs().cloned());
    let Some(object) = jobs.get(random.index(jobs.len())) else { return };
    let command = match random.below(12) {
        0 => {
            let (queue, stop) = random_stop(random);
            stop_queue(fleet.state.get(&queue).unwrap(), stop)
        }
        1 => Some(set_active(&object.key, false)),
        2 | 3 => return resume(fleet),
        // Only jobs in queues have the reasons that `check_at_rest` follows.
        4 | 5 => {
            edit_job(object, |spec| relabelled(spec, random_label(random).or(Some("a")), random.below(4)))
        }
        6..9 => edit_job(object, |spec| resized(spec, random.between(1, 3) as u32)),
        _ => return report_progress(fleet, object, random),
    };
    let Some(command) = command else { return };
    let entry = Entry { time: fleet.now, command };
    if matches!(fleet.state.clone().apply(&entry).answer, Answer::Rejected(_)) {
        return;
    }
    fleet.commit(entry.command);
    let job = fleet.job(&object.key.name);
    let is_stopped = job.workload.as_ref().is_some_and(|workload| workload.deactivated.is_some());
    if is_stopped || job.spec != object.job().unwrap().spec {
        assert_eq!(fleet.state.quotas().spared(object.meta.uid), BTreeSet::new(), "{}", object.key);
    }
}

/// Reports the pods that a member would run now, after one more may have finished.
fn report_progress(fleet: &mut Fleet, object: &Object, random: &mut Random) {
    let Some((job, attempt)) = object.job().zip(object.attempt()) else { return };
    let Completion { parallelism, completions, .. } = job.spec.completion;
    let all = completions.unwrap();
    let succeeded = (job.pods.succeeded + u32::from(random.chance(600))).min(all - 1);
    let active = attempt.assignment.pods_of(0).min(parallelism).min(all - succeeded);
    fleet.progress(&object.key, active, succeeded);
}

fn resume(fleet: &mut Fleet) {
    for command in resume_all(&fleet.state) {
        fleet.commit(command);
    }
}

/// Submits or ends a job. Victims end one by one.
fn work(fleet: &mut Fleet, random: &mut Random, step: u32) {
    fleet.advance(DurationMs(random.between(1, 300)));
    let ending = match random.below(10) {
        0..2 => running(fleet),
        2..5 => fleet.victims(),
        _ => Vec::new(),
    };
    if !ending.is_empty() {
        return fleet.end(random.pick(&ending));
    }
    let mut job = job(
        &format!("j{step}"),
        random.pick::<&str>(&QUEUES),
        random.between(1, 3),
        random.between(1, 3),
        random.below(4),
    );
    if random.chance(150) {
        job["metadata"]["annotations"] = json!({"kueue.x-k8s.io/job-min-parallelism": "1"});
        job["spec"]["parallelism"] = json!(3);
    }
    fleet.apply([job]);
}

fn disturb(fleet: &mut Fleet, random: &mut Random) {
    let (site, queue) = (*random.pick(&SITES), *random.pick(&QUEUES));
    let (member, principal) = (MemberName::new(site), Principal::new("petra"));
    match random.below(5) {
        0 => fleet.set_price(site, random.between(1, 4)),
        1 | 2 => fleet.apply(random_queue(random, queue)),
        3 => {
            for on in [true, false] {
                fleet.commit(Command::Drain(Drain {
                    member: member.clone(),
                    owner: "test".into(),
                    on,
                    deadline: None,
                    principal: principal.clone(),
                }));
                let stopping = running(fleet)
                    .into_iter()
                    .filter(|key| fleet.attempt(key).is_some_and(Attempt::is_stopping));
                stopping.collect::<Vec<_>>().iter().for_each(|key| fleet.end(key));
                fleet.settle();
            }
        }
        _ => {
            for command in [
                Command::SetReady { member: member.clone(), ready: false },
                Command::DeclareLost { member: member.clone(), principal },
                Command::SetReady { member, ready: true },
            ] {
                fleet.commit(command);
                fleet.settle();
            }
        }
    }
}

fn running(fleet: &Fleet) -> Vec<Key> {
    let keys: BTreeSet<&Key> = fleet.started.iter().filter(|key| fleet.attempt(key).is_some()).collect();
    keys.into_iter().cloned().collect()
}

/// Checks that a new planner finds nothing to do, and that a random job starts once its obstacles are removed.
fn check_at_rest(mut fleet: Fleet, random: &mut Random) -> Vec<PendingReason> {
    // Failed searches for victims are repeated after a few seconds.
    for _ in 0..4 {
        fleet.end_victims();
        fleet.advance(DurationMs::from_secs(5));
        fleet.settle();
    }
    assert_eq!(check_invariants(&fleet.state), []);
    let revision = fleet.state.revision();
    fleet.view = View::new(fleet.state.objects(), revision);
    fleet.settle();
    assert_eq!(fleet.state.revision(), revision, "the planner missed a change");

    let waiting: Vec<Key> =
        fleet.view.waiting_in_order().filter(|key| !fleet.job(&key.name).is_live()).cloned().collect();
    let Some(key) = waiting.get(random.index(waiting.len())) else { return Vec::new() };
    let mut reasons = Vec::new();
    while !fleet.job(&key.name).is_live() {
        let report = fleet.why(&key.name).queue.unwrap();
        reasons
            .push(report.obstacle.as_ref().unwrap_or_else(|| panic!("{key} waits without a reason")).reason);
        // Other jobs may take the new quota or room first, but there are only so many.
        assert!(reasons.len() <= 3 * waiting.len() + 10, "{key} still waits: {report:?}");
        remove_obstacle(&mut fleet, &report);
        fleet.end_victims();
    }
    reasons
}

fn remove_obstacle(fleet: &mut Fleet, report: &QueueReport) {
    if let Some(head) = &report.behind {
        let queue = fleet.job(&head.key().unwrap().name).workload.as_ref().unwrap().queue.clone();
        edit(fleet, &queue, |queue| queue.is_strict = false);
    } else if let Some(short) = report.shortages.first() {
        edit(fleet, &report.cluster_queue, |queue| {
            let quota =
                queue.allotment.groups[0].flavors.iter_mut().find(|one| one.flavor == short.flavor).unwrap();
            quota.limits[0].nominal = short.sufficient().try_into().unwrap();
        });
    } else {
        fleet.resize(&report.flavor_names(), 100);
    }
}

fn edit(fleet: &mut Fleet, name: &str, change: impl FnOnce(&mut ClusterQueue)) {
    let mut queue = fleet.state.quotas().queue(name).unwrap().spec.clone();
    change(&mut queue);
    let spec = Spec::Quota(QuotaSpec::ClusterQueue(queue.into()));
    fleet.commit(put(&Key::cluster_queue(name), PutMode::Replace(Precondition::default()), spec, None));
}
