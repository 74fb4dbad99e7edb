//! Walks through a pipeline: hands out each step when its inputs exist, and takes its end.
//!
//! The work for one step does not depend on the number of others. The same ends give the same steps, whatever their order,
//! so a new leader repeats a walk from the stored records.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use muster_model::mutant;
use serde_json::Value;

use crate::definition::{Body, Component, Graph, Pipeline, Repeat, Task};
use crate::error::StepError;
use crate::limits::{RUN_TEXT_BYTES_MAX, STEPS_MAX};

pub use crate::resolve::Failure;
use crate::resolve::{Context, End, Facts, Surroundings, output_of, typed};
use crate::room::Room;
use crate::step::{GuardedGroup, Step, Traits};
use crate::values::{Datum, Outputs, ParameterType, Values, quoted};

/// The progress of one run.
pub struct Walk {
    /// `None` in an outline, which enters each loop once and each condition that may hold.
    facts: Option<Arc<Facts>>,
    parameters: Values,
    scopes: BTreeMap<usize, Scope>,
    work: VecDeque<Work>,
    scopes_begun: usize,
    steps: usize,
    iterations: usize,
    room: Room,
    end: Option<End>,
}

/// Something that has become due.
#[derive(Debug)]
pub enum Next {
    /// The step can start. Its end is told with the ticket.
    Run(Ticket, Box<Step>),
    /// The condition of this task or group does not hold.
    Skipped(String),
    /// A task or group has failed without running.
    Failed(Failure),
}

/// The place in a walk that waits for the end of a component.
#[derive(Clone, Copy, Debug)]
pub struct Ticket {
    /// The scope and its task; `None` for the pipeline itself.
    task: Option<(usize, usize)>,
    iteration: Option<usize>,
}

/// One instance of a graph.
struct Scope {
    component: Arc<Component>,
    /// The start of its tasks' paths.
    prefix: String,
    inputs: Values,
    traits: Traits,
    ticket: Ticket,
    ends: Vec<Option<End>>,
    /// For each task, the number of those that it still waits for.
    blockers: Vec<usize>,
    unfinished: usize,
    loops: BTreeMap<usize, Loop>,
}

struct Loop {
    call: Call,
    items: VecDeque<Option<Datum>>,
    ends: Vec<Option<End>>,
    running: usize,
    /// Whether its next iteration is among the work.
    is_queued: bool,
}

/// A component with its inputs.
#[derive(Clone)]
struct Call {
    component: Arc<Component>,
    path: String,
    inputs: Values,
    settings: Value,
    traits: Traits,
}

enum Work {
    Start { scope: usize, task: usize },
    Iterate { scope: usize, task: usize },
    End(Ticket, End),
}

impl Walk {
    pub(crate) fn new(pipeline: &Pipeline, parameters: &Values, facts: Option<Facts>) -> Walk {
        let mut walk = Walk {
            facts: facts.map(Arc::new),
            parameters: Values::new(),
            scopes: BTreeMap::new(),
            work: VecDeque::new(),
            scopes_begun: 0,
            steps: 0,
            iterations: 0,
            room: Room::new(RUN_TEXT_BYTES_MAX),
            end: None,
        };
        walk.parameters = walk.context("", parameters).with_defaults(&pipeline.root);
        let traits = Traits {
            retries: 0,
            may_cache: true,
            is_handler: false,
            cleans_up: None,
            times: Some(1),
            is_conditional: false,
        };
        let inputs = walk.parameters.clone();
        let call = Call {
            component: Arc::clone(&pipeline.root),
            path: String::new(),
            inputs,
            settings: Value::Null,
            traits,
        };
        walk.call(call, Ticket { task: None, iteration: None });
        walk
    }

    /// Returns the next thing that is due, or `None` until a step ends.
    pub fn advance(&mut self) -> Option<Next> {
        while let Some(work) = self.work.pop_front() {
            let next = match work {
                Work::Start { scope, task } => self.start(scope, task),
                Work::Iterate { scope, task } => self.iterate(scope, task),
                Work::End(ticket, end) => {
                    self.take_end(ticket, end);
                    None
                }
            };
            if next.is_some() {
                return next;
            }
        }
        None
    }

    /// Takes the end of a step.
    pub fn finish(&mut self, ticket: Ticket, result: Result<Outputs, Failure>) {
        self.finish_with(
            ticket,
            result.map_or_else(End::Failed, |outputs| End::Succeeded(outputs.into_values())),
        );
    }

