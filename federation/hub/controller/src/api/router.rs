//! Routes requests to their handlers.
//!
//! A future is as large as its largest branch, and each request allocates and copies it. Rare branches are therefore boxed.

mod batch;

use std::mem::take;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::State;
use axum::routing::{MethodRouter, any};
use bytes::Bytes;
use http::request::Parts;
use http::{Method, Response, StatusCode, Version};
use muster_api::sessions::REPLICAS_HEADER;
use muster_files::PACK_BYTES_MAX;
use muster_kubeapi::access::{Action, Freshness};
use muster_kubeapi::path::{self, Request, Route};
use muster_kubeapi::resource::{READ_VERBS, Verb};
use muster_kubeapi::status::{Reason, Status};
use muster_strangers::Visitor;
use tracing::Instrument;

use super::access::permit::{Need, Permit, guard, permit};
use super::access::{expiry, managers, reviews, session};
use super::http::call::{Call, read_body};
use super::http::gate::Pool;
use super::http::respond::{self, Answered};
use super::http::state::{Api, ApiState};
use super::http::{refusal, unread_body};
use super::objects::{apply, delete, discover, dispatched, members, read, scale, workloads, write};
use super::own::replica_set::{self, SetVerb};
use super::own::{needs, terraform, verbs};
use super::pods::{nodes, serve};
use super::users::sessions::{self, SessionVerb};
use super::users::{signing_requests, token_requests};
use super::watch::stream;
use crate::api::objects::reply;
use crate::config::Limits;
use crate::terraform::STATE_MAX_BYTES;
use crate::upkeep::health;

/// Maximum decisions for one request while its user's rights keep changing.
const DECISIONS_MAX: u32 = 4;
/// The time limit of a pack on a slow line, and of requests that list a bucket or the store.
const STORE_TIMEOUT: Duration = Duration::from_secs(600);

/// The id of the next request in this process's log.
static NEXT_REQUEST: AtomicU64 = AtomicU64::new(1);

/// The API's router: every path goes to one handler. Must be called inside a Tokio runtime.
pub fn router(state: ApiState) -> MethodRouter {
    router_within(state, Limits::default())
}

/// Builds the API router with custom limits.
pub fn router_within(state: ApiState, limits: Limits) -> MethodRouter {
    any(handle).with_state(Arc::new(Api::new(state, limits)))
}

async fn handle(State(api): State<Arc<Api>>, request: axum::extract::Request) -> Response<Body> {
    if let Some(response) = without_identity(&api, request.method(), request.uri().path()) {
        return response;
    }
    let (parts, mut body) = request.into_parts();
    if let Some(page) = muster_console::page(&parts) {
        let checked = session::check_host(&api, &parts);
        return checked.map_or_else(|status| respond::failure(&status), |()| page.map(Body::from));
    }
    let method = parts.method.clone();
    let is_http1 = parts.version < Version::HTTP_2;
    let is_browser = session::cookie(&api, &parts).is_some();
    // A logout succeeds without a credential, and strangers must not learn the addresses.
    let wants_replicas = parts.headers.contains_key(REPLICAS_HEADER) && method != Method::DELETE;
    let began = Instant::now();
    // A span's fields are formatted even if no line follows, so this one has only a number.
    let id = NEXT_REQUEST.fetch_add(1, Ordering::Relaxed);
    let span = tracing::info_span!("request", id);
    let warning = expiry::warning(&api, &parts);
    let answered = Box::pin(identified(&api, parts, &mut body)).instrument(span.clone()).await;
    let mut response = answered.unwrap_or_else(|status| respond::failure(&status));
    span.in_scope(|| tracing::debug!(code = response.status().as_u16(), "request answered"));
    response = respond::with_warnings(response, warning.as_slice());
    if is_browser {
        muster_console::protect(response.headers_mut());
    }
    if wants_replicas && response.status().is_success() {
        list_replicas(&api, &mut response);
    }
    api.hub.meters().request(&method, response.status(), began.elapsed());
    if is_http1 {
        unread_body::discard(body, api.limits.body_max_bytes, &mut response).await;
    }
    response
}

