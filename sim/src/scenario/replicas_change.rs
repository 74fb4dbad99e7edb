//! The hub goes from three replicas to one and back, by the product's steps and under faults. Removed replicas keep running
//! until their host is needed. Two changes that would cost the quorum must not happen.
//!
//! `memory.replica` is the host that changes, `at` the time of the next step, and `until` the end of a wait.

use muster_consensus::{Input, MembershipChange, ReplicaId, Status, Token};
use muster_leader::replica_change::{Backlog, Change, Step, Survey};

use crate::base::REPLICAS;
use crate::clients::{FOUNDER, probe};
use crate::plan::{Fault, FaultKind};
use crate::world::{Event, Memory, Sign, Stage, World};

const STEP_MS: u64 = 200;
/// The time for which something that must not happen gets its chance.
const TRIAL_MS: u64 = 8_000;
const WRITE_MS: u64 = 30_000;
const CHANGE_MS: u64 = 180_000;
const FAULTS: &[FaultKind] = &[
    FaultKind::LeaderKilled,
    FaultKind::LeaderPaused,
    FaultKind::LeaderCut,
    FaultKind::LeaderDeaf,
    FaultKind::ReplicaPower,
    FaultKind::AllPower,
    FaultKind::Handover,
    FaultKind::Loss,
    FaultKind::Delay,
];

const WRITE: Stage = Stage { name: "a write is sent", within_ms: 1_000, step: write };
const SERVES: Stage = Stage { name: "the hub acknowledges it", within_ms: 2 * WRITE_MS, step: serves };

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "clients work, and a follower is lost for good", within_ms: 20_000, step: lose_follower },
    Stage {
        name: "the removal of the other follower is asked for",
        within_ms: 2 * TRIAL_MS,
        step: remove_wrong_one,
    },
    WRITE,
    SERVES,
    Stage { name: "the lost follower is removed", within_ms: CHANGE_MS, step: remove },
    Stage { name: "the leader is to go", within_ms: CHANGE_MS, step: choose_leader },
    Stage { name: "it is removed", within_ms: CHANGE_MS, step: remove },
    WRITE,
    SERVES,
    Stage { name: "a host gets a new id", within_ms: CHANGE_MS, step: renew_host },
    Stage { name: "it is added, but does not start", within_ms: 2 * TRIAL_MS, step: add_absent },
    WRITE,
    SERVES,
    Stage { name: "it starts and is promoted", within_ms: CHANGE_MS, step: add },
    Stage { name: "the last host gets a new id", within_ms: CHANGE_MS, step: renew_host },
    Stage { name: "it is promoted too", within_ms: CHANGE_MS, step: add },
    Stage { name: "the faults are over, and a follower stops", within_ms: CHANGE_MS, step: stop_follower },
    WRITE,
    SERVES,
    Stage {
        name: "it returns as the leader dies and the third loses its folder",
        within_ms: 10_000,
        step: lose_folder,
    },
    WRITE,
    SERVES,
];

fn lose_follower(world: &mut World, memory: &mut Memory, sign: &Sign) -> bool {
    if !world.stands() || !stop_follower(world, memory, sign) {
        return false;
    }
    for client in 0..FOUNDER {
        world.queue.push(world.now, Event::Client { client, turn: 0 });
    }
    memory.until = world.now + TRIAL_MS;
    true
}

fn stop_follower(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let is_whole = survey(world).is_some_and(|survey| survey.current.len() == REPLICAS);
    let Some(leader) = world.leader() else { return false };
    if !is_whole || !world.active.is_empty() {
        return false;
    }
    memory.replica = (leader + 1) % REPLICAS;
    world.stop_replica(memory.replica, true);
    true
}

fn remove_wrong_one(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let healthy = world.replicas[(memory.replica + 1) % REPLICAS].id.get();
    advance(world, memory, Change::Leave(healthy));
    world.now >= memory.until
}

fn write(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    world.ask_for(probe(world.now));
    memory.until = world.now + WRITE_MS;
    true
}

