//! Faults and game days, as `muster chaos` and `muster gameday` ask for them.
//!
//! ```text
//!  GET  /muster/v1/faults                        all faults of the last day
//!  POST /muster/v1/faults {kind, target, for}    inject one
//!  POST /muster/v1/faults/ID/abort               end it
//!  POST /muster/v1/chaos/abort | stop | resume   end all | and refuse new ones | take them again
//!  POST /muster/v1/clusters/NAME/drain {owner, deadline} | undrain {owner}
//!  GET  /muster/v1/gamedays/NAME/plan            a dry run
//!  GET  /muster/v1/gamedays/NAME/runs            the reports of the current and the last run
//!  POST /muster/v1/gamedays/NAME/run {planHash} | approve {planHash, for} | abort
//!  GET  /muster/v1/replicas/NAME/faults          a replica's fault orders, read by that replica
//! ```

use std::sync::Arc;

use http::Method;
use muster_api::chaos::{self as api, FaultList, InjectRequest, PlanHashRequest};
use muster_api::common::Success;
use muster_api::members::DrainRequest;
use muster_api::words::ReplicaRole;
use muster_api::{Route, routes};
use muster_chaos_plan::PlanError;
use muster_kubeapi::kinds::{exact_time, parse_duration};
use muster_kubeapi::quantity;
use muster_kubeapi::status::Status;
use muster_leader::DayPlan;
use muster_model::{
    AbortFaults, Added, Answer, Approval, ApproveGameDay, Command, Direction, DocumentHash, Drain,
    DurationMs, FaultKind, FaultOptions, FaultOwner, FaultSpec, FaultTarget, Key, Kind, MemberName, Object,
    Rejection, ResumeChaos, Ruling, StartFault, StartGameDay, StopGameDay, Verdict, kinds,
};
use muster_proto::log::level_of;
use muster_views::game_days::faults::shown;
use muster_views::game_days::{plans, reports};

use super::replicas::all_replicas;
use crate::api::access::authz;
use crate::api::http::call::{Call, check_level, parsed};
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, refusal};
use crate::chaos::sent_order;
use crate::clock::now;
use crate::random::{random_id, random_uid};

/// Default and maximum validity of an approval.
const APPROVAL: DurationMs = DurationMs::from_secs(7 * 24 * 3600);
const APPROVAL_MAX: DurationMs = DurationMs::from_secs(90 * 24 * 3600);

/// A fault or game day endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChaosVerb {
    /// List all faults.
    List,
    /// Inject a fault.
    Inject,
    /// Abort a fault.
    Abort(String),
    /// Abort all faults.
    AbortAll,
    /// Abort all faults and reject new ones.
    Stop,
    /// Accept new faults again.
    Resume,
    /// Drain or undrain a member.
    Drain(String, bool),
    /// A game day's plan.
    Plan(String),
    /// A game day's reports.
    Runs(String),
    /// Run a game day.
    Run(String),
    /// Approve a game day's plan.
    Approve(String),
    /// Abort a game day's run.
    AbortDay(String),
    /// Get a replica's fault orders.
    Orders(String),
}

/// The endpoint behind `/muster/v1`, and the method it takes.
pub fn route(method: &Method, parts: &[&str]) -> Option<(ChaosVerb, Method)> {
    let own = |text: &&str| (*text).to_owned();
    Some(match parts {
        ["faults"] if *method == Method::POST => (ChaosVerb::Inject, Method::POST),
        ["faults"] => (ChaosVerb::List, Method::GET),
        ["faults", id, "abort"] => (ChaosVerb::Abort(own(id)), Method::POST),
        ["chaos", "abort"] => (ChaosVerb::AbortAll, Method::POST),
        ["chaos", "stop"] => (ChaosVerb::Stop, Method::POST),
        ["chaos", "resume"] => (ChaosVerb::Resume, Method::POST),
        ["clusters", name, "drain"] => (ChaosVerb::Drain(own(name), true), Method::POST),
        ["clusters", name, "undrain"] => (ChaosVerb::Drain(own(name), false), Method::POST),
        ["gamedays", name, "plan"] => (ChaosVerb::Plan(own(name)), Method::GET),
        ["gamedays", name, "runs"] => (ChaosVerb::Runs(own(name)), Method::GET),
        ["gamedays", name, "run"] => (ChaosVerb::Run(own(name)), Method::POST),
        ["gamedays", name, "approve"] => (ChaosVerb::Approve(own(name)), Method::POST),
        ["gamedays", name, "abort"] => (ChaosVerb::AbortDay(own(name)), Method::POST),
        ["replicas", name, "faults"] => (ChaosVerb::Orders(own(name)), Method::GET),
        _ => return None,
    })
}

