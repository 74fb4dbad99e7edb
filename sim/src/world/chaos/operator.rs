//! Operator requests to the chaos feature: single faults, game days and aborts.

use std::collections::VecDeque;
use std::sync::Arc;

use muster_consensus::Input as RaftInput;
use muster_core::State;
use muster_leader::{ChaosFacts, Input as LeaderInput};
use muster_model::{
    AbortFaults, Added, Command, DurationMs, Event as Happening, FaultKind, FaultOwner, FaultPhase,
    FaultSpec, FaultTarget, GameDayFault, GameDayLimits, GameDaySpec, Key, MemberName, Principal, ProbeKind,
    PutMode, ResumeChaos, Ruling, Selector, Spec, StartFault, StartGameDay, StopGameDay, TargetChoice, Uid,
    Verdict, kinds,
};

use super::replica_names;
use crate::base::{HOSTS, Random};
use crate::clients::{Ask, CHAOS, TryId, put};
use crate::network::Down;
use crate::replicas::Waiter;
use crate::world::World;

/// Probes that the leader evaluates itself.
const PROBES: [ProbeKind; 2] = [ProbeKind::NoLostJob, ProbeKind::NoDoubleRun];

/// Returns the principal that requests chaos.
pub fn operator() -> Principal {
    Principal::new("petra")
}

/// Builds the command that starts a fault.
pub fn start_fault(id: &str, uid: u128, kind: FaultKind, target: FaultTarget, ttl_ms: u64) -> Command {
    Command::StartFault(Box::new(StartFault {
        id: id.into(),
        uid: Uid(uid),
        spec: FaultSpec { kind, target, ttl: DurationMs(ttl_ms), options: Added::default() },
        owner: FaultOwner::Principal(operator()),
        principal: operator(),
        replicas: replica_names(),
    }))
}

/// Builds the command that aborts one fault or all of them.
pub fn abort(id: Option<Arc<str>>, stop: bool) -> Command {
    Command::AbortFaults(AbortFaults { id, stop, principal: operator() })
}

/// Builds the command that creates a game day.
pub fn game_day(name: &str, uid: u128, faults: Vec<GameDayFault>, limits: GameDayLimits) -> Command {
    let spec = GameDaySpec {
        schedule: None,
        suspend: false,
        dry_run: false,
        seed: 7,
        faults,
        probes: PROBES.to_vec(),
        limits,
        ..GameDaySpec::default()
    };
    put(&Key::game_day(name), PutMode::Create { uid: Uid(uid) }, Spec::GameDay(Arc::new(spec)), None)
}

/// Generates a random game day on these members. It may exceed its own limits.
pub fn random_day(random: &mut Random, members: &Selector) -> (Vec<GameDayFault>, GameDayLimits) {
    let fault = |random: &mut Random| {
        // The later kinds act on real sockets, disks and backends. The simulator has its own faults for those.
        let kind = *random.pick(&FaultKind::ALL[..=FaultKind::PodKill as usize]);
        let of_hub = matches!(kind, FaultKind::Kill | FaultKind::Pause) && random.chance(400);
        GameDayFault {
            kind,
            after: DurationMs(random.below(8_000)),
            ttl: DurationMs(random.between(1_000, 15_000)),
            count: random.between(1, 2) as u32,
            targets: match of_hub {
                true => TargetChoice::Replicas { names: Vec::new() },
                false => TargetChoice::Members { selector: members.clone(), names: Vec::new() },
            },
            draw: Added::default(),
            options: Added::default(),
        }
    };
    let faults = (0..random.between(1, 3)).map(|_| fault(random)).collect();
    let limits = GameDayLimits {
        members: random.between(1, 2) as u32,
        replicas: 1,
        gpus: random.chance(300).then_some(30),
        duration: DurationMs(40_000),
        jobs: Added::default(),
    };
    (faults, limits)
}

impl World {
    /// Queues requests for the chaos operator.
    pub(crate) fn ask_chaos(&mut self, asks: impl IntoIterator<Item = Ask>) {
        self.clients[CHAOS].asks.extend(asks);
        self.wake_client(CHAOS, 1);
    }

