//! The world: hosts, network, clients and checks on one thread and virtual time.
//!
//! ```text
//!  Queue --earliest event--> host paused? --yes--> waits there
//!                               | no
//!                               v
//!            replica | leader task | member | shim | client --> new events, trace lines, checks
//! ```

pub mod chaos;
mod clients;
mod event;
pub mod fault;
mod identities;
mod leader;
mod members;
mod operator;
mod pods;
pub mod pools;
mod prices;
mod reconcilers;
mod replicas;
mod restore;
mod script;
mod sign;
mod streams;
mod uploads;
mod watchers;

use std::collections::BTreeMap;
use std::rc::Rc;

use muster_core::{Applied, State};
use muster_member_machine::Input as AgentInput;
use muster_model::{Answer, Command, FenceReason, Uid};

use self::chaos::Chaos;
use self::event::{Part, PoolEvent, Queue};
use self::fault::Undo;
use self::pools::Pools;
use crate::base::{
    DRIFT_PPM, HostClock, Life, POOL_SLOTS, REPLICA_NAMES, REPLICAS, Random, SPARE, Show, Trace, member_host,
};
use crate::clients::{CHAOS, Client, CommandText, PriceFeed, Request, TryId, WATCHED, Watcher};
use crate::invariants::{AppliedEntry, Checks, job_change, moves_attempts};
use crate::members::Member;
use crate::network::{Network, Stream};
use crate::plan::{Fault, Scenario};
use crate::replicas::{ApplyCache, ApplyResult, Replica, Step};
use crate::report::Counts;

pub use event::Event;
pub use script::{Memory, Script, Stage};
pub use sign::Sign;

/// The complete state of one simulation.
pub struct World {
    pub(crate) seed: u64,
    pub(crate) scenario: Scenario,
    pub(crate) now: u64,
    pub(crate) queue: Queue,
    pub(crate) random: Random,
    pub(crate) network: Network,
    pub(crate) hosts: Vec<Host>,
    pub(crate) replicas: Vec<Replica>,
    /// The backup that the hub began with, if it was restored from one.
    pub(crate) restored: Option<State>,
    /// The replicas' shared cache of decoded and applied entries.
    pub(crate) apply_cache: Rc<ApplyCache>,
    pub(crate) members: Vec<Member>,
    pub(crate) streams: BTreeMap<u64, Stream>,
    pub(crate) next_stream: u64,
    pub(crate) clients: Vec<Client>,
    /// The product's own chaos.
    pub(crate) chaos: Chaos,
    /// Burst pools, if this seed has any.
    pub(crate) pools: Option<Box<Pools>>,
    pub(crate) feed: PriceFeed,
    /// Counter for the ids of new member folders.
    pub(crate) next_folder: u128,
    /// Counter for new join tokens.
    pub(crate) next_token: u128,
    pub(crate) watchers: Vec<Watcher>,
    /// Requests that wait for a read at a replica.
    pub(crate) requests: BTreeMap<(usize, Life, TryId), Request>,
    pub(crate) next_serial: u64,
    /// Whether clients begin new ops.
    pub(crate) clients_work: bool,
    pub(crate) plan: Vec<Fault>,
    pub(crate) active: BTreeMap<usize, Undo>,
    pub(crate) trace: Trace,
    pub(crate) checks: Checks,
    pub(crate) counts: Counts,
    /// The history that is played, if it is a named one.
    pub(crate) script: Option<Box<Script>>,
}

/// The clocks and pause state of one host.
pub struct Host {
    pub(crate) clock: HostClock,
    pub(crate) pause: Option<Pause>,
    /// Events queued until the pause ends.
    pub(crate) waiting: Vec<Event>,
}

/// An active pause of a host.
#[derive(Clone, Copy, Debug)]
pub struct Pause {
    /// The whole machine, not only its processes.
    pub(crate) whole: bool,
    /// Selects the order in which queued events are delivered.
    pub(crate) order: u64,
}

impl Pause {
    /// Whether it holds back events of this part of a host.
    fn holds(&self, part: Part) -> bool {
        self.whole || part == Part::Process
    }
}

impl Host {
    fn new(random: &mut Random) -> Host {
        let ppm = random.between(0, 2 * DRIFT_PPM) as i64 - DRIFT_PPM as i64;
        let up_ms = random.between(1_000_000, 100_000_000);
        let off_ms = random.between(0, 1_000) as i64 - 500;
        Host { clock: HostClock::new(ppm, up_ms, off_ms), pause: None, waiting: Vec::new() }
    }

    /// Whether the whole machine is paused.
    pub(crate) fn is_suspended(&self) -> bool {
        self.pause.is_some_and(|pause| pause.whole)
    }
}

