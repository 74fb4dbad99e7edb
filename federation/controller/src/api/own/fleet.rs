//! Fleet overviews: waiting jobs with reasons (`muster queue`), and running jobs with members and prices (`muster
//! top`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use muster_api::common::NamespaceQuery;
use muster_api::jobs::JobCounts;
use muster_api::members::{GpuUsage, MemberUsage, TeamUsage, Top, Usage};
use muster_api::queues::{Queue, QueueQuery, WaitingJob};
use muster_api::routes;
use muster_core::{GpuStates, State};
use muster_kubeapi::access::{Action, Visibility};
use muster_model::{
    Availability, FleetUse, Key, Kind, MemberName, MicroUsd, Object, Readiness, kinds, level,
};

use super::gpu_counts::gpu_counts;
use super::gpu_use::is_simulated;
use super::queues;
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, query, refusal};
use crate::api::objects::lost;
use crate::hub::Counted;

/// Maximum jobs explained per response; each is priced on every cluster.
const EXPLAINED_MAX: u64 = 200;
/// Default number of jobs explained per response.
const EXPLAINED: u64 = 20;

/// Lists waiting jobs in order, with reasons for the first ones.
///
/// # Errors
/// 400 for an invalid number, 503 without a leader.
pub async fn queue(call: &Call) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, &Bytes::new()).await {
        return answered;
    }
    let query: QueueQuery = query::of(call)?;
    let limit = query.limit.unwrap_or(EXPLAINED).min(EXPLAINED_MAX);
    let explains = query.explain.unwrap_or(true);
    let state = call.newest().await?;
    let visible = authz::grants(call).visibility("list").within(query.namespace.as_deref());
    let changed = || refusal::unavailable("the leader has just changed; try again");
    let queue = call
        .api
        .leader
        .waiting(usize::try_from(limit).unwrap_or_default(), explains, visible.clone(), query.queue.clone())
        .await
        .ok_or_else(changed)?;
    let waiting = queue.first.iter().filter_map(|job| {
        let object = state.get(&job.key)?;
        Some(shown_job(
            &state,
            object,
            Some(job.position),
            &lost::about_job(&state, object).unwrap_or_else(|| job.reason.clone()),
        ))
    });
    let reserved = reserved(&state, &visible, query.queue.as_deref());
    let mut answer = Queue { waiting: queue.total, jobs: waiting.collect(), reserved };
    if explains {
        answer = super::estimates::in_queue(call, &state, answer).await;
    }
    respond::answer(&routes::QUEUE, &answer)
}

/// Jobs that have a place once the attempts in the way have ended.
fn reserved(state: &State, visible: &Visibility, queue: Option<&str>) -> Vec<WaitingJob> {
    let is_reserved = |object: &Object| object.job().is_some_and(|job| job.reservation().is_some());
    let placed = state.placed_jobs(|object| is_reserved(object) && visible.shows(&object.key));
    let jobs = placed.into_iter().filter_map(|object| {
        let reservation = object.job()?.reservation()?;
        let charged = reservation.assignment.charge.as_deref().map(|charge| &*charge.cluster_queue);
        if queue.is_some() && charged != queue {
            return None;
        }
        let reason = format!(
            "has a place on {} once the attempts in the way have ended",
            reservation.assignment.member
        );
        Some(shown_job(state, object, None, &reason))
    });
    jobs.take(EXPLAINED_MAX as usize).collect()
}

fn shown_job(state: &State, object: &Object, position: Option<u64>, reason: &str) -> WaitingJob {
    let Key { namespace, name, .. } = &object.key;
    let job = object.job();
    let gpus_milli = job.map_or(0, |job| job.spec.total_request().gpu_milli);
    let gpus = format!("{}.{:03}", gpus_milli / 1000, gpus_milli % 1000);
    WaitingJob {
        job: format!("{namespace}/{name}"),
        kind: object.key.work().unwrap_or_default().1.to_owned(),
        position,
        gpus: gpus.trim_end_matches('0').trim_end_matches('.').to_owned(),
        since: job.map(|job| job.queued_at.to_string()),
        attempts: job.map(|job| job.attempts),
        reason: reason.to_owned(),
        queue: queues::stored_standing(state, object).as_ref().map(queues::standing),
        estimate: None,
    }
}

