//! A server's API over HTTP/2 and TLS with a bearer token, as all subjects serve it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::crypto::aws_lc_rs;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// Media type for list, watch and create requests.
pub const JSON: &str = "application/json";
/// A list as kubectl prints it.
pub const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json";
/// HTTP/2 flow control window, the same as curl's.
const WINDOW_BYTES: u32 = 10 << 20;
/// Interval and timeout of keep-alive pings.
const ASK_AFTER: Duration = Duration::from_secs(5);
/// How long a whole request may take.
const PATIENCE: Duration = Duration::from_secs(60);
/// How often a request that gets 429 is sent again, as in client-go, and the pause before that.
const RETRIES: u32 = 10;
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A server's address, trusted certificates and bearer token.
#[derive(Clone)]
pub struct Endpoint {
    authority: http::uri::Authority,
    token: String,
    tls: TlsConnector,
}

/// One connection. Its clones share it, as HTTP/2 allows.
#[derive(Clone)]
pub struct Connection {
    sender: http2::SendRequest<Full<Bytes>>,
    base: String,
    authorization: HeaderValue,
}

/// A fully read response.
#[derive(Debug)]
pub struct Answer {
    pub status: StatusCode,
    pub body: Bytes,
}

impl Endpoint {
    /// `https://HOST:PORT`, trusted by these certificates in PEM.
    pub fn new(url: &str, ca: &[u8], token: &str) -> anyhow::Result<Endpoint> {
        let uri: http::Uri = url.parse().with_context(|| format!("{url:?} is no URL"))?;
        let authority = uri.authority().cloned().with_context(|| format!("{url:?} names no host"))?;
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(ca) {
            roots.add(certificate?)?;
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let mut config = builder
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Endpoint { authority, token: token.to_owned(), tls: TlsConnector::from(Arc::new(config)) })
    }

    /// Returns the URL as `https://HOST:PORT`.
    pub fn url(&self) -> String {
        format!("https://{}", self.authority)
    }

    /// The host, without a port.
    pub fn host(&self) -> &str {
        self.authority.host()
    }

    /// The bearer token.
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Opens an HTTP/2 connection over TLS.
    pub async fn connect(&self) -> anyhow::Result<Connection> {
        let host = self.authority.host().to_owned();
        let tcp = TcpStream::connect((host.as_str(), self.authority.port_u16().unwrap_or(443))).await?;
        tcp.set_nodelay(true)?;
        let tls = self.tls.connect(ServerName::try_from(host)?, tcp).await?;
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            // Without pings, a reader would never notice that a partitioned server dropped the connection.
            .timer(TokioTimer::new())
            .keep_alive_interval(ASK_AFTER)
            .keep_alive_timeout(ASK_AFTER)
            .handshake(TokioIo::new(tls))
            .await?;
        tokio::spawn(connection);
        let authorization = HeaderValue::from_str(&format!("Bearer {}", self.token))?;
        Ok(Connection { sender, base: self.url(), authorization })
    }

    /// One request over a connection of its own.
    pub async fn once(
        &self,
        method: Method,
        path: &str,
        accept: &str,
        body: Bytes,
    ) -> anyhow::Result<Answer> {
        let request = async { self.connect().await?.ask(method, path, accept, body).await };
        tokio::time::timeout(PATIENCE, request)
            .await
            .with_context(|| format!("{path}: no answer in {PATIENCE:?}"))?
    }

    /// The JSON document at a path.
    pub async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.send(Method::GET, path, Bytes::new()).await
    }

    /// Creates an object.
    pub async fn post(&self, path: &str, object: &Value) -> anyhow::Result<Value> {
        self.send(Method::POST, path, object.to_string().into()).await
    }

    /// Replaces an object.
    pub async fn put(&self, path: &str, object: &Value) -> anyhow::Result<Value> {
        self.send(Method::PUT, path, object.to_string().into()).await
    }

    /// Deletes an object, or all of a collection.
    pub async fn delete(&self, path: &str) -> anyhow::Result<Value> {
        self.send(Method::DELETE, path, Bytes::new()).await
    }

    async fn send(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Value> {
        let mut answer = self.once(method.clone(), path, JSON, body.clone()).await?;
        // An API server answers 429 while it fills the cache of a custom kind.
        for _ in 0..RETRIES {
            if answer.status != StatusCode::TOO_MANY_REQUESTS {
                break;
            }
            tokio::time::sleep(RETRY_AFTER).await;
            answer = self.once(method.clone(), path, JSON, body.clone()).await?;
        }
        if !answer.status.is_success() {
            bail!("{method} {path}: {} {}", answer.status, String::from_utf8_lossy(&answer.body));
        }
        Ok(serde_json::from_slice(&answer.body)?)
    }

    /// Calls `note` for each watch event, starting with the existing objects, until the connection closes.
    pub async fn watch<E: DeserializeOwned>(
        &self,
        path: &str,
        mut note: impl FnMut(E),
    ) -> anyhow::Result<()> {
        let mut connection = self.connect().await?;
        let path = format!("{path}?watch=true");
        let mut body = connection.send(Method::GET, &path, JSON, Bytes::new()).await?.into_body();
        let mut unread = Vec::new();
        while let Some(frame) = body.frame().await {
            unread.extend_from_slice(&frame?.into_data().unwrap_or_default());
            while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = unread.drain(..=end).collect();
                note(serde_json::from_slice(&line)?);
            }
        }
        Ok(())
    }
}

impl Connection {
    /// Sends a request and reads the whole response.
    pub async fn ask(
        &mut self,
        method: Method,
        path: &str,
        accept: &str,
        body: Bytes,
    ) -> anyhow::Result<Answer> {
        let response = self.send(method, path, accept, body).await?;
        let status = response.status();
        Ok(Answer { status, body: response.into_body().collect().await?.to_bytes() })
    }

    /// Sends a request and returns the streaming response.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        accept: &str,
        body: Bytes,
    ) -> anyhow::Result<Response<Incoming>> {
        let request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.base))
            .header(AUTHORIZATION, self.authorization.clone())
            .header(ACCEPT, accept)
            .header(CONTENT_TYPE, JSON)
            .body(Full::new(body))?;
        self.sender.ready().await?;
        Ok(self.sender.send_request(request).await?)
    }
}