impl World {
    /// A world of this seed at time 0, with nothing running.
    pub fn new(seed: u64, scenario: Scenario, plan: Vec<Fault>, show: Show) -> World {
        let mut random = Random::new(seed, 3);
        let mut hosts: Vec<Host> = (0..=member_host(SPARE)).map(|_| Host::new(&mut random)).collect();
        let mut members: Vec<Member> = (0..=SPARE).map(Member::new).collect();
        let has_pools = scenario.has_pools(seed);
        if has_pools {
            let mut random = Random::new(seed, 51);
            hosts.extend(POOL_SLOTS.map(|_| Host::new(&mut random)));
            members.extend(POOL_SLOTS.map(Member::new));
        }
        World {
            seed,
            scenario,
            now: 0,
            queue: Queue::default(),
            network: Network::new(Random::new(seed, 4)),
            hosts,
            replicas: (0..REPLICAS).map(Replica::new).collect(),
            restored: None,
            apply_cache: Rc::default(),
            members,
            streams: BTreeMap::new(),
            next_stream: 0,
            clients: (0..=CHAOS as u64).map(|client| Client::new(Random::new(seed, 10 + client))).collect(),
            chaos: Chaos::new(),
            pools: has_pools.then(|| Box::new(Pools::new(seed))),
            feed: PriceFeed::new(Random::new(seed, 20)),
            next_folder: 1_000_000,
            next_token: 1_000,
            watchers: (0..WATCHED.len()).map(|n| Watcher::new(n, Random::new(seed, 30 + n as u64))).collect(),
            requests: BTreeMap::new(),
            next_serial: 0,
            clients_work: true,
            plan,
            active: BTreeMap::new(),
            trace: Trace::new(show),
            checks: Checks::default(),
            counts: Counts::default(),
            script: None,
            random,
        }
    }

    /// Processes events up to `until`. Stops early when a promise is broken or `enough` holds.
    pub(crate) fn run_until(&mut self, until: u64, mut enough: impl FnMut(&World) -> bool) {
        while self.checks.found.is_empty() && !enough(self) {
            let Some((at, event)) = self.queue.pop(until) else {
                self.now = until;
                return;
            };
            self.now = at;
            self.take(event);
            self.play_on();
        }
    }

    /// The replica that leads in the greatest term, as it believes.
    pub(crate) fn leader(&self) -> Option<usize> {
        let led = |replica: &usize| {
            let process = self.replicas[*replica].process.as_ref()?;
            self.replicas[*replica].leads().then(|| (process.driver.position().1, *replica))
        };
        (0..REPLICAS).filter_map(|replica| led(&replica)).max().map(|(_, replica)| replica)
    }

    fn take(&mut self, event: Event) {
        let (event, has_arrived) = match event {
            Event::Arrived { event } => (*event, true),
            event => (event, false),
        };
        let link = self.link(&event);
        if let Some((from, to)) = link.filter(|_| !has_arrived)
            && self.network.is_cut(from, to)
        {
            return self.hold_back(event);
        }
        if let Some((host, part)) = self.place(&event)
            && self.hosts[host].pause.is_some_and(|pause| pause.holds(part))
        {
            // The message is now queued in the host's kernel, so a later cut does not affect it.
            let event = if link.is_some() { Event::Arrived { event: Box::new(event) } } else { event };
            return self.hosts[host].waiting.push(event);
        }
        if self.is_for_live_process(&event) {
            self.happen(event);
        }
    }

    /// The link over which an event comes.
    fn link(&self, event: &Event) -> Option<(usize, usize)> {
        match event {
            Event::Peer { from, to, .. } | Event::FaultQuestion { from, to, .. } => {
                (from != to).then_some((*from, *to))
            }
            Event::FaultAnswer { from, answer } => (*from != answer.host()).then_some((*from, answer.host())),
            Event::Dial { stream } | Event::StreamUp { stream } => {
                self.streams.get(stream).map(|open| (member_host(open.member), open.replica))
            }
            Event::StreamDown { stream } => {
                self.streams.get(stream).map(|open| (open.replica, member_host(open.member)))
            }
            _ => None,
        }
    }

    /// Handles an event on a cut link: datagrams are dropped, stream data is retransmitted.
    fn hold_back(&mut self, event: Event) {
        self.network.hurt += 1;
        if matches!(event, Event::StreamUp { .. } | Event::StreamDown { .. }) {
            let again = self.network.again();
            self.queue.push(self.now + again, event);
        }
    }

