//! One run: a safety phase with faults, then a liveness phase without.

use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use muster_core::State;
use muster_leader::Config;
use muster_proto::log;

use crate::base::{MEMBERS, REPLICAS, Show};
use crate::clients::queue_actions::resume_all;
use crate::clients::queues::{creation, random_tree};
use crate::clients::{FIRST_MS, FOUNDER, IMPORTER, declare_lost, founding, probe};
use crate::invariants::{
    CHAOS_MS, LEADER_MS, LEVEL_MS, MAX_TERMS_AFTER_HEALING, Replay, SERVICE_MS, SPLIT_VOTE_MS, Violation,
    check_replay, unfinished_jobs, unready_members,
};
use crate::plan::{Fault, SAFETY_MS, Scenario, WHOLE_MS};
use crate::replicas::{empty_state, read_state, write_state};
use crate::report::Counts;
use crate::scenario::stages_of;
use crate::world::pools::pool;
use crate::world::{Event, Script, World};

/// Between the last stage of a story and the liveness phase.
const AFTER_STORY_MS: u64 = 3_000;
/// Time limit after healing for members to become ready.
const READY_MS: u64 = 40_000;
/// L3: time limit after healing for all jobs to finish. The longest waits in the queue and then runs several 100 s pods
/// in sequence, with back-offs between them.
const FINISH_MS: u64 = 900_000;
/// Interval at which liveness conditions are polled after healing.
const LOOK_MS: u64 = 400;
/// One seed in this many replays its whole log at the end.
const REPLAYED: u64 = 8;
/// Time limit for idle burst pool members to be removed.
const REST_MS: u64 = 150_000;

/// The parameters of one run.
#[derive(Clone, Debug)]
pub struct RunSpec {
    pub seed: u64,
    pub scenario: Scenario,
    /// The faults, if they are not those of the seed.
    pub plan: Option<Vec<Fault>>,
    /// If set, the run ends at this time without a liveness phase.
    pub until: Option<u64>,
    /// Where the trace goes.
    pub show: Show,
}

/// The result of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunReport {
    pub seed: u64,
    pub scenario: Scenario,
    /// The first promise that was broken.
    pub violation: Option<Violation>,
    /// The run's statistics.
    pub counts: Counts,
    /// Hash over all lines of the trace.
    pub trace_hash: u64,
}

/// Runs one seed. A panic of the parts under test is a broken promise, too.
pub fn run(spec: &RunSpec) -> RunReport {
    let plan = spec.plan.clone().unwrap_or_else(|| spec.scenario.plan(spec.seed));
    let mut world = World::new(spec.seed, spec.scenario, plan, spec.show);
    world.script =
        spec.scenario.story().map(|story| Box::new(Script::new(story, stages_of(story), spec.seed)));
    let ended = catch_unwind(AssertUnwindSafe(|| world.play(spec.until)));
    let panic = ended.err().map(|panic| {
        let seen = panic_text(&*panic);
        // Raft's own assertions count as S14; their messages end with the replica id.
        let promise = if seen.contains("raft_id: ") { "S14" } else { "panic" };
        Violation { promise: promise.to_owned(), seen }
    });
    if let Some(violation) = &panic {
        world.trace.line(
            world.now,
            "world",
            "violation",
            format_args!("{} {}", violation.promise, violation.seen),
        );
    }
    let violation = panic.or_else(|| world.checks.found.first().cloned());
    let mut counts = world.counts.clone();
    counts.messages_disturbed = world.network.hurt;
    counts.jobs = world.checks.acknowledged.count() as u64;
    counts.entries = world.checks.raft.entries() as u64;
    counts.terms = world.checks.raft.terms() as u64;
    counts.virtual_ms = world.now;
    counts.least = Some((counts.operations, counts.virtual_ms));
    RunReport { seed: spec.seed, scenario: spec.scenario, violation, counts, trace_hash: world.trace.hash() }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("without a message").to_owned()
}