    /// Lifts all chaos faults: no process stays down or paused, and the operator aborts everything in the log.
    pub(crate) fn stop_chaos(&mut self) {
        self.chaos.is_lifted = true;
        (0..HOSTS).for_each(|host| self.end_guard(host));
        self.clients[CHAOS].asks = VecDeque::new();
        self.ask_chaos([Ask::Admin { command: abort(None, true) }]);
    }

    /// Aborts one fault, all faults or the game day, or sets and releases the emergency stop, at random.
    pub(crate) fn end_some_chaos(&mut self, random: &mut Random) {
        let state = self.newest_state();
        let open: Vec<Arc<str>> =
            state.iter().flat_map(|state| state.open_faults()).map(|o| Arc::clone(&o.key.name)).collect();
        let day = state.and_then(running_day);
        let command = match (random.below(4), day) {
            (0, _) if !open.is_empty() => abort(Some(Arc::clone(random.pick(&open))), false),
            (1, Some(day)) => {
                let ruling = Ruling { verdict: Verdict::Aborted, reason: "enough".into() };
                Command::StopGameDay(StopGameDay { day, run: None, ruling, principal: operator() })
            }
            (2, _) => abort(None, true),
            _ => abort(None, false),
        };
        let resume = Command::ResumeChaos(ResumeChaos { principal: operator() });
        self.ask_chaos([command, resume].map(|command| Ask::Admin { command }));
    }

    /// Runs a game day with the leader's current plan for it.
    pub(crate) fn run_day(&mut self, replica: usize, id: TryId, day: &str) -> bool {
        let Some(process) = &self.replicas[replica].process else { return false };
        let Some(planned) = process.task.day_plan(day) else { return false };
        let start = StartGameDay {
            day: day.into(),
            uid: planned.uid,
            hash: planned.hash,
            plan: planned.plan,
            approved: Some(planned.hash),
            principal: operator(),
        };
        let bytes = self.entry(replica, Command::StartGameDay(Box::new(start)));
        self.ask(replica, Waiter::Write(id), |token| RaftInput::Propose { token, bytes });
        true
    }

    /// About once a second, gives the leader's game-day timer its external facts and resends orders that may have been
    /// lost.
    pub(crate) fn tell_chaos_facts(&mut self, replica: usize) {
        let facts =
            ChaosFacts { replicas: replica_names(), answering: replica_names(), ..ChaosFacts::default() };
        self.lead(replica, LeaderInput::ChaosFacts(facts));
        let Some(process) = &self.replicas[replica].process else { return };
        let state = process.driver.machine().view().0;
        let late = state.open_faults().filter_map(|object| {
            let fault = object.fault()?;
            let is_late = fault.phase == FaultPhase::Pending || fault.aborted.is_some();
            fault.spec.target.member().filter(|_| is_late).cloned()
        });
        let late: Vec<MemberName> = late.collect();
        late.iter().for_each(|member| self.tell_member_its_orders(replica, member));
    }

    /// Sends changed faults to their members over the sessions.
    pub(crate) fn tell_changed_faults(&mut self, replica: usize, events: &[Happening]) {
        for event in events {
            let Happening::Changed { key, new: Some(new), .. } = event else { continue };
            if !key.is(kinds::FAULT) {
                continue;
            }
            if let Some(member) = new.fault().and_then(|fault| fault.spec.target.member()).cloned() {
                self.tell_member_its_orders(replica, &member);
            }
        }
    }

    fn tell_member_its_orders(&mut self, replica: usize, member: &MemberName) {
        let Some(process) = &self.replicas[replica].process else { return };
        let state = process.driver.machine().view().0;
        let orders = state.fault_orders(&FaultTarget::Member(member.clone()), self.hub_time(replica));
        let streams: Vec<u64> = process.task.held_streams().collect();
        for stream in streams {
            let is_theirs =
                self.streams.get(&stream).is_some_and(|open| self.members[open.member].name == *member);
            if is_theirs && !orders.is_empty() {
                self.send_down(stream, Down::Faults(orders.clone()));
            }
        }
    }
}

fn running_day(state: &State) -> Option<Arc<str>> {
    let mut days = state.list(&Key::game_day("").kind, None, None);
    let running = days.find(|object| object.game_day().is_some_and(|day| day.status.run.is_some()))?;
    Some(Arc::clone(&running.key.name))
}