    /// Returns the host and part that handle an event; `None` if no pause can delay it.
    fn place(&self, event: &Event) -> Option<(usize, Part)> {
        let host = match event {
            Event::ReplicaTick { replica, .. }
            | Event::Turn { replica, .. }
            | Event::TaskTick { replica, .. }
            | Event::TaskTurn { replica, .. }
            | Event::SnapshotWritten { replica, .. }
            | Event::Request { replica, .. }
            | Event::StartReplica { replica, .. }
            | Event::Peer { to: replica, .. }
            | Event::FaultQuestion { to: replica, .. } => *replica,
            Event::FaultLook { host, .. } | Event::HeldLook { host, .. } => *host,
            Event::FaultTimeout { host, .. } => *host,
            Event::FaultAnswer { answer, .. } if answer.is_for_guard() => {
                return Some((answer.host(), Part::Shim));
            }
            Event::FaultAnswer { answer, .. } => answer.host(),
            Event::GuardLook { host, .. } => return Some((*host, Part::Shim)),
            Event::Dial { stream } | Event::StreamUp { stream } => self.streams.get(stream)?.replica,
            Event::StreamDown { stream } | Event::DialTimeout { stream } => {
                member_host(self.streams.get(stream)?.member)
            }
            Event::Redial { member, .. }
            | Event::AgentTick { member, .. }
            | Event::Adopt { member, .. }
            | Event::Observe { member, .. }
            | Event::Forget { member, .. }
            | Event::MayAccept { member, .. }
            | Event::MayMove { member, .. }
            | Event::Inventory { member }
            | Event::StartAgent { member, .. } => member_host(*member),
            Event::Shim { member, .. } => return Some((member_host(*member), Part::Shim)),
            Event::Response { .. } | Event::Client { .. } => return None,
            Event::DeclareLost { .. } | Event::CareForReplica { .. } | Event::LookAfterMembers => {
                return None;
            }
            Event::Vanish { .. } | Event::Rejoin { .. } | Event::Rejoined { .. } => return None,
            Event::Fault { .. } | Event::Mend { .. } | Event::Watch { .. } => return None,
            Event::Arrived { event } => return self.place(event),
            // The replica starts each part of a run; a started part continues while the replica is paused.
            Event::Pool(PoolEvent::Begin { replica, .. }) => *replica,
            Event::Pool(PoolEvent::Done { replica, .. }) => return Some((*replica, Part::Shim)),
            Event::Pool(PoolEvent::Join { slot, .. }) => member_host(*slot),
            Event::Pool(_) => return None,
        };
        Some((host, Part::Process))
    }

    fn is_for_live_process(&self, event: &Event) -> bool {
        match event {
            Event::ReplicaTick { replica, life }
            | Event::Turn { replica, life }
            | Event::TaskTick { replica, life }
            | Event::TaskTurn { replica, life }
            | Event::SnapshotWritten { replica, life }
            | Event::CareForReplica { replica, life }
            | Event::StartReplica { replica, life } => self.replicas[*replica].life == *life,
            Event::Redial { member, life }
            | Event::AgentTick { member, life }
            | Event::Adopt { member, life }
            | Event::Observe { member, life, .. }
            | Event::DeclareLost { member, life }
            | Event::Forget { member, life, .. }
            | Event::MayAccept { member, life, .. }
            | Event::MayMove { member, life, .. }
            | Event::StartAgent { member, life } => self.members[*member].life == *life,
            Event::Shim { member, boot, .. } => self.members[*member].boot == *boot,
            Event::FaultLook { host, life }
            | Event::HeldLook { host, life }
            | Event::FaultTimeout { host, life, .. } => self.life_of(*host) == *life,
            Event::Peer { .. }
            | Event::Arrived { .. }
            | Event::Request { .. }
            | Event::Response { .. }
            | Event::Client { .. }
            | Event::Dial { .. }
            | Event::StreamUp { .. }
            | Event::StreamDown { .. }
            | Event::DialTimeout { .. }
            | Event::LookAfterMembers
            | Event::Inventory { .. }
            | Event::Vanish { .. }
            | Event::Rejoin { .. }
            | Event::Rejoined { .. }
            | Event::Fault { .. }
            | Event::Mend { .. }
            | Event::Watch { .. }
            | Event::GuardLook { .. }
            | Event::FaultQuestion { .. }
            | Event::FaultAnswer { .. }
            | Event::Pool(..) => true,
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::ReplicaTick { replica, life } => self.replica_tick(replica, life),
            Event::Turn { replica, .. } => self.turn(replica),
            Event::TaskTick { replica, life } => self.task_tick(replica, life),
            Event::TaskTurn { replica, .. } => self.task_turn(replica),
            Event::SnapshotWritten { replica, .. } => self.snapshot_written(replica),
            Event::Peer { from, to, bytes } => self.peer_arrived(from, to, bytes),
            Event::Request { replica, request } => self.request_arrived(replica, *request),
            Event::Response { response } => self.response_arrived(*response),
            Event::Client { client, turn } => self.client_turn(client, turn),
            Event::Dial { stream } => self.dial_arrived(stream),
            Event::StreamUp { stream } => self.stream_up(stream),
            Event::StreamDown { stream } => self.stream_down(stream),
            Event::Redial { member, .. } => self.dial(member),
            Event::DialTimeout { stream } => self.dial_timed_out(stream),
            Event::AgentTick { member, life } => self.agent_tick(member, life),
            Event::Adopt { member, .. } => self.adopt(member),
            Event::Observe { member, pod, seen, .. } => self.observed(member, pod, *seen),
            Event::Shim { member, pod, .. } => self.shim_looks(member, pod),
            Event::StartReplica { replica, .. } => self.start_replica(replica),
            Event::StartAgent { member, .. } => self.start_agent(member),
            Event::Arrived { event } => self.happen(*event),
            Event::Forget { member, uids, .. } => self.agent_step(member, AgentInput::ForgetJobs { uids }),
            Event::MayAccept { member, epoch, .. } => {
                self.agent_step(member, AgentInput::MayAccept { epoch })
            }
            Event::MayMove { member, epoch, .. } => self.agent_step(member, AgentInput::MayMove { epoch }),
            Event::Inventory { member } => self.read_inventory(member),
            Event::Vanish { member } => self.vanish(member),
            Event::Rejoin { member } => self.rejoin(member),
            Event::Rejoined { member, from } => self.rejoined(member, from),
            Event::CareForReplica { replica, life } => self.care_for_replica(replica, life),
            Event::DeclareLost { member, life } => self.operator_comes(member, life),
            Event::LookAfterMembers => self.look_after_members(),
            Event::Fault { number } => {
                self.plan_fault(number + 1);
                self.strike(number);
            }
            Event::Mend { number } => self.mend(number),
            Event::Watch { watcher } => self.watcher_turn(watcher),
            Event::FaultLook { host, .. } => self.fault_look(host),
            Event::HeldLook { host, .. } => self.held_look(host),
            Event::GuardLook { host, number } => self.guard_look(host, number),
            Event::FaultQuestion { to, question, .. } => self.fault_question_arrived(to, *question),
            Event::FaultAnswer { answer, .. } => self.fault_answer_arrived(*answer),
            Event::FaultTimeout { host, number, .. } => self.fault_question_timed_out(host, number),
            Event::Pool(event) => self.pool_event(event),
        }
    }

