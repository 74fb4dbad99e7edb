//! Routes requests to their handlers.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use http::{Method, Response};
use muster_kubeapi::path::{self, Request, Route};
use muster_kubeapi::resource::Verb;
use muster_kubeapi::status::{Reason, Status};

use super::access::{authn, authz, reviews};
use super::http::call::{Call, read_body};
use super::http::gate::Ticket;
use super::http::respond::{self, Answered};
use super::http::state::{Api, ApiState};
use super::http::user::User;
use super::objects::{delete, discover, members, read, scale, write};
use super::own::{terraform, verbs};
use super::pods::{nodes, serve};
use super::watch::stream;
use crate::config::Limits;
use crate::random::random_id;
use crate::terraform::STATE_MAX_BYTES;
use crate::upkeep::health;

/// The API's router: every path goes to one handler. Must be called inside a Tokio runtime.
pub fn router(state: ApiState) -> Router {
    router_within(state, Limits::default())
}

/// Builds the API router with custom limits.
pub fn router_within(state: ApiState, limits: Limits) -> Router {
    Router::new().fallback(handle).with_state(Arc::new(Api::new(state, limits)))
}

async fn handle(State(api): State<Arc<Api>>, request: axum::extract::Request) -> Response<Body> {
    if let Some(response) = without_identity(&api, request.method(), request.uri().path()) {
        return response;
    }
    let (parts, body) = request.into_parts();
    match Box::pin(identified(&api, parts, body)).await {
        Ok(response) => response,
        Err(status) => respond::failure(&status),
    }
}

/// Serves health and version, which need no authentication.
fn without_identity(api: &Api, method: &Method, path: &str) -> Option<Response<Body>> {
    if !matches!(*method, Method::GET | Method::HEAD) {
        return None;
    }
    match path {
        "/livez" | "/healthz" => {
            let (code, text) = health::live(&api.hub);
            Some(respond::text(code, text))
        }
        "/readyz" => {
            let (code, text) = health::ready(&api.hub);
            Some(respond::text(code, text))
        }
        "/version" => Some(discover::version()),
        _ => None,
    }
}

/// The handler for an authenticated request.
enum Target {
    Api(Route),
    Own(verbs::Verb),
    Review(reviews::Review),
    Terraform(String),
}

impl Target {
    /// Returns whether the response is a long-lived stream.
    fn is_stream(&self) -> bool {
        let Target::Api(Route::Resource(request)) = self else { return false };
        let streams = match request.subresource.map_or("", |sub| sub.name) {
            "log" => request.query.flag("follow"),
            "exec" | "attach" => true,
            _ => false,
        };
        request.verb == Verb::Watch || streams
    }
}

async fn identified(api: &Arc<Api>, parts: http::request::Parts, body: Body) -> Answered {
    let user = authn::authenticate(&parts, || api.hub.stale()).inspect_err(|_| api.denials.nobody())?;
    authn::refuse_impersonation(&parts, &user)
        .inspect_err(|_| api.denials.deny(&user.name, None, parts.uri.path()))?;
    let target = target(api, &user, &parts)?;
    let ticket: Ticket = if target.is_stream() { api.gate.stream()? } else { api.gate.request()? };
    let call = Call { api: Arc::clone(api), user, parts: Arc::new(parts), ticket };
    let answer = tokio::time::timeout(api.limits.request_timeout, dispatch(&call, target, body));
    let late = || {
        Err(Status::timeout(
            "the request did not complete in time; if it was a write, read the object before you try again",
        ))
    };
    let answered = answer.await.unwrap_or_else(|_| late());
    if let Err(status) = &answered
        && status.code >= 500
    {
        let request = random_id();
        tracing::warn!(request, method = %call.parts.method, uri = %call.parts.uri, code = status.code, reason = %status, "request failed");
    }
    answered
}

