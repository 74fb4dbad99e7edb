//! Keeps the walk of each run that goes on, so that a plan looks only at the steps that have changed.

use std::collections::{BTreeMap, BTreeSet};

use muster_admission::PolicySet;
use muster_core::State;
use muster_kubeapi::kinds::pipeline_run::{self, KIND, Phase};
use muster_kubeapi::kinds::render;
use muster_model::{
    Command, DurationMs, EventSeverity, Key, Object, Revision, TimeMs, TreeCommand, Uid, kinds, mutant,
};
use muster_pipeline::{Failure, GuardedGroup, Next, Outputs, Record, Run, StepId, StepState, Walk};
use serde_json::json;

use super::ending::{self, Harvest};
use super::errand::{Done, Errand, ErrandId, Errands};
use super::reconciler::{WRITES_MAX, end};
use super::results::record_write;
use super::sketch::{Sketch, sketch};
use super::steps::{Open, STOPPED};
use super::stopping::Stop;
use super::turn::{Halt, Turn};
use crate::reconciler::Plan;
use crate::writes::{self, Uids, Write};

/// The most steps of one run that have a Job or wait for one. Later ones begin as these end.
const OPEN_MAX: usize = 2_000;
const ERRANDS_MAX: usize = 16;
/// The most bytes of large outputs that one run holds in the leader's memory.
const LARGE_BYTES_MAX: u64 = 256 << 20;
/// The pause after an obstacle that may end by itself.
const LATER: DurationMs = DurationMs::from_secs(10);
/// The time between two looks at the retention of a run's files, which is at least an hour.
const RENEWAL: DurationMs = DurationMs::from_secs(600);
const METRICS_MAX: usize = 32;

/// The runs of one leader.
#[derive(Default)]
pub struct Runs {
    by_key: BTreeMap<Key, Memory>,
    policies: PolicySet,
}

struct Memory {
    uid: Uid,
    /// The run's revision when it was last found to go on.
    revision: Revision,
    run: Run,
    sketches: Vec<Sketch>,
    progress: Progress,
}

struct Progress {
    walk: Walk,
    stop: Option<Stop>,
    /// The `dsl.ExitHandler` groups in which a step has begun. Only their handlers run after a stop.
    entered: BTreeSet<GuardedGroup>,
    open: BTreeMap<StepId, Open>,
    /// The open steps that may get further.
    due: BTreeSet<StepId>,
    /// The open steps that are due again at `resumption`.
    deferred: BTreeSet<StepId>,
    resumption: Option<TimeMs>,
    /// The records of tasks that did not run, until they are committed.
    unwritten: Vec<Record>,
    /// Whether the last plan had commands. Not each of them changes something that is watched.
    has_written: bool,
    errands: usize,
    /// The names of the trees that later steps may need.
    trees: BTreeSet<String>,
    renewal: TimeMs,
    large_bytes: u64,
    harvest: Harvest,
}

/// The writes and errands of one plan.
#[derive(Default)]
struct Work {
    commands: Vec<Command>,
    errands: Vec<(StepId, Errand)>,
}

impl Runs {
    /// Plans a run that goes on. Returns `None` for any other object.
    pub fn plan(
        &mut self,
        owner: &Object,
        state: &State,
        uids: &mut Uids,
        now: TimeMs,
    ) -> Option<(Plan, Vec<(ErrandId, Errand)>)> {
        if !owner.key.is(kinds::PIPELINE_RUN) {
            return None;
        }
        if let Err(reason) = self.recall(owner, state)? {
            return Some((end(owner, state, Phase::Failed, &reason, json!({}), now), Vec::new()));
        }
        let Memory { run, sketches, progress, .. } = self.by_key.get_mut(&owner.key)?;
        let mut turn = Turn { owner, run, sketches, state, uids, policies: &mut self.policies, now };
        let deadline = progress.follow_deadline(&turn);
        if let Some(plan) = progress.stop.and_then(|stop| stop.plan(&mut turn)) {
            progress.has_written = false;
            return Some((plan, Vec::new()));
        }
        let mut work = Work::default();
        progress.advance(&mut turn, &mut work);
        let ending = if work.commands.is_empty() { progress.end(&turn, &mut work) } else { None };
        let id = |step| ErrandId { run: owner.key.clone(), uid: owner.meta.uid, step };
        let errands = work.errands.into_iter().map(|(step, errand)| (id(step), errand)).collect();
        progress.has_written = !work.commands.is_empty();
        let next = progress.resumption.into_iter().chain(deadline).chain([progress.renewal]).min();
        let plan =
            Plan { writes: work.commands.into_iter().map(Write::of).collect(), refusals: Vec::new(), next };
        Some((ending.unwrap_or(plan), errands))
    }

