//! One job with its attempts, cost lines, indexes and pods.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_api::common::ObjectRef;
use muster_api::job_table::{IndexGrid, JobDetail, JobPod, JobRun};
use muster_api::plan::PriceLine;
use muster_api::routes;
use muster_core::{Bill, State};
use muster_kubeapi::access::Action;
use muster_kubeapi::kinds::labels;
use muster_kubeapi::status::Status;
use muster_model::{
    Attempt, CostKind, CostLine, Epoch, FleetUse, IndexSet, Job, Key, MicroUsd, Object, Rejection, Run,
    RunPhase, TimeMs, kinds,
};
use muster_proto::federation::PodPhase;

use super::rows::Columns;
use super::{headline, requests};
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered};
use crate::api::own::gpu_counts::gpus;
use crate::api::own::job_names;
use crate::api::pods::lookup;
use crate::clock::now;
use crate::members::MirroredPod;

const RUNS_MAX: usize = 200;
const PODS_MAX: usize = 200;

/// One attempt, with its cost up to now.
struct Entry {
    shown: JobRun,
    epoch: Epoch,
    lines: Vec<CostLine>,
}

/// Answers with one job, also an archived one.
///
/// # Errors
/// 403 whether or not the job exists, 404, 503 without a leader.
pub async fn answer(call: &Call, namespace: &str, name: &str) -> Answered {
    let state = call.newest().await?;
    let key = readable(call, job_names::named(call, &state, namespace, name)?)?;
    let object = state.load(&key);
    let missing = || refusal::of_apply(&Rejection::NotFound(key.clone()));
    let object = object.ok_or_else(missing)?;
    let mut detail = stored(&state, &call.api.hub.gpu_use(), &object, now()).ok_or_else(missing)?;
    detail.headline = headline::of(call, &state, &object, &detail.row).await;
    lookup::settled(call).await?;
    let pods = pods_of(call, &object, &detail.runs);
    detail.indexes = object.job().and_then(|job| indexes(job, &pods));
    if authz::has(call, &Action::new("list", kinds::POD).within(namespace)) {
        detail.pods_left_out = pods.len().saturating_sub(PODS_MAX) as u64;
        detail.pods = pods.iter().take(PODS_MAX).map(|pod| shown_pod(pod)).collect();
    }
    respond::answer(&routes::JOB, &detail)
}

/// Demands the right to read a job.
fn readable(call: &Call, key: Key) -> Result<Key, Status> {
    let action = |kind: &str| Action::new("get", kind).within(&key.namespace).named(&key.name);
    if authz::has(call, &action(key.kind.as_str())) {
        return Ok(key);
    }
    // A refusal that named the stored kind would tell a stranger that the job exists.
    authz::require(call, &action(kinds::JOB))?;
    authz::require(call, &action(key.kind.as_str()))?;
    Ok(key)
}

/// Returns the part of the answer that the state has.
fn stored(state: &State, fleet: &FleetUse, object: &Object, now: TimeMs) -> Option<JobDetail> {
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
        path: requests::object_path(&object.key),
        labels: labels(object),
        owner,
        runs_left_out: u64::from(object.job()?.attempts).saturating_sub(runs.len() as u64),
        runs,
        lines,
        ..JobDetail::default()
    })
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
        cluster: run.cluster.to_string(),
        phase: run.phase.word().to_owned(),
        start: run.start.to_string(),
        end: run.end.map(|end| end.to_string()),
        exit_code: run.exit_code,
        gpus: gpus(gpu_milli),
        cost: run.cost.iter().map(|line| line.amount).sum::<MicroUsd>().to_string(),
        idle_cost: run.gpu_use.as_ref().map(|_| run.idle_cost(gpu_ms).to_string()),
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
    PriceLine { kind: kind.word().to_owned(), amount: amount.to_string(), basis: basis.to_owned() }
}

/// Returns a job's pods: failed ones first, and then the newest attempt's.
fn pods_of(call: &Call, object: &Object, runs: &[JobRun]) -> Vec<Arc<MirroredPod>> {
    // A preemption, a drain or a suspension also leaves failed pods, which must not hide the running ones.
    let stopped = runs.iter().filter(|run| run.phase == RunPhase::Stopped.word());
    let stopped: BTreeSet<u64> = stopped.filter_map(|run| run.epoch.parse().ok()).collect();
    let mut pods = call.api.mirrors.of_job(&object.key, object.meta.uid);
    pods.sort_by_key(|mirror| {
        let pod = &mirror.pod;
        let has_failed = pod.phase == PodPhase::Failed && !stopped.contains(&pod.epoch.0);
        (!has_failed, Reverse(pod.epoch), pod.index)
    });
    pods
}

fn indexes(job: &Job, pods: &[Arc<MirroredPod>]) -> Option<IndexGrid> {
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

fn shown_pod(mirror: &MirroredPod) -> JobPod {
    let pod = &mirror.pod;
    let phase = match pod.phase {
        PodPhase::Pending => "Pending",
        PodPhase::Running => "Running",
        PodPhase::Succeeded => "Succeeded",
        PodPhase::Failed => "Failed",
        PodPhase::Unknown => "Unknown",
    };
    let others =
        pod.containers.iter().map(|container| &container.name).filter(|name| **name != pod.container);
    JobPod {
        name: mirror.name().to_owned(),
        index: pod.index,
        phase: phase.to_owned(),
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
