//! Supplies the pure leader with the facts about game days that need I/O or time zones.
//!
//! Each probe of a run has a task of its own, so a probe that hangs delays no other. The tasks end with the run, and with
//! this replica's leadership.

use std::sync::Arc;
use std::time::Duration;

use muster_api::routes;
use muster_api::words::ReplicaRole;
use muster_core::{RunningDay, State};
use muster_leader::{ChaosFacts, Input, Reading};
use muster_model::{GameDaySpec, Kind, Probe, ProbeKind, TimeMs, kinds};
use muster_views::game_days::calendar::{blackout_end, next_run};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

use super::{conditions, hit_pods, test_jobs};
use crate::clock::monotonic;
use crate::config::Allowed;
use crate::hub::Hub;
use crate::members::Mirrors;

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Each canary starts a pod, so they come less often.
const CANARY_EVERY: Duration = Duration::from_secs(5);

/// The leader's source of facts and readings.
pub struct Prober {
    hub: Hub,
    allowed: Allowed,
    run: Option<ProbedRun>,
}

/// The tasks of one run. Dropping this ends them, and discards their readings.
struct ProbedRun {
    started: TimeMs,
    spec: Arc<GameDaySpec>,
    readings: mpsc::Receiver<Input>,
    answering: watch::Receiver<Vec<Arc<str>>>,
    tasks: JoinSet<()>,
}

impl Prober {
    /// `allowed` has the addresses that stop conditions may ask.
    pub fn new(hub: Hub, allowed: Allowed) -> Prober {
        Prober { hub, allowed, run: None }
    }

    /// Starts or ends the probes as the state demands, and returns the current facts.
    pub fn facts(&mut self, state: &State, mirrors: &Mirrors) -> ChaosFacts {
        self.follow(state.running_day());
        let replicas = self.hub.peers().settled_names();
        let mut facts = ChaosFacts {
            replicas: replicas.values().map(|name| name.as_str().into()).collect(),
            leader: replicas.get(&self.hub.id()).map_or("", String::as_str).into(),
            answering: self.run.as_ref().map(|run| run.answering.borrow().clone()).unwrap_or_default(),
            ..ChaosFacts::default()
        };
        if let Some(day) = state.running_day() {
            hit_pods::look_up(day.run, mirrors, &mut facts);
        }
        // The leader compares these times with the same clock, so none passes unseen between two calls.
        let now = monotonic();
        for object in state.list(&Kind::new(kinds::GAME_DAY), None, None) {
            let Some(day) = object.game_day().filter(|_| object.meta.deletion.is_none()) else { continue };
            let named = |time| (Arc::clone(&object.key.name), time);
            facts.next.extend(next_run(&day.spec, now).map(named));
            facts.blackouts.extend(blackout_end(&day.spec, now).map(named));
        }
        facts
    }

    /// Waits for the next reading. Returns `None` at once if no probe runs.
    pub async fn reading(&mut self) -> Option<Input> {
        self.run.as_mut()?.readings.recv().await
    }

    /// Ends the probes, because this replica leads no more.
    pub fn stop(&mut self) {
        self.run = None;
    }

    fn follow(&mut self, day: Option<RunningDay<'_>>) {
        let is_outdated = |run: &mut ProbedRun| {
            day.is_none_or(|day| day.run.started != run.started || *day.spec != run.spec)
        };
        if let Some(ended) = self.run.take_if(is_outdated) {
            tokio::spawn(ended.clean_up(self.hub.clone()));
        }
        if self.run.is_none() {
            self.run = day.map(|day| self.start(day));
        }
    }

    fn start(&self, day: RunningDay<'_>) -> ProbedRun {
        let (sender, readings) = mpsc::channel(1);
        let (answers, answering) = watch::channel(Vec::new());
        let mut tasks = JoinSet::new();
        tasks.spawn(call_replicas(self.hub.clone(), answers));
        for probe in day.spec.probes_of(day.run) {
            let check = Check { hub: self.hub.clone(), spec: Arc::clone(day.spec), probe };
            tasks.spawn(check.repeat(conditions::Asker::new(self.allowed.clone()), sender.clone()));
        }
        ProbedRun { started: day.run.started, spec: Arc::clone(day.spec), readings, answering, tasks }
    }
}

impl ProbedRun {
    /// Deletes the probes' jobs. An aborted task runs on to its next await, and may still submit one, so this waits first.
    async fn clean_up(mut self, hub: Hub) {
        self.tasks.shutdown().await;
        test_jobs::clean_up(hub, self.spec.canary()).await;
    }
}

/// The task of one probe.
struct Check {
    hub: Hub,
    spec: Arc<GameDaySpec>,
    probe: Probe,
}

impl Check {
    async fn repeat(self, mut asker: conditions::Asker, readings: mpsc::Sender<Input>) {
        let mut turns =
            interval(if self.probe.kind == ProbeKind::Canary { CANARY_EVERY } else { CHECK_EVERY });
        turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            turns.tick().await;
            let Some(reading) = self.once(&mut asker).await else { return };
            if readings.send(Input::Probed { probe: self.probe.clone(), reading }).await.is_err() {
                return;
            }
        }
    }

    /// Returns `None` for the probes that the leader evaluates itself.
    async fn once(&self, asker: &mut conditions::Asker) -> Option<Reading> {
        match self.probe.kind {
            ProbeKind::NoLostJob | ProbeKind::NoDoubleRun => None,
            ProbeKind::SubmitWorks => Some(test_jobs::submit(&self.hub, &self.spec.canary()?).await),
            ProbeKind::Canary => Some(test_jobs::run_canary(&self.hub, &self.spec.canary()?).await),
            ProbeKind::Http | ProbeKind::Prometheus => {
                let condition =
                    self.spec.steady_state.conditions.iter().find(|it| it.name == self.probe.name)?;
                Some(asker.check(condition).await)
            }
        }
    }
}

/// Publishes the names of the voters that answer, this one included.
async fn call_replicas(hub: Hub, answers: watch::Sender<Vec<Arc<str>>>) {
    let mut turns = interval(CHECK_EVERY);
    turns.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        turns.tick().await;
        let mut answering = Vec::new();
        for (id, name) in &hub.peers().settled_names() {
            if *id == hub.id()
                || hub
                    .peers()
                    .get(*id, &routes::REPLICA)
                    .await
                    .is_some_and(|answer| answer.replica.role != ReplicaRole::Learner)
            {
                answering.push(name.as_str().into());
            }
        }
        answers.send_replace(answering);
    }
}