/// Tells a client the addresses at which it can go on if this replica fails.
fn list_replicas(api: &Api, response: &mut Response<Body>) {
    let set = api.hub.peers().set();
    let staying = set.replicas.iter().filter(|replica| Some(replica.id) != set.leaving);
    let urls: Vec<String> = staying.map(|replica| format!("https://{}", replica.api)).collect();
    if let Ok(list) = urls.join(",").parse() {
        response.headers_mut().insert(REPLICAS_HEADER, list);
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
            // Clients of Kubernetes compare the text. The operations port also names the replica's role.
            let (code, text) = health::ready(&api.hub);
            Some(respond::text(code, if code == StatusCode::OK { "ok" } else { text }))
        }
        "/version" => Some(discover::version()),
        _ => None,
    }
}

/// The handler for a request.
enum Target {
    Api(Route),
    Own(verbs::Verb),
    Terraform(String),
}

impl Target {
    /// Routes a request. Errors depend only on the request, so they reveal nothing.
    fn of(api: &Api, parts: &Parts) -> Result<Target, Status> {
        let (method, path) = (&parts.method, parts.uri.path());
        if let Some(state) = terraform::route(path) {
            return state.map(Target::Terraform);
        }
        if let Some(verb) = verbs::route(method, path) {
            return verb.map(Target::Own);
        }
        let route = path::route(&api.registry, method, path, parts.uri.query().unwrap_or_default());
        route.map(Target::Api).map_err(|status| with_advice(status, path))
    }

    fn need(&self, parts: &Parts) -> Need {
        match self {
            // The list is always empty, and clients need it to apply or prune other kinds.
            Target::Api(Route::Resource(request)) if request.resource.quirks.never_stored.is_some() => {
                Need::Login(Action::of_request(request))
            }
            Target::Api(Route::Resource(request)) if managers::spans_namespaces(request) => {
                Need::Spanning(Action::of_request(request))
            }
            Target::Api(Route::Resource(request)) => Need::Right(Action::of_request(request)),
            Target::Api(Route::Other) => Need::Right(on_path(parts)),
            Target::Api(
                Route::Discovery(_)
                | Route::OpenApiIndex
                | Route::OpenApiV2
                | Route::OpenApiDocument(_)
                | Route::Version,
            ) => Need::Login(on_path(parts)),
            Target::Own(verb) => needs::of(verb),
            Target::Terraform(name) => Need::Login(terraform::action(name)),
        }
    }

    fn carries_pack(&self) -> bool {
        matches!(self, Target::Own(verbs::Verb::Files(verb)) if verb.carries_pack())
    }

    fn timeout(&self, limits: &Limits) -> Duration {
        let lists_files = matches!(self, Target::Own(verbs::Verb::Import(_) | verbs::Verb::Backup));
        if lists_files || self.carries_pack() { STORE_TIMEOUT } else { limits.request_timeout }
    }

    fn body_max_bytes(&self, limits: &Limits) -> usize {
        match self {
            Target::Terraform(_) => STATE_MAX_BYTES,
            _ if self.carries_pack() => PACK_BYTES_MAX,
            _ => limits.body_max_bytes,
        }
    }

    /// Returns the pool that has the request's slot.
    fn pool(&self) -> Pool {
        if self.carries_pack() {
            return Pool::Packs;
        }
        let Target::Api(Route::Resource(request)) = self else { return Pool::Requests };
        match request.subresource.map_or("", |sub| sub.name) {
            "log" if request.query.flag("follow") => Pool::FollowedLogs,
            "exec" | "attach" | "portforward" => Pool::Commands,
            _ if request.verb == Verb::Watch => Pool::Watches,
            _ => Pool::Requests,
        }
    }

    /// Returns whether the response is a long-lived stream.
    fn is_stream(&self) -> bool {
        !matches!(self.pool(), Pool::Requests | Pool::Packs)
    }
}

fn on_path(parts: &Parts) -> Action {
    Action::on_path(&parts.method.as_str().to_ascii_lowercase(), parts.uri.path())
}

