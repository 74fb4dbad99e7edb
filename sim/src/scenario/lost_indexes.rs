//! A member is lost while it holds a tenth of a job's indexes. The other member's pods are unaffected, and it completes the
//! lost indexes once they are fenced or, under `Keep`, declared lost.

use muster_model::{Completion, JobPhase, PartitionPolicy};

use super::stage_actions::{job, stubborn};
use crate::clients::{declare_lost, spread};
use crate::world::{Memory, Sign, Stage, World};

const INDEXES: u32 = 60;
/// The pods of four GPUs that fit on one member.
const LOST: u32 = 6;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job that needs both members is submitted", within_ms: 20_000, step: submit },
    Stage { name: "both members are full; one is lost", within_ms: 20_000, step: lose },
    Stage { name: "the other member completes nine tenths", within_ms: 150_000, step: nine_tenths },
    Stage { name: "the job is complete", within_ms: 60_000, step: complete },
    Stage { name: "only the lost pods ran again", within_ms: 1_000, step: count },
];

fn policy(memory: &Memory) -> PartitionPolicy {
    if memory.variant < 2 { PartitionPolicy::Fence } else { PartitionPolicy::Keep }
}

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let completion = Completion { parallelism: 20, completions: Some(INDEXES), indexed: true };
    world.begins(&memory.job, stubborn(8_000), spread(job(policy(memory), 30_000, 4), completion))
}

fn lose(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    if !matches!(sign, Sign::Runs { .. }) || world.live_pods().len() < 2 * LOST as usize {
        return false;
    }
    memory.member = memory.variant as usize % 2;
    world.power_lost(memory.member);
    true
}

fn nine_tenths(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let job = world.object(&memory.job).and_then(|object| object.job());
    let is_reached = job.is_some_and(|job| job.pods.succeeded >= INDEXES - LOST);
    if is_reached && policy(memory) == PartitionPolicy::Keep {
        world.ask_for(declare_lost(memory.member));
    }
    is_reached
}

pub(super) fn complete(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let phase = world.object(&memory.job).and_then(|object| object.job()).map(|job| &job.phase);
    matches!(phase, Some(JobPhase::Finished(finish)) if finish.failure.is_none())
}

fn count(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    world.counts.pods == u64::from(INDEXES + LOST)
}
