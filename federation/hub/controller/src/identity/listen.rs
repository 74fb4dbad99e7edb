//! Serves HTTP on a replica's ports. Behind TLS, each request has the peer's certificate identity as an extension.
//!
//! A connection counts among the [`Strangers`] until its peer is authenticated. Handshakes do not wait for each other,
//! so a client that stalls at any step delays nobody.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::routing::MethodRouter;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use muster_chaos_inject::{Effects, FaultyStream};
use muster_proto::federation::{FILES_PROTOCOL, HTTP2_FRAME_BYTES};
use muster_strangers::{Strangers, Visitor};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use super::certificates::Certificates;
use super::joined_writes::JoinedWrites;
use super::peer::Peer;
use super::tls::ClientAuth;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Connections at a time, each with its own task and buffers. More than users and strangers together can hold.
const CONNECTIONS_MAX: usize = 49_152;
/// HTTP/2 streams of one connection.
const STREAMS_MAX: u32 = 2_048;
/// Another replica forwards the requests and watches of all its users over one connection.
const REPLICA_STREAMS_MAX: u32 = 32_768;

const WINDOWS: Windows = Windows { stream_bytes: 1 << 20, connection_bytes: 8 << 20 };
/// A whole pack fits into one round trip.
const FILES_WINDOWS: Windows = Windows { stream_bytes: 9 << 20, connection_bytes: 18 << 20 };

/// The bytes that an HTTP/2 peer may send before they are read.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Windows {
    stream_bytes: u32,
    connection_bytes: u32,
}

/// Request extension that identifies the connection's peer.
#[derive(Clone, Debug)]
pub struct Connection {
    /// `None` if the peer presented no certificate.
    pub peer: Option<Peer>,
}

/// Serves a TLS port until it is cancelled. Its connections obey the link faults of `effects`.
pub async fn serve(
    listener: TcpListener,
    certificates: Certificates,
    auth: ClientAuth,
    effects: Effects,
    router: MethodRouter,
    cancel: CancellationToken,
) {
    let serve_one = |tcp: TcpStream, address: SocketAddr, visitor: Arc<Visitor>| {
        let acceptor = TlsAcceptor::from(certificates.server(auth));
        let router = router.clone();
        let cancel = cancel.clone();
        let effects = effects.clone();
        async move {
            let Some((tls, connection)) = handshake(tcp, address, acceptor, effects).await else { return };
            // The API admits a user's connection itself, once it has checked the credential.
            let is_own = matches!(connection.peer, Some(Peer::Member(_) | Peer::Replica(_)));
            if is_own && auth != ClientAuth::Optional {
                visitor.admit(());
            }
            // Only users have many requests at a time on one connection.
            let has_many = auth == ClientAuth::Optional && tls.get_ref().1.alpn_protocol() == Some(b"h2");
            let is_for_files = is_own && tls.get_ref().1.alpn_protocol() == Some(FILES_PROTOCOL);
            let windows = if is_for_files { FILES_WINDOWS } else { WINDOWS };
            let stream = if has_many { Either::Left(JoinedWrites::new(tls)) } else { Either::Right(tls) };
            serve_connection(stream, connection, windows, visitor, router, cancel).await;
        }
    };
    accept(listener, &cancel, serve_one).await;
}

/// Serves a port without TLS or identities until it is cancelled.
pub async fn serve_plain(listener: TcpListener, router: MethodRouter, cancel: CancellationToken) {
    let serve_one = |tcp: TcpStream, _: SocketAddr, visitor: Arc<Visitor>| {
        serve_connection(tcp, Connection { peer: None }, WINDOWS, visitor, router.clone(), cancel.clone())
    };
    accept(listener, &cancel, serve_one).await;
}

/// Runs a task for each connection, until the connection ends or is evicted.
async fn accept<Served: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    cancel: &CancellationToken,
    serve_one: impl Fn(TcpStream, SocketAddr, Arc<Visitor>) -> Served,
) {
    let strangers = Strangers::default();
    let connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = cancel.cancelled() => return,
        };
        // An accept error concerns one connection or a lack of file descriptors, so keep trying.
        let Ok((tcp, address)) = accepted else {
            strangers.make_room();
            tokio::time::sleep(Duration::from_millis(10)).await;
            continue;
        };
        let Ok(place) = Arc::clone(&connections).try_acquire_owned() else { continue };
        let visitor = strangers.arrive(address.ip());
        let served = Box::pin(serve_one(tcp, address, Arc::clone(&visitor)));
        tokio::spawn(async move {
            let _place = place;
            tokio::select! {
                () = served => {}
                () = visitor.evicted() => tracing::debug!(%address, "unauthenticated connection evicted"),
            }
        });
    }
}

async fn handshake(
    tcp: TcpStream,
    address: SocketAddr,
    acceptor: TlsAcceptor,
    effects: Effects,
) -> Option<(tokio_rustls::server::TlsStream<FaultyStream<TcpStream>>, Connection)> {
    tcp.set_nodelay(true).ok()?;
    let tcp = FaultyStream::new(tcp, effects);
    let tls = match tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(tcp)).await {
        Ok(Ok(tls)) => tls,
        Ok(Err(error)) => {
            tracing::debug!(%address, %error, "handshake failed");
            return None;
        }
        Err(_) => return None,
    };
    let certificate = tls.get_ref().1.peer_certificates().and_then(|chain| chain.first());
    let peer = match certificate.map(|certificate| Peer::of(certificate)) {
        None => None,
        Some(Ok(peer)) => Some(peer),
        Some(Err(error)) => {
            tracing::warn!(%address, %error, "certificate refused");
            return None;
        }
    };
    Some((tls, Connection { peer }))
}

async fn serve_connection(
    io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    connection: Connection,
    windows: Windows,
    visitor: Arc<Visitor>,
    router: MethodRouter,
    cancel: CancellationToken,
) {
    let is_replica = matches!(connection.peer, Some(Peer::Replica(_)));
    let service = tower::service_fn(move |request: http::Request<hyper::body::Incoming>| {
        let mut request = request.map(axum::body::Body::new);
        request.extensions_mut().insert(connection.clone());
        request.extensions_mut().insert(Arc::clone(&visitor));
        router.clone().oneshot(request)
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(if is_replica { REPLICA_STREAMS_MAX } else { STREAMS_MAX })
        .keep_alive_interval(Duration::from_secs(10))
        .keep_alive_timeout(Duration::from_secs(10))
        .initial_stream_window_size(windows.stream_bytes)
        .initial_connection_window_size(windows.connection_bytes);
    if is_replica || windows == FILES_WINDOWS {
        builder.http2().max_frame_size(HTTP2_FRAME_BYTES);
    }
    builder.http1().timer(TokioTimer::new()).header_read_timeout(Duration::from_secs(30));
    let served = builder.serve_connection_with_upgrades(TokioIo::new(io), TowerToHyperService::new(service));
    tokio::pin!(served);
    tokio::select! {
        _ = &mut served => {}
        () = cancel.cancelled() => {
            served.as_mut().graceful_shutdown();
            let _ = tokio::time::timeout(Duration::from_secs(2), served).await;
        }
    }
}