impl World {
    fn play(&mut self, until: Option<u64>) {
        self.begin_all();
        match self.script.is_some() {
            true => {
                self.run_until(u64::MAX, |world| {
                    world.script.as_ref().is_some_and(|script| script.is_over())
                });
                self.run_until(self.now + AFTER_STORY_MS, |_| false);
            }
            false => self.run_until(until.unwrap_or(SAFETY_MS).min(SAFETY_MS), |_| false),
        }
        if self.checks.found.is_empty() && until.is_none() {
            self.heal();
        }
        if let Some(violation) = self.checks.found.first() {
            let now = self.now;
            self.trace.line(
                now,
                "world",
                "violation",
                format_args!("{} {}", violation.promise, violation.seen),
            );
        }
    }

    fn begin_all(&mut self) {
        (0..REPLICAS).for_each(|replica| self.start_replica(replica));
        (0..MEMBERS).for_each(|member| self.start_agent(member));
        self.found(founding());
        if self.scenario == Scenario::Queues {
            let tree = random_tree(&mut self.random);
            self.found(tree.into_iter().map(creation).collect());
        }
        if self.pools.is_some() {
            self.found(vec![pool()]);
        }
        let clients = if self.script.is_some() { 0 } else { FOUNDER };
        for client in 0..clients {
            self.queue.push(FIRST_MS + 100 * client as u64, Event::Client { client, turn: 0 });
        }
        if self.script.is_none() || self.pools.is_some() {
            self.queue.push(4_200, Event::Client { client: IMPORTER, turn: 0 });
        }
        for watcher in 0..self.watchers.len() {
            self.queue.push(5_000, Event::Watch { watcher });
        }
        self.queue.push(10_000, Event::LookAfterMembers);
        self.plan_fault(0);
    }

    /// Schedules a fault. Each fault schedules the next, which keeps the event queue small.
    pub(super) fn plan_fault(&mut self, number: usize) {
        if let Some(fault) = self.plan.get(number) {
            self.queue.push(fault.at, Event::Fault { number });
        }
    }

    /// The liveness phase.
    fn heal(&mut self) {
        let healed = self.now;
        self.clients_work = false;
        self.lift_all();
        self.found(vec![probe(1)]);
        self.demand_leader();
        let (committed, terms) = self.committed();
        let founder_is_idle = |world: &World| world.clients[FOUNDER].is_idle();
        self.demand("L1", "an acknowledged write", healed + SERVICE_MS, founder_is_idle);
        self.demand("L7", "all replicas level", healed + LEVEL_MS, |world| world.are_level(committed));
        self.demand("L3", "every client's answer", healed + READY_MS, World::clients_are_idle);
        self.demand("L8", "the end of all chaos", healed + CHAOS_MS, World::chaos_is_over);
        // A member that was cut off until now may still be marked ready and become unready a moment later.
        let known = healed + Config::default().suspect_after.0 + 1_000;
        let are_ready = |world: &World| world.now >= known && world.lacks().0.is_empty();
        self.demand("L3", "all members ready", healed + READY_MS, are_ready);
        // Only an operator can declare a restarted machine's `Keep` attempts lost; other attempts are unaffected.
        self.found((0..MEMBERS).map(declare_lost).collect());
        if self.scenario == Scenario::Queues {
            self.found(self.leaders_state().map(resume_all).unwrap_or_default());
        }
        self.demand("L3", "the end of every job", healed + FINISH_MS, |world| world.lacks().1.is_empty());
        self.demand("burst pools", "the end of idle members", self.now + REST_MS, World::pools_rest);
        let whole = if self.script.is_some() { 0 } else { WHOLE_MS };
        let settled = whole.max(self.now + 3_000);
        self.run_until(settled, |_| false);
        let later = self.checks.raft.terms() - terms;
        if later > MAX_TERMS_AFTER_HEALING {
            self.checks
                .fail("L7", format!("{later} terms began after healing: elections do not come to rest"));
        }
        self.check_at_the_end();
    }

    fn demand_leader(&mut self) {
        let has_leader = |world: &World| world.leader().is_some();
        let term = self.highest_term();
        let mut by = self.now + LEADER_MS;
        self.wait_for(by, has_leader);
        if has_leader(self) {
            return;
        }
        if self.highest_term() > term {
            by += SPLIT_VOTE_MS;
        }
        self.demand("L1", "a leader", by, has_leader);
    }

