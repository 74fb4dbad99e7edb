//! Renders the leader's current plan for a game day: steps, hash, predicted effect.

use muster_api::chaos::{GameDayPlan, GameDayStep};
use muster_core::State;
use muster_kubeapi::cron::Schedule;
use muster_kubeapi::kinds::exact_time;
use muster_leader::{DayPlan, Leader};
use muster_model::{FaultKind, FaultStep, FaultTarget, Key};

use crate::clock::now;

/// Number of upcoming scheduled times shown in a plan.
const TIMES_TOLD: usize = 3;

/// The leader's plan for a game day, or the reason that there is none.
pub struct DayAnswer(Result<DayPlan, String>);

impl DayAnswer {
    /// Asks the leader for a plan. Returns `None` if the game day does not exist.
    pub fn of(leader: &Leader, day: &str) -> Option<DayAnswer> {
        Some(DayAnswer(leader.day_plan(day)?.map_err(|error| error.to_string())))
    }

    /// The plan, if it may run.
    ///
    /// # Errors
    /// The first field that prevents the run, with the reason.
    pub fn may_run(self) -> Result<DayPlan, String> {
        let planned = self.0?;
        match planned.verdict.clone() {
            Ok(()) => Ok(planned),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Describes the plan for `muster gameday plan`.
    pub fn shown(&self, day: &str, state: &State) -> GameDayPlan {
        let refused = match &self.0 {
            Ok(planned) => planned.verdict.as_ref().err().map(ToString::to_string),
            Err(reason) => Some(reason.clone()),
        };
        let planned = self.0.as_ref().ok();
        GameDayPlan {
            game_day: day.to_owned(),
            may_run: refused.is_none(),
            next: next(day, state),
            plan_hash: planned.map(|planned| format!("{:032x}", planned.hash.0)),
            steps: planned
                .map(|planned| planned.plan.steps.iter().map(|step| shown_step(step, state)).collect()),
            refused,
        }
    }
}

fn shown_step(step: &FaultStep, state: &State) -> GameDayStep {
    GameDayStep {
        kind: step.kind.word().to_owned(),
        target: step.target.name().to_owned(),
        after_seconds: step.after.0 / 1000,
        for_seconds: step.ttl.0 / 1000,
        effect: effect(step, state),
    }
}

/// Predicts a step's effect from the jobs now running on its target.
fn effect(step: &FaultStep, state: &State) -> String {
    let FaultTarget::Member(member) = &step.target else {
        return match step.kind {
            FaultKind::Kill => "the replica is down and stays down; another one leads if it led".to_owned(),
            FaultKind::Pause => "the replica stands still; another one leads if it led".to_owned(),
            kind => format!("the replica is under {}", kind.word()),
        };
    };
    let attempts = state.jobs_on(member).count();
    let cluster = state.get(&Key::cluster(member.as_str())).and_then(|object| object.cluster());
    let gpus: u64 =
        cluster.map_or(0, |c| c.status.nodes.gpus().iter().map(|(_, total, _)| total / 1000).sum());
    let what = match step.kind {
        FaultKind::Drain => format!("gets no new jobs; {attempts} jobs move elsewhere"),
        FaultKind::Partition => {
            format!("is out of contact; {attempts} jobs run on or are fenced, as each job's policy says")
        }
        FaultKind::Kill => format!("has no agent; {attempts} jobs run on under their shims"),
        FaultKind::Pause => {
            format!("has an agent that stands still; {attempts} jobs run on under their shims")
        }
        FaultKind::Outage => {
            format!("has no API server for its agent and gets no new jobs; {attempts} jobs run on")
        }
        FaultKind::NodeDrain => {
            format!("has one Node less, whose pods are evicted; {attempts} jobs are there")
        }
        FaultKind::NodeKill => format!("has one Node less, whose pods are killed; {attempts} jobs are there"),
        FaultKind::PodKill => format!("loses a pod each 10 s; {attempts} jobs are there"),
        kind => format!("is under {}; {attempts} jobs are there", kind.word()),
    };
    format!("{member} ({gpus} GPUs) {what}")
}

fn next(day: &str, state: &State) -> Vec<String> {
    let spec = state.get(&Key::game_day(day)).and_then(|object| object.game_day()).map(|day| &day.spec);
    let schedule = spec.filter(|spec| !spec.suspend).and_then(|spec| spec.schedule.as_ref());
    let schedule = schedule.and_then(|s| Schedule::parse(&s.cron, &s.zone).ok());
    let first = schedule.as_ref().and_then(|schedule| schedule.next_after(now()));
    let after = |at: &muster_model::TimeMs| schedule.as_ref()?.next_after(*at);
    std::iter::successors(first, after).take(TIMES_TOLD).map(exact_time).collect()
}
