//! Ends a run early, at a user's wish or at its deadline.
//!
//! Its Jobs are stopped without the walk, which may wait for the store.

use muster_kubeapi::kinds::annotation;
use muster_kubeapi::kinds::pipeline_run::Phase;
use muster_model::{DurationMs, Job, annotation, kinds, level};
use muster_pipeline::{Record, Step, StepState};
use serde_json::json;

use super::reconciler::{WRITES_MAX, end};
use super::results;
use super::turn::Turn;
use crate::reconciler::Plan;
use crate::writes::{self, Write};

/// The reason why only exit handlers may still run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    Terminated,
    Deadline(DurationMs),
}

impl Stop {
    /// Returns the next plan of a stopped run, or `None` once its walk must go on.
    pub fn plan(self, turn: &mut Turn<'_>) -> Option<Plan> {
        if let Some(plan) = stop_jobs(turn) {
            return Some(plan);
        }
        let has_handlers = turn.run.outline.steps.iter().any(|step| is_spared(turn, step));
        // Only the walk knows whether all steps had ended before the deadline.
        (!has_handlers && self == Stop::Terminated).then(|| self.end(turn))
    }

    /// Returns the plan that writes the run's final status.
    pub fn end(self, turn: &Turn<'_>) -> Plan {
        let (phase, message) = match self {
            Stop::Terminated => (Phase::Terminated, "it was terminated".to_owned()),
            Stop::Deadline(limit) => (
                Phase::Failed,
                format!("it passed its deadline of {}; raise active_deadline_seconds", limit.short()),
            ),
        };
        end(turn.owner, turn.state, phase, &message, json!({}), turn.now)
    }
}

/// Whether a step may run after a stop. An older leader would delete an exit handler halfway.
fn is_spared(turn: &Turn<'_>, step: &Step) -> bool {
    step.traits.cleans_up.is_some() && turn.state.feature_level() >= level::PIPELINE_HOLDS
}

/// Deletes the unfinished Jobs, except those of exit handlers. Returns `None` once their pods have ended.
fn stop_jobs(turn: &mut Turn<'_>) -> Option<Plan> {
    let Turn { owner, state, run, .. } = *turn;
    let keys = state
        .dependents(owner.meta.uid)
        .filter(|key| key.is(kinds::JOB) && key.namespace == owner.key.namespace);
    let unfinished =
        keys.filter_map(|key| state.get(key)).filter(|it| !it.job().is_some_and(Job::is_finished));
    let mut is_any_left = false;
    let mut commands = Vec::new();
    for job in unfinished {
        let path = annotation(job, annotation::PIPELINE_STEP).unwrap_or_default();
        let outlined = run.outline.position(&path).map(|at| &run.outline.steps[at]);
        if outlined.is_some_and(|step| is_spared(turn, step)) {
            continue;
        }
        is_any_left = true;
        if job.meta.deletion.is_some() || commands.len() >= WRITES_MAX {
            continue;
        }
        if state.get(&Record::key(owner, &path)).is_none() {
            let record = Record { path, state: StepState::Stopped, ..results::of_job(state, job) };
            commands.push(results::record_write(turn, &record));
        }
        commands.push(writes::delete(job));
    }
    is_any_left.then(|| Plan { writes: commands.into_iter().map(Write::of).collect(), ..Plan::default() })
}