    pub(crate) fn finish_with(&mut self, ticket: Ticket, end: End) {
        self.work.push_back(Work::End(ticket, end));
    }

    /// Returns the pipeline's outputs or its first failure, once all of its tasks have ended.
    pub fn result(&self) -> Option<Result<Outputs, Failure>> {
        Some(match self.end.as_ref()? {
            End::Succeeded(outputs) => Ok(Outputs::of(outputs)),
            End::Skipped => Ok(Outputs::default()),
            End::Failed(failure) => Err(failure.clone()),
        })
    }

    fn context<'a>(&'a self, path: &'a str, inputs: &'a Values) -> Context<'a> {
        Context { facts: self.facts.as_deref(), path, inputs, room: Some(&self.room) }
    }

    fn start(&mut self, scope_id: usize, position: usize) -> Option<Next> {
        let ticket = Ticket { task: Some((scope_id, position)), iteration: None };
        let scope = &self.scopes[&scope_id];
        let component = Arc::clone(&scope.component);
        let task = &graph_of(&component).tasks[position];
        let failure = task.needs.iter().find_map(|need| failure_of(&scope.ends[*need]));
        let failure = if mutant!(steps_run_after_failures) { None } else { failure };
        if let Some(failure) = failure
            && !task.is_handler
        {
            self.finish_with(ticket, End::Failed(failure.clone()));
            return None;
        }
        let path = format!("{}{}", scope.prefix, task.name);
        match (self.prepare(scope, task, &path), &task.repeat) {
            (Err(error), _) => self.fail(ticket, path, &error),
            (Ok(None), _) => {
                self.finish_with(ticket, End::Skipped);
                Some(Next::Skipped(path))
            }
            (Ok(Some(call)), None) => self.call(call, ticket),
            (Ok(Some(call)), Some(repeat)) => match self.new_loop(call, repeat) {
                Ok(new) => {
                    self.scope(scope_id).loops.insert(position, new);
                    self.follow_loop(scope_id, position);
                    None
                }
                Err(error) => self.fail(ticket, path, &error),
            },
        }
    }

    /// Returns the call of a task, or `None` if its condition does not hold.
    fn prepare(&self, scope: &Scope, task: &Task, path: &str) -> Result<Option<Call>, StepError> {
        let context = self.context(path, &scope.inputs);
        let around = Surroundings {
            graph: graph_of(&scope.component),
            context,
            parameters: &self.parameters,
            ends: &scope.ends,
        };
        let inputs = around.inputs_of(task)?;
        self.room.check()?;
        let holds = task.condition.as_ref().map_or(Ok(Some(true)), |condition| condition.holds(&inputs))?;
        if holds == Some(false) {
            return Ok(None);
        }
        let settings = match &task.component.body {
            Body::Container(container) => around.settings_of(task, &container.kubernetes, &inputs)?,
            Body::Graph(_) | Body::Importer(_) => Value::Null,
        };
        let outer = scope.traits;
        let traits = Traits {
            retries: task.retries.unwrap_or(outer.retries),
            may_cache: outer.may_cache
                && (task.may_cache.unwrap_or(true) || mutant!(disabled_caches_are_used)),
            is_handler: outer.is_handler || task.is_handler,
            cleans_up: outer.cleans_up.or_else(|| scope.group_guarded_by(task)),
            times: outer.times,
            is_conditional: outer.is_conditional || holds.is_none(),
        };
        Ok(Some(Call {
            component: Arc::clone(&task.component),
            path: path.to_owned(),
            inputs,
            settings,
            traits,
        }))
    }

    fn call(&mut self, mut call: Call, ticket: Ticket) -> Option<Next> {
        call.inputs = self.context(&call.path, &call.inputs).with_defaults(&call.component);
        if matches!(call.component.body, Body::Graph(_)) {
            self.enter(call, ticket);
            return None;
        }
        let Call { component, path, inputs, settings, traits } = call;
        self.steps += 1;
        if self.steps > STEPS_MAX {
            return self.fail(ticket, path, &StepError::TooManySteps);
        }
        match typed(&component, inputs) {
            Ok(inputs) => {
                let step = Step { path, traits, component, inputs, settings, facts: self.facts.clone() };
                match step.measure(&self.room) {
                    Ok(()) => Some(Next::Run(ticket, Box::new(step))),
                    Err(error) => self.fail(ticket, step.path, &error),
                }
            }
            Err(error) => self.fail(ticket, path, &error),
        }
    }

    fn enter(&mut self, call: Call, ticket: Ticket) {
        let Call { component, path, inputs, traits, .. } = call;
        let blockers: Vec<usize> = graph_of(&component).tasks.iter().map(|task| task.needs.len()).collect();
        let scope = self.scopes_begun;
        self.scopes_begun += 1;
        let free = (0..blockers.len()).filter(|task| blockers[*task] == 0);
        self.work.extend(free.map(|task| Work::Start { scope, task }));
        let prefix = if path.is_empty() { path } else { format!("{path}/") };
        let (ends, unfinished) = (vec![None; blockers.len()], blockers.len());
        let loops = BTreeMap::new();
        self.scopes.insert(
            scope,
            Scope { component, prefix, inputs, traits, ticket, ends, blockers, unfinished, loops },
        );
        self.leave_if_done(scope);
    }

    fn fail(&mut self, ticket: Ticket, path: String, error: &StepError) -> Option<Next> {
        let failure = Failure { path, message: error.to_string() };
        self.finish_with(ticket, End::Failed(failure.clone()));
        Some(Next::Failed(failure))
    }

    fn new_loop(&mut self, mut call: Call, repeat: &Repeat) -> Result<Loop, StepError> {
        let list = self.context(&call.path, &call.inputs).value_of(&repeat.items);
        self.room.check()?;
        let list = list.ok_or(StepError::NoList)?;
        let count = item_count(&list)?;
        if count.is_some_and(|count| self.iterations + count > STEPS_MAX) {
            let count = count.unwrap_or_default();
            return Err(StepError::TooManyItems { count });
        }
        let items = match &list {
            _ if self.facts.is_some() => items_of(&list),
            Datum::Artifacts(planned) => {
                call.traits.times = None;
                VecDeque::from([Some(Datum::Artifacts(Arc::clone(planned)))])
            }
            _ => {
                call.traits.times =
                    call.traits.times.zip(count).map(|(outer, own)| outer.saturating_mul(own as u64));
                VecDeque::from_iter((count != Some(0)).then_some(Some(Datum::Unknown)))
            }
        };
        self.iterations += items.len();
        Ok(Loop { call, items, ends: Vec::new(), running: 0, is_queued: false })
    }

    /// Begins one iteration. Others follow only as steps are taken, so a long loop needs little memory.
    fn iterate(&mut self, scope: usize, position: usize) -> Option<Next> {
        let component = Arc::clone(&self.scope(scope).component);
        let repeat = graph_of(&component).tasks[position].repeat.as_ref()?;
        let state = self.scope(scope).loops.get_mut(&position)?;
        let index = state.ends.len();
        let mut call = state.call.clone();
        call.path = format!("{}[{index}]", call.path);
        call.inputs.extend(state.items.pop_front()?.map(|item| (repeat.item.clone(), item)));
        state.ends.push(None);
        state.running += 1;
        state.is_queued = false;
        let next = self.call(call, Ticket { task: Some((scope, position)), iteration: Some(index) });
        self.follow_loop(scope, position);
        next
    }

    /// Queues a loop's next iteration if it may begin, or the loop's end.
    fn follow_loop(&mut self, scope_id: usize, position: usize) {
        let scope = self.scope(scope_id);
        let limit =
            graph_of(&scope.component).tasks[position].repeat.as_ref().and_then(|repeat| repeat.parallelism);
        let Some(state) = scope.loops.get_mut(&position) else { return };
        let has_room = limit.is_none_or(|limit| state.running < limit) || mutant!(loops_ignore_parallelism);
        if state.items.is_empty() && state.running == 0 {
            let end = collected(&state.call.component, &state.ends);
            scope.loops.remove(&position);
            self.finish_with(Ticket { task: Some((scope_id, position)), iteration: None }, end);
        } else if !state.items.is_empty() && has_room && !state.is_queued {
            state.is_queued = true;
            self.work.push_back(Work::Iterate { scope: scope_id, task: position });
        }
    }

    fn take_end(&mut self, ticket: Ticket, end: End) {
        let Some((scope_id, position)) = ticket.task else {
            self.end = Some(end);
            return;
        };
        let scope = self.scope(scope_id);
        if let Some((index, state)) = ticket.iteration.zip(scope.loops.get_mut(&position)) {
            state.ends[index] = Some(end);
            state.running -= 1;
            return self.follow_loop(scope_id, position);
        }
        scope.ends[position] = Some(end);
        scope.unfinished -= 1;
        let mut free = Vec::new();
        for follower in &graph_of(&scope.component).tasks[position].followers {
            scope.blockers[*follower] -= 1;
            if scope.blockers[*follower] == 0 {
                free.push(Work::Start { scope: scope_id, task: *follower });
            }
        }
        self.work.extend(free);
        self.leave_if_done(scope_id);
    }

    fn leave_if_done(&mut self, scope_id: usize) {
        if self.scope(scope_id).unfinished > 0 {
            return;
        }
        let Some(scope) = self.scopes.remove(&scope_id) else { return };
        let end = match scope.ends.iter().find_map(failure_of) {
            Some(failure) => End::Failed(failure.clone()),
            None => End::Succeeded(scope.outputs()),
        };
        self.finish_with(scope.ticket, end);
    }

    fn scope(&mut self, id: usize) -> &mut Scope {
        self.scopes.get_mut(&id).expect("a scope stays until all of its tasks have ended")
    }
}

