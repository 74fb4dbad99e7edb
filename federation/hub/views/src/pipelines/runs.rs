//! Joins a run's graph with the records of its ended steps and with the Jobs of the others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_api::pipelines::{
    PipelineNode, PipelineRunDetail, PipelineRunList, PipelineRunSummary, PipelineStep,
};
use muster_api::words::{PipelinePhase, StepState};
use muster_core::State;
use muster_kubeapi::kinds::{annotation, render};
use muster_model::{
    DurationMs, FleetUse, Job, JobPhase, MicroUsd, MissingOutputs, Object, TimeMs, annotation, kinds,
};
use muster_pipeline::{Leaf, Pipeline, Record, StepId, is_named, without_indexes};
use serde_json::Value;

use crate::console::rows::{self, Columns};

const RUNS_MAX: usize = 200;
const STEPS_MAX: usize = 500;
/// The reconciler repeats the Event of a waiting step more often than this.
const WAIT_IS_OVER: DurationMs = DurationMs::from_secs(20);

/// A step, and its exact cost.
type Begun = (PipelineStep, MicroUsd);

pub fn list<'a>(runs: impl Iterator<Item = &'a Arc<Object>>) -> PipelineRunList {
    let mut runs = Vec::from_iter(runs);
    runs.sort_by_key(|run| Reverse(run.meta.created));
    let items = runs.iter().take(RUNS_MAX).map(|run| summary(run, &render::body(run))).collect();
    PipelineRunList { items, more: runs.len().saturating_sub(RUNS_MAX) as u64 }
}

pub fn summary(run: &Object, body: &Value) -> PipelineRunSummary {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let status = &body["status"];
    PipelineRunSummary {
        namespace: run.key.namespace.to_string(),
        name: run.key.name.to_string(),
        pipeline: text(&body["spec"]["pipeline"]["pipelineInfo"]["name"]),
        phase: text(&status["phase"]).into(),
        message: text(&status["conditions"][0]["message"]),
        user: rows::user(run).to_owned(),
        created_at: run.meta.created.to_string(),
        finished_at: status["completionTime"].as_str().map(str::to_owned),
    }
}

/// `wanted` selects steps by the end of their path, with or without its indexes.
pub fn detail(state: &State, run: &Object, wanted: Option<&str>, now: TimeMs) -> PipelineRunDetail {
    let body = render::body(run);
    let summary = summary(run, &body);
    let pipeline = Pipeline::read(&body["spec"]).ok();
    let leaves = pipeline.as_ref().map(Pipeline::leaves).unwrap_or_default();
    let mut warnings = pipeline.map(|pipeline| pipeline.warnings).unwrap_or_default();
    let has_ended = summary.phase != PipelinePhase::Running;
    warnings.extend(obstacle(state, run, now).filter(|_| !has_ended));
    let mut of_nodes: Vec<Vec<Begun>> = vec![Vec::new(); leaves.len()];
    let positions: BTreeMap<&str, usize> =
        leaves.iter().enumerate().map(|(at, leaf)| (leaf.path.as_str(), at)).collect();
    for (mut step, cost) in begun(state, run, now) {
        // The stop came between the end of its Job and its record.
        if has_ended && step.state == StepState::Running {
            step.state = StepState::Stopped;
        }
        for (node, path) in nodes_of(&positions, &step.path) {
            of_nodes[node].push((PipelineStep { node: node as u32, path, ..step.clone() }, cost));
        }
    }
    let idle = match summary.phase {
        PipelinePhase::Running => StepState::Pending,
        // Its loop had no items.
        PipelinePhase::Succeeded => StepState::Skipped,
        _ => StepState::NotRun,
    };
    let nodes = leaves.iter().zip(&of_nodes).map(|(leaf, steps)| node(leaf, steps, &idle)).collect();
    let cost: MicroUsd = of_nodes.iter().flatten().map(|(_, cost)| *cost).sum();
    let all = of_nodes.into_iter().flatten().map(|(step, _)| step);
    let (steps, more_steps) =
        listed(all.filter(|step| wanted.is_none_or(|wanted| is_meant(&step.path, wanted))).collect());
    let status = &body["status"];
    PipelineRunDetail {
        run: summary,
        cost: cost.to_string(),
        nodes,
        steps,
        more_steps,
        warnings,
        outputs: serde_json::from_value(status["outputs"].clone()).unwrap_or_default(),
        outputs_tree: status["outputsTree"].as_str().map(str::to_owned),
        models: serde_json::from_value(status["models"].clone()).unwrap_or_default(),
    }
}

/// Returns the reason why steps get no Job now, such as a ResourceQuota. Only the run's Events have it.
fn obstacle(state: &State, run: &Object, now: TimeMs) -> Option<String> {
    state.events_of(run).find_map(|(_, event)| {
        let is_wait = &*event.reason == "StepWaits";
        (is_wait && now.since(event.last) < WAIT_IS_OVER).then(|| format!("a step waits: {}", event.message))
    })
}

fn begun(state: &State, run: &Object, now: TimeMs) -> Vec<Begun> {
    // Any user can name any owner.
    let children = || state.dependents(run.meta.uid).filter(|key| key.namespace == run.key.namespace);
    let records = Vec::from_iter(children().filter(|key| key.is(kinds::STEP_RECORD)));
    let ended: BTreeSet<_> = records.iter().map(|key| StepId::of_name(&key.name)).collect();
    let jobs = children().filter(|key| key.is(kinds::JOB) && !ended.contains(&StepId::of_name(&key.name)));
    let mut steps = Vec::from_iter(jobs.filter_map(|key| of_job(state, &*state.load(key)?, now)));
    steps.extend(records.into_iter().filter_map(|key| Record::of(state.get(key)?)).map(of_record));
    steps
}

