//! One job with its attempts, cost lines, indexes and pods.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use muster_api::common::ObjectRef;
use muster_api::job_table::{IndexGrid, JobDetail, JobPod, JobRun};
use muster_api::plan::PriceLine;
use muster_api::words;
use muster_core::{Bill, State};
use muster_kubeapi::kinds::{labels, render};
use muster_kubeapi::manifests::indexes::Indexes;
use muster_model::MemberName;
use muster_model::{
    Attempt, Capability, CostKind, CostLine, Epoch, FleetUse, IndexSet, Job, Key, MicroUsd, Object, Run,
    TimeMs, kinds,
};
use muster_proto::federation::PodMirror;
use muster_proto::federation::PodPhase;

use super::rows::Columns;
use crate::counts::gpus;
use crate::names;

const RUNS_MAX: usize = 200;

const PODS_MAX: usize = 200;

/// A pod as its member has reported it.
pub struct Pod<'a> {
    pub name: &'a str,
    pub member: &'a MemberName,
    pub pod: &'a PodMirror,
}

/// One attempt, with its cost up to now.
struct Entry {
    shown: JobRun,
    epoch: Epoch,
    lines: Vec<CostLine>,
}

/// Returns the part of the answer that the state has.
pub fn stored(state: &State, fleet: &FleetUse, object: &Object, now: TimeMs) -> Option<JobDetail> {
    let columns = Columns::new(state, fleet, now);
    let entries = entries(state, fleet, object, now);
    let lines = lines(&entries, columns.cost(object));
    let older = entries.len().saturating_sub(RUNS_MAX);
    let runs: Vec<JobRun> = entries.into_iter().skip(older).map(|entry| entry.shown).collect();
    let owner = object.meta.owners.iter().find(|owner| owner.controller).map(|owner| ObjectRef {
        kind: owner.kind.to_string(),
        namespace: object.key.namespace.to_string(),
        name: owner.name.to_string(),
    });
    Some(JobDetail {
        row: columns.row(object)?,
        uid: object.meta.uid.to_string(),
        path: names::object_path(&object.key),
        labels: labels(object),
        owner,
        runs_left_out: u64::from(object.job()?.attempts).saturating_sub(runs.len() as u64),
        runs,
        lines,
        has_live_outputs: has_live_outputs(state, object),
        ..JobDetail::default()
    })
}

fn has_live_outputs(state: &State, object: &Object) -> bool {
    let members =
        state.attempts_of(object).map(|(_, attempt)| Key::cluster(attempt.assignment.member.as_str()));
    let mut clusters = members.filter_map(|key| state.get(&key)?.cluster());
    object.job().is_some_and(|job| job.spec.has_outputs())
        && clusters.any(|it| it.has(Capability::LiveOutputs))
}

/// Returns the kept Runs of a job, oldest first.
fn entries(state: &State, fleet: &FleetUse, object: &Object, now: TimeMs) -> Vec<Entry> {
    let live: BTreeMap<Epoch, &Attempt> =
        state.attempts_of(object).map(|(_, attempt)| (attempt.epoch, attempt)).collect();
    let mut entries = Vec::new();
    for key in state.dependents(object.meta.uid).filter(|key| key.is(kinds::RUN)) {
        if let Some(stored) = state.load(key)
            && let muster_model::Status::Run(run) = &stored.status
        {
            let attempt = live.get(&run.epoch);
            entries.push(
                attempt.map_or_else(|| ended(key, run), |attempt| running(key, run, attempt, fleet, now)),
            );
        }
    }
    entries.sort_by_key(|entry| entry.epoch);
    entries
}

fn ended(key: &Key, run: &Run) -> Entry {
    let gpu_milli = run.submission.as_ref().map_or(0, |submission| submission.requests.gpu_milli);
    let lasted = run.end.unwrap_or(run.start).since(run.start);
    let gpu_ms = lasted.0.saturating_mul(gpu_milli) / 1000;
    let shown = JobRun {
        name: key.name.to_string(),
        epoch: run.epoch.0.to_string(),
        indexes: String::new(),
        cluster: run.cluster.to_string(),
        phase: run.phase.word().into(),
        start: run.start.to_string(),
        end: run.end.map(|end| end.to_string()),
        exit_code: run.exit_code,
        gpus: gpus(gpu_milli),
        cost: run.cost.iter().map(|line| line.amount).sum::<MicroUsd>().to_string(),
        idle_cost: run
            .gpu_use
            .as_ref()
            .filter(|totals| totals.measured_gpu_ms > 0)
            .map(|_| run.idle_cost(gpu_ms).to_string()),
        use_percent: run.gpu_use.as_ref().and_then(|totals| totals.percent()),
        lost_gpu_seconds: run.lost_gpu_ms / 1000,
    };
    Entry { shown, epoch: run.epoch, lines: run.cost.clone() }
}

fn running(key: &Key, run: &Run, attempt: &Attempt, fleet: &FleetUse, now: TimeMs) -> Entry {
    let bill = Bill::of(attempt, now);
    let totals = fleet.of(attempt).map(|used| &used.totals);
    let shown = JobRun {
        cost: bill.total().to_string(),
        idle_cost: totals.map(|totals| totals.idle_cost(attempt.compute_cost(now), bill.gpu_ms).to_string()),
        use_percent: totals.and_then(|totals| totals.percent()),
        ..ended(key, run).shown
    };
    Entry { shown, epoch: run.epoch, lines: bill.lines }
}

