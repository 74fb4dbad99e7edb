//! One run for an intent, or one sweep, as the same sequence of parts as in the product.
//!
//! The replica starts each part, so a paused replica starts none, but a started part continues. Runs are killed when
//! leadership or the replica's process is lost. The cloud may still complete a killed run's request.

use muster_leader::{Holder, RunEnd, RunInput, RunOrder, RunWork, strays};
use muster_model::{
    Answer, Command, CredentialSpec, DocumentHash, IntentId, JoinTokenSpec, Key, PutMode, Spec, TimeMs, Uid,
    kinds,
};

use super::edge::delete;
use super::{Caller, Leadership};
use crate::base::REPLICA_NAMES;
use crate::clients::put;
use crate::plan::FaultKind;
use crate::world::World;
use crate::world::event::{Event, PoolEvent};

/// How long a join token is good beyond the time in which a member has to join.
const TOKEN_SLACK_MS: u64 = 1_800_000;

/// A Terraform run or sweep in progress.
pub(super) struct Run {
    replica: usize,
    reign: Leadership,
    pub(super) order: Box<RunOrder>,
    /// Parts that are still to come, the next one last.
    parts: Vec<Part>,
    credential: Option<Key>,
    pub(super) token: DocumentHash,
    /// The machines that a sweep listed, later narrowed to those without an intent.
    pub(super) tagged: Vec<IntentId>,
    /// Why the run failed.
    failure: Option<String>,
}

/// A part of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Access to the state, for this run.
    Credential,
    /// A token for the member.
    Token,
    /// `init` and `plan`.
    Plan,
    /// The lock of the state.
    Lock,
    /// `apply` makes the machine.
    Create,
    /// `destroy` removes the machine recorded in the state.
    Destroy,
    /// Terraform writes the state.
    Write,
    /// Terraform releases the lock.
    Unlock,
    /// The module removes the machine with the intent's tag.
    RemoveTagged,
    /// The state is deleted.
    DropState,
    /// The module lists the machines with the pool's tag.
    List,
    /// The current intents are read from the hub.
    ReadIntents,
    /// The module removes machines that belong to no intent.
    Sweep,
    /// The run's access to the state is revoked.
    DropCredential,
}

impl Part {
    /// Returns the parts of a run in reverse order.
    fn of(work: &RunWork) -> Vec<Part> {
        use Part::*;
        let mut parts = match work {
            RunWork::Sweep => vec![List, ReadIntents, Sweep],
            RunWork::Make(_) => vec![Credential, Token, Plan, Lock, Create, Write, Unlock, DropCredential],
            RunWork::Remove(_) => {
                vec![Credential, Plan, Lock, Destroy, Write, Unlock, RemoveTagged, DropState, DropCredential]
            }
        };
        parts.reverse();
        parts
    }

    /// Returns the duration range of the part's process; `None` for a request to the hub.
    fn takes_ms(self) -> Option<(u64, u64)> {
        match self {
            Part::Plan => Some((200, 1_500)),
            Part::Create | Part::Destroy => Some((300, 4_000)),
            Part::RemoveTagged | Part::List => Some((20, 300)),
            Part::Sweep => Some((20, 1_500)),
            Part::Credential
            | Part::Token
            | Part::Lock
            | Part::Write
            | Part::Unlock
            | Part::DropState
            | Part::ReadIntents
            | Part::DropCredential => None,
        }
    }
}

impl Run {
    pub(super) fn holder(&self) -> Holder {
        let member = self.order.work.intent().map(|intent| intent.member.to_string());
        Holder {
            pool: self.order.key.name.to_string(),
            member: member.unwrap_or_default(),
            term: self.reign.term,
            run: self.order.number,
        }
    }

    /// The replica that it runs on.
    pub(super) fn replica(&self) -> usize {
        self.replica
    }

    /// Returns the run's credential for the state.
    pub(super) fn credential(&self) -> Option<&Key> {
        self.credential.as_ref()
    }
}