/// Answers one of the endpoints.
///
/// # Errors
/// Depends on the endpoint.
pub async fn answer(call: &Call, verb: ChaosVerb, body: &[u8]) -> Answered {
    let principal = call.user.principal();
    match verb {
        ChaosVerb::List => list(call).await,
        ChaosVerb::Inject => inject(call, body).await,
        ChaosVerb::Abort(id) => {
            let abort = AbortFaults { id: Some(id.as_str().into()), stop: false, principal };
            respond::answer(&routes::ABORT_FAULT, &fault_of(call, Command::AbortFaults(abort)).await?)
        }
        ChaosVerb::AbortAll => {
            done(
                call,
                &routes::ABORT_CHAOS,
                Command::AbortFaults(AbortFaults { id: None, stop: false, principal }),
            )
            .await
        }
        ChaosVerb::Stop => {
            done(
                call,
                &routes::STOP_CHAOS,
                Command::AbortFaults(AbortFaults { id: None, stop: true, principal }),
            )
            .await
        }
        ChaosVerb::Resume => {
            done(call, &routes::RESUME_CHAOS, Command::ResumeChaos(ResumeChaos { principal })).await
        }
        ChaosVerb::Drain(name, on) => drain(call, &name, on, body).await,
        ChaosVerb::Plan(name) => plan(call, &name).await,
        ChaosVerb::Runs(name) => runs(call, &name).await,
        ChaosVerb::Run(name) => run(call, &name, body).await,
        ChaosVerb::Approve(name) => approve(call, &name, body).await,
        ChaosVerb::AbortDay(name) => {
            let reason = format!("aborted by {principal}");
            let ruling = Ruling { verdict: Verdict::Aborted, reason: reason.into() };
            let stop = StopGameDay { day: name.into(), run: None, ruling, principal };
            done(call, &routes::ABORT_GAME_DAY, Command::StopGameDay(stop)).await
        }
        ChaosVerb::Orders(name) => {
            let own = FaultTarget::Replica(name.into());
            let orders = call.api.hub.stale().fault_orders(&own, now());
            respond::answer(&routes::FAULT_ORDERS, &orders.iter().map(sent_order).collect())
        }
    }
}

async fn list(call: &Call) -> Answered {
    let state = call.newest().await?;
    let mut faults: Vec<&Arc<Object>> = state.list(&Kind::new(kinds::FAULT), None, None).collect();
    faults.sort_by_key(|object| object.meta.created);
    let faults = faults.iter().filter_map(|object| Some(shown(&object.key.name, object.fault()?)));
    let stopped = state.get(&Key::chaos_stop()).is_some();
    respond::answer(&routes::FAULTS, &FaultList { faults: faults.collect(), stopped })
}

