//! Lists idle jobs, and postpones their reclaim.

use std::cmp::Reverse;

use bytes::Bytes;
use http::Method;
use muster_api::idle::{IdleJob, IdleList, IdleQuery, PostponeRequest, Postponement};
use muster_api::routes;
use muster_core::{GpuStates, State};
use muster_kubeapi::access::{Action, Visibility};
use muster_kubeapi::kinds::parse_duration;
use muster_kubeapi::status::{Reason, Status};
use muster_leader::{Activity, IdleFinding, IdleRules, JobRule};
use muster_model::kinds::JOB;
use muster_model::{
    Answer, Command, DurationMs, FleetUse, IdleAction, IdleCommand, IdleStep, MicroUsd, Object, PostponeIdle,
    Rejection, UseSource, level,
};

use super::gpu_counts::{gpus, job_ref};
use super::gpu_use::finding::warnings;
use super::job_names;
use crate::api::access::authz;
use crate::api::access::permit::Need;
use crate::api::http::call::{Call, check_level, parsed};
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, query, refusal};
use crate::clock::now;
use crate::upkeep::idle::{own_window, rule_of};

/// The jobs of one answer.
const LISTED_MAX: usize = 1_000;

/// One of these endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IdleVerb {
    /// List idle jobs.
    List,
    /// Give a job more time.
    Postpone(String, String),
}

/// The terms that a query tries in place of each rule's own.
struct Trial {
    threshold_percent: Option<u32>,
    window: Option<DurationMs>,
}

/// An idle job, with its GPUs and its price.
struct Listed<'a> {
    job: &'a Object,
    finding: IdleFinding,
    gpu_milli: u64,
    hourly: MicroUsd,
}

/// Returns the endpoint at a path below `/muster/v1`, and its method.
pub fn route(parts: &[&str]) -> Option<(IdleVerb, Method)> {
    let own = |text: &&str| (*text).to_owned();
    Some(match parts {
        ["idle"] => (IdleVerb::List, Method::GET),
        ["namespaces", namespace, "jobs", name, "postpone"] => {
            (IdleVerb::Postpone(own(namespace), own(name)), Method::POST)
        }
        _ => return None,
    })
}

/// Returns the right that an endpoint needs.
pub fn need(verb: &IdleVerb) -> Need {
    match verb {
        IdleVerb::List => Need::Filtered(Action::new("list", JOB)),
        // The handler requires the right for the job's kind.
        IdleVerb::Postpone(namespace, name) => {
            Need::Login(Action::new("patch", JOB).within(namespace).named(name))
        }
    }
}

/// Answers an endpoint.
///
/// # Errors
/// Depends on the endpoint.
pub async fn answer(call: &Call, verb: IdleVerb, body: &Bytes) -> Answered {
    match verb {
        IdleVerb::List => list(call).await,
        IdleVerb::Postpone(namespace, name) => postpone(call, &namespace, &name, body).await,
    }
}

async fn list(call: &Call) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, &Bytes::new()).await {
        return answered;
    }
    let query: IdleQuery = query::of(call)?;
    let trial = Trial::of(&query)?;
    let state = call.newest().await?;
    let visible = authz::grants(call).visibility("list").within(query.namespace.as_deref());
    let answer = idle_list(&state, &call.api.hub.gpu_use(), &visible, &trial);
    respond::answer(&routes::IDLE, &answer)
}

impl Trial {
    fn of(query: &IdleQuery) -> Result<Trial, Status> {
        if query.threshold.is_some_and(|percent| percent >= 100) {
            return Err(Status::bad_request(
                "threshold: must be between 0 and 99; at 100 every job would be idle",
            ));
        }
        Ok(Trial {
            threshold_percent: query.threshold.and_then(|percent| u32::try_from(percent).ok()),
            window: query.window.as_deref().map(|text| duration("window", text)).transpose()?,
        })
    }

    /// Returns a job's activity under the rule that would stop it first. A job without a rule has the default one.
    fn activity(&self, state: &State, job: &Object, mut rules: Vec<JobRule>, fleet: &FleetUse) -> Activity {
        if rules.is_empty() {
            rules.push(JobRule::default());
        }
        let mut findings = Vec::new();
        for mut one in rules {
            one.rule.threshold_percent = self.threshold_percent.unwrap_or(one.rule.threshold_percent);
            one.rule.window = self.window.unwrap_or(one.rule.window);
            match Activity::of(state, job, &one, fleet) {
                Activity::Idle(finding) => findings.push(finding),
                Activity::Busy => {}
                unknown @ (Activity::Unreported | Activity::Unmeasured) => return unknown,
            }
        }
        findings.into_iter().min_by_key(IdleFinding::rank).map_or(Activity::Busy, Activity::Idle)
    }
}

