//! The way of one request: admit the caller, choose a replica, and try another only if the first has received nothing.

use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use http::header::ACCEPT_ENCODING;
use http::request::Parts;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use hyper::body::{Body as _, Incoming};
use muster_api::gateway::{Caller, ReplicaRoute, ServiceRoute, tunnel};
use parking_lot::Mutex;

use crate::callers::Callers;
use crate::config::Config;
use crate::metrics::Metrics;
use crate::prefixes::{Prefix, Prefixes};
use crate::prompt::{self, Prompt};
use crate::refusal::{Refusal, TOKEN_ADVICE};
use crate::replay::{KEPT_MAX_BYTES, Payload, Replay};
use crate::routes::Routes;
use crate::service::{Flight, Service};
use crate::tally::{Account, Tally};
use crate::tunnels::Tunnels;
use crate::visit::{Admission, Visit};
use crate::websocket::Handshake;
use crate::{bodies, heads};

/// The state that all requests share.
pub struct Proxy {
    pub config: Config,
    pub routes: Routes,
    pub callers: Callers,
    pub tunnels: Arc<Tunnels>,
    pub metrics: Metrics,
    pub tally: Tally,
    prefixes: Mutex<Prefixes>,
    /// The secret key of the hashes of prompts, so that nobody can compute them.
    hashing: RandomState,
}

/// An admitted request on its way to a replica.
pub struct Passage {
    pub head: Parts,
    pub payload: Payload,
    pub prefix: Prefix,
    /// Whether the gateway has asked for a stream's `usage`, which the caller does not expect.
    pub hides_usage: bool,
}

/// A try without an answer, with the reason.
enum Miss {
    /// The replica has received no byte.
    NotDelivered(String),
    /// The replica may have acted on the request.
    Unknown(String),
}

impl Proxy {
    pub fn new(config: Config, callers: Callers, tunnels: Arc<Tunnels>) -> Proxy {
        Proxy {
            config,
            routes: Routes::default(),
            callers,
            tunnels,
            metrics: Metrics::new(),
            tally: Tally::default(),
            prefixes: Mutex::default(),
            hashing: RandomState::new(),
        }
    }

    /// Answers a request whose path names the Service.
    pub async fn answer(
        &self,
        request: Request<Incoming>,
        visit: &Arc<Visit>,
    ) -> Result<Response<Body>, Refusal> {
        let (mut head, body) = request.into_parts();
        let id = heads::take_service(&mut head)?;
        let admitted = self.admit(&id, &head.headers).await;
        self.metrics.denials.inc_by(admitted.is_err().into());
        let admission = admitted?;
        let (handshake, body) = match Handshake::of(&mut head) {
            Some((handshake, from_caller)) => (Some(handshake), visit.watch(from_caller, ())),
            None => (None, visit.watch(body, ())),
        };
        let passage = self.passage(&id, head, body).await?;
        let answer = self.pass(admission, passage, visit).await?;
        let Some(handshake) = handshake else { return Ok(answer) };
        Ok(handshake.finish(answer, visit))
    }

    /// Sends an admitted request to a replica, and returns its answer.
    pub async fn pass(
        &self,
        admission: Admission,
        mut passage: Passage,
        visit: &Arc<Visit>,
    ) -> Result<Response<Body>, Refusal> {
        let began = Instant::now();
        let admission = visit.open(admission);
        let route = admission.service.route();
        tracing::debug!(service = %route.id, user = %admission.user, "request admitted");
        let head = &mut passage.head;
        heads::rewrite(&mut head.headers, &route, visit.peer, self.config.scheme());
        let account =
            has_prompt(head).then(|| Account { service: route.id.clone(), caller: admission.user.clone() });
        if account.is_some() {
            // The meter reads no compressed answer.
            head.headers.remove(ACCEPT_ENCODING);
        }

        let limit = route.timeout_seconds.map_or(self.config.answer_timeout, Duration::from_secs);
        let delivery = self.deliver(&admission.service, &passage, visit);
        let delivered =
            visit.await_answer(delivery, limit).await.unwrap_or_else(|| Err(too_slow(&route, limit)));
        let status =
            delivered.as_ref().map_or_else(|refusal| refusal.status, |(response, _)| response.status());
        admission.service.count_answer(status);
        self.metrics.answered(&route.id, status, began.elapsed());

        let (mut response, flight) = delivered?;
        *response.version_mut() = passage.head.version;
        heads::prefix_location(response.headers_mut(), &passage.head.headers, &route.id);
        let response = response.map(|body| visit.watch(body, (flight, admission)));
        let Some(account) = account else { return Ok(response) };
        Ok(self.tally.meter(response, account, passage.hides_usage))
    }