fn serves(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.now > memory.until {
        world.checks.fail("L1", "the hub takes no writes after a change of its replicas".to_owned());
    }
    world.founder_is_idle()
}

fn choose_leader(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(leader) = world.leader() else { return false };
    memory.replica = leader;
    true
}

fn remove(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let id = world.replicas[memory.replica].id.get();
    advance(world, memory, Change::Leave(id))
}

fn renew_host(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(survey) = survey(world) else { return false };
    let is_free = |host: &usize| !survey.voters.contains(&world.replicas[*host].id.get());
    let Some(host) = (0..REPLICAS).find(is_free) else { return false };
    world.stop_replica(host, true);
    world.replicas[host].renew();
    memory.replica = host;
    memory.until = world.now + TRIAL_MS;
    true
}

fn add_absent(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let id = world.replicas[memory.replica].id.get();
    advance(world, memory, Change::Join(id));
    world.now >= memory.until
}

fn add(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if world.replicas[memory.replica].process.is_none() {
        world.start_replica(memory.replica);
    }
    let id = world.replicas[memory.replica].id.get();
    advance(world, memory, Change::Join(id))
}

fn lose_folder(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(leader) = world.leader() else { return false };
    let third = World::others(leader).find(|host| *host != memory.replica).expect("there are three");
    world.stop_replica(leader, true);
    world.stop_replica(third, true);
    world.replicas[third].disk.wipe();
    // The leader's last messages are gone by the time the two start.
    world.restart_replica_in(third, 1_000);
    world.restart_replica_in(memory.replica, 1_000);
    world.restart_replica_in(leader, TRIAL_MS);
    true
}

/// Takes the next step of a change if one is due, often with a fault right behind it. Returns whether the change is done.
fn advance(world: &mut World, memory: &mut Memory, change: Change) -> bool {
    if world.now < memory.at {
        return false;
    }
    memory.at = world.now + STEP_MS;
    let (Some(leader), Some(survey)) = (world.leader(), survey(world)) else { return false };
    // Nobody waits for the answer, so the token only has to differ from the replica's own.
    let token = Token((1 << 62) + world.now);
    let propose = |change: fn(ReplicaId) -> MembershipChange, id| Input::ChangeMembership {
        token,
        change: change(ReplicaId::new(id).expect("ids start at 1")),
    };
    let input = match survey.next_step(change) {
        Ok(Step::AddLearner(id)) => propose(MembershipChange::AddLearner, id),
        Ok(Step::Promote(id)) => propose(MembershipChange::Promote, id),
        Ok(Step::Remove(id)) => propose(MembershipChange::Remove, id),
        Ok(Step::HandOver(id)) => Input::TransferLeadership { to: ReplicaId::new(id) },
        Ok(Step::Finish) => return true,
        Err(_) => return false,
    };
    world.give(leader, input);
    let random = &mut memory.random;
    if random.chance(800) {
        let at = world.now + random.below(20);
        world.plan.push(Fault {
            at,
            lasts: random.between(50, 3_000),
            kind: *random.pick(FAULTS),
            pick: random.bits(),
        });
        world.queue.push(at, Event::Fault { number: world.plan.len() - 1 });
    }
    false
}

/// Returns the leader's knowledge, once it has applied its whole log.
fn survey(world: &World) -> Option<Survey> {
    let leader = world.replicas[world.leader()?].status()?;
    if leader.applied < leader.last_index {
        return None;
    }
    let is_current =
        |status: &Status| status.term == leader.term && status.applied >= leader.applied && !status.abstains;
    let current = world.replicas.iter().filter_map(|replica| replica.status()).filter(is_current);
    Some(Survey {
        leader: leader.id.get(),
        voters: leader.membership.voters.iter().map(|id| id.get()).collect(),
        learners: leader.membership.learners.iter().map(|id| id.get()).collect(),
        current: current.map(|status| (status.id.get(), Backlog::default())).collect(),
    })
}
