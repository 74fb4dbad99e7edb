//! The hub is restored from a backup that knows none of a job's running shares. It must not assign their indexes again while
//! they run, although one member reports late.

use muster_model::{Completion, PartitionPolicy};

use super::lost_indexes::complete;
use super::older_backup::{first_reported, lose, waits};
use super::stage_actions::{job, stubborn};
use crate::clients::spread;
use crate::world::{Memory, Sign, Stage, World};

/// The pods of a whole Node that fit on both members.
const SLOTS: u32 = 6;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job that needs both members is submitted", within_ms: 20_000, step: submit },
    Stage { name: "a backup is taken while its first pods run", within_ms: 20_000, step: back_up },
    Stage { name: "the next shares run", within_ms: 60_000, step: next_shares },
    Stage { name: "the hub is lost, and restored out of one member's reach", within_ms: 10_000, step: lose },
    Stage { name: "the hub hears from the other member", within_ms: 90_000, step: first_reported },
    Stage { name: "both members are back", within_ms: 30_000, step: waits },
    Stage { name: "the job is complete", within_ms: 240_000, step: complete },
];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let completion =
        Completion { parallelism: SLOTS, completions: Some(3 * SLOTS), indexed: memory.variant > 0 };
    memory.member = memory.variant as usize % 2;
    world.begins(&memory.job, stubborn(45_000), spread(job(PartitionPolicy::Keep, 30_000, 8), completion))
}

fn back_up(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.counts.pods == u64::from(SLOTS) {
        memory.backup = world.back_up();
    }
    memory.backup.is_some()
}

fn next_shares(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    memory.at = world.now + 2_000;
    world.counts.pods == u64::from(2 * SLOTS)
}