    /// Checks an entry that a replica applied. Once-per-entry checks run on the first replica to apply it.
    pub(crate) fn check_step(&mut self, replica: usize, step: &Step) {
        let checks = &mut self.checks;
        checks.same_bytes.applied(replica, step.index, step.digest, &mut checks.found);
        let is_new = checks.raft.applied(step.index, &step.bytes, &mut checks.found);
        if is_new {
            checks.revoked.committed(&step.bytes, &mut checks.found);
        }
        if let Some(first) = step.first.as_ref().filter(|_| is_new) {
            self.check_first(replica, step.index, first);
        }
    }

    fn check_first(&mut self, replica: usize, index: u64, first: &ApplyResult) {
        let (command, after) = (&first.entry.command, &first.after);
        let Applied { answer, events } = &first.applied;
        self.counts.coverage.applied(command, answer);
        let revision = after.revision().0;
        let text = format_args!("{index} revision {revision} {}", CommandText(command));
        self.trace.line(self.now, REPLICA_NAMES[replica], "applies", text);
        if let Command::FenceAttempts { attempts, reason: FenceReason::DeadlinePassed, .. } = command {
            self.counts.fenced += attempts.len() as u64;
        }
        let moves = events.iter().any(moves_attempts);
        let live = if moves { self.live_pods() } else { Vec::new() };
        self.checks.applied(&AppliedEntry { index, command, events, after, live: &live });
        self.checks.revoked.changed(events, self.now);
        self.checks.rights.changed(events, self.now, &mut self.checks.found);
        if self.checks.faults_end.committed(command, answer, events, self.now, &mut self.checks.found) {
            self.note_hub_clocks();
        }
        if matches!(answer, Answer::Stored(_)) {
            self.chaos_admitted(command);
        }
        self.check_pools(events, after);
        self.sign(|| Sign::Applied { changed: events.len() });
        for event in events {
            let Some(change) = job_change(event) else { continue };
            self.counts.grants += u64::from(moves_attempts(event) && change.has_attempt());
            if let (Some(gone), None) = (change.old, change.new) {
                self.tell_members_of_the_end(gone.meta.uid);
            }
        }
    }

    /// Notifies members that a deleted job's pods and logs can be removed. A member that misses this keeps them.
    fn tell_members_of_the_end(&mut self, uid: Uid) {
        for member in 0..self.members.len() {
            let (life, delay) = (self.members[member].life, self.random.between(5, 2_000));
            self.queue.push(self.now + delay, Event::Forget { member, life, uids: vec![uid] });
        }
    }
}
