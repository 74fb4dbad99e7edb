//! Decides whether a request may begin, and whether a stream may go on (S18).
//!
//! A revocation reaches a stream within 4.5 s even if this replica is cut off: the state is at most 1 s old, the stream is
//! checked every second, and a check that takes 2.5 s fails.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::StreamExt;
use http::request::Parts;
use muster_core::State;
use muster_kubeapi::access::{Action, INITIAL_ADMIN, JobScope};
use muster_kubeapi::status::Status;
use muster_model::{Decision, Key, Principal, kinds};
use tokio::time::{Instant, timeout, timeout_at};

use super::authn::{self, Login, LoginError};
use super::{authz, impersonation, managers};
use crate::api::http::call::Call;
use crate::api::http::gate::Pool;
use crate::api::http::refusal;
use crate::api::http::state::Api;
use crate::api::http::user::User;

const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
const RECHECK_TIMEOUT: Duration = Duration::from_millis(2_500);
/// How long a refusal waits for a newer state, which may have a new credential or binding.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The right that a request needs.
#[derive(Clone, Debug)]
pub enum Need {
    /// Exactly this action.
    Right(Action),
    /// This list or watch of all namespaces. A MultiKueue manager needs the right in only one.
    Spanning(Action),
    /// This action, also on an old state: the answer helps to repair a hub without a quorum.
    Diagnosis(Action),
    /// The action's verb on anything. The handler shows only the objects that the verb covers.
    Filtered(Action),
    /// Only a valid credential. The answer is public, or the handler checks the action.
    Login(Action),
}

/// The user of a permitted request, and the basis of the permission.
pub struct Permit {
    pub user: User,
    pub decision: Decision,
}

enum Refusal {
    Login(LoginError),
    Denied(Box<(User, Action)>),
}

/// The reason why a stream may not go on.
enum Lapse {
    Refused,
    /// This replica cannot confirm that its roles are current.
    Unconfirmed,
}

impl Need {
    fn action(&self) -> &Action {
        let (Need::Right(action)
        | Need::Spanning(action)
        | Need::Diagnosis(action)
        | Need::Filtered(action)
        | Need::Login(action)) = self;
        action
    }
}

/// Authenticates and authorizes a request. Refusals of known users are audited.
///
/// # Errors
/// 401, 403, or 503 if this replica cannot confirm that its roles are current.
pub async fn permit(api: &Api, parts: &Parts, need: &Need) -> Result<Permit, Status> {
    let is_fresh = api.rights.is_fresh();
    let first = decide(api, &api.hub.stale(), parts, need).await;
    let newer = match &first {
        Ok(permit) if is_fresh || may_be_stale(&permit.user, need) => None,
        Ok(permit) => {
            let _slot = api.gate.enter(Pool::Requests, &permit.user)?;
            let state = api.rights.confirm().await.map_err(|error| refusal::of_hub(&error))?;
            Some(Box::new(state))
        }
        Err(Refusal::Login(LoginError::Final(_))) => None,
        Err(Refusal::Login(LoginError::Unknown | LoginError::Ended { .. }) | Refusal::Denied(_)) => {
            catch_up(api).await
        }
    };
    let decided = match newer {
        Some(state) => decide(api, &state, parts, need).await,
        None => first,
    };
    decided.map_err(|refusal| refuse(api, need, refusal))
}

/// Completes when the request is no longer permitted.
pub async fn withdrawn(call: &Call, need: &Need) {
    loop {
        tokio::time::sleep(RECHECK_INTERVAL).await;
        if recheck(call, need).await.is_err() {
            return;
        }
    }
}

/// Ends a response when its request is no longer permitted. No data passes while a check is due.
pub fn guard(call: Call, need: Need, body: Body) -> Body {
    let start = (body.into_data_stream(), Instant::now() + RECHECK_INTERVAL, Box::new((call, need)));
    Body::from_stream(futures::stream::try_unfold(start, |(mut chunks, mut due, request)| async move {
        let mut next: Option<Option<Result<Bytes, axum::Error>>> = None;
        loop {
            if Instant::now() >= due {
                match recheck(&request.0, &request.1).await {
                    Ok(()) => due = Instant::now() + RECHECK_INTERVAL,
                    // Clients resume a watch that ends, but they would take a log for complete.
                    Err(Lapse::Unconfirmed) if request.0.parts.uri.path().ends_with("/log") => {
                        return Err(axum::Error::new("this replica has lost its peers"));
                    }
                    Err(_) => return Ok(None),
                }
            }
            match next {
                Some(chunk) => return Ok(chunk.transpose()?.map(|chunk| (chunk, (chunks, due, request)))),
                None => next = timeout_at(due, chunks.next()).await.ok(),
            }
        }
    }))
}

