//! Fleet overviews: waiting jobs with reasons (`muster queue`), and running jobs with members and prices (`muster
//! top`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use muster_api::common::NamespaceQuery;
use muster_api::members::{GpuUsage, MemberUsage, Top, Usage};
use muster_api::queues::{Queue, QueueQuery, WaitingJob};
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_model::{Availability, Key, Kind, MemberName, MicroUsd, Object, Readiness, kinds};

use super::queues;
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, query, refusal};
use crate::api::objects::lost;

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
    let state = call.newest().await?;
    let visible = authz::grants(call).visibility("list").within(query.namespace.as_deref());
    let changed = || refusal::unavailable("the leader has just changed; try again");
    let queue = call
        .api
        .leader
        .queue(usize::try_from(limit).unwrap_or_default(), visible.clone())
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
    let answer =
        Queue { waiting: queue.total, jobs: waiting.collect(), reserved: reserved(&state, &visible) };
    respond::answer(&routes::QUEUE, &answer)
}

/// Jobs that have a place once the attempts in the way have ended.
fn reserved(state: &State, visible: &Visibility) -> Vec<WaitingJob> {
    let jobs = state.live_jobs().filter(|key| visible.shows(key)).filter_map(|key| {
        let object = state.get(key)?;
        let reservation = object.job()?.reservation()?;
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
    }
}

/// Members with their GPUs by model, the jobs that run there, and their cost per hour, as far as the user may list them.
///
/// # Errors
/// 503 without a leader.
pub async fn top(call: &Call) -> Answered {
    let state = call.newest().await?;
    let (mut members, visible) = (Vec::new(), authz::grants(call).visibility("list"));
    let query: NamespaceQuery = query::of(call)?;
    let visible_jobs = visible.clone().within(query.namespace.as_deref());
    let (mut jobs, mut hourly) = (BTreeSet::new(), MicroUsd(0));
    let mut models: BTreeMap<String, (u64, u64)> = BTreeMap::new();
    for object in state.list(&Kind::new(kinds::CLUSTER), None, None) {
        let Some(cluster) = object.cluster() else { continue };
        let member = MemberName::new(std::sync::Arc::clone(&object.key.name));
        let (running, price) = running_on(&state, &member, &visible_jobs);
        jobs.extend(running.iter().cloned());
        hourly += price;
        if !visible.shows(&object.key) {
            continue;
        }
        let gpus = cluster.status.nodes.gpus().into_iter().map(|(model, total, free)| {
            let sums = models.entry(model.to_string()).or_default();
            *sums = (sums.0 + total, sums.1 + free);
            shown_gpus(&model.to_string(), total, free)
        });
        members.push(MemberUsage {
            name: object.key.name.to_string(),
            ready: matches!(cluster.status.ready, Readiness::Ready { .. }),
            status: Availability::of(object).unwrap_or_default().words(),
            out_of_contact: lost::about_member(&state, &member),
            cordoned: cluster.spec.unschedulable,
            location: cluster.spec.location.to_string(),
            price_class: cluster.spec.price_class.word().to_owned(),
            usage: Usage {
                gpus: gpus.collect(),
                jobs: running.len(),
                hourly: price.to_string(),
                states: None,
            },
        });
    }
    let gpus = models.iter().map(|(model, (total, free))| shown_gpus(model, *total, *free)).collect();
    let all_members = visible.shows(&Key::cluster(""));
    let total = Usage { gpus, jobs: jobs.len(), hourly: hourly.to_string(), states: None };
    respond::answer(&routes::TOP, &Top { members, total, all_members, ..Top::default() })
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

/// The visible jobs on a member, and their price per hour there.
fn running_on(state: &State, member: &MemberName, visible: &Visibility) -> (BTreeSet<Key>, MicroUsd) {
    let (mut jobs, mut hourly) = (BTreeSet::new(), MicroUsd(0));
    for (holder, attempt) in lost::attempts_on(state, member) {
        let job = holder.whole();
        if visible.shows(&job) {
            jobs.insert(job);
            hourly += attempt.hourly();
        }
    }
    (jobs, hourly)
}
