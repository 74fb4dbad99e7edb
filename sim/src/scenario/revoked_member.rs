//! A member's certificate is revoked during a session (S20), so its messages no longer count. Its pod keeps running and
//! is still the job's only attempt after the member rejoins.

use muster_model::PartitionPolicy;

use super::stage_actions::{job, stubborn};
use super::thaw_before_timer::runs;
use crate::clients::revoke;
use crate::world::{Event, Memory, Sign, Stage, World};

/// How long the member stays locked out.
const OUT_MS: u64 = 20_000;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job under Keep is submitted", within_ms: 20_000, step: submit },
    Stage { name: "its pod runs", within_ms: 10_000, step: runs },
    Stage { name: "its member's certificate is revoked", within_ms: 10_000, step: revoked },
    Stage { name: "it was out for a while; it joins again", within_ms: 60_000, step: out },
    Stage { name: "a heartbeat that names the attempt is acknowledged", within_ms: 60_000, step: back },
];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    world.begins(&memory.job, stubborn(150_000), job(PartitionPolicy::Keep, 30_000, 1))
}

fn revoked(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.at {
        return false;
    }
    // The story triggers the rejoin, not the operator.
    world.members[memory.member].rejoins = true;
    world.ask_for(revoke(memory.member));
    memory.until = world.now + OUT_MS + memory.random.below(5_000);
    true
}

fn out(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.until {
        return false;
    }
    world.queue.push(world.now + 1, Event::Rejoin { member: memory.member });
    true
}

fn back(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    let Sign::Ack { member, epochs } = sign else { return false };
    let is_over = world.attempt(&memory.job).map(|(epoch, _)| epoch) != Some(memory.epoch);
    if is_over {
        world.checks.fail("scenario", "the attempt did not outlive the revocation".to_owned());
    }
    *member == memory.member && epochs.contains(&memory.epoch)
}