/// Authenticates and serves a request. `body` is left in place if the request is refused before it is needed.
async fn identified(api: &Arc<Api>, parts: Parts, body: &mut Body) -> Answered {
    // The query is never logged: it may hold a login code, or the command line of an exec.
    tracing::debug!(method = %parts.method, path = parts.uri.path(), "request received");
    let target = Target::of(api, &parts);
    if let Ok(Target::Own(verbs::Verb::Session(verb))) = &target
        && verb.is_public()
    {
        let body = read_anonymous(api, take(body)).await?;
        return Box::pin(log_in_or_out(api, &parts, verb, &body)).await;
    }
    if let Ok(Target::Own(verbs::Verb::ReplicaSet(SetVerb::Join))) = &target {
        let body = read_anonymous(api, take(body)).await?;
        return Box::pin(replica_set::join(api, &body)).await;
    }
    let need = target.as_ref().map_or_else(|_| Need::Login(on_path(&parts)), |target| target.need(&parts));
    let Permit { user, decision } = permit(api, &parts, &need).await?;
    if let Some(visitor) = parts.extensions.get::<Arc<Visitor>>()
        && !visitor.is_admitted()
    {
        visitor.admit(api.gate.enter(Pool::Connections, &user)?);
    }
    let target = target?;
    let ticket = api.gate.enter(target.pool(), &user)?;
    let call = Call {
        api: Arc::clone(api),
        user,
        parts: Arc::new(parts),
        ticket,
        decision: Arc::new(decision.into()),
    };
    let served = pin!(serve(call.clone(), &target, need, take(body)));
    let answer = tokio::time::timeout(target.timeout(&api.limits), served);
    let late = || {
        Err(Status::timeout(
            "the request did not complete in time; if it was a write, read the object before you try again",
        ))
    };
    let answered = answer.await.unwrap_or_else(|_| late());
    if let Err(status) = &answered
        && status.code >= 500
    {
        let (method, path) = (&call.parts.method, call.parts.uri.path());
        tracing::warn!(%method, path, code = status.code, reason = %status, "request failed");
    }
    answered
}

/// Reads the small body of a request that has no credential yet.
async fn read_anonymous(api: &Api, body: Body) -> Result<Bytes, Status> {
    let read = tokio::time::timeout(api.limits.request_timeout, read_body(body, sessions::BODY_MAX_BYTES));
    read.await.map_err(|_| Status::timeout("the body did not arrive in time; try again"))?
}

async fn log_in_or_out(api: &Api, parts: &Parts, verb: &SessionVerb, body: &Bytes) -> Answered {
    let answer = sessions::answer_anybody(api, parts, verb, body);
    let late = |_| Status::timeout("the login or logout did not complete in time; try again");
    tokio::time::timeout(api.limits.request_timeout, answer).await.map_err(late)?
}

/// Runs the handler. If the user's rights change meanwhile, decides again and repeats it.
async fn serve(mut call: Call, target: &Target, need: Need, body: Body) -> Answered {
    let max_bytes = target.body_max_bytes(&call.api.limits);
    let began = Instant::now();
    let body = read_body(body, max_bytes).await?;
    // A slow upload must not prolong a permission.
    let is_late = began.elapsed().as_millis() >= Freshness::AGE_MAX.0.into();
    for round in 0..DECISIONS_MAX {
        if round > 0 || is_late {
            let Permit { user, decision } = Box::pin(permit(&call.api, &call.parts, &need)).await?;
            (call.user, call.decision) = (user, Arc::new(decision.into()));
        }
        match dispatch(&call, target, &body).await {
            Err(status) if status == refusal::outdated() => {}
            Ok(response)
                if target.is_stream() && response.status() == StatusCode::OK && !call.user.passed_on =>
            {
                return Ok(response.map(|body| guard(call, need, body)));
            }
            answered => return answered,
        }
    }
    Err(refusal::outdated())
}