impl Scope {
    fn group_guarded_by(&self, task: &Task) -> Option<GuardedGroup> {
        let need = task.needs.first().filter(|_| task.is_handler)?;
        GuardedGroup::at(&format!("{}{}", self.prefix, graph_of(&self.component).tasks[*need].name))
    }

    /// Of the branches of a `dsl.OneOf`, only one has run. An outline has the artifacts of all.
    fn outputs(&self) -> Values {
        let mut outputs = Values::new();
        for (name, sources) in &graph_of(&self.component).outputs {
            let present: Vec<&Datum> =
                sources.iter().filter_map(|(task, name)| output_of(&self.ends, *task, name)).collect();
            match present[..] {
                [] => {}
                [Datum::Artifacts(_), _, ..] => {
                    drop(outputs.insert(name.clone(), joined(present.into_iter())))
                }
                [first, ..] => drop(outputs.insert(name.clone(), first.clone())),
            }
        }
        outputs
    }
}

fn graph_of(component: &Component) -> &Graph {
    match &component.body {
        Body::Graph(graph) => graph,
        Body::Container(_) | Body::Importer(_) => unreachable!("only graphs have scopes"),
    }
}

fn failure_of(end: &Option<End>) -> Option<&Failure> {
    if let Some(End::Failed(failure)) = end { Some(failure) } else { None }
}

