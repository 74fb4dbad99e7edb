//! Serves the console and its login as a replica does, and forwards all other requests of a session to the hub.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use bytes::Bytes;
use http::header::{
    ACCEPT, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_TYPE, RETRY_AFTER, SET_COOKIE, WARNING,
};
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Response, StatusCode};
use muster_api::common::Success;
use muster_api::sessions::LoginRequest;
use muster_api::{BODY_MAX_BYTES, routes, to_json};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::logins::{Logins, Redeemed};
use crate::client::Api;
use crate::verbs::print::screen::say;

/// The time until the head of an answer; longer than the hub's own request timeout.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(75);
const JSON: &str = "application/json";

pub struct Proxy {
    api: Api,
    address: SocketAddr,
    /// Cookies ignore ports, so each console on this machine needs its own name.
    cookie_name: String,
    logins: Mutex<Logins>,
}

/// A status code with its message.
struct Refusal(StatusCode, String);

type Answered = Result<Response<Body>, Refusal>;

impl Proxy {
    pub fn new(api: Api, address: SocketAddr) -> Proxy {
        let cookie_name = format!("muster-console-{}", address.port());
        Proxy { api, address, cookie_name, logins: Mutex::new(Logins::new(Instant::now())) }
    }

    /// The link with the current code.
    pub fn link(&self) -> String {
        super::link(&format!("http://{}", self.address), self.logins.lock().code())
    }

    pub fn router(self) -> Router {
        Router::new().fallback(handle).with_state(Arc::new(self))
    }

    async fn answer(&self, parts: &Parts, body: Body) -> Answered {
        muster_console::check_origin(parts, "http").map_err(forbidden)?;
        let session = muster_console::cookie(&parts.headers, &self.cookie_name).unwrap_or_default();
        let is_session = parts.uri.path() == routes::SESSION.path;
        if is_session && parts.method == Method::POST {
            return self.log_in(&read(body).await?).await;
        }
        if is_session && parts.method == Method::DELETE {
            self.logins.lock().end(session);
            let done = json_response(StatusCode::OK, &to_json(&Success::new()));
            return Ok(self.with_cookie(done, "; Max-Age=0"));
        }
        if !self.logins.lock().has(session) {
            return Err(unauthorized("this browser is not logged in"));
        }
        self.forward(parts, read(body).await?).await
    }

    async fn log_in(&self, body: &[u8]) -> Answered {
        let request: LoginRequest = serde_json::from_slice(body)
            .map_err(|error| Refusal(StatusCode::BAD_REQUEST, format!("the body cannot be read: {error}")))?;
        let redeemed = self.logins.lock().redeem(request.code.trim(), Instant::now());
        if redeemed != Redeemed::Wrong {
            say(&format!("For the next login: {}", self.link()));
        }
        let Redeemed::Session(session) = redeemed else {
            return Err(unauthorized("code: it is wrong, used or expired"));
        };
        // The code is spent, so the browser gets its cookie even if the hub is unreachable now.
        let shown = self.ask(Method::GET, routes::SESSION.path, JSON, None).await;
        let mut response = shown.unwrap_or_else(Refusal::response);
        if response.status() == StatusCode::OK {
            *response.status_mut() = routes::LOG_IN.status;
        }
        Ok(self.with_cookie(response, &session))
    }

    async fn forward(&self, parts: &Parts, body: Bytes) -> Answered {
        let text = |name: HeaderName| parts.headers.get(name).and_then(|value| value.to_str().ok());
        let path = parts.uri.path_and_query().map_or("/", |path| path.as_str());
        let body = (!body.is_empty()).then_some((text(CONTENT_TYPE).unwrap_or(JSON), body));
        self.ask(parts.method.clone(), path, text(ACCEPT).unwrap_or(JSON), body).await
    }

    async fn ask(&self, method: Method, path: &str, accept: &str, body: Option<(&str, Bytes)>) -> Answered {
        let late = "the hub did not answer in time; if this was a change, check it before you try again";
        let sent =
            tokio::time::timeout(ANSWER_TIMEOUT, self.api.send_for_browser(method, path, accept, body)).await;
        let sent = sent.map_err(|_| Refusal(StatusCode::GATEWAY_TIMEOUT, late.to_owned()))?;
        let answer = sent.map_err(|failure| {
            let code = if failure.is_unreachable() {
                StatusCode::SERVICE_UNAVAILABLE
            } else {
                StatusCode::BAD_GATEWAY
            };
            Refusal(code, failure.to_string())
        })?;
        let (head, body) = answer.into_parts();
        let mut response = Response::new(Body::new(body));
        *response.status_mut() = head.status;
        for name in [CONTENT_TYPE, CONTENT_DISPOSITION, CONTENT_LENGTH, RETRY_AFTER, WARNING] {
            for value in head.headers.get_all(&name) {
                response.headers_mut().append(name.clone(), value.clone());
            }
        }
        Ok(response)
    }

    fn with_cookie(&self, mut response: Response<Body>, value: &str) -> Response<Body> {
        let cookie = format!("{}={value}; Path=/; HttpOnly; SameSite=Strict", self.cookie_name);
        response
            .headers_mut()
            .insert(SET_COOKIE, HeaderValue::try_from(cookie).expect("the cookie is ASCII"));
        response
    }
}

impl Refusal {
    /// Has the form of the hub's own failures.
    fn response(self) -> Response<Body> {
        let Refusal(code, message) = self;
        let reason = code.canonical_reason().unwrap_or_default().replace(' ', "");
        let status = json!({
            "apiVersion": "v1", "kind": "Status", "status": "Failure",
            "code": code.as_u16(), "reason": reason, "message": message,
        });
        json_response(code, &status)
    }
}

async fn handle(State(proxy): State<Arc<Proxy>>, request: Request) -> Response<Body> {
    let (parts, body) = request.into_parts();
    let answered = match (muster_console::check_host(&parts, &[]), muster_console::page(&parts)) {
        (Err(foreign), _) => Err(forbidden(foreign)),
        (Ok(()), Some(page)) => return page.map(Body::from),
        (Ok(()), None) => Box::pin(proxy.answer(&parts, body)).await,
    };
    let mut response = answered.unwrap_or_else(Refusal::response);
    muster_console::protect(response.headers_mut());
    response
}

async fn read(body: Body) -> Result<Bytes, Refusal> {
    let message =
        || format!("the body is incomplete, or has more than {BODY_MAX_BYTES} bytes; send less at once");
    axum::body::to_bytes(body, BODY_MAX_BYTES)
        .await
        .map_err(|_| Refusal(StatusCode::PAYLOAD_TOO_LARGE, message()))
}

fn json_response(code: StatusCode, value: &Value) -> Response<Body> {
    let mut response = Response::new(Body::from(value.to_string()));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    response
}

fn forbidden(foreign: muster_console::Foreign) -> Refusal {
    Refusal(StatusCode::FORBIDDEN, foreign.to_string())
}

fn unauthorized(reason: &str) -> Refusal {
    Refusal(StatusCode::UNAUTHORIZED, format!("{reason}; open the last link that `muster console` printed"))
}