/// Routes and authorizes a request.
fn target(api: &Api, user: &User, parts: &http::request::Parts) -> Result<Target, Status> {
    let (method, path) = (&parts.method, parts.uri.path());
    if let Some(review) = reviews::review_of(path) {
        return if *method == Method::POST {
            Ok(Target::Review(review))
        } else {
            Err(Status::method_not_allowed())
        };
    }
    if let Some(state) = terraform::route(user, method, path) {
        return state.map(Target::Terraform);
    }
    if let Some(verb) = verbs::route(method, path) {
        check_path(api, user, parts)?;
        return verb.map(Target::Own);
    }
    let route = match path::route(&api.registry, method, path, parts.uri.query().unwrap_or_default()) {
        Ok(route) => route,
        // Authorize first, so that routing errors reveal nothing to unauthorized users.
        Err(status) => {
            check_path(api, user, parts)?;
            return Err(of_mirrors(&status, path).unwrap_or(status));
        }
    };
    authz::check(user, &route, method.as_str(), path)
        .inspect_err(|_| api.denials.deny(&user.name, Some(&route), path))?;
    Ok(Target::Api(route))
}

/// Adds advice to a 405 for mirrored Pods or Nodes.
fn of_mirrors(status: &Status, path: &str) -> Option<Status> {
    let below = path.strip_prefix("/api/v1/").filter(|_| status.reason == Reason::MethodNotAllowed)?;
    match (below.starts_with("nodes"), below.contains("/pods")) {
        (true, _) => Some(nodes::read_only()),
        (false, true) => Some(serve::read_only()),
        (false, false) => None,
    }
}

fn check_path(api: &Api, user: &User, parts: &http::request::Parts) -> Result<(), Status> {
    let path = parts.uri.path();
    authz::check_path(user, parts.method.as_str(), path)
        .inspect_err(|_| api.denials.deny(&user.name, None, path))
}

async fn dispatch(call: &Call, target: Target, body: Body) -> Answered {
    let route = match target {
        Target::Own(verb) => return Box::pin(verbs::answer(call, verb, body)).await,
        Target::Terraform(name) => {
            let body = read_body(body, STATE_MAX_BYTES).await?;
            return Box::pin(terraform::answer(call, &name, &body)).await;
        }
        Target::Review(review) => {
            let body = read_body(body, call.api.limits.body_max_bytes).await?;
            return reviews::answer(call, review, &body);
        }
        Target::Api(route) => route,
    };
    match route {
        Route::Resource(request) => resource(call, &request, body).await,
        Route::Discovery(path) => discover::document(call, &path),
        Route::OpenApiV2 => Ok(discover::openapi_v2(call)),
        Route::OpenApiIndex => discover::openapi(call, Some(call.api.openapi.index())),
        Route::OpenApiDocument(path) => discover::openapi(call, call.api.openapi.document(&path)),
        Route::Version => Ok(discover::version()),
        Route::Other => Err(Status::path_not_found()),
    }
}

async fn resource(call: &Call, request: &Request, body: Body) -> Answered {
    let body = read_body(body, call.api.limits.body_max_bytes).await?;
    if serve::are_pods(request.resource) {
        return Box::pin(serve::answer(call, request, &body)).await;
    }
    if nodes::are_nodes(request.resource) {
        return Box::pin(nodes::answer(call, request, &body)).await;
    }
    if let Some(response) = Box::pin(members::at_leader(call, request)).await {
        return Ok(response);
    }
    if request.subresource.is_some_and(|sub| sub.name == "scale") {
        return Box::pin(scale::answer(call, request, &body)).await;
    }
    match request.verb {
        Verb::Get => read::get(call, request).await,
        Verb::List => read::list(call, request).await,
        Verb::Watch => stream::stored(call, request).await,
        Verb::Create => Box::pin(write::create(call, request, &body)).await,
        Verb::Update => Box::pin(write::update(call, request, &body)).await,
        Verb::Patch => Box::pin(write::patch(call, request, &body)).await,
        Verb::Delete => Box::pin(delete::one(call, request, &body)).await,
        Verb::DeleteCollection => Box::pin(delete::collection(call, request, &body)).await,
    }
}
