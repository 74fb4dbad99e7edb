//! Serves the API to pods with hub access (decision 0161).
//!
//! A member's firewall is known to pass only this port, so its pods call it too. Sites often open it more widely than
//! the users' port. A request therefore reaches the API only with a genuine token of an attempt.

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use http::Method;
use http::header::AUTHORIZATION;
use muster_api::sessions::REPLICAS_HEADER;
use muster_kubeapi::status::{Reason, Status};
use muster_model::mutant;
use tower::ServiceExt;

use crate::api::{bearer, failure};
use crate::identity::listen::Connection;
use crate::secrets::{Vault, job_token};

const REFUSAL: &str = "this port takes only the tokens of jobs, and no sealing key of the hub opens this one";

/// The way from the agents port to the API.
#[derive(Clone)]
pub struct PodRequests {
    pub api: MethodRouter,
    pub vault: Vault,
}

impl PodRequests {
    /// Returns the port's routes, with the requests of pods taken out before them.
    pub fn before(self, routes: Router) -> Router {
        routes.layer(from_fn_with_state(self, divert))
    }
}

async fn divert(State(pods): State<PodRequests>, mut request: Request, next: Next) -> Response {
    // The API prefers a certificate to a token, so a user could otherwise get in behind the token of a job.
    let has_certificate = request.extensions().get::<Connection>().is_some_and(|it| it.peer.is_some());
    let token = request.headers().get(AUTHORIZATION).and_then(|value| bearer(value.to_str().ok()?));
    let is_probe = request.method() == Method::GET && request.uri().path() == "/readyz";
    if has_certificate || (token.is_none() && !is_probe) {
        return next.run(request).await;
    }
    let is_foreign = token.is_some_and(|token| job_token::open(&pods.vault, token).is_none());
    if is_foreign && !mutant!(agents_port_takes_any_token) {
        return failure(&Status::new(Reason::Unauthorized, REFUSAL));
    }
    // The answer would list the users' ports, which the pod may not reach.
    request.headers_mut().remove(REPLICAS_HEADER);
    pods.api.oneshot(request).await.into_response()
}