fn idle_list(state: &State, fleet: &FleetUse, visible: &Visibility, trial: &Trial) -> IdleList {
    let rules = IdleRules::new(state, own_window);
    let mut idle = Vec::new();
    let mut unmeasured = 0;
    for job in state.placed_jobs(|job| visible.shows(&job.key)) {
        let attempts = || state.attempts_of(job).map(|(_, attempt)| attempt);
        let gpu_milli: u64 = attempts().map(|attempt| GpuStates::of(attempt, fleet).total()).sum();
        if gpu_milli == 0 {
            continue;
        }
        match trial.activity(state, job, rules.of(job), fleet) {
            Activity::Unreported | Activity::Unmeasured => unmeasured += 1,
            Activity::Busy => {}
            Activity::Idle(finding) => {
                let hourly = attempts().map(|attempt| attempt.hourly()).sum();
                idle.push(Listed { job, finding, gpu_milli, hourly });
            }
        }
    }
    idle.sort_by_key(|one| Reverse(one.hourly));
    let due = || idle.iter().filter(|one| one.finding.is_window_over());
    IdleList {
        jobs: idle.iter().take(LISTED_MAX).map(|one| shown(state, fleet, one)).collect(),
        left_out: idle.len().saturating_sub(LISTED_MAX) as u64,
        gpus: gpus(due().map(|one| one.gpu_milli).sum()),
        saving_per_hour: due().map(|one| one.hourly).sum::<MicroUsd>().to_string(),
        unmeasured,
    }
}

fn shown(state: &State, fleet: &FleetUse, listed: &Listed<'_>) -> IdleJob {
    let Listed { job, finding, gpu_milli, hourly } = listed;
    let decided = job.job().and_then(|job| job.idle.as_deref()).cloned().unwrap_or_default();
    let countdown = decided.warning.filter(|warning| warning.action != IdleAction::Report);
    let postponed_until = decided.postponed_until.filter(|until| *until > now());
    let word = match (&countdown, postponed_until) {
        (Some(_), _) => "Warned",
        (None, Some(_)) => "Postponed",
        (None, None) if finding.is_window_over() => "Due",
        (None, None) => "Idle",
    };
    let mut reports =
        state.attempts_of(job).filter_map(|(_, attempt)| fleet.0.get(&attempt.assignment.member));
    let uses = state.attempts_of(job).filter_map(|(_, attempt)| fleet.of(attempt));
    IdleJob {
        job: job_ref(&job.key),
        user: job.meta.creator.0.as_ref().map(|user| user.as_str().to_owned()).unwrap_or_default(),
        gpus: gpus(*gpu_milli),
        hourly: hourly.to_string(),
        idle_seconds: finding.idle_for.0 / 1000,
        policy: (!finding.policy.is_empty()).then(|| finding.policy.to_string()),
        threshold_percent: finding.rule.threshold_percent,
        window_seconds: finding.rule.window.0 / 1000,
        action: finding.rule.action.word().to_owned(),
        state: word.to_owned(),
        due_at: countdown.map(|warning| warning.due.to_string()),
        postponed_until: postponed_until.map(|until| until.to_string()),
        simulated: reports.any(|report| report.source == Some(UseSource::Simulated)),
        warning: warnings(uses.flat_map(|used| &used.gpus)).into_iter().next(),
    }
}

async fn postpone(call: &Call, namespace: &str, name: &str, body: &Bytes) -> Answered {
    let state = call.newest().await?;
    let key = job_names::named(call, &state, namespace, name)?;
    authz::require(call, &Action::new("patch", key.kind.as_str()).within(namespace).named(name))?;
    let request: PostponeRequest = parsed(body)?;
    let by = duration("for", &request.r#for)?;
    check_level(level::GPU_USE, state.feature_level())?;
    let job = state.load(&key).ok_or_else(|| refusal::of_apply(&Rejection::NotFound(key.clone())))?;
    let rule = rule_of(&state, &job).map(|(_, rule)| rule).filter(|rule| rule.action != IdleAction::Report);
    let Some(rule) = rule else {
        let reason =
            format!("no rule reclaims {}, so there is nothing to postpone", job_names::reference(&key));
        return Err(Status::new(Reason::Conflict, reason));
    };
    let limit = rule.max_postponement;
    let step = IdleStep::Postpone(PostponeIdle { by, limit, principal: call.user.principal() });
    let command = Command::Idle(Box::new(IdleCommand { job: key, uid: job.meta.uid, step }));
    let Answer::Stored(job) = call.commit(command).await? else {
        return Err(Status::internal("the postponement was answered without its job"));
    };
    let decided = job.job().and_then(|job| job.idle.as_deref()).cloned().unwrap_or_default();
    let answer = Postponement {
        until: decided.postponed_until.unwrap_or_default().to_string(),
        left_seconds: limit.0.saturating_sub(decided.postponed.0) / 1000,
    };
    respond::answer(&routes::POSTPONE, &answer)
}

fn duration(field: &str, text: &str) -> Result<DurationMs, Status> {
    match parse_duration(text) {
        Ok(DurationMs(0)) => Err(Status::bad_request(format!("{field}: must be longer than 0, such as 30m"))),
        Ok(duration) => Ok(duration),
        Err(rule) => Err(Status::bad_request(format!("{field}: {rule}"))),
    }
}
