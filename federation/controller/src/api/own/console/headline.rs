//! The first sentence of a job's page: its state, the reason, the next change and the cost so far.

use muster_api::job_table::JobRow;
use muster_api::jobs::{Explanation, JobQuery};
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::access::Action;
use muster_model::{IdleAction, Job, JobPhase, MicroUsd, Object, kinds};

use super::{listing, requests, rows};
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::own::other_teams::hidden_in;
use crate::api::own::plans;
use crate::clock::now;

/// The most members that the sentence names.
const MEMBERS_MAX: usize = 3;

/// Returns the sentence.
pub async fn of(call: &Call, state: &State, object: &Object, row: &JobRow) -> String {
    let Some(job) = object.job() else { return String::new() };
    let opening = match from_state(job, row) {
        Some(opening) => opening,
        None => explained(row, explanation(call, row).await.as_ref()),
    };
    let cost: MicroUsd = row.cost.parse().unwrap_or_default();
    let money = match cost {
        MicroUsd(0) if job.attempts == 0 => "it has cost nothing".to_owned(),
        _ => format!("it has cost {}", cost.dollars()),
    };
    let end = if job.is_finished() { "" } else { " so far" };
    let parts: Vec<String> = [Some(opening), next_change(job), Some(money)].into_iter().flatten().collect();
    let sentence = format!("{}{end}.", parts.join("; "));
    hidden_in(&sentence, state, &listing::visibility(call), &object.key.namespace)
}

/// Returns the opening for the states that need no explanation.
fn from_state(job: &Job, row: &JobRow) -> Option<String> {
    let end = if let JobPhase::Finished(finish) = &job.phase { finish.at } else { now() };
    let lasted = end.since(job.start_time.unwrap_or(end)).short();
    Some(match row.state.as_str() {
        "Running" => {
            let since = job.attempt.as_ref().and_then(|attempt| attempt.state.started()).or(job.start_time);
            let lasted = end.since(since.unwrap_or(end)).short();
            let hourly: MicroUsd = row.hourly.parse().unwrap_or_default();
            format!("Running{} for {lasted} at {} per hour{}", place(row), hourly.dollars(), progress(row))
        }
        "Complete" if !job.missing_outputs.is_empty() => {
            format!("Ended{} after {lasted}, but not all of its outputs are stored", place(row))
        }
        "Complete" => format!("Completed{} after {lasted}", place(row)),
        "Terminating" => "Being deleted, once its pods have ended".to_owned(),
        "Suspended" if row.reason == "Idle" => {
            "Suspended because its GPUs were idle, until it is resumed".to_owned()
        }
        "Suspended" if rows::is_deactivated(job) => {
            format!("Suspended until it is resumed: {}", job.workload.as_ref()?.deactivated.as_ref()?)
        }
        "Suspended" if job.spec.suspend => "Suspended until it is resumed".to_owned(),
        _ => return None,
    })
}

fn place(row: &JobRow) -> String {
    match row.clusters.len() {
        0 => String::new(),
        1..=MEMBERS_MAX => format!(" on {}", row.clusters.join(", ")),
        count => format!(" on {count} members"),
    }
}

fn progress(row: &JobRow) -> String {
    match row.completions {
        Some(all @ 2..) => format!(", with {} of {all} pods completed", row.succeeded),
        _ => String::new(),
    }
}

/// Returns the answer of `muster why`, unless the user may not ask or the job has just changed.
async fn explanation(call: &Call, row: &JobRow) -> Option<Explanation> {
    let job = &row.job;
    if !authz::has(call, &Action::new("why", kinds::JOB).within(&job.namespace).named(&job.name)) {
        return None;
    }
    let path =
        routes::EXPLAIN_JOB.uri(&[&job.namespace, &job.name], &JobQuery { kind: Some(job.kind.clone()) });
    let call = requests::redirected(call, &requests::get(path)).ok()?;
    let response = Box::pin(plans::why(&call, &job.namespace, &job.name)).await.ok()?;
    requests::answer_of(response).await.ok()
}

fn explained(row: &JobRow, explanation: Option<&Explanation>) -> String {
    let state = &row.state;
    let Some(Explanation { summary, position, estimate, .. }) = explanation else {
        return if row.reason.is_empty() { state.clone() } else { format!("{state}: {}", row.reason) };
    };
    let position = position.map(|position| format!(" at position {position}")).unwrap_or_default();
    let known = estimate.as_ref().filter(|estimate| estimate.unknown.is_none());
    let start = known.map(|estimate| format!("; it should start {}", estimate.summary)).unwrap_or_default();
    format!("{state}{position}: {}{start}", summary.trim_end_matches('.'))
}

/// Returns the next change that has a known time.
fn next_change(job: &Job) -> Option<String> {
    if job.is_finished() {
        return None;
    }
    let left = |time: muster_model::TimeMs| time.since(now()).short();
    if let Some(warning) = job.idle_warning() {
        return Some(match warning.action {
            IdleAction::Report => "its GPUs are idle".to_owned(),
            IdleAction::Suspend => format!("its GPUs are idle, so it is suspended in {}", left(warning.due)),
            IdleAction::Delete => format!("its GPUs are idle, so it is deleted in {}", left(warning.due)),
        });
    }
    let retry = job.workload.as_ref().and_then(|workload| workload.not_before);
    let retry = retry.map(|time| format!("it is tried again in {}", left(time)));
    retry.or_else(|| Some(format!("its time limit ends in {}", left(job.deadline()?))))
}
