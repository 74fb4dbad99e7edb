//! A user's binding is deleted while one replica is cut off (S18). The user keeps asking every replica, and a write that was
//! permitted earlier reaches the log after the deletion. Policy, freshness and apply are the product's own.

use muster_consensus::Input;
use muster_kubeapi::access::{Action, Identity, Policy, ROLE_BINDINGS, ROLES, Rule};
use muster_kubeapi::kinds::render;
use muster_model::{Command, Decision, Key, Principal, PutMode, Spec, TimeMs, Uid};
use serde_json::{Value, json};

use crate::base::REPLICAS;
use crate::clients::put;
use crate::invariants::TENANT;
use crate::replicas::Waiter;
use crate::world::fault::around;
use crate::world::{Memory, Sign, Stage, World};

const ASKS_EVERY_MS: u64 = 200;
const CUT_MS: u64 = 15_000;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a user gets a role", within_ms: 20_000, step: grant },
    Stage { name: "the user's write is stored", within_ms: 20_000, step: writes },
    Stage {
        name: "a replica permits a write and is cut off; the binding is deleted",
        within_ms: 20_000,
        step: revoke,
    },
    Stage { name: "the user has kept asking; the replica is back", within_ms: 60_000, step: back },
];

fn grant(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.stands() {
        return false;
    }
    memory.replica = memory.random.index(REPLICAS);
    let role = json!({"rules": [Rule::new("create", "", "configmaps")]});
    let binding =
        json!({"roleRef": {"kind": "Role", "name": TENANT}, "subjects": [{"kind": "User", "name": TENANT}]});
    world.ask_for(create(memory, &key(ROLES), &role, "petra"));
    world.ask_for(create(memory, &key(ROLE_BINDINGS), &binding, "petra"));
    true
}

fn writes(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if let Some(write) = ask_all(world, memory).filter(|_| world.founder_is_idle()) {
        world.ask_for(write);
    }
    world.object(&key("configmaps")).is_some()
}

fn revoke(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(write) = ask_all(world, memory) else { return false };
    world.cut_links(&around(&[memory.replica]));
    world.delete(&key(ROLE_BINDINGS));
    world.ask_for(write);
    memory.until = world.now + CUT_MS;
    true
}

fn back(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    ask_all(world, memory);
    let is_over =
        world.now >= memory.until && world.founder_is_idle() && world.object(&key(ROLE_BINDINGS)).is_none();
    if is_over {
        world.join_links(&around(&[memory.replica]));
    }
    is_over
}

/// Asks every replica if it is time, and returns the write if the story's replica permits it.
fn ask_all(world: &mut World, memory: &mut Memory) -> Option<Command> {
    if world.now < memory.at {
        return None;
    }
    memory.at = world.now + ASKS_EVERY_MS;
    let mut decisions: Vec<_> = (0..REPLICAS).map(|replica| decide(world, replica)).collect();
    let decision = Box::new(decisions[memory.replica].take()?);
    Some(Command::Authorized {
        decision,
        command: Box::new(create(memory, &key("configmaps"), &json!({}), TENANT)),
    })
}

fn decide(world: &mut World, replica: usize) -> Option<Decision> {
    let (process, now) = (world.replicas[replica].process.as_ref()?, TimeMs(world.now));
    if !process.freshness.holds(now) {
        world.ask(replica, Waiter::Rights { began: now }, |token| Input::Read { token });
        return None;
    }
    let (state, mut policy) = (process.driver.machine().view().0, Policy::default());
    for key in [ROLES, ROLE_BINDINGS].map(key) {
        policy.follow(&key, state.get(&key).map(AsRef::as_ref));
    }
    let user = Identity { name: TENANT.to_owned(), groups: Vec::new() };
    let grant = policy.decide(&user, &Action::new("create", "configmaps").within("default"))?;
    world.checks.rights.permitted(replica, world.now, &mut world.checks.found);
    Some(Decision { revision: state.revision(), present: grant.basis().collect(), absent: Vec::new() })
}

fn key(kind: &str) -> Key {
    Key::new(kind, "default", TENANT)
}

fn create(memory: &mut Memory, key: &Key, body: &Value, user: &str) -> Command {
    let mut command = put(key, PutMode::Create { uid: Uid(memory.random.bits().into()) }, Spec::Opaque, None);
    if let Command::Put(put) = &mut command {
        (put.document, put.principal) = (render::document_of(body), Principal::new(user));
    }
    command
}