/// Splits a job's cost by kind. A spread Job has only the sum of the Runs that it no longer keeps, which counts as compute.
fn lines(entries: &[Entry], total: MicroUsd) -> Vec<PriceLine> {
    let mut compute = total;
    let mut lines = Vec::new();
    for kind in CostKind::ALL.into_iter().filter(|kind| *kind != CostKind::Compute) {
        let all = entries.iter().flat_map(|entry| &entry.lines);
        let amount: MicroUsd = all.filter(|line| line.kind == kind).map(|line| line.amount).sum();
        if amount != MicroUsd(0) {
            compute += -amount;
            lines.push(line(kind, amount, "booked at the start of an attempt"));
        }
    }
    lines.insert(0, line(CostKind::Compute, compute, "the run time of each attempt at its member's price"));
    lines
}

fn line(kind: CostKind, amount: MicroUsd, basis: &str) -> PriceLine {
    PriceLine { kind: kind.word().into(), amount: amount.to_string(), basis: basis.to_owned() }
}

/// Adds the states of a job's indexes, and its pods if the user `may_list` them: failed ones first, then the newest attempt's.
pub fn add_pods(
    detail: &mut JobDetail,
    state: &State,
    object: &Object,
    mut pods: Vec<Pod<'_>>,
    may_list: bool,
) {
    let Some(job) = object.job() else { return };
    // A preemption, a drain or a suspension also leaves failed pods, which must not hide the running ones.
    let stopped = detail.runs.iter().filter(|run| run.phase == words::RunPhase::Stopped);
    let stopped: BTreeSet<u64> = stopped.filter_map(|run| run.epoch.parse().ok()).collect();
    pods.sort_by_key(|Pod { pod, .. }| {
        let has_failed = pod.phase == PodPhase::Failed && !stopped.contains(&pod.epoch.0);
        (!has_failed, Reverse(pod.epoch), pod.index)
    });
    detail.indexes = indexes(job, &pods);
    if may_list {
        detail.pods_left_out = pods.len().saturating_sub(PODS_MAX) as u64;
        detail.pods = pods.iter().take(PODS_MAX).map(shown_pod).collect();
    }
    if detail.indexes.is_some() {
        add_labels(detail, state, object, &pods);
    }
}

/// Reads the meaning of a job's indexes.
pub(super) fn sweep_of(object: &Object) -> Indexes {
    let metadata = object.document.metadata_text(&object.key.name, &object.meta.uid.to_string());
    Indexes::of(&serde_json::json!({"metadata": render::tree(&metadata)}))
}

/// Names the indexes of pods and attempts. A Run does not record them, so they come from its pods and their stored files.
fn add_labels(detail: &mut JobDetail, state: &State, object: &Object, pods: &[Pod<'_>]) {
    let sweep = sweep_of(object);
    for pod in &mut detail.pods {
        if let Some(index) = pod.index {
            pod.label = sweep.label(index);
        }
    }
    let outputs = state.trees_of(&object.key).filter_map(|tree| tree.tree()?.purpose.pod());
    let stored = outputs.map(|output| (output.epoch, output.slot.parse::<u32>().ok()));
    let mut by_epoch: BTreeMap<u64, BTreeSet<u32>> = BTreeMap::new();
    for (epoch, index) in pods.iter().map(|mirror| (mirror.pod.epoch, mirror.pod.index)).chain(stored) {
        by_epoch.entry(epoch.0).or_default().extend(index);
    }
    for run in &mut detail.runs {
        let own = run.epoch.parse::<u64>().ok().and_then(|epoch| by_epoch.remove(&epoch)).unwrap_or_default();
        run.indexes = match own.first() {
            Some(only) if own.len() == 1 => sweep.label(*only),
            _ => own.iter().map(|index| sweep.original(*index)).collect::<IndexSet>().to_string(),
        };
    }
}

fn indexes(job: &Job, pods: &[Pod<'_>]) -> Option<IndexGrid> {
    // A job with child jobs counts those in the same fields.
    if !job.spec.completion.indexed || job.spec.rules.child_jobs.is_some() {
        return None;
    }
    let count = job.spec.completion.completions?;
    let in_phase = |phase: PodPhase| {
        let pods = pods.iter().filter(|mirror| mirror.pod.phase == phase);
        let indexes: BTreeSet<u32> = pods.filter_map(|mirror| mirror.pod.index).collect();
        indexes.into_iter().collect::<IndexSet>().below(count)
    };
    let completed = job.completed();
    let mut failed = IndexSet::parse(&job.index_failures.failed, count);
    let mut running = IndexSet::default();
    if job.is_finished() {
        // Without a limit per index, only the pods tell which indexes made the job fail.
        failed.add(&in_phase(PodPhase::Failed).without(&completed));
    } else {
        running = in_phase(PodPhase::Running).without(&completed).without(&failed);
    }
    Some(IndexGrid {
        count,
        completed: completed.to_string(),
        failed: failed.to_string(),
        running: running.to_string(),
    })
}

fn shown_pod(mirror: &Pod<'_>) -> JobPod {
    let pod = mirror.pod;
    let phase = match pod.phase {
        PodPhase::Pending => words::PodPhase::Pending,
        PodPhase::Running => words::PodPhase::Running,
        PodPhase::Succeeded => words::PodPhase::Succeeded,
        PodPhase::Failed => words::PodPhase::Failed,
        PodPhase::Unknown => words::PodPhase::Unknown,
    };
    let others =
        pod.containers.iter().map(|container| &container.name).filter(|name| **name != pod.container);
    JobPod {
        name: mirror.name.to_owned(),
        index: pod.index,
        label: mirror.name.to_owned(),
        phase,
        cluster: mirror.member.to_string(),
        node: pod.node.clone(),
        containers: std::iter::once(&pod.container)
            .chain(others)
            .filter(|name| !name.is_empty())
            .cloned()
            .collect(),
        exit_code: pod.exit_code,
        restarts: pod.restarts,
    }
}