async fn inject(call: &Call, body: &[u8]) -> Answered {
    let request: InjectRequest = parsed(body)?;
    let kind = FaultKind::of_word(&request.kind).ok_or_else(|| {
        refused("kind", format!("must be one of {}", FaultKind::ALL.map(FaultKind::word).join(", ")))
    })?;
    let ttl = parse_duration(&request.r#for).map_err(|why| refused("for", why))?;
    let options = Added(options(&request)?);
    let target = target(call, &request.target).await?;
    if let FaultTarget::Replica(name) = &target {
        keeps_quorum(call, name).await?;
    }
    let principal = call.user.principal();
    let start = StartFault {
        // The id is short because people read it aloud. A collision only rejects the second fault.
        id: format!("{}-{}-{:06x}", kind.word(), target.name(), random_id() & 0xff_ffff).into(),
        uid: random_uid(),
        spec: FaultSpec { kind, target, ttl, options },
        owner: FaultOwner::Principal(principal.clone()),
        principal,
        replicas: call.api.hub.peers().settled_names().values().map(|name| name.as_str().into()).collect(),
    };
    let command = Command::StartFault(Box::new(start));
    check_level(level_of(&command), call.api.hub.stale().feature_level())?;
    respond::answer(&routes::INJECT_FAULT, &fault_of(call, command).await?)
}

/// Parses the options of a request. Apply checks that they suit the fault's kind.
fn options(request: &InjectRequest) -> Result<FaultOptions, Status> {
    let nodes = request.nodes.iter().map(|name| name.as_str().into()).collect();
    let mut options = FaultOptions { nodes, ..FaultOptions::default() };
    if let Some(word) = &request.direction {
        options.direction =
            Direction::of_word(word).ok_or_else(|| refused("direction", "must be both, in or out"))?;
    }
    if let Some(text) = &request.delay {
        options.delay = parse_duration(text).map_err(|why| refused("delay", why))?;
    }
    if let Some(text) = &request.rate {
        options.bytes_per_second = quantity::units(text)
            .map_err(|_| refused("rate", "must be a number of bytes per second, such as 64Ki"))?;
    }
    Ok(options)
}

/// Parses `member/NAME`, `replica/NAME` or a bare name, for which members take precedence.
async fn target(call: &Call, text: &str) -> Result<FaultTarget, Status> {
    if let Some(name) = text.strip_prefix("member/") {
        return Ok(FaultTarget::Member(MemberName::new(name)));
    }
    let replica = text.strip_prefix("replica/");
    let is_replica = call.api.hub.peers().names().values().any(|name| name == text);
    let is_member = replica.is_none() && call.newest().await?.get(&Key::cluster(text)).is_some();
    match replica {
        Some(name) => Ok(FaultTarget::Replica(name.into())),
        None if is_member => Ok(FaultTarget::Member(MemberName::new(text))),
        None if is_replica => Ok(FaultTarget::Replica(text.into())),
        None => Err(refused("target", format!("there is no member or hub replica {text:?}"))),
    }
}

/// Checks that a quorum remains. Apply counts only faults; this also counts replicas that are down for other reasons.
async fn keeps_quorum(call: &Call, name: &str) -> Result<(), Status> {
    let set = call.api.hub.peers().set();
    let mut all = all_replicas(call).await.replicas;
    all.retain(|replica| set.settled().any(|settled| settled.name == replica.name));
    let left = all
        .iter()
        .filter(|replica| {
            ![ReplicaRole::Unreachable, ReplicaRole::Learner].contains(&replica.role) && replica.name != name
        })
        .count();
    if left > all.len() / 2 {
        return Ok(());
    }
    let why = format!(
        "{left} of {} hub replicas would be left, which is no quorum: wait for the others",
        all.len()
    );
    Err(refused("target", why))
}

async fn drain(call: &Call, name: &str, on: bool, body: &[u8]) -> Answered {
    let request: DrainRequest = if body.is_empty() { DrainRequest::default() } else { parsed(body)? };
    let principal = call.user.principal();
    let owner = request.owner.unwrap_or_else(|| principal.to_string());
    if owner.is_empty() || owner.len() > 253 {
        return Err(refused("owner", "must have 1 to 253 characters"));
    }
    let deadline = request.deadline.as_deref().map(parse_duration).transpose();
    let deadline = deadline.map_err(|why| refused("deadline", why))?;
    if deadline.is_some() && !on {
        return Err(refused("deadline", "is for drains only"));
    }
    let member = MemberName::new(name);
    let command = Command::Drain(Drain { member, owner: owner.into(), on, deadline, principal });
    check_level(level_of(&command), call.api.hub.stale().feature_level())?;
    done(call, if on { &routes::DRAIN } else { &routes::UNDRAIN }, command).await
}

async fn plan(call: &Call, name: &str) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, &bytes::Bytes::new()).await {
        return answered;
    }
    let planned = day_plan(call, name).await?;
    let state = call.api.hub.stale();
    let visible = authz::grants(call).visibility("list");
    respond::answer(&routes::PLAN_GAME_DAY, &plans::shown(name, &planned, &state, &visible, now()))
}

