//! The hub is restored from a backup in which one job holds a queue's whole quota and two wait. The second job has started
//! since, on a member that reports late. The third must wait until the second has ended.

use muster_model::{Key, PartitionPolicy};
use serde_json::json;

use super::lost_indexes::complete;
use super::older_backup::{first_reported, lose, waits};
use super::stage_actions::{job, stubborn};
use crate::clients::queues::{creation, in_queue, object, queue, settings};
use crate::world::{Memory, Sign, Stage, World};

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "three jobs are submitted to a queue with quota for one", within_ms: 20_000, step: submit },
    Stage { name: "a backup is taken while the first runs", within_ms: 20_000, step: back_up },
    Stage { name: "the second runs", within_ms: 60_000, step: second_runs },
    Stage { name: "the hub is lost, and restored out of that member's reach", within_ms: 10_000, step: lose },
    Stage { name: "the hub hears from the other member", within_ms: 90_000, step: first_reported },
    Stage { name: "both members are back", within_ms: 30_000, step: waits },
    Stage { name: "the third job is complete", within_ms: 240_000, step: complete },
];

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.stands() {
        return false;
    }
    let objects = settings(json!({})).into_iter().chain([object("ResourceFlavor", "any", &json!({}))]);
    world.found(objects.chain(queue("a", &[("any", 4)], json!({}))).map(creation).collect());
    world.pods_behave("other", stubborn(120_000));
    world.pods_behave("story", stubborn(20_000));
    for key in [&Key::job("default", "story-0"), &memory.other, &memory.job] {
        world.submit(key, in_queue(job(PartitionPolicy::Keep, 30_000, 4), "a", 0));
    }
    true
}

fn back_up(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.counts.pods == 1 && world.founder_is_idle() {
        memory.backup = world.back_up();
    }
    memory.backup.is_some()
}

fn second_runs(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some((epoch, member)) = world.attempt(&memory.other) else { return false };
    (memory.member, memory.at) = (member, world.now + 2_000);
    world.has_live_pod(epoch)
}
