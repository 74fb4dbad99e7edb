//! Makes passes over the stored Workloads, and turns the planner's answers into admissions and evictions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use muster_admission::job_of_workload;
use muster_core::State;
use muster_kubeapi::kinds::dispatch::{self, Stage};
use muster_model::{Command, DurationMs, Job, JobSpec, Key, Kind, Object, TimeMs, kinds};

use super::facts::Facts;
use super::jobs::{self, Next};
use super::lines::{Candidate, Lines, cluster_queue};
use super::probe::{Probe, probe};
use super::status;
use crate::writes::delete;

/// The time for which a new Workload is left to the manager's other workers. The first to admit it gets the job.
pub(super) const HEAD_START: DurationMs = DurationMs::from_secs(2);
/// The time for which a probe is used again, and for which a Workload that cannot run is left alone.
pub(super) const REVIEW: DurationMs = DurationMs::from_secs(10);
/// The pause before a check that is cheap, and whose result may change soon.
const SHORT_PAUSE: DurationMs = DurationMs::from_secs(2);
/// The pause after a refused job. Each admission makes the manager withdraw the Workload from its other workers.
pub(super) const PAUSE_AFTER_REFUSAL: DurationMs = DurationMs::from_secs(300);

/// The dispatcher of one leader. It remembers only results that it could compute again.
#[derive(Default)]
pub struct Dispatcher {
    facts: BTreeMap<Key, Facts>,
    probes: BTreeMap<Key, Probe>,
    /// The Workloads that passes skip, with the end of their pause.
    paused: BTreeMap<Key, TimeMs>,
    /// The Workloads whose reason for waiting was published since the last review.
    told: BTreeSet<Key>,
    reviewed: TimeMs,
}

/// An input of the dispatcher. The answers of one pass must come with the state of its start.
#[derive(Debug)]
pub enum Input {
    /// Starts a pass. All writes of the last one have ended.
    Pass,
    Answer(Question, Outlook),
    /// Apply has rejected a write for this Workload, and not because an object has changed.
    Rejected(Key),
}

/// A request to the dispatcher's edge.
#[derive(Debug)]
pub enum Output {
    Ask(Question),
    /// Propose each command after the success of the one before.
    Write {
        workload: Key,
        commands: Vec<Command>,
    },
    /// Warn the operator that admission refuses a change of this Workload's job.
    Refused {
        workload: Key,
        reason: String,
    },
}

/// A question to the planner.
#[derive(Debug)]
pub struct Question {
    pub workload: Key,
    pub subject: Subject,
    /// The Workloads that get their turn if this one is not admitted.
    behind: VecDeque<Candidate>,
    may_rent: bool,
}

/// The job that a question is about.
#[derive(Clone, Debug)]
pub enum Subject {
    /// A job like that of a pending Workload.
    Probe(Key, Arc<JobSpec>),
    /// A job that has waited too long.
    Overdue(Key),
}

/// The planner's answer, with its reason in one sentence.
#[derive(Clone, Debug)]
pub enum Outlook {
    Starts(String),
    /// A burst pool would rent machines for the job.
    Rents(String),
    Waits(String),
    Never(String),
}

impl Dispatcher {
    /// Takes one input. `now` is the time of day.
    pub fn step(&mut self, state: &State, input: Input, now: TimeMs) -> Vec<Output> {
        match input {
            Input::Pass => self.pass(state, now),
            Input::Answer(question, outlook) => match &question.subject {
                Subject::Probe(..) => self.decide(question, outlook, state, now),
                Subject::Overdue(job) => {
                    Vec::from_iter(self.hand_back(&question.workload, job, outlook, state, now))
                }
            },
            Input::Rejected(workload) => {
                self.paused.insert(workload, now.plus(REVIEW));
                Vec::new()
            }
        }
    }

    fn pass(&mut self, state: &State, now: TimeMs) -> Vec<Output> {
        self.refresh(state, now);
        let mut outputs = Vec::new();
        let mut lines = Lines::default();
        for facts in self.facts.values().filter(|facts| facts.stage != Stage::Finished) {
            let job = job_of_workload(state, &facts.workload).or_else(|| own_set(facts, state));
            if facts.stage == Stage::Admitted {
                lines.of(facts, state).add_admitted(facts, job.as_deref(), now);
            }
            let has_result = job.as_ref().and_then(|job| job.job()).is_some_and(Job::is_finished);
            if self.paused.contains_key(facts.key()) && !has_result {
                continue;
            }
            if facts.stage != Stage::Pending || facts.stop_request.is_some() {
                outputs.extend(follow(facts, job.as_deref(), state, now));
            } else if job.is_some_and(|job| job.job().is_some()) {
                // The manager's second try has succeeded while the refusal of its first was being recorded.
                outputs.push(write(facts, vec![admission(facts, "Its job is at the hub", state, now)]));
            } else if is_due(facts, now) {
                lines.of(facts, state).add_pending(facts);
            }
        }
        for candidates in lines.candidates() {
            outputs.extend(self.ask_next(candidates, state, now));
        }
        outputs.extend(self.resize_sets(state));
        for output in &outputs {
            if let Output::Refused { workload, .. } = output {
                self.paused.insert(workload.clone(), now.plus(REVIEW));
            }
        }
        outputs
    }

