//! A Node is cut off from its API server. Its pod keeps running while the cluster reports it first as running, then as
//! being deleted, and in half of the seeds as failed. None of these ends the attempt: the job stays until the Node
//! returns and its kubelet reports. (It would end long after the Node object is deleted: decision 0035, covered by the
//! agent's own tests.)

use muster_model::{JobSpec, PartitionPolicy};

use super::stage_actions::{job, stubborn};
use super::thaw_before_timer::runs;
use crate::members::Disruption;
use crate::world::{Memory, Sign, Stage, World};

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job under Keep is submitted", within_ms: 20_000, step: submit },
    Stage { name: "its pod runs", within_ms: 10_000, step: runs },
    Stage { name: "its Node is cut off, and its deletion is asked for", within_ms: 60_000, step: given_up },
    Stage { name: "the cluster says that it has failed", within_ms: 60_000, step: collected },
    Stage { name: "the Node is back, and the job is still there", within_ms: 60_000, step: back },
    Stage { name: "the pod is over, and the job with it", within_ms: 60_000, step: over },
];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.stands() {
        return false;
    }
    world.run_on_clusters();
    world.pods_behave("story", stubborn(150_000));
    // The job ends with its first pod.
    let spec = JobSpec { backoff_limit: 0, ..job(PartitionPolicy::Keep, 30_000, 1) };
    world.submit(&memory.job, spec);
    memory.until = memory.random.between(2_000, 40_000);
    true
}

fn given_up(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(pod) = memory.pod else { return false };
    if memory.marks[0] == 0 {
        world.cut_node(memory.member, pod, true);
        memory.marks[0] = world.now;
    }
    if world.now < memory.marks[0] + memory.until {
        return false;
    }
    world.cluster_gives_up(memory.member, pod, Disruption::Taint);
    memory.until = world.now + memory.random.between(2_000, 30_000);
    true
}

fn collected(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(pod) = memory.pod.filter(|_| world.now >= memory.until) else { return false };
    if memory.variant.is_multiple_of(2) {
        world.cluster_gives_up(memory.member, pod, Disruption::Collected);
    }
    memory.until = world.now + memory.random.between(5_000, 30_000);
    true
}

fn back(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(pod) = memory.pod.filter(|_| world.now >= memory.until) else { return false };
    let held = world.attempt(&memory.job).is_some_and(|(epoch, _)| epoch == memory.epoch);
    if !held || !world.has_live_pod(memory.epoch) {
        world.checks.fail("scenario", "the job was given up while its pod ran".to_owned());
    }
    world.cut_node(memory.member, pod, false);
    true
}

fn over(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    world.attempt(&memory.job).is_none()
}
