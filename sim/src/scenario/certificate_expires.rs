//! A member's certificate expires in the middle of a session, and the hub's clocks are behind the one by which it was issued
//! (S20): it is renewed, and no lease is dropped by that.

use muster_model::{PartitionPolicy, TimeMs};

use super::stage_actions::{job, stubborn};
use super::thaw_before_timer::runs;
use crate::base::REPLICAS;
use crate::world::{Memory, Sign, Stage, World};

const FENCE_AFTER_MS: u64 = 14_000;
/// Time limit for the renewal.
const RENEWED_MS: u64 = 6_000;
/// How far the hub's clocks are set back.
const BEHIND_MS: i64 = 90_000;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a fenced job is submitted", within_ms: 20_000, step: submit },
    Stage { name: "its pod runs", within_ms: 10_000, step: runs },
    Stage { name: "the certificate of its member has expired", within_ms: 10_000, step: expire },
    Stage { name: "it was renewed, and a heartbeat acknowledged", within_ms: 30_000, step: renewed },
    Stage { name: "the attempt goes on", within_ms: 60_000, step: goes_on },
];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    world.begins(&memory.job, stubborn(60_000), job(PartitionPolicy::Fence, FENCE_AFTER_MS, 1))
}

fn expire(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.at {
        return false;
    }
    (0..REPLICAS).for_each(|replica| world.hosts[replica].clock.jump(-BEHIND_MS));
    let here = &mut world.members[memory.member];
    // The renewal must work without the operator.
    (here.certificate.until, here.rejoins) = (TimeMs(0), true);
    world.reset_streams(memory.member);
    memory.at = world.now;
    true
}

fn renewed(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    if world.now > memory.at + RENEWED_MS {
        let seen = format!("a certificate that expired is not renewed, {RENEWED_MS} ms later");
        world.checks.fail("S20", seen);
    }
    let Sign::Ack { member, epochs } = sign else { return false };
    let is_new = world.members[memory.member].certificate.until > TimeMs(0);
    memory.until = world.now + 2 * FENCE_AFTER_MS;
    *member == memory.member && is_new && epochs.contains(&memory.epoch)
}

fn goes_on(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.until {
        return false;
    }
    if world.attempt(&memory.job).map(|(epoch, _)| epoch) != Some(memory.epoch) {
        world.checks.fail("S20", "an attempt was ended by the renewal of a certificate".to_owned());
    }
    world.members[memory.member].rejoins = false;
    true
}
