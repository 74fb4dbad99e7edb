//! Requests to the hub's API with `reqwest`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderName, HeaderValue, Method, StatusCode, header};
use http_body_util::BodyExt;
use muster_api::BODY_MAX_BYTES;
use muster_api::sessions::REPLICAS_HEADER;
use muster_api::supplies::OWN_EXPIRY;
use reqwest::{Body, Request, Response, Upgraded, Url};
use serde_json::Value;
use tokio::sync::Mutex;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::exchange::{Exchange, Reading};
use super::kubeconfig::{Target, invalid};
use super::login::{Connections, Credential, Login, Plugin, cause};
use super::repeat::{Effect, new_idempotency_key};
use super::replicas::Replicas;
use crate::exit::Failure;

/// Timeout for a complete response; longer than the hub's own request timeout.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(75);

/// Client for the hub's API.
#[derive(Clone)]
pub struct Api {
    replicas: Arc<Replicas>,
    credential: Arc<Credential>,
    connections: Connections,
    idempotency_key: Option<String>,
    effect: Option<Effect>,
    /// The namespace of the context.
    pub namespace: String,
}

/// A fully read HTTP response.
pub struct Reply {
    pub status: StatusCode,
    /// Warnings of the server.
    pub warnings: Vec<String>,
    pub body: Bytes,
}

impl Api {
    /// Validates the target and builds a client, without connecting.
    pub fn new(target: &Target) -> Result<Api, Failure> {
        Api::with(target, Connections::Fresh)
    }

    /// Builds a client that keeps its connections, for many requests that may fail.
    pub fn polling(target: &Target) -> Result<Api, Failure> {
        Api::with(target, Connections::Kept)
    }

    /// Like [`Api::polling`], for a kubeconfig that was read again. The new client knows the replicas that this one knows.
    pub fn reloaded(&self, target: &Target) -> Result<Api, Failure> {
        let api = Api::polling(target)?;
        api.replicas.inherit(&self.replicas);
        Ok(api)
    }

    fn with(target: &Target, connections: Connections) -> Result<Api, Failure> {
        let server: http::Uri = target
            .server
            .parse()
            .map_err(|_| invalid(&format!("server {:?} is not a URL", target.server)))?;
        let credential = Arc::new(match Plugin::of(target, &server)? {
            Some(plugin) => Credential::Renewed(Box::new(plugin), Mutex::default()),
            None => Credential::Fixed(Login::of(target)?),
        });
        let replicas = Arc::new(Replicas::new(target)?);
        Ok(Api {
            replicas,
            credential,
            connections,
            idempotency_key: None,
            effect: None,
            namespace: target.namespace.clone(),
        })
    }

    /// Returns a client for one write that may be retried; the hub executes it once per key.
    pub fn with_idempotency_key(&self, key: &str) -> Api {
        Api { idempotency_key: Some(key.to_owned()), ..self.clone() }
    }

    /// Returns a client for a request whose path does not tell its effect, such as a batch.
    pub fn with_effect(&self, effect: Effect) -> Api {
        Api { effect: Some(effect), ..self.clone() }
    }

    /// Returns a client that keeps its connections, for many reads that the caller repeats after a failure.
    pub fn with_kept_connections(&self) -> Api {
        Api { connections: Connections::Kept, ..self.clone() }
    }

    /// Returns the URL to which the last request went.
    pub fn server(&self) -> String {
        self.replicas.current().address.clone()
    }

    /// Sends a JSON request and reads the whole response.
    pub async fn request(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Reply, Failure> {
        let body = body.map(|body| ("application/json", Bytes::from(body.to_string())));
        self.request_within_limit(method, path, body).await
    }

    /// Sends a request that expects JSON. An oversized body gets its 413 here: the hub would close the connection during
    /// the upload, which looks like an outage.
    pub async fn request_within_limit(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, Bytes)>,
    ) -> Result<Reply, Failure> {
        if let Some((_, bytes)) = &body
            && bytes.len() > BODY_MAX_BYTES
        {
            return Ok(too_large(bytes.len()));
        }
        self.request_as(method, path, "application/json", body).await
    }

    /// Sends a request with explicit content types and reads the whole response.
    pub async fn request_as(
        &self,
        method: Method,
        path: &str,
        accept: &str,
        body: Option<(&str, Bytes)>,
    ) -> Result<Reply, Failure> {
        let mut request = self.build(method, path, accept, body)?;
        *request.timeout_mut() = Some(ANSWER_TIMEOUT);
        collect(self.execute(request, Reading::Whole).await?.into()).await
    }

