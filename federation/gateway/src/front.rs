//! The callers' port. A connection ends when it makes no progress, or when its request loses its right.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use http::Request;
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use muster_api::gateway::tunnel::HEAD_MAX_BYTES;
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;

use crate::proxy::Proxy;
use crate::sockets::{Arrival, HANDSHAKE_TIMEOUT, Port};
use crate::visit::Visit;

/// The time for the head of the next request. Load balancers commonly keep an idle connection for 60 s.
const HEAD_TIMEOUT: Duration = Duration::from_secs(75);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The time for open requests after the gateway was told to stop.
const GOODBYE: Duration = Duration::from_secs(25);

/// Serves callers until `stop`, and then lets the open requests end.
pub async fn serve(proxy: &Arc<Proxy>, listener: TcpListener, stop: &CancellationToken) {
    let port = Port::new(listener);
    let serving = port.serve(|arrival| converse(Arc::clone(proxy), arrival, stop.child_token()).boxed());
    stop.run_until_cancelled(serving).await;
    let _too_slow = timeout(GOODBYE, port.close()).await;
}

async fn converse(proxy: Arc<Proxy>, arrival: Arrival, stop: CancellationToken) -> anyhow::Result<()> {
    let Arrival { stream, peer, visitor } = arrival;
    let visit = Visit::new(peer, visitor);
    let stream = match proxy.config.tls.clone() {
        Some(tls) => Either::Left(timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from(tls).accept(stream)).await??),
        None => Either::Right(stream),
    };
    let service = service_fn(|request: Request<Incoming>| {
        let proxy = Arc::clone(&proxy);
        let visit = Arc::clone(&visit);
        async move {
            visit.note_progress();
            let has_body = !request.body().is_end_stream();
            let answer = proxy.answer(request, &visit).await;
            Ok::<_, Infallible>(answer.unwrap_or_else(|refusal| refusal.into_response(has_body)))
        }
    });
    let mut builder = Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_MAX_BYTES);
    let mut connection = std::pin::pin!(builder.serve_connection(TokioIo::new(stream), service));
    let mut checks = tokio::time::interval(CHECK_INTERVAL);
    loop {
        tokio::select! {
            ended = &mut connection => return Ok(ended?),
            _ = checks.tick() => {}
        }
        anyhow::ensure!(!visit.has_stalled(proxy.config.idle_timeout), "no progress");
        anyhow::ensure!(visit.admission().is_none_or(|open| proxy.upholds(&open)), "the right has ended");
        if stop.is_cancelled() {
            connection.as_mut().graceful_shutdown();
        }
    }
}
