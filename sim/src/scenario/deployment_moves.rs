//! A Deployment is updated, drained and interrupted, and each time the leader dies as it starts a replica (S26).

use muster_model::{Command, Drain, Key, Precondition, Principal, PutMode, kinds};

use super::leader_dies_reconciling::{creates, kill_leader};
use super::relayed_dataset::upgrade;
use super::stage_actions::stubborn;
use crate::clients::queues::{creation, validated};
use crate::invariants::check_serving;
use crate::serving::{WEB, deployment, ready_pods};
use crate::world::{Memory, Sign, Stage, World};

const WANTED: usize = 2;
const NOTICE_MS: u64 = 60_000;

const PROPOSAL: Stage = Stage { name: "the leader proposes a successor", within_ms: 70_000, step: proposes };
const DEATH: Stage = Stage { name: "the leader dies", within_ms: 5_000, step: kill_leader };

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "the agents are upgraded", within_ms: 20_000, step: upgrade },
    Stage { name: "a Deployment is submitted", within_ms: 20_000, step: submit },
    Stage { name: "its replicas are ready; the template changes", within_ms: 30_000, step: update },
    PROPOSAL,
    DEATH,
    Stage { name: "all replicas are new; a member is drained", within_ms: 60_000, step: drain },
    PROPOSAL,
    DEATH,
    Stage { name: "the replicas have moved; their machine gets a notice", within_ms: 60_000, step: announce },
    PROPOSAL,
    DEATH,
    Stage { name: "they have moved again; the Deployment is deleted", within_ms: 60_000, step: delete },
];

fn submit(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.stands() {
        return false;
    }
    world.pods_behave(WEB, stubborn(3_600_000));
    world.ask_for(creation(deployment(WANTED, "first")));
    true
}

fn update(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    if settled_members(world, "first").is_none() {
        return false;
    }
    let mut put = validated(deployment(WANTED, "second")).expect("the document is valid");
    put.mode = PutMode::Replace(Precondition::default());
    world.ask_for(Command::Put(Box::new(put)));
    true
}

fn proposes(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    check(world);
    creates(WEB, world, memory, sign)
}

fn drain(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    check(world);
    let Some(members) = settled_members(world, "second") else { return false };
    memory.member = members[0];
    set_drain(world, memory.member, true);
    true
}

fn announce(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(next) = moved_from(world, memory.member) else { return false };
    set_drain(world, memory.member, false);
    memory.member = next;
    world.give_notice(next, NOTICE_MS, NOTICE_MS).is_some()
}

fn delete(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let has_moved = moved_from(world, memory.member).is_some();
    if has_moved {
        world.delete(&Key::new(kinds::DEPLOYMENT, "default", WEB));
    }
    has_moved
}

/// Returns a member with a replica, once none is left on this one.
fn moved_from(world: &mut World, member: usize) -> Option<usize> {
    check(world);
    settled_members(world, "second").filter(|members| !members.contains(&member))?.pop()
}

/// Returns the members of the replicas, if all are ready with this image and no other Pod is left.
fn settled_members(world: &World, image: &str) -> Option<Vec<usize>> {
    let state =
        world.newest_state().filter(|state| state.in_namespace(kinds::POD, "default").len() == WANTED)?;
    let pods = ready_pods(state).filter(|pod| pod.document.body.contains(image));
    let members: Vec<usize> = pods.filter_map(|pod| Some(world.attempt(&pod.key)?.1)).collect();
    (members.len() == WANTED).then_some(members)
}

fn set_drain(world: &mut World, member: usize, on: bool) {
    let member = world.members[member].name.clone();
    world.ask_for(Command::Drain(Drain {
        member,
        owner: "story".into(),
        on,
        deadline: None,
        principal: Principal::new("admin"),
    }));
}

/// Counts the pods on the members, whatever the hub knows.
fn check(world: &mut World) {
    let pods = world.members.iter().flat_map(|member| member.pods.values());
    let serving = pods
        .filter(|pod| pod.start.attempt.spec.rules.serving.is_some() && pod.runs() && !pod.is_signalled());
    check_serving(serving.count(), WANTED, &mut world.checks.found);
}
