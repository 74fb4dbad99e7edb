//! The way of one request: admit the caller, choose a replica, and try another only if the first has received nothing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use http::request::Parts;
use http::{HeaderMap, Request, Response, StatusCode};
use hyper::body::Incoming;
use muster_api::gateway::{Caller, ReplicaRoute, ServiceRoute, tunnel};

use crate::callers::Callers;
use crate::config::Config;
use crate::heads;
use crate::metrics::Metrics;
use crate::refusal::Refusal;
use crate::replay::Replay;
use crate::routes::Routes;
use crate::service::{Flight, IN_FLIGHT_MAX, Service};
use crate::tunnels::Tunnels;
use crate::visit::{Admission, Visit};

/// The state that all requests share.
pub struct Proxy {
    pub config: Config,
    pub routes: Routes,
    pub callers: Callers,
    pub tunnels: Arc<Tunnels>,
    pub metrics: Metrics,
}

/// A try without an answer, with the reason.
enum Miss {
    /// The replica has received no byte.
    NotDelivered(String),
    /// The replica may have acted on the request.
    Unknown(String),
}

impl Proxy {
    /// Answers a request.
    pub async fn answer(
        &self,
        request: Request<Incoming>,
        visit: &Arc<Visit>,
    ) -> Result<Response<Body>, Refusal> {
        let began = Instant::now();
        let (mut head, body) = request.into_parts();
        let id = heads::take_service(&mut head)?;
        let admitted = self.admit(&id, &head.headers).await;
        self.metrics.denials.inc_by(admitted.is_err().into());
        let admission = visit.open(admitted?);
        heads::rewrite(&mut head.headers, &id, visit.peer, self.config.scheme());
        let delivery = self.deliver(&admission.service, &head, visit.watch(body, ()));
        let limit = self.config.answer_timeout;
        let delivered = visit.await_answer(delivery, limit).await.unwrap_or_else(|| Err(too_slow(limit)));
        let status =
            delivered.as_ref().map_or_else(|refusal| refusal.status, |(response, _)| response.status());
        admission.service.count_answer(status);
        self.metrics.answered(&id, status, began.elapsed());
        let (mut response, flight) = delivered?;
        *response.version_mut() = head.version;
        heads::prefix_location(response.headers_mut(), &head.headers, &id);
        Ok(response.map(|body| visit.watch(body, (flight, admission))))
    }

    /// Whether an open request may go on.
    pub fn upholds(&self, admission: &Admission) -> bool {
        admission.service.route().public
            || admission.caller.as_ref().is_some_and(|caller| self.callers.is_known(caller))
    }

    async fn admit(&self, id: &str, headers: &HeaderMap) -> Result<Admission, Refusal> {
        if self.routes.get(id).is_none() {
            self.routes.refresh().await;
        }
        if !self.routes.has_table() {
            return Err(Refusal::unavailable("the gateway has no routes from the hub yet; see its log"));
        }
        let service = match self.routes.get(id) {
            Some(service) if service.route().public => return Ok(Admission { service, caller: None }),
            other => other,
        };
        let advice = "send a token of the hub as `Authorization: Bearer TOKEN`";
        let token = heads::token(headers).ok_or_else(|| Refusal::new(StatusCode::UNAUTHORIZED, advice))?;
        let caller = Caller { token: token.to_owned(), service: id.to_owned() };
        let Some(service) = service else {
            // Only a caller with the right is told that the Service is missing.
            self.callers.check(&caller).await?;
            let message =
                format!("there is no Service {id} with a selector and a port; `muster services` lists them");
            return Err(Refusal::new(StatusCode::NOT_FOUND, message));
        };
        self.callers.admit(&caller).await?;
        Ok(Admission { service, caller: Some(caller) })
    }

    /// Tries each replica once per table. The last old replica may stop just before a table names the new one.
    async fn deliver(
        &self,
        service: &Service,
        head: &Parts,
        body: Body,
    ) -> Result<(Response<Incoming>, Flight), Refusal> {
        let mut flight = service.begin().ok_or_else(too_many)?;
        let body = Replay::new(body);
        let began = Instant::now();
        loop {
            let mut tried = Vec::new();
            let mut last_miss = None;
            while let Some(replica) =
                flight.assign(|replica| !tried.contains(&replica.epoch) && self.tunnels.to(replica).is_some())
            {
                match self.send(&replica, head, &body).await {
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
            if began.elapsed() >= self.config.replica_wait {
                return Err(no_replica(&service.route(), last_miss));
            }
            self.routes.refresh().await;
        }
    }

    async fn send(
        &self,
        replica: &ReplicaRoute,
        head: &Parts,
        body: &Replay,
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

fn too_many() -> Refusal {
    let message =
        format!("the Service has {IN_FLIGHT_MAX} requests in flight at this gateway; try again later");
    Refusal::new(StatusCode::TOO_MANY_REQUESTS, message)
}

fn too_slow(limit: Duration) -> Refusal {
    let message = format!(
        "the serving replica began no answer within {} s; ask for a stream, or raise the gateway's --answer-timeout",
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