    /// Makes sure that a run which goes on has its memory. The error says why it cannot be read.
    fn recall(&mut self, owner: &Object, state: &State) -> Option<Result<(), String>> {
        let known = self.by_key.get(&owner.key).filter(|memory| memory.uid == owner.meta.uid);
        if known.is_some_and(|memory| memory.revision == owner.meta.revision) {
            return Some(Ok(()));
        }
        let known = self.by_key.remove(&owner.key).filter(|memory| memory.uid == owner.meta.uid);
        if owner.meta.deletion.is_some() || pipeline_run::phase(owner) != Phase::Running {
            return None;
        }
        let manifest = render::value(&KIND, owner);
        let mut memory = match known.map_or_else(|| Memory::new(owner, &manifest, state), Ok) {
            Ok(memory) => memory,
            Err(reason) => return Some(Err(reason)),
        };
        if manifest["spec"]["terminated"] == true {
            memory.progress.begin_stop(Stop::Terminated);
        }
        self.by_key.insert(owner.key.clone(), Memory { revision: owner.meta.revision, ..memory });
        Some(Ok(()))
    }

    /// Notes a change of a run's Job or record.
    pub fn touch(&mut self, run: &Key, child: &Key) {
        if let Some((memory, step)) = self.by_key.get_mut(run).zip(StepId::of_name(&child.name)) {
            memory.progress.due.insert(step);
        }
    }

    /// Notes that any child may have changed, and forgets the runs that are gone.
    pub fn touch_all(&mut self, state: &State) {
        self.by_key.retain(|key, _| state.get(key).is_some());
        for Memory { progress, .. } in self.by_key.values_mut() {
            progress.due.extend(progress.open.keys());
        }
    }

    /// Whether a run needs another plan after the writes of its last one.
    pub fn goes_on(&self, run: &Key) -> bool {
        self.by_key.get(run).is_some_and(|memory| memory.progress.has_written)
    }

    pub fn forget(&mut self, run: &Key) {
        self.by_key.remove(run);
    }

    /// Takes the answer to an errand.
    pub fn answer(&mut self, id: &ErrandId, done: Done) {
        let Some(Memory { progress, .. }) =
            self.by_key.get_mut(&id.run).filter(|memory| memory.uid == id.uid)
        else {
            return;
        };
        progress.errands -= 1;
        progress.due.insert(id.step);
        match progress.open.get_mut(&id.step) {
            Some(open) => open.errands.take(done),
            None => progress.harvest.errands.take(done),
        }
    }
}

impl Memory {
    fn new(owner: &Object, manifest: &serde_json::Value, state: &State) -> Result<Memory, String> {
        let run = Run::read(manifest, owner.meta.created).map_err(|refusal| refusal.to_string())?;
        let progress = Progress {
            walk: run.walk(),
            stop: None,
            entered: BTreeSet::new(),
            open: BTreeMap::new(),
            due: BTreeSet::new(),
            deferred: BTreeSet::new(),
            resumption: None,
            unwritten: Vec::new(),
            has_written: false,
            errands: 0,
            trees: BTreeSet::new(),
            renewal: TimeMs(0),
            large_bytes: 0,
            harvest: Harvest::default(),
        };
        let sketches = sketch(&run, &owner.key.namespace, state);
        Ok(Memory { uid: owner.meta.uid, revision: owner.meta.revision, run, sketches, progress })
    }
}