    /// Sends a request and returns the response with a streaming body.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        accept: &str,
        body: Option<(&str, Bytes)>,
    ) -> Result<http::Response<Body>, Failure> {
        let request = self.build(method, path, accept, body)?;
        self.execute(request, Reading::Stream).await.map(Into::into)
    }

    /// Like [`Api::send`], for a request that a browser has made. The hub gives it no credentials.
    pub async fn send_for_browser(
        &self,
        method: Method,
        path: &str,
        accept: &str,
        body: Option<(&str, Bytes)>,
    ) -> Result<http::Response<Body>, Failure> {
        let mut request = self.build(method, path, accept, body)?;
        set(&mut request, HeaderName::from_static(muster_api::sessions::BROWSER_HEADER), "true")?;
        self.execute(request, Reading::Stream).await.map(Into::into)
    }

    /// Whether a stream that was opened at this time may have ended because the plugin's credential expired. The hub
    /// ends such a stream as if it were complete. If so, the next request has a new credential.
    pub async fn has_expired_since(&self, opened: Instant) -> Result<bool, Failure> {
        let Credential::Renewed(_, last) = &*self.credential else { return Ok(false) };
        // Any request renews a refused credential.
        self.request(Method::GET, "/api", None).await?;
        Ok(last.lock().await.as_ref().is_some_and(|login| login.obtained > opened))
    }

    /// Opens a WebSocket with the subprotocol `protocol`. Returns the connection, or the response that refused it.
    pub async fn upgrade(
        &self,
        path: &str,
        protocol: &str,
    ) -> Result<Result<WebSocketStream<Upgraded>, Reply>, Failure> {
        let mut request = self.build(Method::GET, path, "application/json", None)?;
        set(&mut request, header::CONNECTION, "Upgrade")?;
        set(&mut request, header::UPGRADE, "websocket")?;
        set(&mut request, header::SEC_WEBSOCKET_VERSION, "13")?;
        set(&mut request, header::SEC_WEBSOCKET_KEY, &generate_key())?;
        set(&mut request, header::SEC_WEBSOCKET_PROTOCOL, protocol)?;
        let response = self.execute(request, Reading::Upgrade).await?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return collect(response.into()).await.map(Err);
        }
        let upgraded = response.upgrade().await.map_err(|error| interrupted(&error))?;
        Ok(Ok(WebSocketStream::from_raw_socket(upgraded, Role::Client, None).await))
    }

    /// Refuses a path that would address something else than it names.
    pub fn check_path(path: &str) -> Result<(), Failure> {
        // URLs resolve dot segments: the job `..` would be its namespace.
        let plain = path.split('?').next().unwrap_or_default().to_lowercase().replace("%2e", ".");
        if !path.starts_with('/') || plain.split(['/', '\\']).any(|segment| matches!(segment, "." | "..")) {
            return Err(Failure::input(format!(
                "{path:?}: a path starts with /, and a name may not be . or .."
            )));
        }
        Ok(())
    }

    fn build(
        &self,
        method: Method,
        path: &str,
        accept: &str,
        body: Option<(&str, Bytes)>,
    ) -> Result<Request, Failure> {
        Api::check_path(path)?;
        // Each try puts in the host of its replica.
        let url =
            Url::parse(&format!("https://hub{path}")).map_err(|error| Failure::usage(error.to_string()))?;
        let mut request = Request::new(method, url);
        set(&mut request, header::ACCEPT, accept)?;
        set(&mut request, HeaderName::from_static(REPLICAS_HEADER), "true")?;
        if let Some((content_type, bytes)) = body {
            set(&mut request, header::CONTENT_TYPE, content_type)?;
            *request.body_mut() = Some(bytes.into());
        }
        Ok(request)
    }

    /// The future is boxed, because every verb would otherwise contain it.
    fn execute(&self, mut request: Request, reading: Reading) -> BoxFuture<'_, Result<Response, Failure>> {
        Box::pin(async move {
            let effect = self.effect.unwrap_or_else(|| effect_of(&request));
            let may_be_repeated = effect == Effect::Idempotent && !self.replicas.is_pinned();
            if let Some(key) =
                self.idempotency_key.clone().or_else(|| may_be_repeated.then(new_idempotency_key))
            {
                set(&mut request, HeaderName::from_static("idempotency-key"), &key)?;
            }
            let Api { replicas, credential, connections, .. } = self;
            Exchange { replicas, credential, connections: *connections, request, effect, reading }.run().await
        })
    }
}