/// Members with their GPUs by model, the jobs that run there, and their cost per hour, as far as the user may list them.
///
/// # Errors
/// 503 without a leader.
pub async fn top(call: &Call) -> Answered {
    // Only the leader has the reports on use. A leader of an older version would know less than this replica.
    if call.api.hub.feature_level() >= level::GPU_USE
        && let Some(answered) = proxy_out::at_leader(call, &Bytes::new()).await
    {
        return answered;
    }
    let state = call.newest().await?;
    let query: NamespaceQuery = query::of(call)?;
    let visible = authz::grants(call).visibility("list");
    let visible_jobs = visible.clone().within(query.namespace.as_deref());
    let fleet = call.api.hub.gpu_use();
    let mut top = Top { all_members: visible.shows(&Key::cluster("")), ..Top::default() };
    top.game_day = state.running_day().map(|day| day.name.to_string());
    let mut total = Load::default();
    for object in state.list(&Kind::new(kinds::CLUSTER), None, None) {
        let member = MemberName::new(&*object.key.name);
        let mut load = Load::of_jobs(&state, &member, &visible_jobs, &fleet);
        let is_shown = visible.shows(&object.key);
        if is_shown {
            load.add_gpus(&state, object, &fleet);
            top.members.extend(member_usage(&state, object, &load));
        }
        top.simulated |= (is_shown || !load.jobs.is_empty()) && is_simulated(&state, &member, &fleet);
        total.add(load);
    }
    top.total = total.shown();
    top.teams = teams(call, &state, &visible_jobs, &fleet);
    respond::answer(&routes::TOP, &top)
}

fn member_usage(state: &State, object: &Object, load: &Load) -> Option<MemberUsage> {
    let cluster = object.cluster()?;
    Some(MemberUsage {
        name: object.key.name.to_string(),
        ready: matches!(cluster.status.ready, Readiness::Ready { .. }),
        status: Availability::of(object).unwrap_or_default().words(),
        out_of_contact: lost::about_member(state, &MemberName::new(&*object.key.name)),
        cordoned: cluster.spec.unschedulable,
        location: cluster.spec.location.to_string(),
        price_class: cluster.spec.price_class.word().to_owned(),
        usage: load.shown(),
    })
}

/// The visible jobs and GPUs of one member, or of several.
#[derive(Default)]
struct Load {
    jobs: BTreeSet<Key>,
    hourly: MicroUsd,
    /// The price of the visible jobs' idle GPUs. That in `states` includes other teams' money.
    idle_hourly: MicroUsd,
    /// All and free thousandths of GPUs, by model.
    models: BTreeMap<String, (u64, u64)>,
    states: GpuStates,
}

impl Load {
    fn of_jobs(state: &State, member: &MemberName, visible: &Visibility, fleet: &FleetUse) -> Load {
        let mut load = Load::default();
        for (holder, attempt) in lost::attempts_on(state, member) {
            let job = holder.whole();
            if visible.shows(&job) {
                load.jobs.insert(job);
                load.hourly += attempt.hourly();
                load.idle_hourly += GpuStates::of(attempt, fleet).idle_hourly;
            }
        }
        load
    }

    fn add_gpus(&mut self, state: &State, member: &Object, fleet: &FleetUse) {
        let Some(cluster) = member.cluster() else { return };
        for (model, total, free) in cluster.status.nodes.gpus() {
            self.add_model(model.to_string(), total, free);
        }
        for states in state.gpu_states(member, fleet).into_values() {
            self.states += states;
        }
    }

    fn add_model(&mut self, model: String, total: u64, free: u64) {
        let sums = self.models.entry(model).or_default();
        sums.0 += total;
        sums.1 += free;
    }

