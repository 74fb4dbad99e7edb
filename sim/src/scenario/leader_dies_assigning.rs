//! The leader dies while its plan for a spread job is on its way through the log. Whether or not that plan commits, the job
//! completes with one pod for each index.

use muster_model::{Completion, PartitionPolicy};

use super::lost_indexes::complete;
use super::stage_actions::{job, stubborn};
use crate::clients::spread;
use crate::world::{Memory, Sign, Stage, World};

const INDEXES: u32 = 100;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job with short pods is submitted", within_ms: 20_000, step: submit },
    Stage { name: "the leader proposes the first shares", within_ms: 10_000, step: proposes },
    Stage { name: "the leader dies", within_ms: 5_000, step: kill },
    Stage { name: "the next leader proposes shares", within_ms: 30_000, step: proposes },
    Stage { name: "that leader dies too", within_ms: 5_000, step: kill },
    Stage { name: "the job is complete", within_ms: 90_000, step: complete },
    Stage { name: "each index had one pod", within_ms: 1_000, step: count },
];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let completion = Completion { parallelism: 10, completions: Some(INDEXES), indexed: memory.variant > 0 };
    world.begins(&memory.job, stubborn(500), spread(job(PartitionPolicy::Keep, 30_000, 4), completion))
}

fn proposes(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    let Sign::Assigns { replica } = sign else { return false };
    (memory.replica, memory.until) = (*replica, world.now + memory.random.below(20));
    true
}

fn kill(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.until {
        return false;
    }
    world.stop_replica(memory.replica, memory.random.chance(500));
    world.restart_replica_in(memory.replica, memory.random.between(500, 5_000));
    true
}

fn count(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    world.counts.pods == u64::from(INDEXES)
}