impl Progress {
    /// Stops a run that has passed its deadline. Returns a deadline that is still ahead.
    fn follow_deadline(&mut self, turn: &Turn<'_>) -> Option<TimeMs> {
        let limit = turn.run.pipeline.lifetime.deadline.filter(|_| self.stop.is_none())?;
        let deadline = turn.owner.meta.created.plus(limit);
        if deadline > turn.now {
            return Some(deadline);
        }
        self.begin_stop(Stop::Deadline(limit));
        None
    }

    fn begin_stop(&mut self, stop: Stop) {
        self.stop = Some(stop);
        self.due.extend(self.open.keys());
    }

    fn advance(&mut self, turn: &mut Turn<'_>, work: &mut Work) {
        if self.resumption.take_if(|at| *at <= turn.now).is_some() {
            self.due.append(&mut self.deferred);
        }
        self.unwritten.retain(|record| turn.state.get(&Record::key(turn.owner, &record.path)).is_none());
        work.commands.extend(self.unwritten.iter().map(|record| record_write(turn, record)));
        // A step that has written stays due, so that the next plan sees the effect or repeats the write.
        let mut again = Vec::new();
        while work.commands.len() < WRITES_MAX && self.errands < ERRANDS_MAX {
            if let Some(id) = self.due.pop_first() {
                again.extend(self.advance_step(id, turn, work));
            } else if !self.begin_next(turn, work) {
                break;
            }
        }
        self.due.extend(again);
        if self.renewal <= turn.now {
            work.commands.extend(self.trees.iter().filter_map(|tree| renewal(turn, tree)));
            self.renewal = turn.now.plus(RENEWAL);
        }
    }

    /// Takes the next thing that is due from the walk. Returns whether there was one.
    fn begin_next(&mut self, turn: &mut Turn<'_>, work: &mut Work) -> bool {
        let next = if self.open.len() < OPEN_MAX { self.walk.advance() } else { None };
        let record = match next {
            None => return false,
            Some(Next::Run(ticket, step)) => {
                let id = StepId::of(turn.owner.meta.uid, &step.path);
                self.open.insert(id, Open { ticket, step, errands: Errands::default(), had_job: false });
                self.due.insert(id);
                return true;
            }
            Some(Next::Skipped(_)) if self.stop.is_some() => return true,
            Some(Next::Skipped(path)) => Record { path, state: StepState::Skipped, ..Record::default() },
            Some(Next::Failed(Failure { path, message })) => {
                Record { path, message, state: StepState::Failed, ..Record::default() }
            }
        };
        if turn.state.get(&Record::key(turn.owner, &record.path)).is_none() {
            work.commands.push(record_write(turn, &record));
            self.unwritten.push(record);
        }
        true
    }

    /// Returns the step if it has written.
    fn advance_step(&mut self, id: StepId, turn: &mut Turn<'_>, work: &mut Work) -> Option<StepId> {
        let open = self.open.get_mut(&id).filter(|open| !open.errands.is_waiting())?;
        let cleans_up = open.step.traits.cleans_up.is_some_and(|group| self.entered.contains(&group));
        let advanced = if self.stop.is_none() || cleans_up { open.advance(turn) } else { open.stop(turn) };
        match advanced {
            Ok((record, outputs)) => {
                self.entered.extend(GuardedGroup::around(&open.step.path));
                self.finish(id, turn, work, &record, outputs);
            }
            Err(Halt::Failed(message)) => {
                let record = Record { state: StepState::Failed, message, ..Record::default() };
                self.finish(id, turn, work, &record, Outputs::default());
            }
            Err(Halt::Job) => {}
            Err(Halt::Write(commands)) => {
                work.commands.extend(commands);
                return Some(id);
            }
            Err(Halt::Errand(errand)) => {
                open.errands.ask(errand.clone());
                self.errands += 1;
                work.errands.push((id, errand));
            }
            Err(Halt::Later(reason)) => {
                if self.resumption.is_none() {
                    work.commands.push(writes::note(
                        &turn.owner.key,
                        EventSeverity::Warning,
                        "StepWaits",
                        &reason,
                    ));
                    self.resumption = Some(turn.now.plus(LATER));
                }
                self.deferred.insert(id);
            }
        }
        None
    }

