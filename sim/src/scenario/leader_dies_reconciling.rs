//! Leaders die while a reconciler's write is on its way through the log. Whether or not that write commits, no start time
//! gets two Jobs, `Forbid` holds, and groups are replaced only by their rolling update (S2).

use muster_kubeapi::kinds::{StoredKind, render};
use muster_model::{Command, Key, Precondition, PutMode, kinds};
use serde_json::{Value, json};

use super::stage_actions::stubborn;
use crate::base::REPLICAS;
use crate::clients::queues::{creation, object, validated};
use crate::world::{Memory, Sign, Stage, World};

/// A CronJob that keeps no history, so only its status remembers the last start.
const BRIEF: &str = "brief";
/// A CronJob under `Forbid` whose Job outlasts the story.
const SINGLE: &str = "single";
const SET: &str = "serve";
const GROUPS: u64 = 2;
/// Longer than the interval of the schedules.
const OUTAGE_MS: u64 = 65_000;
const LOOK_MS: u64 = 400;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "two CronJobs and a LeaderWorkerSet are submitted", within_ms: 20_000, step: submit },
    Stage { name: "the leader proposes a group", within_ms: 10_000, step: creates_group },
    Stage { name: "the leader dies", within_ms: 5_000, step: kill_leader },
    Stage { name: "the next leader proposes the Job under Forbid", within_ms: 70_000, step: creates_single },
    Stage { name: "all replicas die until after the next start time", within_ms: 5_000, step: kill_all },
    Stage { name: "a leader proposes a missed Job", within_ms: 80_000, step: creates_brief },
    Stage { name: "that leader dies too", within_ms: 5_000, step: kill_leader },
    Stage { name: "all groups are ready; the template changes", within_ms: 90_000, step: update },
    Stage { name: "the leader proposes an updated group", within_ms: 60_000, step: creates_group },
    Stage { name: "the leader dies during the update", within_ms: 5_000, step: kill_leader },
    Stage { name: "all groups are updated and ready", within_ms: 90_000, step: is_updated },
    Stage { name: "the schedule goes on", within_ms: 70_000, step: creates_brief },
    Stage {
        name: "the Job under Forbid still runs; the owners are deleted",
        within_ms: 20_000,
        step: delete,
    },
];

fn submit(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.stands() {
        return false;
    }
    world.pods_behave(BRIEF, stubborn(1_000));
    world.pods_behave(SINGLE, stubborn(3_600_000));
    world.pods_behave(SET, stubborn(3_600_000));
    world.ask_for(creation(cron_job(BRIEF, "Allow")));
    world.ask_for(creation(cron_job(SINGLE, "Forbid")));
    world.ask_for(creation(leader_worker_set("old")));
    true
}

fn creates_group(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    creates(SET, world, memory, sign)
}

fn creates_single(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    creates(SINGLE, world, memory, sign)
}

fn creates_brief(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    creates(BRIEF, world, memory, sign)
}

/// Waits for the proposal of an owner's child, and chooses a moment around its commit.
pub(super) fn creates(owner: &str, world: &World, memory: &mut Memory, sign: &Sign) -> bool {
    let Sign::CreatesChild { replica, child } = sign else { return false };
    memory.replica = *replica;
    memory.until = world.now + memory.random.below(20);
    child.name.starts_with(owner)
}

pub(super) fn kill_leader(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.until {
        return false;
    }
    world.stop_replica(memory.replica, memory.random.chance(500));
    world.restart_replica_in(memory.replica, memory.random.between(500, 5_000));
    true
}

fn kill_all(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now < memory.until {
        return false;
    }
    for replica in 0..REPLICAS {
        world.stop_replica(replica, memory.random.chance(500));
        world.restart_replica_in(replica, OUTAGE_MS);
    }
    true
}

fn update(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if !serves(world, memory, "old") {
        return false;
    }
    let mut put = validated(leader_worker_set("new")).expect("the document is valid");
    put.mode = PutMode::Replace(Precondition::default());
    world.ask_for(Command::Put(Box::new(put)));
    true
}

fn is_updated(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    serves(world, memory, "new")
}

fn delete(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    let single = key(kinds::CRON_JOB, SINGLE);
    let Some(status) = shown(world, &single).map(|mut cron_job| cron_job["status"].take()) else {
        return false;
    };
    if status["active"].as_array().map(Vec::len) != Some(1) {
        return false;
    }
    for owner in [single, key(kinds::CRON_JOB, BRIEF), key(kinds::LEADER_WORKER_SET, SET)] {
        world.delete(&owner);
    }
    true
}

/// Whether the LeaderWorkerSet has this image, and reports all groups as updated and ready.
fn serves(world: &World, memory: &mut Memory, image: &str) -> bool {
    // Rendering costs more than most events.
    if world.now < memory.at {
        return false;
    }
    memory.at = world.now + LOOK_MS;
    let Some(set) = shown(world, &key(kinds::LEADER_WORKER_SET, SET)) else { return false };
    let template = &set["spec"]["leaderWorkerTemplate"]["workerTemplate"];
    template["spec"]["containers"][0]["image"] == image
        && set["status"]["updatedReplicas"] == GROUPS
        && set["status"]["readyReplicas"] == GROUPS
}

fn shown(world: &World, key: &Key) -> Option<Value> {
    Some(render::value(StoredKind::of(&key.kind)?, world.object(key)?))
}

fn key(kind: &str, name: &str) -> Key {
    Key::new(kind, "default", name)
}

fn cron_job(name: &str, policy: &str) -> Value {
    let mut template = pod_template("batch");
    template["spec"]["restartPolicy"] = json!("Never");
    let spec = json!({"schedule": "* * * * *", "concurrencyPolicy": policy, "successfulJobsHistoryLimit": 0,
        "jobTemplate": {"spec": {"template": template}}});
    object("CronJob", name, &spec)
}

fn leader_worker_set(image: &str) -> Value {
    let spec = json!({"replicas": GROUPS, "leaderWorkerTemplate": {"size": 2, "workerTemplate": pod_template(image)}});
    object("LeaderWorkerSet", SET, &spec)
}

fn pod_template(image: &str) -> Value {
    let container = json!({"name": "main", "image": image, "command": ["work"], "resources": {"limits": {"nvidia.com/gpu": 1}}});
    json!({"spec": {"terminationGracePeriodSeconds": 2, "containers": [container]}})
}
