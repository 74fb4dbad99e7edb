//! The part of a PipelineRun's reconciler that needs no walk: its changes, its final status, and the time after.

use muster_core::State;
use muster_kubeapi::kinds::pipeline_run::{self, Phase};
use muster_kubeapi::kinds::render;
use muster_model::{Command, EventSeverity, Key, Object, TimeMs, kinds};
use muster_pipeline::Lifetime;
use serde_json::{Value, json};

use super::holds;
use crate::conditions::Condition;
use crate::reconciler::{ChildChange, Plan, Reconciler};
use crate::writes::{self, Uids, Write};

/// The most commands of one plan, so that other owners get their turn.
pub const WRITES_MAX: usize = 64;

/// [`super::Runs`] plans the runs that go on. This plan is for the others.
pub const RECONCILER: Reconciler = Reconciler {
    owner_kind: kinds::PIPELINE_RUN,
    watched_kinds: &[kinds::JOB, kinds::STEP_RECORD, kinds::HOLD],
    is_needed: |_| true,
    affected,
    plan: clean_up,
};

fn affected(change: &ChildChange<'_>, _: &State) -> Vec<Key> {
    let facts = |child: &Object| {
        (child.job().map(|job| (job.is_finished(), job.missing_outputs.clone())), child.meta.deletion)
    };
    if change.old.map(facts) == change.new.map(facts) {
        return Vec::new();
    }
    let owners = change.new.or(change.old).into_iter().flat_map(|child| &child.meta.owners);
    let runs = owners.filter(|owner| &*owner.kind == "PipelineRun");
    runs.map(|run| Key::new(kinds::PIPELINE_RUN, &change.key.namespace, &run.name)).collect()
}

/// Releases the files of an ended run, and deletes its Jobs after their TTL.
///
/// As in Kubeflow, the TTL leaves the run itself, with its steps and artifacts.
fn clean_up(owner: &Object, state: &State, _: &mut Uids, now: TimeMs) -> Plan {
    if owner.meta.deletion.is_some() {
        return Plan::default();
    }
    let mut commands = Vec::from_iter(holds::releases(owner, state).take(WRITES_MAX));
    let expiry = expiry_of_jobs(owner);
    if commands.is_empty() && expiry.is_some_and(|at| at <= now) {
        let children = state.dependents(owner.meta.uid);
        let keys = children.filter(|key| key.is(kinds::JOB) && key.namespace == owner.key.namespace);
        let jobs = keys.filter_map(|key| state.load(key)).filter(|job| job.meta.deletion.is_none());
        commands.extend(jobs.take(WRITES_MAX).map(|job| writes::delete(&job)));
    }
    let next = expiry.filter(|at| *at > now);
    Plan { writes: commands.into_iter().map(Write::of).collect(), refusals: Vec::new(), next }
}

fn expiry_of_jobs(run: &Object) -> Option<TimeMs> {
    // A new leader looks at all ended runs, whose documents are large. Few have settings.
    if !run.document.body_text(&run.key.name, "").contains(Lifetime::FIELD) {
        return None;
    }
    let lifetime = Lifetime::read(&render::body(run)["spec"]).ok()?;
    let has_succeeded = pipeline_run::phase(run) == Phase::Succeeded;
    let ttl = if has_succeeded { lifetime.after_success } else { lifetime.after_failure };
    Some(pipeline_run::ended_at(run)?.plus(ttl?))
}

/// Writes a run's final status, which has these further fields, and its Event.
pub fn end(
    owner: &Object,
    state: &State,
    phase: Phase,
    message: &str,
    mut status: Value,
    now: TimeMs,
) -> Plan {
    let has_succeeded = phase == Phase::Succeeded;
    let name = if has_succeeded { "Complete" } else { "Failed" };
    let condition = Condition { name, holds: true, reason: phase.word(), message };
    status["phase"] = phase.word().into();
    status["completionTime"] = now.to_string().into();
    status["observedGeneration"] = owner.meta.generation.into();
    status["conditions"] = json!([condition.after(&Value::Null, now)]);
    let command = writes::record(owner, writes::document_with_status(owner, status));
    // Whoever waits for the end may remove files at once. The holds of a long loop go afterwards.
    let mut writes = Vec::from_iter(holds::releases(owner, state).take(WRITES_MAX - 1).map(Write::of));
    writes.push(Write { command, report: event_of });
    Plan { writes, ..Plan::default() }
}

fn event_of(run: &Key, answer: &muster_model::Answer) -> Option<Command> {
    let muster_model::Answer::Stored(stored) = answer else { return None };
    let status = pipeline_run::status(stored);
    let message = status["conditions"][0]["message"].as_str()?;
    Some(match pipeline_run::phase(stored) {
        Phase::Succeeded => writes::note(run, EventSeverity::Normal, "RunSucceeded", message),
        _ => writes::note(run, EventSeverity::Warning, "RunFailed", message),
    })
}