impl World {
    pub(super) fn start_run(&mut self, replica: usize, order: Box<RunOrder>) {
        let (Some(reign), Some(pools)) = (self.reign_of(replica), &mut self.pools) else { return };
        let (number, parts) = (pools.number(), Part::of(&order.work));
        let text = format_args!("run {number}: {:?}", RunText(&order.work));
        self.trace.line(self.now, REPLICA_NAMES[replica], "terraform", text);
        let run = Run {
            replica,
            reign,
            order,
            parts,
            credential: None,
            token: pools.secret(),
            tagged: Vec::new(),
            failure: None,
        };
        pools.runs.insert(number, run);
        self.run_goes_on(number);
    }

    pub(super) fn run(&self, run: u64) -> Option<&Run> {
        self.pools.as_ref()?.runs.get(&run)
    }

    /// Schedules the run's next part.
    fn run_goes_on(&mut self, run: u64) {
        let Some(pools) = &mut self.pools else { return };
        let Some(found) = pools.runs.get(&run) else { return };
        let (replica, soon) = (found.replica, pools.random.between(1, 30));
        self.queue.push(self.now + soon, Event::Pool(PoolEvent::Begin { replica, run }));
    }

    /// Returns the replica and the current or next part of the newest run.
    pub(crate) fn part_under_way(&self) -> Option<(usize, Part)> {
        let runs = self.pools.as_ref()?.runs.values();
        runs.filter_map(|run| Some((run.replica, *run.parts.last()?))).next_back()
    }

    /// Whether the run's replica is alive and still leads in the same term.
    fn lives(&self, run: u64) -> bool {
        let found = self.pools.as_ref().and_then(|pools| pools.runs.get(&run));
        found.is_some_and(|run| self.reign_of(run.replica) == Some(run.reign))
    }

    pub(super) fn part_begins(&mut self, run: u64) {
        if !self.lives(run) {
            return self.kill_run(run, None);
        }
        let Some(pools) = &mut self.pools else { return };
        let Some(found) = pools.runs.get_mut(&run) else { return };
        let Some(part) = found.parts.last().copied() else { return self.run_ends(run) };
        let replica = found.replica;
        if let Some((least, most)) = part.takes_ms() {
            let mut takes = pools.random.between(least, most);
            if let Some(number) = pools.armed.remove(&FaultKind::TerraformHangs) {
                self.fired(number);
                takes += self.plan[number].lasts;
            }
            return self.queue.push(self.now + takes, Event::Pool(PoolEvent::Done { replica, run }));
        }
        if part == Part::Unlock && self.pool_fault_fires(FaultKind::LockLeft) {
            return self.part_ends(run, Err("killed before it gave the lock back".to_owned()));
        }
        if part == Part::ReadIntents {
            return self.pools_read_at(replica, Caller::Run(run));
        }
        match self.request(run, part) {
            Ok(Some(command)) => drop(self.pools_propose(replica, Caller::Run(run), command)),
            Ok(None) => self.part_ends(run, Ok(())),
            Err(reason) => self.part_ends(run, Err(reason)),
        }
    }

    /// Returns the command that a part sends to the hub, if any.
    fn request(&mut self, run: u64, part: Part) -> Result<Option<Command>, String> {
        let Some(pools) = &mut self.pools else { return Ok(None) };
        let Some(found) = pools.runs.get_mut(&run) else { return Ok(None) };
        let uid = Uid((9 << 100) + u128::from(pools.last) + (u128::from(run) << 64));
        pools.last += 1;
        let mode = PutMode::Create { uid };
        match part {
            Part::Credential => {
                let hash = DocumentHash((8 << 100) + u128::from(run));
                let key = Key::new(kinds::CREDENTIAL, "", &format!("{:032x}", hash.0));
                let user = found.holder().to_string().into();
                found.credential = Some(key.clone());
                Ok(Some(put(
                    &key,
                    mode,
                    Spec::Credential(CredentialSpec { hash, user, groups: Vec::new() }),
                    None,
                )))
            }
            Part::Token => {
                let (hash, Some(intent)) = (found.token, found.order.work.intent()) else { return Ok(None) };
                let member = intent.member.clone();
                let key = Key::new(kinds::JOIN_TOKEN, "", &format!("{:032x}", hash.0));
                let good_ms = found.order.pool.spec.join_timeout.0 + TOKEN_SLACK_MS;
                let expires = TimeMs(self.hosts[found.replica].clock.real(self.now) + good_ms);
                Ok(Some(put(&key, mode, Spec::JoinToken(JoinTokenSpec { hash, member, expires }), None)))
            }
            Part::DropCredential => Ok(found.credential.take().map(delete)),
            part => self.state_request(run, part, mode),
        }
    }