    /// Whether an open request may go on.
    pub fn upholds(&self, admission: &Admission) -> bool {
        let route = admission.service.route();
        route.public
            || admission.caller.as_ref().is_some_and(|caller| self.callers.may_call(caller, &route.id))
    }

    /// Returns the hasher for the prompts of a Service.
    pub fn hasher_for(&self, id: &str) -> impl Hasher + use<> {
        let mut hasher = self.hashing.build_hasher();
        id.hash(&mut hasher);
        hasher
    }

    async fn admit(&self, id: &str, headers: &HeaderMap) -> Result<Admission, Refusal> {
        let service = match self.routes.wait_for(id).await {
            Some(service) if service.route().public => return Ok(Admission::public(service)),
            other => other,
        };
        self.routes.check_table()?;
        let token =
            heads::token(headers).ok_or_else(|| Refusal::new(StatusCode::UNAUTHORIZED, TOKEN_ADVICE))?;
        let caller = Caller { token: token.to_owned(), service: id.to_owned(), for_models: false };
        let Some(service) = service else {
            // Only a caller with the right is told that the Service is missing.
            self.callers.check(&caller).await?;
            let message =
                format!("there is no Service {id} with a selector and a port; `muster services` lists them");
            return Err(Refusal::new(StatusCode::NOT_FOUND, message));
        };
        let grant = self.callers.admit(&caller).await?;
        Ok(Admission::of(service, caller, &grant))
    }

    /// Buffers a prompt of up to `KEPT_MAX_BYTES` to route by its prefix; a retry keeps that much anyway. Other bodies stream.
    async fn passage(&self, id: &str, head: Parts, body: Body) -> Result<Passage, Refusal> {
        let is_short = body.size_hint().upper().is_some_and(|bytes| bytes <= KEPT_MAX_BYTES as u64);
        if !is_short || !has_prompt(&head) {
            let payload = Payload::Stream(Replay::new(body));
            return Ok(Passage { head, payload, prefix: Prefix::default(), hides_usage: false });
        }
        let bytes = axum::body::to_bytes(body, KEPT_MAX_BYTES).await.map_err(|_| bodies::broken())?;
        let prefix =
            Prompt::read(&bytes).map(|prompt| prompt.prefix(self.hasher_for(id))).unwrap_or_default();
        Ok(Passage { head, payload: Payload::Whole(bytes), prefix, hides_usage: false })
    }

    /// Tries each replica once per table. The last old replica may stop just before a table names the new one.
    async fn deliver(
        &self,
        service: &Service,
        passage: &Passage,
        visit: &Visit,
    ) -> Result<(Response<Incoming>, Flight), Refusal> {
        let mut flight = service.begin().map_err(too_many)?;
        let began = Instant::now();
        let mut for_restarts = Duration::ZERO;
        loop {
            let mut tried = Vec::new();
            let mut last_miss = None;
            while let Some(replica) = flight.assign(&passage.prefix, &self.prefixes, |replica| {
                !tried.contains(&replica.epoch) && self.tunnels.to(replica).is_some()
            }) {
                match self.send(&replica, &passage.head, &passage.payload).await {
                    Ok(response) => return Ok((response, flight)),
                    Err(Miss::Unknown(reason)) => return Err(broken(&replica, &reason)),
                    Err(Miss::NotDelivered(reason)) => {
                        last_miss = Some(format!("{}: {reason}", replica.name))
                    }
                }
                tried.push(replica.epoch);
                self.metrics.retries.inc();
                self.routes.hurry();
            }
            let route = service.route();
            // The replica of an agent that restarts is healthy, so that wait does not count.
            if route.replicas.iter().any(|replica| self.tunnels.is_restarting(&replica.member)) {
                for_restarts = began.elapsed();
            }
            if began.elapsed() >= self.patience(&route, for_restarts) {
                return Err(no_replica(&route, last_miss));
            }
            // This wait has its own limit, and ends with an answer that has the reason.
            visit.note_progress();
            self.routes.refresh().await;
        }
    }

