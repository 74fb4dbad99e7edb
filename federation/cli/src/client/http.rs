//! Requests to the hub's API with `reqwest`.

use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode, header};
use http_body_util::BodyExt;
use reqwest::{Body, Client, RequestBuilder, Upgraded};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use serde_json::Value;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::kubeconfig::Target;
use crate::exit::Failure;

/// Timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for a complete response; longer than the hub's own request timeout.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(75);

/// Client for the hub's API.
#[derive(Clone)]
pub struct Api {
    server: http::Uri,
    token: Option<String>,
    client: Client,
    idempotency_key: Option<String>,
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
        let bad = |reason: String| Failure::input(format!("kubeconfig: {reason}"));
        let server: http::Uri =
            target.server.parse().map_err(|_| bad(format!("server {:?} is not a URL", target.server)))?;
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(&target.ca) {
            let certificate = certificate.map_err(|error| bad(format!("certificate authority: {error}")))?;
            roots.add(certificate).map_err(|error| bad(format!("certificate authority: {error}")))?;
        }
        let builder = ClientConfig::builder().with_root_certificates(roots);
        let mut tls = match &target.identity {
            None => builder.with_no_client_auth(),
            Some((certificate, key)) => {
                let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<Vec<_>, _>>();
                let chain = chain.map_err(|error| bad(format!("client certificate: {error}")))?;
                let key = PrivateKeyDer::from_pem_slice(key)
                    .map_err(|error| bad(format!("client key: {error}")))?;
                builder
                    .with_client_auth_cert(chain, key)
                    .map_err(|error| bad(format!("client certificate: {error}")))?
            }
        };
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        let token = target.token.clone().filter(|_| target.identity.is_none());
        // Each request gets a new connection, so that it never goes to a replica that has ended since the last one.
        let client = Client::builder()
            .tls_backend_preconfigured(tls)
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_max_idle_per_host(0)
            .redirect(reqwest::redirect::Policy::none())
            .retry(reqwest::retry::never())
            .no_proxy()
            .build()
            .map_err(|error| bad(cause(&error)))?;
        Ok(Api { server, token, client, idempotency_key: None, namespace: target.namespace.clone() })
    }

    /// Returns a client for one write that may be retried; the hub executes it once per key.
    pub fn with_idempotency_key(&self, key: &str) -> Api {
        Api { idempotency_key: Some(key.to_owned()), ..self.clone() }
    }

    /// Sends a JSON request and reads the whole response.
    pub async fn request(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Reply, Failure> {
        let body = body.map(|body| ("application/json", Bytes::from(body.to_string())));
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
        let answer = async { collect(self.send(method, path, accept, body).await?).await };
        let late = |_| {
            Failure::unreachable(
                "no answer within 75 s; the outcome is unknown, so check it before you retry",
            )
        };
        tokio::time::timeout(ANSWER_TIMEOUT, answer).await.map_err(late)?
    }

    /// Sends a request and returns the response with a streaming body.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        accept: &str,
        body: Option<(&str, Bytes)>,
    ) -> Result<http::Response<Body>, Failure> {
        let mut request = self.head(method, path, accept)?;
        if let Some(key) = &self.idempotency_key {
            request = request.header("Idempotency-Key", key);
        }
        if let Some((content_type, bytes)) = body {
            request = request.header(header::CONTENT_TYPE, content_type).body(bytes);
        }
        request.send().await.map(Into::into).map_err(|error| self.failure(&error))
    }

    /// Opens a WebSocket with the subprotocol `protocol`. Returns the connection, or the response that refused it.
    pub async fn upgrade(
        &self,
        path: &str,
        protocol: &str,
    ) -> Result<Result<WebSocketStream<Upgraded>, Reply>, Failure> {
        let request = self
            .head(Method::GET, path, "application/json")?
            .header(header::CONNECTION, "Upgrade")
            .header(header::UPGRADE, "websocket")
            .header(header::SEC_WEBSOCKET_VERSION, "13")
            .header(header::SEC_WEBSOCKET_KEY, generate_key())
            .header(header::SEC_WEBSOCKET_PROTOCOL, protocol);
        let response = request.send().await.map_err(|error| self.failure(&error))?;
        if response.status() != StatusCode::SWITCHING_PROTOCOLS {
            return collect(response.into()).await.map(Err);
        }
        let upgraded = response.upgrade().await.map_err(|error| self.failure(&error))?;
        Ok(Ok(WebSocketStream::from_raw_socket(upgraded, Role::Client, None).await))
    }

    fn head(&self, method: Method, path: &str, accept: &str) -> Result<RequestBuilder, Failure> {
        // URLs resolve dot segments: the job `..` would be its namespace.
        let plain = path.split('?').next().unwrap_or_default().to_lowercase().replace("%2e", ".");
        if !path.starts_with('/') || plain.split(['/', '\\']).any(|segment| matches!(segment, "." | "..")) {
            return Err(Failure::input(format!(
                "{path:?}: a path starts with /, and a name may not be . or .."
            )));
        }
        let host = self.server.authority().map_or("localhost", |authority| authority.as_str());
        let request =
            self.client.request(method, format!("https://{host}{path}")).header(header::ACCEPT, accept);
        Ok(match &self.token {
            Some(token) => request.bearer_auth(token),
            None => request,
        })
    }

    fn failure(&self, error: &reqwest::Error) -> Failure {
        if error.is_builder() {
            return Failure::usage(cause(error));
        }
        let reason = if error.is_connect() && error.is_timeout() {
            "no answer within 5 s".to_owned()
        } else {
            cause(error)
        };
        Failure::unreachable(format!(
            "cannot reach the hub at {}: {reason}; is `muster up` running?",
            self.server
        ))
    }
}

/// The innermost cause of an error. The outer ones only say that a request failed.
fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

/// Reads a streaming response to its end.
pub async fn collect(response: http::Response<Body>) -> Result<Reply, Failure> {
    let (head, body) = response.into_parts();
    let body = body
        .collect()
        .await
        .map_err(|error| Failure::unreachable(format!("the response was interrupted: {}", cause(&error))))?;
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
        match self.status {
            StatusCode::UNAUTHORIZED => Failure::credential(format!(
                "the hub does not know the credential in the kubeconfig ({message}); use a kubeconfig for this hub, or another --context"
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

    #[test]
    fn a_name_of_dots_does_not_address_its_parent() {
        let server = "https://hub.example".to_owned();
        let api = Api::new(&Target {
            server,
            ca: Vec::new(),
            identity: None,
            token: None,
            namespace: String::new(),
        })
        .unwrap();
        for (name, is_sent) in [("..", false), ("%2E", false), ("a..b?x=/..", true)] {
            assert_eq!(
                api.head(Method::DELETE, &format!("/api/v1/namespaces/a/pods/{name}"), "*/*").is_ok(),
                is_sent,
                "{name}"
            );
        }
    }
}
