//! Two game days and a leader change (S23, S24, L8). The first kills the leader that runs it, and the next leader
//! finishes it as planned. The second is refused while the first runs, runs afterwards, and is aborted while a guard
//! pauses an agent; soon after, nothing of it remains.

use std::sync::Arc;

use muster_model::{
    Added, DurationMs, FaultKind, GameDay, GameDayFault, GameDayLimits, Key, MemberName, PartitionPolicy,
    Selector, TargetChoice, Verdict,
};

use super::stage_actions::{job, stubborn};
use super::thaw_before_timer::runs;
use crate::base::{MEMBER_NAMES, REPLICA_NAMES, member_host};
use crate::clients::{Ask, CHAOS};
use crate::world::chaos::{abort, game_day};
use crate::world::{Memory, Sign, Stage, World};

const FIRST: &str = "first";
const SECOND: &str = "second";

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "a job is submitted", within_ms: 20_000, step: submit },
    Stage { name: "it runs", within_ms: 10_000, step: runs },
    Stage { name: "two game days exist, and the first starts", within_ms: 20_000, step: begin },
    Stage { name: "it runs; the second is asked for", within_ms: 20_000, step: first_runs },
    Stage {
        name: "the game day kills its leader, and another replica leads",
        within_ms: 20_000,
        step: leader_falls,
    },
    Stage { name: "the next leader ends it as it was planned", within_ms: 60_000, step: first_ends },
    Stage { name: "the second game day pauses an agent", within_ms: 60_000, step: second_runs },
    Stage { name: "it is aborted, and nothing is left of it", within_ms: 8_000, step: nothing_left },
];

fn fault(kind: FaultKind, after_s: u64, ttl_s: u64, targets: TargetChoice) -> GameDayFault {
    let (after, ttl) = (DurationMs::from_secs(after_s), DurationMs::from_secs(ttl_s));
    GameDayFault { after, ..GameDayFault::new(kind, ttl, targets) }
}

fn member(index: usize) -> TargetChoice {
    TargetChoice::Members { selector: Selector::default(), names: vec![MemberName::new(MEMBER_NAMES[index])] }
}

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    world.begins(&memory.job, stubborn(60_000), job(PartitionPolicy::Keep, 30_000, 1))
}

fn begin(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let Some(leader) = world.leader().filter(|_| world.stands()) else { return false };
    memory.replica = leader;
    let limits = GameDayLimits {
        members: 1,
        replicas: 1,
        gpus: None,
        duration: DurationMs::from_secs(60),
        jobs: Added::default(),
    };
    let of_hub = TargetChoice::Replicas { names: vec![REPLICA_NAMES[leader].into()] };
    let first = vec![
        fault(FaultKind::Kill, 0, memory.random.between(6, 12), of_hub),
        fault(FaultKind::Drain, 1, memory.random.between(10, 20), member(memory.member)),
    ];
    let second = vec![fault(FaultKind::Pause, 0, 30, member(1))];
    let days = [game_day(FIRST, 71, first, limits), game_day(SECOND, 72, second, limits)];
    world.ask_chaos(days.map(|command| Ask::Admin { command }));
    world.ask_chaos([Ask::RunDay { day: FIRST.into() }]);
    true
}

fn first_runs(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    let runs = day(world, FIRST).is_some_and(|day| day.status.run.is_some());
    if runs {
        world.ask_chaos([Ask::RunDay { day: SECOND.into() }]);
    } else if world.clients[CHAOS].is_idle() {
        // A leader that was just elected does not know the replicas yet, and refuses.
        world.ask_chaos([Ask::RunDay { day: FIRST.into() }]);
    }
    runs
}

fn leader_falls(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let is_down = world.replicas[memory.replica].process.is_none();
    is_down && world.leader().is_some_and(|leader| leader != memory.replica)
}

fn first_ends(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    if day(world, SECOND).is_some_and(|day| day.status.runs > 0 && day.status.last.is_none())
        && day(world, FIRST).is_some_and(|day| day.status.run.is_some())
    {
        world.checks.fail("S24", "the second game day runs beside the first".to_owned());
    }
    let ended = day(world, FIRST).and_then(|day| day.status.last.clone());
    let Some(run) = ended else { return false };
    let verdict = run.ruling().map(|ruling| (ruling.verdict, Arc::clone(&ruling.reason)));
    if !matches!(verdict, Some((Verdict::Passed, _))) {
        world.checks.fail("scenario", format!("the first game day ended otherwise: {verdict:?}"));
    }
    world.ask_chaos([Ask::RunDay { day: SECOND.into() }]);
    true
}

fn second_runs(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    let is_held = world.has_guard(member_host(1));
    if is_held {
        world.ask_chaos([Ask::Admin { command: abort(None, false) }]);
    }
    is_held
}

fn nothing_left(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    let last = day(world, SECOND).and_then(|day| day.status.last.clone());
    let is_aborted = last.is_some_and(|run| run.ruling().is_some_and(|r| r.verdict == Verdict::Aborted));
    is_aborted && world.chaos_is_over()
}

fn day<'a>(world: &'a World, name: &str) -> Option<&'a GameDay> {
    world.object(&Key::game_day(name))?.game_day()
}