async fn runs(call: &Call, name: &str) -> Answered {
    let state = call.newest().await?;
    let key = Key::game_day(name);
    let Some(day) = state.get(&key).and_then(|object| object.game_day()) else {
        return Err(refusal::of_apply(&Rejection::NotFound(key)));
    };
    respond::answer(&routes::GAME_DAY_RUNS, &reports::reports(day, &authz::grants(call).visibility("list")))
}

async fn day_plan(call: &Call, name: &str) -> Result<Result<DayPlan, PlanError>, Status> {
    let key = Key::game_day(name);
    if call.newest().await?.get(&key).is_none() {
        return Err(refusal::of_apply(&Rejection::NotFound(key)));
    }
    let changed = || refusal::unavailable("the leader has just changed; try again");
    call.api.leader.day_plan(name.into()).await.ok_or_else(changed)
}

fn plan_hash(request: &PlanHashRequest) -> Result<DocumentHash, Status> {
    match u128::from_str_radix(&request.plan_hash, 16) {
        Ok(hash) if request.plan_hash.len() == 32 => Ok(DocumentHash(hash)),
        _ => Err(refused("planHash", "must be the 32 hexadecimal digits that `muster gameday plan` prints")),
    }
}

async fn run(call: &Call, name: &str, body: &[u8]) -> Answered {
    if let Some(response) = proxy_out::write_at_leader(call, &bytes::Bytes::copy_from_slice(body)).await? {
        return Ok(response);
    }
    let approved = plan_hash(&parsed(body)?)?;
    let planned = day_plan(call, name).await?.and_then(DayPlan::runnable);
    let planned = planned.map_err(|why| refused("plan", why.to_string()))?;
    let start = StartGameDay {
        day: name.into(),
        uid: planned.uid,
        plan: planned.plan,
        hash: planned.hash,
        approved: Some(approved),
        principal: call.user.principal(),
    };
    done(call, &routes::RUN_GAME_DAY, Command::StartGameDay(Box::new(start))).await
}

async fn approve(call: &Call, name: &str, body: &[u8]) -> Answered {
    let request: PlanHashRequest = parsed(body)?;
    let lasts = request.r#for.as_deref().map(parse_duration).transpose();
    let lasts = lasts.map_err(|why| refused("for", why))?.unwrap_or(APPROVAL);
    if lasts > APPROVAL_MAX || lasts.0 == 0 {
        return Err(refused("for", "must be from 1s to 90d"));
    }
    let approval =
        Approval { plan: plan_hash(&request)?, by: call.user.principal(), expires: now().plus(lasts) };
    let expires_at = exact_time(approval.expires);
    let approve = ApproveGameDay { day: name.into(), approval };
    call.commit(Command::ApproveGameDay(approve)).await?;
    let answer = api::Approval { game_day: name.to_owned(), plan_hash: request.plan_hash, expires_at };
    respond::answer(&routes::APPROVE_GAME_DAY, &answer)
}

fn refused(field: &'static str, why: impl Into<Arc<str>>) -> Status {
    refusal::of_apply(&Rejection::Invalid { field, reason: why.into() })
}

async fn done<Request>(call: &Call, route: &Route<(), Request, Success>, command: Command) -> Answered {
    call.commit(command).await?;
    respond::answer(route, &Success::new())
}

/// Commits a command and returns the affected fault.
async fn fault_of(call: &Call, command: Command) -> Result<api::Fault, Status> {
    if let Answer::Stored(object) = call.commit(command).await?
        && let Some(fault) = object.fault()
    {
        return Ok(shown(&object.key.name, fault));
    }
    Err(Status::internal("the command returned no fault"))
}