/// Returns the length of a loop; `None` if it is not known yet.
fn item_count(list: &Datum) -> Result<Option<usize>, StepError> {
    let value = match list {
        Datum::Unknown => return Ok(None),
        Datum::Artifacts(artifacts) => return Ok(Some(artifacts.len())),
        Datum::Parameter(value) => value,
    };
    let count = ParameterType::List.convert(value).and_then(|list| list.as_array().map(Vec::len));
    count.map(Some).ok_or_else(|| StepError::NotAList { found: quoted(value) })
}

fn items_of(list: &Datum) -> VecDeque<Option<Datum>> {
    match list.json().and_then(|value| ParameterType::List.convert(&value)) {
        Some(Value::Array(items)) => {
            items.into_iter().map(|item| (!item.is_null()).then(|| Datum::of(item))).collect()
        }
        _ => list
            .artifacts()
            .iter()
            .map(|artifact| Some(Datum::Artifacts([artifact.clone()].into())))
            .collect(),
    }
}

/// Returns the end of a loop, with the outputs of its iterations in their order.
fn collected(body: &Component, ends: &[Option<End>]) -> End {
    if let Some(failure) = ends.iter().find_map(failure_of) {
        return End::Failed(failure.clone());
    }
    let all = |name: &str| Vec::from_iter((0..ends.len()).filter_map(|index| output_of(ends, index, name)));
    let mut outputs = Values::new();
    for name in body.outputs.parameters.keys() {
        let values = all(name);
        let list = match values.contains(&&Datum::Unknown) {
            true => Datum::Unknown,
            false => Datum::of(values.into_iter().filter_map(Datum::json).collect()),
        };
        outputs.insert(name.clone(), list);
    }
    outputs.extend(body.outputs.artifacts.keys().map(|name| (name.clone(), joined(all(name).into_iter()))));
    End::Succeeded(outputs)
}

fn joined<'a>(lists: impl Iterator<Item = &'a Datum>) -> Datum {
    Datum::Artifacts(lists.flat_map(Datum::artifacts).cloned().collect())
}