fn effect_of(request: &Request) -> Effect {
    // A session begins with a GET, but runs a command.
    if request.headers().contains_key(header::UPGRADE) {
        return Effect::Write;
    }
    let uri = format!("{}?{}", request.url().path(), request.url().query().unwrap_or_default());
    Effect::of(request.method(), &uri, request.body().and_then(Body::as_bytes).unwrap_or_default())
}

fn set(request: &mut Request, name: HeaderName, value: &str) -> Result<(), Failure> {
    let value = HeaderValue::try_from(value).map_err(|error| Failure::usage(format!("{name}: {error}")))?;
    request.headers_mut().insert(name, value);
    Ok(())
}

fn too_large(bytes: usize) -> Reply {
    let message = format!(
        "the request has {bytes} bytes, and the hub's limit is {BODY_MAX_BYTES} ({} MiB); nothing was sent; \
         send fewer objects at once, or move large content to an image or a dataset",
        BODY_MAX_BYTES >> 20
    );
    let body = serde_json::json!({"message": message}).to_string().into();
    Reply { status: StatusCode::PAYLOAD_TOO_LARGE, warnings: Vec::new(), body }
}

fn interrupted(error: &reqwest::Error) -> Failure {
    Failure::unreachable(format!("the response was interrupted: {}", cause(error)))
}

/// Reads a streaming response to its end.
pub async fn collect(response: http::Response<Body>) -> Result<Reply, Failure> {
    let (head, body) = response.into_parts();
    let body = body.collect().await.map_err(|error| interrupted(&error))?;
    let warnings = head
        .headers
        .get_all(header::WARNING)
        .iter()
        .filter_map(|value| value.to_str().ok().map(str::to_owned));
    Ok(Reply { status: head.status, warnings: warnings.collect(), body: body.to_bytes() })
}

impl Reply {
    /// Parses the body of a successful response as JSON. Any other response becomes a failure with the Status message.
    pub fn json(&self) -> Result<Value, Failure> {
        if self.status.is_success() {
            return serde_json::from_slice(&self.body)
                .map_err(|error| Failure::unreachable(format!("the hub's answer is not JSON: {error}")));
        }
        Err(self.failure())
    }

    /// Converts an error response into a failure with the matching exit code.
    pub fn failure(&self) -> Failure {
        let status: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let message = status["message"].as_str().map_or_else(|| self.status.to_string(), str::to_owned);
        // A pod with hub access has no kubeconfig to give advice about.
        let is_in_pod = std::env::var_os(muster_model::variable::HUB_TOKEN).is_some();
        match self.status {
            StatusCode::UNAUTHORIZED if is_in_pod || message.starts_with(OWN_EXPIRY) => {
                Failure::credential(message)
            }
            StatusCode::UNAUTHORIZED => Failure::credential(format!(
                "the hub does not know the credential in the kubeconfig ({message}); ask for a new one, or choose this hub's with --kubeconfig or --context"
            )),
            StatusCode::FORBIDDEN => Failure::credential(message),
            StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => Failure::input(message),
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT => Failure::unreachable(message),
            _ => Failure::negative(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api() -> Api {
        Api::new(&Target {
            server: "https://127.0.0.1:0".to_owned(),
            ca: Vec::new(),
            identity: None,
            token: None,
            plugin: None,
            list: None,
            namespace: String::new(),
        })
        .unwrap()
    }

    #[tokio::test]
    async fn an_oversized_body_is_refused_before_it_is_sent() {
        let body = Value::from("x".repeat(BODY_MAX_BYTES));
        let reply = api().request(Method::POST, "/api/v1/namespaces", Some(&body)).await.unwrap();
        let failure = reply.failure();
        assert!(!failure.is_unreachable());
        assert!(failure.to_string().contains("limit is 3145728 (3 MiB); nothing was sent"), "{failure}");
    }

    #[test]
    fn a_name_of_dots_does_not_address_its_parent() {
        let api = api();
        for (name, is_sent) in [("..", false), ("%2E", false), ("a..b?x=/..", true)] {
            assert_eq!(
                api.build(Method::DELETE, &format!("/api/v1/namespaces/a/pods/{name}"), "*/*", None).is_ok(),
                is_sent,
                "{name}"
            );
        }
    }
}