    fn highest_term(&self) -> Option<u64> {
        self.replicas.iter().filter_map(|replica| Some(replica.status()?.term)).max()
    }

    /// Runs until `holds` is true or the time is `by`.
    fn wait_for(&mut self, by: u64, holds: impl Fn(&World) -> bool) {
        let mut next_look = self.now;
        // Evaluating the condition costs more than most events.
        self.run_until(by, |world| {
            let due = world.now >= next_look;
            if due {
                next_look = world.now + LOOK_MS;
            }
            due && holds(world)
        });
    }

    /// Runs until `holds` is true, and fails `promise` if that has not happened at time `by`.
    fn demand(&mut self, promise: &str, what: &str, by: u64, holds: impl Fn(&World) -> bool) {
        self.wait_for(by, &holds);
        if self.checks.found.is_empty() && !holds(self) {
            let lacks = self.lacks();
            self.checks.fail(
                promise,
                format!("timed out after healing, waiting for {what}; still missing: {lacks:?}"),
            );
        }
    }

    fn leaders_state(&self) -> Option<&State> {
        Some(self.replicas[self.leader()?].process.as_ref()?.driver.machine().view().0)
    }

    /// Members that are not ready and jobs that are not finished, as the leader's state has it.
    fn lacks(&self) -> (Vec<String>, Vec<String>) {
        let Some(process) = self.leader().and_then(|leader| self.replicas[leader].process.as_ref()) else {
            return (vec!["a leader".to_owned()], vec!["a leader".to_owned()]);
        };
        let state = process.driver.machine().view().0;
        let names = |keys: Vec<muster_model::Key>| keys.iter().map(|key| key.name.to_string()).collect();
        let incarnations = self.incarnations();
        let mut unready: Vec<String> = names(unready_members(state, &incarnations));
        let silent = incarnations.keys().filter(|member| !process.task.is_in_contact(member));
        unready.extend(silent.map(|member| format!("contact with {member}")));
        (unready, names(unfinished_jobs(state)))
    }

    /// Returns the leader's commit index and the number of terms so far.
    fn committed(&self) -> (u64, usize) {
        let status = self.leader().and_then(|leader| self.replicas[leader].status());
        (status.map_or(0, |status| status.committed), self.checks.raft.terms())
    }

    /// Whether every replica has applied `index`.
    fn are_level(&self, index: u64) -> bool {
        self.replicas.iter().all(|replica| replica.status().is_some_and(|status| status.applied >= index))
    }

    fn check_at_the_end(&mut self) {
        if !self.checks.found.is_empty() {
            return;
        }
        let mut looked_at = None;
        for replica in 0..REPLICAS {
            let Some(process) = &self.replicas[replica].process else { continue };
            let state = process.driver.machine().view().0;
            self.checks.acknowledged.check(replica, state, &mut self.checks.found);
            if looked_at.replace(state.digest()) != Some(state.digest()) {
                self.checks.state.look(state, &mut self.checks.found);
            }
            self.checks.gangs.check_expired(state, &mut self.checks.found);
        }
        self.check_strays();
        self.finish_watches();
        if self.script.is_some() || self.seed.is_multiple_of(REPLAYED) {
            self.replay_the_log();
        }
    }

    fn replay_the_log(&mut self) {
        let World { checks, restored, .. } = self;
        let log: Vec<_> = checks.raft.log().collect();
        let first = || restored.clone().unwrap_or_else(empty_state);
        let replay = Replay { empty: &first, apply: &apply_bytes, write: &write_bytes, read: &read_bytes };
        check_replay(&log, &replay, &checks.same_bytes, &mut checks.found);
    }
}

fn apply_bytes(state: &mut State, bytes: &Bytes) {
    let entry = log::decode_entry(bytes).expect("a replica applied it");
    state.apply(&entry);
}

fn write_bytes(state: &State) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_state(state, &mut bytes).expect("a Vec takes all");
    bytes
}

fn read_bytes(mut bytes: &[u8]) -> Result<State, String> {
    read_state(&mut bytes).map_err(|error| error.to_string())
}
