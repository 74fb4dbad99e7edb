//! The reconcilers on the forecast engine, for tests and benchmarks of Deployments.

#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use muster_core::State;
use muster_forecast::{Engine, Script};
use muster_model::*;
use muster_placement::Memory;
use muster_reconcile::{Config, Driver, Input, Output};
use serde_json::{Value, json};

use crate::clients::queues::{GPU, object, validated};
use crate::fleet::spot::loss;

/// The name of the Deployment.
pub(crate) const WEB: &str = "web";
/// The image whose replicas never become ready.
const BROKEN: &str = "broken";
/// The most writes at one time.
const WRITES_MAX: usize = 10_000;

pub(crate) struct ServingFleet {
    engine: Engine<Servers>,
    driver: Driver,
}

/// Pods that run until they are stopped.
struct Servers {
    start: DurationMs,
    broken: BTreeSet<Uid>,
    /// The events that the driver has not seen.
    events: Vec<Event>,
}

/// Returns a Deployment whose replicas have one GPU each.
pub(crate) fn deployment(replicas: usize, image: &str) -> Value {
    let container =
        json!({"name": "main", "image": image, "command": ["serve"], "resources": {"limits": {GPU: "1"}}});
    let pod = json!({"terminationGracePeriodSeconds": 2, "containers": [container]});
    let template = json!({"metadata": {"labels": {"app": WEB}}, "spec": pod});
    object(
        "Deployment",
        WEB,
        &json!({"replicas": replicas, "selector": {"matchLabels": {"app": WEB}}, "template": template}),
    )
}

/// Returns the stored Pods that can take requests.
pub(crate) fn ready_pods(state: &State) -> impl Iterator<Item = &Arc<Object>> {
    let is_ready = |pod: &&Arc<Object>| {
        let runs = pod.attempt().is_some_and(|attempt| !attempt.is_stopping() && attempt.silence.is_none());
        runs && pod.job().is_some_and(|job| job.pods.ready > 0)
    };
    state.list(&Kind::new(kinds::POD), None, None).filter(is_ready)
}

impl ServingFleet {
    /// `start` is the time from a replica's placement to its readiness.
    pub(crate) fn new(state: &State, start: DurationMs) -> ServingFleet {
        let servers = Servers { start, broken: BTreeSet::new(), events: Vec::new() };
        ServingFleet { engine: Engine::new(state, &Memory::default(), servers), driver: driver(state) }
    }

    pub(crate) fn state(&self) -> &State {
        &self.engine.state
    }

    pub(crate) fn now(&self) -> TimeMs {
        self.engine.now
    }

    pub(crate) fn ready(&self) -> impl Iterator<Item = &Arc<Object>> {
        ready_pods(self.state())
    }

    /// Returns the member of each job that has one.
    pub(crate) fn places(&self) -> impl Iterator<Item = &MemberName> {
        self.state().live_jobs().filter_map(|job| Some(&job.attempt()?.assignment.member))
    }

    /// Creates or replaces an object. Panics if it is invalid.
    pub(crate) fn apply(&mut self, document: Value) {
        let mut put = validated(document).unwrap_or_else(|errors| panic!("{errors}"));
        if self.state().get(&put.key).is_some() {
            put.mode = PutMode::Replace(Precondition::default());
        }
        self.commit([Command::Put(Box::new(put))]);
    }

    /// Commits the commands, and all that follows from them at once.
    pub(crate) fn commit(&mut self, commands: impl IntoIterator<Item = Command>) {
        for command in commands {
            let answer = self.engine.commit(command);
            assert!(!matches!(answer, Answer::Rejected(_)), "{answer:?}");
        }
        self.settle();
    }

    /// Ends the pods of a member under a notice, and takes it out of contact.
    pub(crate) fn take_back(&mut self, member: &str) {
        let evict = |pod: &Arc<Object>| {
            Some(Eviction { job: pod.key.clone(), epoch: pod.attempt()?.epoch, message: "".into() })
        };
        let evictions = self.state().holders_on(&MemberName::new(member)).filter_map(evict).collect();
        self.commit([Command::CommitPlan(Plan {
            based_on: self.state().revision(),
            evictions,
            ..Plan::default()
        })]);
        self.commit([loss(member)]);
    }

    /// Advances to the next event, but not beyond `limit`. Returns the time that has passed.
    pub(crate) fn step(&mut self, limit: TimeMs) -> DurationMs {
        let before = self.now();
        let timers = self.engine.next_time().into_iter().chain(self.driver.next_timer());
        self.engine.advance(timers.fold(limit, TimeMs::min));
        self.settle();
        self.now().since(before)
    }

    fn settle(&mut self) {
        let now = self.now();
        let mut outputs = VecDeque::new();
        let mut input = Input::Tick;
        for _ in 0..WRITES_MAX {
            self.engine.advance(now);
            self.engine.settle();
            let events = std::mem::take(&mut self.engine.script.events);
            let state = Arc::new(self.state().clone());
            outputs.extend(self.driver.step(Input::StateChanged { state, events: Some(&events) }, now));
            outputs.extend(self.driver.step(input, now));
            input = match outputs.pop_front() {
                None => return,
                Some(Output::Read) => Input::ReadDone { is_confirmed: true },
                Some(Output::Propose { id, command }) => {
                    Input::ProposalDone { id, answer: Some(self.engine.commit(*command)) }
                }
                Some(other @ (Output::Refused { .. } | Output::Errand { .. })) => panic!("{other:?}"),
            };
        }
        panic!("the reconcilers do not come to rest");
    }
}

impl Script for Servers {
    fn pod_time(&mut self, _: &State, _: &Object, _: DurationMs) -> Option<DurationMs> {
        None
    }

    fn startup(&self, job: Uid) -> DurationMs {
        if self.broken.contains(&job) { DurationMs::from_secs(u32::MAX.into()) } else { self.start }
    }

    fn observe(&mut self, _: &State, event: &Event) {
        if let Event::Changed { old: None, new: Some(new), .. } = event
            && new.document.body.contains(BROKEN)
        {
            self.broken.insert(new.meta.uid);
        }
        self.events.push(event.clone());
    }
}

fn driver(state: &State) -> Driver {
    Driver::new(
        Arc::new(state.clone()),
        Config { seed: state.revision().0.into(), level_of: level::level_of },
    )
}