    fn finish(&mut self, id: StepId, turn: &Turn<'_>, work: &mut Work, record: &Record, outputs: Outputs) {
        let Some(Open { ticket, step, .. }) = self.open.remove(&id) else { return };
        let failure = |message: String| Err(Failure { path: step.path.clone(), message });
        self.large_bytes += record.stored_outputs.as_ref().map_or(0, |holder| holder.bytes);
        if record.state == StepState::Stopped {
            return self.walk.finish(ticket, failure(STOPPED.to_owned()));
        }
        if !record.has_result() {
            return self.walk.finish(ticket, failure(record.message.clone()));
        }
        if self.large_bytes > LARGE_BYTES_MAX {
            let message = format!(
                "the run's parameters have more than {} MiB; pass large values as artifacts",
                LARGE_BYTES_MAX >> 20
            );
            return self.walk.finish(ticket, failure(message));
        }
        let new_trees = record.trees.iter().filter(|tree| self.trees.insert((*tree).clone()));
        work.commands.extend(new_trees.filter_map(|tree| renewal(turn, tree)));
        if !step.path.contains('[') {
            let room = METRICS_MAX.saturating_sub(self.harvest.metrics.len());
            self.harvest.metrics.extend(record.metrics.clone().into_iter().take(room));
        }
        if turn.run.models.iter().any(|model| model.step == step.path) {
            self.harvest.models.insert(step.path.clone(), outputs.clone());
        }
        self.walk.finish(ticket, Ok(outputs));
    }

    /// Returns the plan that writes the final status, once nothing else is left to do.
    fn end(&mut self, turn: &Turn<'_>, work: &mut Work) -> Option<Plan> {
        let failed =
            |message: &str| Some(end(turn.owner, turn.state, Phase::Failed, message, json!({}), turn.now));
        let result = self.walk.result()?;
        // A deadline that has stopped no step takes nothing from the run.
        if let Some(stop) = self.stop.filter(|stop| *stop == Stop::Terminated || result.is_err()) {
            return Some(stop.end(turn));
        }
        let outputs = match result {
            Ok(_) if self.harvest.errands.is_waiting() => return None,
            Ok(outputs) => outputs,
            Err(Failure { path, message }) => return failed(&format!("step {path} has failed: {message}")),
        };
        match ending::succeed(turn, &outputs, &self.harvest) {
            Ok(status) => {
                return Some(end(
                    turn.owner,
                    turn.state,
                    Phase::Succeeded,
                    "all steps have succeeded",
                    status,
                    turn.now,
                ));
            }
            Err(Halt::Failed(message) | Halt::Later(message)) => return failed(&message),
            Err(Halt::Write(commands)) => work.commands.extend(commands),
            Err(Halt::Errand(errand)) => {
                self.harvest.errands.ask(errand.clone());
                self.errands += 1;
                work.errands.push((StepId::of(turn.owner.meta.uid, ""), errand));
            }
            Err(Halt::Job) => {}
        }
        None
    }
}

/// Returns the command that extends a tree's retention, once half of it has passed.
fn renewal(turn: &Turn<'_>, name: &str) -> Option<Command> {
    let key = Key::new(kinds::TREE, turn.namespace(), name);
    let tree = turn.state.tree(&key)?;
    let is_due = tree.expires.since(turn.now).0 < tree.keep.0 / 2 && !mutant!(results_expire_during_runs);
    is_due.then(|| Command::Tree(Box::new(TreeCommand::Renew(key))))
}
