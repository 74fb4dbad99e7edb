//! The hub is restored from a backup that predates the running attempt: the job has since moved to another member,
//! which is unreachable when the hub returns. The hub must not consider the job free, and adopts the attempt when the
//! member reports it. Later grants are newer than all earlier ones.

use std::sync::Arc;

use muster_model::{Assignment, Command, Eviction, Key, PartitionPolicy, Plan, PodClaim};

use super::stage_actions::{job, stubborn};
use super::thaw_before_timer::runs;
use crate::world::{Memory, Sign, Stage, World};

/// Jobs that use up revisions between the backup and the move.
const OTHERS: u64 = 12;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job under Keep is submitted", within_ms: 20_000, step: submit },
    Stage { name: "its pod runs", within_ms: 10_000, step: runs },
    Stage { name: "a backup is taken, and the hub goes on", within_ms: 10_000, step: back_up },
    Stage { name: "the job is moved to the other member", within_ms: 30_000, step: move_away },
    Stage { name: "it runs there", within_ms: 30_000, step: newer_runs },
    Stage { name: "the hub is lost, and restored out of that member's reach", within_ms: 10_000, step: lose },
    Stage { name: "the hub hears from the first member only", within_ms: 90_000, step: first_reported },
    Stage { name: "the hub grants nothing until the other member is back", within_ms: 30_000, step: waits },
    Stage { name: "the hub adopts the running attempt", within_ms: 60_000, step: taken_over },
    Stage { name: "moved again, the job gets a newer grant", within_ms: 60_000, step: again },
];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    world.pods_behave("other", stubborn(500));
    world.begins(&memory.job, stubborn(240_000), job(PartitionPolicy::Keep, 30_000, 1))
}

fn back_up(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.at || !world.founder_is_idle() {
        return false;
    }
    memory.backup = world.back_up();
    for number in 0..OTHERS {
        world.submit(&Key::job("default", &format!("other-{number}")), job(PartitionPolicy::Keep, 30_000, 1));
    }
    memory.backup.is_some()
}

/// Ends the attempt and assigns the job to the other member, in one plan.
fn move_away(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.founder_is_idle() {
        return false;
    }
    let Some(object) = world.object(&memory.job) else { return false };
    let Some(attempt) = object.job().and_then(|job| job.attempt.clone()) else { return false };
    let assignment = Assignment {
        member: world.members[1 - memory.member].name.clone(),
        claims: vec![PodClaim { pod_set: 0, node: 0, pods: 1 }],
        because: Arc::from("an operator's plan"),
        ..attempt.assignment.clone()
    };
    let evictions = vec![Eviction { job: memory.job.clone(), epoch: attempt.epoch, message: "moved".into() }];
    let assignments = vec![(memory.job.clone(), object.meta.uid, assignment)];
    world.ask_for(Command::CommitPlan(Plan {
        based_on: object.meta.revision,
        assignments,
        evictions,
        ..Plan::default()
    }));
    true
}

fn newer_runs(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    let Sign::Runs { member, pod } = sign else { return false };
    let is_newer =
        world.attempt(&memory.job).is_some_and(|(epoch, _)| epoch == pod.epoch && epoch > memory.epoch);
    if is_newer {
        (memory.member, memory.pod, memory.epoch) = (*member, Some(*pod), pod.epoch);
        memory.at = world.now + memory.random.between(1_000, 5_000);
    }
    is_newer
}

pub(super) fn lose(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.at || !world.founder_is_idle() {
        return false;
    }
    let Some(backup) = memory.backup.take() else { return false };
    world.cut_off(memory.member);
    world.restore_hub(&backup);
    true
}

pub(super) fn first_reported(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let (there, away) = (Key::cluster(world.members[1 - memory.member].name.as_str()), memory.member);
    let away = Key::cluster(world.members[away].name.as_str());
    let awaited = |key: &Key| world.object(key).and_then(|object| object.cluster()?.status.awaited.0);
    let reported = world.leader().is_some() && awaited(&away).is_some() && awaited(&there).is_none();
    if reported {
        memory.until = world.now + memory.random.between(5_000, 20_000);
    }
    reported
}

/// Waits while the job's pod runs unseen by the hub; the checks catch anything the hub starts meanwhile.
pub(super) fn waits(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.until {
        return false;
    }
    world.let_back(memory.member);
    true
}

fn taken_over(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.has_live_pod(memory.epoch) {
        world.checks.fail("L2", "the restored hub ended a running attempt".to_owned());
    }
    let is_taken = world.attempt(&memory.job) == Some((memory.epoch, memory.member)) && world.stands();
    is_taken && world.founder_is_idle() && move_away(world, memory, &Sign::Step)
}

fn again(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    world.attempt(&memory.job).is_some_and(|(epoch, _)| epoch != memory.epoch)
}