    /// Keeps each LeaderWorkerSet at the number of its admitted Workloads, so that its manager's quota holds.
    fn resize_sets(&self, state: &State) -> Vec<Output> {
        let mut sets = BTreeMap::new();
        for facts in self.facts.values() {
            let Some(set) = own_set(facts, state) else { continue };
            let (.., groups) = sets.entry(set.key.clone()).or_insert((facts, set, 0));
            *groups += u64::from(facts.stage == Stage::Admitted && facts.stop_request.is_none());
        }
        let mut outputs = Vec::new();
        for (first, set, groups) in sets.into_values() {
            if !self.paused.contains_key(first.key()) {
                let resized = jobs::resize(&set, groups, state);
                outputs.extend(resized.map(|command| write_or_warn(first, command.map(|one| vec![one]))));
            }
        }
        outputs
    }

    /// Reads the changed Workloads, and forgets all that is outdated.
    fn refresh(&mut self, state: &State, now: TimeMs) {
        let mut known = std::mem::take(&mut self.facts);
        for workload in state.list(&Kind::new(kinds::WORKLOAD), None, None) {
            let facts = match known.remove(&workload.key) {
                Some(before) if before.workload.meta.revision == workload.meta.revision => before,
                before => self.read(workload, before.as_ref()),
            };
            self.facts.insert(workload.key.clone(), facts);
        }
        self.paused.retain(|_, until| *until > now);
        if now.since(self.reviewed) >= REVIEW {
            self.probes.clear();
            self.told.clear();
            self.reviewed = now;
        }
    }

    /// A change by the manager is acted on at once, whatever was decided before.
    fn read(&mut self, workload: &Arc<Object>, before: Option<&Facts>) -> Facts {
        let facts = Facts::of(workload);
        let managers_part = |facts: &Facts| {
            (facts.workload.meta.uid, facts.workload.meta.generation, facts.stop_request.is_some())
        };
        if before.map(managers_part) != Some(managers_part(&facts)) {
            self.probes.remove(&workload.key);
            self.paused.remove(&workload.key);
            self.told.remove(&workload.key);
        }
        facts
    }

    /// Asks about the first of these Workloads that has a probe. Those before it get their reason.
    fn ask_next(&mut self, mut behind: VecDeque<Candidate>, state: &State, now: TimeMs) -> Vec<Output> {
        let mut outputs = Vec::new();
        while let Some(Candidate { workload, may_rent }) = behind.pop_front() {
            match self.probe(&workload, state) {
                Ok(Probe { key, spec }) => {
                    let subject = Subject::Probe(key, spec);
                    outputs.push(Output::Ask(Question { workload, subject, may_rent, behind }));
                    break;
                }
                Err(reason) => {
                    outputs.extend(self.tell(&workload, &reason, now));
                    self.paused.insert(workload, now.plus(SHORT_PAUSE));
                }
            }
        }
        outputs
    }

    fn probe(&mut self, workload: &Key, state: &State) -> Result<Probe, String> {
        let facts = &self.facts[workload];
        if let Some(namesake) = namesake(facts, state) {
            check_replaceable(&namesake)?;
        }
        if let Some(known) = self.probes.get(workload) {
            return Ok(known.clone());
        }
        let new = probe(facts, state)?;
        self.probes.insert(workload.clone(), new.clone());
        Ok(new)
    }

    fn decide(&mut self, question: Question, outlook: Outlook, state: &State, now: TimeMs) -> Vec<Output> {
        let Question { workload, behind, may_rent, .. } = question;
        let reason = match outlook {
            Outlook::Starts(reason) => return vec![admit(&self.facts[&workload], &reason, state, now)],
            Outlook::Rents(reason) if may_rent => {
                return vec![admit(&self.facts[&workload], &reason, state, now)];
            }
            Outlook::Rents(_) => "an earlier job of its queue still waits for a place".to_owned(),
            Outlook::Waits(reason) => reason,
            Outlook::Never(reason) => {
                self.paused.insert(workload.clone(), now.plus(REVIEW));
                reason
            }
        };
        let mut outputs = Vec::from_iter(self.tell(&workload, &reason, now));
        outputs.extend(self.ask_next(behind, state, now));
        outputs
    }