    pub(super) fn run_hears(&mut self, run: u64, answer: Option<Answer>) {
        let Some(found) = self.pools.as_ref().and_then(|pools| pools.runs.get(&run)) else { return };
        let part = found.parts.last().copied();
        match answer {
            None => self.part_ends(run, Err("the hub did not answer".to_owned())),
            // The state was changed or deleted concurrently: read it again and retry.
            Some(Answer::Rejected(rejection)) if part.is_some_and(is_swap) => {
                self.trace.line(self.now, "terraform", "again", format_args!("run {run}: {rejection}"));
                self.run_goes_on(run);
            }
            Some(_) => self.part_ends(run, Ok(())),
        }
    }

    /// Reads the intents after a sweep has listed its machines, to find the strays.
    pub(super) fn run_reads(&mut self, run: u64, is_ready: bool) {
        let Some(found) = self.pools.as_mut().and_then(|pools| pools.runs.get_mut(&run)) else { return };
        let process = self.replicas[found.replica].process.as_ref().filter(|_| is_ready);
        let Some(process) = process else { return self.part_ends(run, Err("nobody leads".to_owned())) };
        found.tagged = strays(process.driver.machine().view().0, &found.order.key, &found.tagged);
        self.part_ends(run, Ok(()));
    }

    /// Finishes a process of a run. Its effects apply whether or not anyone observes them.
    pub(super) fn process_ends(&mut self, run: u64) {
        let lives = self.lives(run);
        let Some(pools) = &mut self.pools else { return };
        let Some(found) = pools.runs.get(&run) else { return };
        let Some(part) = found.parts.last().copied() else { return };
        if !lives {
            return self.kill_run(run, Some(part));
        }
        let result = self.do_part(run, part);
        self.part_ends(run, result);
    }

    fn part_ends(&mut self, run: u64, result: Result<(), String>) {
        let Some(found) = self.pools.as_mut().and_then(|pools| pools.runs.get_mut(&run)) else { return };
        let part = found.parts.pop();
        if let Err(reason) = result {
            let text = format_args!("run {run} in {part:?}: {reason}");
            self.trace.line(self.now, "terraform", "fails", text);
            found.failure.get_or_insert(reason);
            found.parts.retain(|part| *part == Part::DropCredential);
        }
        self.run_goes_on(run);
    }

    /// Reports a run's result to the driver.
    fn run_ends(&mut self, run: u64) {
        let Some(found) = self.pools.as_mut().and_then(|pools| pools.runs.remove(&run)) else { return };
        let end = found.failure.map_or(RunEnd::Done, RunEnd::Failed);
        self.tell_edge(found.replica, RunInput::Ended { order: found.order, end });
    }

    /// Kills a run after leadership or the replica's process was lost. The run releases nothing.
    fn kill_run(&mut self, run: u64, under_way: Option<Part>) {
        let Some(pools) = &mut self.pools else { return };
        self.trace.line(self.now, "terraform", "is killed", format_args!("run {run} in {under_way:?}"));
        if under_way == Some(Part::Create) && pools.random.chance(500) {
            let late = pools.random.between(10, 5_000);
            return self.queue.push(self.now + late, Event::Pool(PoolEvent::MadeLate { run }));
        }
        pools.runs.remove(&run);
    }

    /// Creates the machine that a killed run had requested.
    pub(super) fn made_late(&mut self, run: u64) {
        // The cloud refuses a tag that was removed meanwhile.
        let _ = self.make_machine(run);
        if let Some(pools) = &mut self.pools {
            pools.runs.remove(&run);
        }
    }
}

/// Whether it changes a state by compare and swap.
fn is_swap(part: Part) -> bool {
    matches!(part, Part::Lock | Part::Write | Part::Unlock | Part::DropState)
}

/// Formats a run's work for the trace.
struct RunText<'a>(&'a RunWork);

impl std::fmt::Debug for RunText<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            RunWork::Sweep => f.write_str("sweeps"),
            RunWork::Make(intent) => write!(f, "makes {}", intent.member),
            RunWork::Remove(intent) => write!(f, "removes {}", intent.member),
        }
    }
}