async fn recheck(call: &Call, need: &Need) -> Result<(), Lapse> {
    let check = async {
        if !call.api.rights.is_fresh() && !may_be_stale(&call.user, need) {
            call.api.rights.confirm().await.map_err(|_| Lapse::Unconfirmed)?;
        }
        decide(&call.api, &call.api.hub.stale(), &call.parts, need)
            .await
            .map(drop)
            .map_err(|_| Lapse::Refused)
    };
    timeout(RECHECK_TIMEOUT, Box::pin(check)).await.map_err(|_| Lapse::Unconfirmed)?
}

/// A forwarded request was checked by its first replica. The credentials from the hub's folder must work without a quorum.
fn may_be_stale(user: &User, need: &Need) -> bool {
    let name = &user.identity.name;
    let is_from_folder = user.is_master()
        && user.impersonator.is_none()
        && (name == INITIAL_ADMIN || name.starts_with("system:muster:"));
    user.passed_on || is_from_folder || matches!(need, Need::Diagnosis(_))
}

async fn catch_up(api: &Api) -> Option<Box<State>> {
    let _slot = api.gate.login().ok()?;
    timeout(CATCH_UP_TIMEOUT, api.rights.confirm()).await.ok()?.ok().map(Box::new)
}

async fn decide(api: &Api, state: &State, parts: &Parts, need: &Need) -> Result<Permit, Refusal> {
    let Permit { user, mut decision } = identify(api, state, parts).await?;
    if let Some(scope) = JobScope::of(&user.identity) {
        decision.present.extend(check_pod(state, &user, &scope, need.action())?);
    }
    let basis = match need {
        Need::Spanning(action) if managers::may_span(api, state, &user.identity, action) => Some(Vec::new()),
        Need::Right(action) | Need::Spanning(action) | Need::Diagnosis(action) => {
            authz::basis(api, state, &user.identity, action)
        }
        Need::Filtered(action) => {
            let grants = api.rights.with(state, |policy| policy.grants(&user.identity));
            grants.may_anywhere(&action.verb).then(Vec::new)
        }
        Need::Login(_) => Some(Vec::new()),
    };
    decision.present.extend(basis.ok_or_else(|| denied(&user, need.action()))?);
    Ok(Permit { user, decision })
}

/// Checks a user whose groups name an attempt, and returns the objects on which that login depends. A forwarded request
/// has only these groups, and must end with the attempt too.
fn check_pod(state: &State, user: &User, scope: &JobScope, action: &Action) -> Result<Vec<Key>, Refusal> {
    let login = authn::by_attempt(state, scope).map_err(Refusal::Login)?;
    // Users need no right for their own keys and login codes, so narrowed rights would not protect these.
    let is_about_credentials = [kinds::CREDENTIAL, kinds::LOGIN_CODE].contains(&action.kind().as_str());
    if login.identity != user.identity || is_about_credentials {
        return Err(denied(user, action));
    }
    Ok(login.decision.present)
}

async fn identify(api: &Api, state: &State, parts: &Parts) -> Result<Permit, Refusal> {
    if let Some(user) = parts.extensions.get::<User>() {
        return Ok(Permit {
            user: user.clone(),
            decision: Decision { revision: state.revision(), ..Decision::default() },
        });
    }
    let Login { identity, mut decision } =
        authn::authenticate(api, state, parts).await.map_err(Refusal::Login)?;
    let mut user = User { identity, impersonator: None, passed_on: false };
    let wanted = impersonation::requested(&parts.headers)
        .map_err(|status| Refusal::Login(LoginError::Final(status)))?;
    if let Some(wanted) = wanted {
        for action in &wanted.needs {
            decision.present.extend(
                authz::basis(api, state, &user.identity, action).ok_or_else(|| denied(&user, action))?,
            );
        }
        user.impersonator = Some(std::mem::replace(&mut user.identity, wanted.identity).name);
    }
    Ok(Permit { user, decision })
}

fn denied(user: &User, action: &Action) -> Refusal {
    Refusal::Denied(Box::new((user.clone(), action.clone())))
}

fn refuse(api: &Api, need: &Need, refusal: Refusal) -> Status {
    match refusal {
        Refusal::Denied(denied) => {
            let (user, action) = *denied;
            api.denials.deny(&user.principal(), &action);
            action.forbidden(&authz::missing(api, &user.identity, &action))
        }
        Refusal::Login(error) => {
            match &error {
                LoginError::Ended { user, .. } => {
                    api.denials.deny(&Principal::new(user.as_str()), need.action())
                }
                LoginError::Final(_) | LoginError::Unknown => api.denials.nobody(),
            }
            error.status()
        }
    }
}
