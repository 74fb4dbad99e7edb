//! A machine with a job that ignores SIGTERM is taken back (L5). The variants are notices of 120 s and 30 s, one of 0 s after which
//! the machine needs 5 s to shut down, and none at all.

use muster_model::{DurationMs, JobSpec, PartitionPolicy};

use super::stage_actions::{job, stubborn};
use crate::invariants::{GrantedAgain, check_granted_again, check_noticed};
use crate::world::{Memory, Sign, Stage, World};

/// The announced time and the time until the machine is gone, by variant.
const NOTICES: [(u64, u64); 3] = [(120_000, 120_000), (30_000, 30_000), (0, 5_000)];
const GRACE_MS: u64 = 40_000;
const FENCE_AFTER_MS: u64 = 50_000;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job is submitted", within_ms: 20_000, step: submit },
    Stage { name: "it runs, and its machine gets a notice", within_ms: 20_000, step: announce },
    Stage { name: "it runs on the other member", within_ms: 90_000, step: moved },
];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let spec = JobSpec { grace: DurationMs(GRACE_MS), ..job(PartitionPolicy::Fence, FENCE_AFTER_MS, 1) };
    world.begins(&memory.job, stubborn(70_000), spec)
}

fn announce(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    if let Sign::Runs { member, pod } = sign {
        (memory.member, memory.pod, memory.epoch) = (*member, Some(*pod), pod.epoch);
        memory.at = world.now + memory.random.between(0, 6_000);
    }
    if memory.pod.is_none() || world.now < memory.at {
        return false;
    }
    memory.at = world.now;
    match NOTICES.get(memory.variant as usize) {
        Some((announced_ms, gone_ms)) => world.give_notice(memory.member, *announced_ms, *gone_ms).is_some(),
        None => world.lose_member(memory.member).is_some(),
    }
}

fn moved(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    let now_ms = world.now - memory.at;
    let is_granted = world.attempt(&memory.job).is_some_and(|(epoch, _)| epoch != memory.epoch);
    let is_reserved = world.object(&memory.job).and_then(|it| it.job()?.reservation()).is_some();
    let pod = memory.pod.and_then(|pod| world.members[memory.member].pods.get(&pod));
    let (is_signalled, has_ended) =
        (pod.is_none_or(|pod| pod.is_signalled()), !world.has_live_pod(memory.epoch));
    let steps = &mut memory.noticed;
    steps.signalled = steps.signalled.or(is_signalled.then_some(now_ms));
    steps.replaced = steps.replaced.or((is_reserved || is_granted).then_some(now_ms));
    steps.ended = steps.ended.or(has_ended.then_some(now_ms));
    steps.granted = steps.granted.or(is_granted.then_some(now_ms));
    if let Some((_, gone_ms)) = NOTICES.get(memory.variant as usize) {
        check_noticed(*steps, now_ms, *gone_ms, &mut world.checks.found);
    } else {
        let after_ms = steps.granted.unwrap_or(now_ms);
        let granted = GrantedAgain { job: &memory.job, after_ms, fence_after_ms: FENCE_AFTER_MS };
        check_granted_again(granted, &mut world.checks.found);
    }
    matches!(sign, Sign::Runs { pod, .. } if pod.epoch != memory.epoch)
}