fn of_record(record: Record) -> Begun {
    use muster_pipeline::StepState as Stored;
    let state = match record.state {
        Stored::Succeeded => StepState::Succeeded,
        Stored::Cached => StepState::Cached,
        Stored::Skipped => StepState::Skipped,
        Stored::Failed => StepState::Failed,
        Stored::Stopped => StepState::Stopped,
    };
    let given = |text: String| (!text.is_empty()).then_some(text);
    let cost = MicroUsd(record.cost_micro_usd);
    let step = PipelineStep {
        path: record.path,
        node: 0,
        state,
        message: record.message,
        job: given(record.job),
        cluster: given(record.cluster),
        duration_ms: record.duration_ms,
        cost: cost.to_string(),
        metrics: record.metrics,
        retries: record.retries,
    };
    (step, cost)
}

/// A step whose Job has finished still runs, because its outputs are not checked yet.
fn of_job(state: &State, object: &Object, now: TimeMs) -> Option<Begun> {
    let job = object.job()?;
    let has_place = job.is_live() || job.is_finished();
    let until = if let JobPhase::Finished(finish) = &job.phase { finish.at } else { now };
    let cost = Columns::new(state, &FleetUse::default(), now).cost(object);
    let step = PipelineStep {
        path: annotation(object, annotation::PIPELINE_STEP)?,
        state: if has_place { StepState::Running } else { StepState::Queued },
        message: message_of(job),
        retries: Record::retries_of(job),
        job: Some(object.key.name.to_string()),
        cluster: rows::clusters(job).next().map(str::to_owned),
        duration_ms: job.start_time.map_or(0, |start| until.since(start).0),
        cost: cost.to_string(),
        ..PipelineStep::default()
    };
    Some((step, cost))
}

fn message_of(job: &Job) -> String {
    match MissingOutputs::message(&job.missing_outputs) {
        Some(cause) if job.is_finished() => format!("its program has ended; {cause}"),
        _ => rows::lasting_obstacle(job).unwrap_or(rows::reason(job)).to_owned(),
    }
}

/// Returns the node of a step with the step's path. The record of a skipped or failed group counts for each node in it.
fn nodes_of(positions: &BTreeMap<&str, usize>, path: &str) -> Vec<(usize, String)> {
    let plain = without_indexes(path);
    if let Some(position) = positions.get(plain.as_str()) {
        return vec![(*position, path.to_owned())];
    }
    let group = format!("{plain}/");
    let inside =
        positions.range(group.as_str()..).map_while(|(leaf, at)| Some((*at, leaf.strip_prefix(&group)?)));
    inside.map(|(at, rest)| (at, format!("{path}/{rest}"))).collect()
}

fn node(leaf: &Leaf, steps: &[Begun], idle: &StepState) -> PipelineNode {
    let all = || steps.iter().map(|(step, _)| step);
    // Among the running steps of a loop, the one that waits for something has the longest message.
    let detail = |step: &PipelineStep| if step.state == StepState::Running { step.message.len() } else { 0 };
    let notable = all().min_by_key(|step| (rank(&step.state), Reverse(detail(step))));
    let mut counts = BTreeMap::new();
    all().for_each(|step| *counts.entry(step.state.to_string()).or_default() += 1);
    let clusters: BTreeSet<&String> = all().filter_map(|step| step.cluster.as_ref()).collect();
    PipelineNode {
        path: leaf.path.clone(),
        needs: leaf.needs.iter().map(|need| *need as u32).collect(),
        is_in_loop: leaf.is_in_loop,
        is_conditional: leaf.is_conditional,
        is_exit_handler: leaf.is_handler,
        state: notable.map_or(idle, |step| &step.state).clone(),
        message: notable.map(|step| step.message.clone()).unwrap_or_default(),
        counts,
        retries: all().map(|step| step.retries).sum(),
        clusters: clusters.into_iter().cloned().collect(),
        duration_ms: all().filter(|step| step.state != StepState::Cached).map(|step| step.duration_ms).sum(),
        cost: steps.iter().map(|(_, cost)| *cost).sum::<MicroUsd>().to_string(),
    }
}

fn rank(state: &StepState) -> Option<usize> {
    StepState::KNOWN.iter().position(|known| *known == state.as_str())
}

fn is_meant(path: &str, name: &str) -> bool {
    is_named(path, name) || is_named(&without_indexes(path), name)
}

/// Keeps the most notable steps, in the order of their nodes and indexes. Also returns the number of the others.
fn listed(mut steps: Vec<PipelineStep>) -> (Vec<PipelineStep>, u64) {
    let indexes = |step: &PipelineStep| {
        Vec::from_iter(step.path.split(['[', ']']).filter_map(|part| part.parse::<u32>().ok()))
    };
    let more = steps.len().saturating_sub(STEPS_MAX);
    steps.sort_by_cached_key(|step| (rank(&step.state), indexes(step)));
    steps.truncate(STEPS_MAX);
    steps.sort_by_cached_key(|step| (step.node, indexes(step)));
    (steps, more as u64)
}