    fn add(&mut self, other: Load) {
        self.jobs.extend(other.jobs);
        self.hourly += other.hourly;
        self.idle_hourly += other.idle_hourly;
        self.states += other.states;
        for (model, (total, free)) in other.models {
            self.add_model(model, total, free);
        }
    }

    fn shown(&self) -> Usage {
        Usage {
            gpus: self.models.iter().map(|(model, (total, free))| shown_gpus(model, *total, *free)).collect(),
            jobs: self.jobs.len(),
            hourly: self.hourly.to_string(),
            states: Some(gpu_counts(&GpuStates { idle_hourly: self.idle_hourly, ..self.states })),
        }
    }
}

fn shown_gpus(model: &str, total_milli: u64, free_milli: u64) -> GpuUsage {
    let whole = |milli: u64| milli / 1000;
    GpuUsage {
        model: model.to_owned(),
        total: whole(total_milli),
        used: whole(total_milli.saturating_sub(free_milli)),
        free: whole(free_milli),
    }
}

/// The jobs of one namespace.
#[derive(Default)]
struct Team {
    running: u64,
    waiting: u64,
    states: GpuStates,
    hourly: MicroUsd,
}

/// Counts the Jobs of one namespace or of all by their status.
///
/// # Errors
/// 403 unless the user may list those Jobs, 503 without a leader.
pub async fn job_counts(call: &Call) -> Answered {
    let namespace = query::of::<NamespaceQuery>(call)?.namespace.unwrap_or_default();
    authz::require(call, &Action::new("list", kinds::JOB).within(&namespace))?;
    call.newest().await?;
    let mut answer = JobCounts::default();
    for (Counted { group, status, .. }, count) in call.api.hub.meters().job_counts().0 {
        if group.is(kinds::JOB) && (namespace.is_empty() || *group.namespace == *namespace) {
            *answer.by_status.entry(status.to_owned()).or_default() += count;
        }
    }
    respond::answer(&routes::JOB_COUNTS, &answer)
}

/// Returns how many of the counted jobs are visible. Only a right to single names needs a scan.
fn visible_count(state: &State, visible: &Visibility, counted: &Counted, count: u64) -> u64 {
    let Key { kind, namespace, .. } = &counted.group;
    if visible.shows(&counted.group) {
        return count;
    }
    if !visible.namespaces(kind.as_str()).iter().any(|name| name.is_empty() || **name == **namespace) {
        return 0;
    }
    let shown = state.list(kind, Some(namespace), None).filter(|job| visible.shows(&job.key));
    shown.filter(|job| Counted::of(job).as_ref() == Some(counted)).count() as u64
}

/// Returns the namespaces that have visible running or waiting jobs.
fn teams(call: &Call, state: &State, visible: &Visibility, fleet: &FleetUse) -> Vec<TeamUsage> {
    let mut teams = BTreeMap::<String, Team>::new();
    for (counted, count) in
        call.api.hub.meters().job_counts().0.iter().filter(|(counted, _)| counted.is_waiting)
    {
        teams.entry(counted.group.namespace.to_string()).or_default().waiting +=
            visible_count(state, visible, counted, *count);
    }
    for object in state.placed_jobs(|job| visible.shows(&job.key)) {
        let team = teams.entry(object.key.namespace.to_string()).or_default();
        team.running += u64::from(state.attempts_of(object).next().is_some());
        for (_, attempt) in state.attempts_of(object) {
            team.states += GpuStates::of(attempt, fleet);
            team.hourly += attempt.hourly();
        }
    }
    teams.retain(|_, team| team.running + team.waiting > 0);
    let shown = teams.into_iter().map(|(namespace, team)| TeamUsage {
        namespace,
        running: team.running,
        waiting: team.waiting,
        gpus: gpu_counts(&team.states),
        hourly: team.hourly.to_string(),
    });
    shown.collect()
}