    /// Publishes a new reason for waiting, at most once between two reviews: its numbers change with each other job.
    fn tell(&mut self, workload: &Key, reason: &str, now: TimeMs) -> Option<Output> {
        let facts = &self.facts[workload];
        if facts.message == reason || self.told.contains(workload) {
            return None;
        }
        self.told.insert(workload.clone());
        Some(write(facts, vec![status::pending(&facts.workload, reason, now)]))
    }

    fn hand_back(
        &mut self,
        workload: &Key,
        job: &Key,
        outlook: Outlook,
        state: &State,
        now: TimeMs,
    ) -> Option<Output> {
        self.paused.insert(workload.clone(), now.plus(SHORT_PAUSE));
        // The job is about to start, or only waits for its data to arrive.
        let (Outlook::Rents(reason) | Outlook::Waits(reason) | Outlook::Never(reason)) = outlook else {
            return None;
        };
        let facts = &self.facts[workload];
        Some(write_or_warn(facts, jobs::hand_back(&facts.workload, state.get(job)?, &reason, state, now)))
    }
}

fn follow(facts: &Facts, job: Option<&Object>, state: &State, now: TimeMs) -> Option<Output> {
    let workload = facts.key().clone();
    match jobs::follow(facts, job, state, now) {
        Ok(Next::Nothing) => None,
        Ok(Next::Write(command)) => Some(write(facts, vec![*command])),
        Ok(Next::HandBack) => {
            let subject = Subject::Overdue(job?.key.clone());
            Some(Output::Ask(Question { workload, subject, behind: VecDeque::new(), may_rent: false }))
        }
        Err(reason) => Some(Output::Refused { workload, reason }),
    }
}

fn is_due(facts: &Facts, now: TimeMs) -> bool {
    let is_paused = facts.was_refused && now.since(facts.since) < PAUSE_AFTER_REFUSAL;
    now.since(facts.workload.meta.created) >= HEAD_START && !is_paused
}

/// Admits a Workload, after deleting the finished job that has kept its name.
fn admit(facts: &Facts, reason: &str, state: &State, now: TimeMs) -> Output {
    let mut commands = Vec::from_iter(namesake(facts, state).map(|left| delete(&left)));
    commands.push(admission(facts, reason, state, now));
    write(facts, commands)
}

fn admission(facts: &Facts, reason: &str, state: &State, now: TimeMs) -> Command {
    let queue = cluster_queue(facts, state);
    status::admit(&facts.workload, queue.as_deref().unwrap_or("muster"), reason, now)
}

fn write(facts: &Facts, commands: Vec<Command>) -> Output {
    Output::Write { workload: facts.key().clone(), commands }
}

fn write_or_warn(facts: &Facts, commands: Result<Vec<Command>, String>) -> Output {
    match commands {
        Ok(commands) => write(facts, commands),
        Err(reason) => Output::Refused { workload: facts.key().clone(), reason },
    }
}

/// Returns another object that has the name of a Workload's job.
fn namesake(facts: &Facts, state: &State) -> Option<Arc<Object>> {
    if own_set(facts, state).is_some() {
        return None;
    }
    state.load(facts.expected_job.as_ref()?)
}

/// Returns the LeaderWorkerSet of a Workload, which is that of one group.
fn own_set(facts: &Facts, state: &State) -> Option<Arc<Object>> {
    let key = facts.expected_job.as_ref().filter(|key| key.is(kinds::LEADER_WORKER_SET))?;
    state.get(key).filter(|set| set.meta.creator == facts.workload.meta.creator).cloned()
}

/// Only a finished job that its manager has deleted makes room for a new one.
fn check_replaceable(namesake: &Object) -> Result<(), String> {
    let key = &namesake.key;
    if namesake.meta.deletion.is_some() {
        return Err(format!("the earlier {key} is still being stopped"));
    }
    if !dispatch::is_left(namesake) {
        return Err(format!(
            "{key} exists at the hub; this job waits until that one is deleted, so give it another name"
        ));
    }
    if namesake.job().is_some_and(|job| !job.missing_outputs.is_empty()) {
        return Err(format!(
            "the outputs of the earlier {key} are not stored yet; delete it at the hub to give them up"
        ));
    }
    Ok(())
}
