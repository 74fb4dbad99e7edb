//! The leader dies, is paused or is cut off while its Terraform creates a burst pool member. The next leader finishes
//! the work; exactly one machine exists, and it runs the job that it was created for.

use muster_model::PartitionPolicy;

use super::stage_actions::{job, stubborn};
use crate::base::POOL_SLOTS;
use crate::world::fault::around;
use crate::world::pools::{RunPart, for_the_pool};
use crate::world::{Memory, Sign, Stage, World};

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job that fits nowhere is submitted", within_ms: 20_000, step: submit },
    Stage { name: "Terraform is in the middle of its run", within_ms: 60_000, step: runs },
    Stage { name: "its leader is gone", within_ms: 10_000, step: strike },
    Stage { name: "another one leads", within_ms: 20_000, step: succeeded },
    Stage { name: "the job runs on the new member", within_ms: 120_000, step: finished },
];

/// The parts of the run at which the fault may strike.
const PARTS: [RunPart; 5] = [RunPart::Token, RunPart::Lock, RunPart::Create, RunPart::Write, RunPart::Unlock];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.stands() {
        return false;
    }
    world.pods_behave("story", stubborn(memory.random.between(5_000, 20_000)));
    world.submit(&memory.job, for_the_pool(job(PartitionPolicy::Keep, 30_000, 1)));
    memory.at = memory.random.index(PARTS.len()) as u64;
    true
}

fn runs(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some((replica, part)) = world.part_under_way() else { return false };
    memory.replica = replica;
    memory.until = world.now + if part == RunPart::Create { memory.random.below(2_000) } else { 0 };
    part == PARTS[memory.at as usize]
}

fn strike(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.until {
        return false;
    }
    let down_ms = memory.random.between(8_000, 30_000);
    match memory.variant {
        // The leader's Terraform process keeps running for a while.
        0 => world.freeze(memory.replica),
        1 => world.cut_links(&around(&[memory.replica])),
        variant => {
            world.stop_replica(memory.replica, variant == 2);
            world.restart_replica_in(memory.replica, down_ms);
        }
    }
    memory.until = world.now + down_ms;
    true
}

fn succeeded(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    World::others(memory.replica).any(|other| world.replicas[other].leads())
}

fn finished(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    if world.now >= memory.until && memory.variant < 2 {
        world.thaw(memory.replica);
        world.join_links(&around(&[memory.replica]));
    }
    let Sign::Runs { member, .. } = sign else { return false };
    let made = world.pools.as_ref().map_or(0, |pools| pools.machines_made());
    if made != 1 {
        world.checks.fail("burst pools", format!("{made} machines were made for one job"));
    }
    POOL_SLOTS.contains(member)
}
