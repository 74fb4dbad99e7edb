//! The permission to start a pod is queued in the kernel of a frozen agent. In half of the seeds it is read after the
//! fence deadline but within the lease, in the other half long after the hub gave the job to the other member.

use muster_model::{AttemptState, PartitionPolicy};

use super::stage_actions::{job, stubborn};
use super::thaw_before_timer::thaw;
use crate::base::member_host;
use crate::world::{Memory, Sign, Stage, World};

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "the agents are in contact; a fenced job is submitted", within_ms: 30_000, step: submit },
    Stage { name: "an agent accepts the attempt and freezes", within_ms: 10_000, step: accepted },
    Stage { name: "the answer waits in the frozen agent's kernel", within_ms: 3_000, step: waits },
    Stage { name: "the fence deadline has passed", within_ms: 60_000, step: passed },
    Stage { name: "the agent thaws, cut off", within_ms: 20_000, step: thaw },
    Stage { name: "the answer reaches it", within_ms: 1_000, step: reaches },
    Stage { name: "the agent stays cut off after the answer", within_ms: 60_000, step: alone },
];

/// Records each agent's last acknowledgement; its deadlines count from slightly earlier.
fn hears(world: &World, memory: &mut Memory, sign: &Sign) {
    if let Sign::Ack { member, .. } = sign {
        memory.marks[*member] = world.now;
    }
}

fn submit(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    hears(world, memory, sign);
    if memory.marks.contains(&0) || !world.stands() {
        return false;
    }
    world.pods_behave("story", stubborn(90_000));
    world.submit(&memory.job, job(PartitionPolicy::Fence, 14_000, 1));
    true
}

fn accepted(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    hears(world, memory, sign);
    let attempt = world.object(&memory.job).and_then(|object| object.job()?.attempt.as_deref());
    if attempt.is_none_or(|attempt| attempt.state != AttemptState::Accepted) {
        return false;
    }
    let Some((epoch, member)) = world.attempt(&memory.job) else { return false };
    (memory.member, memory.epoch) = (member, epoch);
    world.freeze(member_host(member));
    true
}

fn waits(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    world.holds_arrivals(member_host(memory.member))
}

fn passed(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if memory.variant.is_multiple_of(2) {
        // SIGKILL would be due 12 s after the heartbeat that was acknowledged last; the lease lasts 17.5 s.
        memory.until = memory.marks[memory.member] + memory.random.between(12_100, 15_000);
    } else {
        let other = world.attempt(&memory.job).filter(|(epoch, _)| *epoch != memory.epoch);
        if !other.is_some_and(|(epoch, _)| world.has_live_pod(epoch)) {
            return false;
        }
        memory.until = world.now + memory.random.between(0, 2_000);
    }
    world.cut_off(memory.member);
    true
}

fn reaches(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    memory.until = world.now + memory.random.between(2_000, 6_000);
    true
}

fn alone(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.until {
        return false;
    }
    world.let_back(memory.member);
    true
}