/// Adds the next step to a 405 for Nodes, and to the 404 that `kubectl debug` gets.
fn with_advice(status: Status, path: &str) -> Status {
    match status.reason {
        Reason::MethodNotAllowed if path.starts_with("/api/v1/nodes") => nodes::read_only(),
        // kubectl reads the `details` of this status, so they must stay.
        Reason::NotFound if path.ends_with("/ephemeralcontainers") => Status {
            message: "the hub adds no containers to a running pod; use `kubectl debug --copy-to=NAME`, or `kubectl exec`".to_owned(),
            ..status
        },
        _ => status,
    }
}

async fn dispatch(call: &Call, target: &Target, body: &Bytes) -> Answered {
    let route = match target {
        Target::Own(verbs::Verb::Batch) => return Box::pin(batch::answer(call, body)).await,
        Target::Own(verb) => return Box::pin(verbs::answer(call, verb.clone(), body.clone())).await,
        Target::Terraform(name) => return Box::pin(terraform::answer(call, name, body)).await,
        Target::Api(route) => route,
    };
    match route {
        Route::Resource(request) => resource(call, request, body).await,
        Route::Discovery(path) => discover::document(call, path),
        Route::OpenApiV2 => discover::openapi_v2(call).await,
        Route::OpenApiIndex => discover::openapi(call, Some(discover::rendered(call).await.index())),
        Route::OpenApiDocument(path) => {
            discover::openapi(call, discover::rendered(call).await.document(path))
        }
        Route::Version => Ok(discover::version()),
        Route::Other => Err(Status::path_not_found()),
    }
}

async fn resource(call: &Call, request: &Request, body: &Bytes) -> Answered {
    if request.name.is_some()
        && managers::is_limited(call, request)
        && let Some(response) = Box::pin(dispatched::by_name(call, request, body)).await?
    {
        return Ok(response);
    }
    let answered = by_kind(call, request, body).await;
    if let Err(refusal) = &answered
        && request.verb == Verb::Create
        && request.name.is_none()
    {
        Box::pin(dispatched::report_refusal(call, request, body, refusal)).await;
    }
    answered
}

async fn by_kind(call: &Call, request: &Request, body: &Bytes) -> Answered {
    if reviews::are_reviews(request.resource) {
        return Box::pin(reviews::answer(call, request, body)).await;
    }
    if serve::are_pods(request.resource) {
        return Box::pin(serve::answer(call, request, body)).await;
    }
    if nodes::are_nodes(request.resource) {
        return Box::pin(nodes::answer(call, request, body)).await;
    }
    if let Some(response) = members::at_leader(call, request).await {
        return Ok(response);
    }
    match request.subresource.map_or("", |sub| sub.name) {
        "scale" => return Box::pin(scale::answer(call, request, body)).await,
        "token" => return Box::pin(token_requests::answer(call, request, body)).await,
        "approval" if request.verb == Verb::Update => {
            return Box::pin(signing_requests::approve(call, request, body)).await;
        }
        _ => {}
    }
    let complete = |object: &mut serde_json::Value| match request.resource.kind {
        "CertificateSigningRequest" => signing_requests::complete(call, object),
        _ => Ok(()),
    };
    if request.resource.kind == "Workload" && !READ_VERBS.contains(&request.verb) {
        return Box::pin(workloads::write(call, request, body)).await;
    }
    match request.verb {
        Verb::Get => Box::pin(read::get(call, request)).await,
        Verb::List => Box::pin(read::list(call, request)).await,
        Verb::Watch => Box::pin(stream::stored(call, request)).await,
        Verb::Create => {
            Box::pin(reply::to(call, request, write::create(call, request, body, complete))).await
        }
        Verb::Update => Box::pin(reply::to(call, request, write::update(call, request, body))).await,
        Verb::Patch if apply::is_asked(call, request) => {
            Box::pin(reply::to(call, request, apply::apply(call, request, body, complete))).await
        }
        Verb::Patch => Box::pin(reply::to(call, request, write::patch(call, request, body))).await,
        Verb::Delete => Box::pin(delete::one(call, request, body)).await,
        Verb::DeleteCollection => Box::pin(delete::collection(call, request, body)).await,
    }
}