    /// Returns the time for which a request waits for a ready replica.
    fn patience(&self, route: &ServiceRoute, for_restarts: Duration) -> Duration {
        let usual = if route.wakes { self.config.wake_timeout } else { self.config.replica_wait };
        usual
            .saturating_add(for_restarts)
            .min(route.timeout_seconds.map_or(Duration::MAX, Duration::from_secs))
    }

    async fn send(
        &self,
        replica: &ReplicaRoute,
        head: &Parts,
        body: &Payload,
    ) -> Result<Response<Incoming>, Miss> {
        let closed = || Miss::NotDelivered("its member's tunnel has closed".to_owned());
        let mut sender = self.tunnels.to(replica).ok_or_else(closed)?;
        let body =
            body.next_try().ok_or_else(|| Miss::Unknown("the body cannot be sent again".to_owned()))?;
        let mut request = Request::from_parts(head.clone(), body);
        heads::set(request.headers_mut(), tunnel::REPLICA, format!("{}:{}", replica.epoch, replica.port));
        let response =
            sender.try_send_request(request).await.map_err(|mut error| match error.take_message() {
                Some(_) => closed(),
                None => Miss::Unknown(error.into_error().to_string()),
            })?;
        // A request that crossed the agent's exit could not be repeated.
        if response.headers().get(tunnel::NOT_DELIVERED).is_some_and(|reason| reason == tunnel::LEAVING) {
            self.tunnels.close(&replica.member);
        }
        match response.headers().get(tunnel::NOT_DELIVERED) {
            Some(reason) => Err(Miss::NotDelivered(String::from_utf8_lossy(reason.as_bytes()).into_owned())),
            None => Ok(response),
        }
    }
}

fn has_prompt(head: &Parts) -> bool {
    head.method == Method::POST && prompt::PATHS.contains(&head.uri.path())
}

fn too_many(limit: u32) -> Refusal {
    let message = format!("the Service has {limit} requests in flight at this gateway; try again later");
    Refusal::new(StatusCode::TOO_MANY_REQUESTS, message)
}

fn too_slow(route: &ServiceRoute, limit: Duration) -> Refusal {
    let setting = if route.timeout_seconds.is_some() {
        "the Service's timeout"
    } else {
        "the gateway's --answer-timeout"
    };
    let message = format!(
        "the serving replica began no answer within {} s; ask for a stream, or raise {setting}",
        limit.as_secs()
    );
    Refusal::new(StatusCode::GATEWAY_TIMEOUT, message)
}

fn broken(replica: &ReplicaRoute, reason: &str) -> Refusal {
    tracing::debug!(replica = replica.name, reason, "no answer");
    let message = format!(
        "the serving replica {} did not answer, but may have received the request; repeat it if that is safe",
        replica.name
    );
    Refusal::new(StatusCode::BAD_GATEWAY, message)
}

fn no_replica(route: &ServiceRoute, last_miss: Option<String>) -> Refusal {
    let reason = match (last_miss, route.replicas.first()) {
        (_, None) => route.reason.clone(),
        (Some(miss), _) => miss,
        (None, Some(replica)) => format!(
            "the member {} has no tunnel to this gateway; see its agent's log and version",
            replica.member
        ),
    };
    Refusal::unavailable(format!("the Service {} has no ready serving replica: {reason}", route.id))
}
