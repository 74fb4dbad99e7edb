//! Passes a WebSocket through a tunnel. HTTP/2 has no upgrades, so the bodies of one request carry the two directions.

use axum::body::Body;
use futures::{FutureExt, TryStreamExt};
use http::header::{CONNECTION, UPGRADE};
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use muster_api::gateway::tunnel;
use tokio::io::{AsyncWriteExt, DuplexStream};
use tokio_util::io::{ReaderStream, StreamReader};

use crate::visit::Visit;

const BUFFER_BYTES: usize = 16 << 10;

/// A caller's wish for a WebSocket.
pub struct Handshake {
    caller: OnUpgrade,
    to_replica: DuplexStream,
}

impl Handshake {
    /// Marks a request that asks for a WebSocket, and returns the body that will carry the caller's bytes.
    pub fn of(head: &mut Parts) -> Option<(Handshake, Body)> {
        head.headers.remove(tunnel::WEBSOCKET);
        let protocol = head.headers.get(UPGRADE).filter(|_| head.method == Method::GET)?;
        protocol.as_bytes().eq_ignore_ascii_case(b"websocket").then_some(())?;
        let caller = head.extensions.remove::<OnUpgrade>()?;
        head.headers.insert(tunnel::WEBSOCKET, HeaderValue::from_static("true"));
        let (to_replica, sent) = tokio::io::duplex(BUFFER_BYTES);
        Some((Handshake { caller, to_replica }, Body::from_stream(ReaderStream::new(sent))))
    }

    /// Returns the caller's answer. If the replica has accepted, the connection relays bytes after that answer.
    pub fn finish(self, answer: Response<Body>, visit: &Visit) -> Response<Body> {
        let (mut head, body) = answer.into_parts();
        if head.headers.remove(tunnel::WEBSOCKET).is_none() {
            return Response::from_parts(head, body);
        }
        head.status = StatusCode::SWITCHING_PROTOCOLS;
        head.headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
        head.headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
        visit.continue_with(self.relay(body).boxed());
        Response::from_parts(head, Body::empty())
    }

    /// Ends when either side closes. The protocol has its own goodbye before that.
    async fn relay(mut self, answer: Body) -> anyhow::Result<()> {
        let (mut from_caller, mut to_caller) = tokio::io::split(TokioIo::new(self.caller.await?));
        let mut from_replica = StreamReader::new(answer.into_data_stream().map_err(std::io::Error::other));
        tokio::select! {
            sent = tokio::io::copy(&mut from_caller, &mut self.to_replica) => sent?,
            received = tokio::io::copy(&mut from_replica, &mut to_caller) => received?,
        };
        Ok(to_caller.shutdown().await?)
    }
}
