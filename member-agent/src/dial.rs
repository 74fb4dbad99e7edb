//! One connection to a replica's agent port: TCP or a proxy's tunnel, TLS, HTTP/2 with keepalive.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::TokioIo;
use muster_chaos_inject::{Effects, FaultyStream};
use muster_proto::federation::pb::federation_client::FederationClient;
use muster_proto::federation::pb::files_client::FilesClient;
use muster_proto::federation::{FILES_PROTOCOL, HTTP2_FRAME_BYTES, MAX_FILES_MESSAGE_BYTES, MAX_FRAME_BYTES};
use muster_proxy::Proxy;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::Service;

use crate::clock_off::tls_error;

#[cfg(not(test))]
use tokio::net::TcpStream;
// This package's tests connect only over turmoil's simulated network.
#[cfg(test)]
use turmoil::net::TcpStream;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// This ends before the whole try does, so that a firewall's silence does not hide the proxy's refusal.
const DIRECT_TIMEOUT: Duration = Duration::from_millis(2500);
const KEEPALIVE: Duration = Duration::from_secs(5);

/// A ping may wait behind packs on a slow link.
const FILES_PING_TIMEOUT: Duration = Duration::from_secs(60);

/// The receive window of a request to the store, which holds a whole pack.
const FILES_WINDOW_BYTES: u32 = 9 << 20;

/// The receive window of a bulk call.
const BULK_WINDOW_BYTES: u32 = 256 << 10;

/// A session's replica, which is dialled again for calls that need a separate connection.
#[derive(Clone, Debug)]
pub(crate) struct Replica {
    /// The address as `HOST:PORT`.
    pub(crate) address: String,
    /// The session's TLS configuration.
    pub(crate) tls: Arc<ClientConfig>,
    /// The injected faults that its connections obey.
    pub(crate) effects: Effects,
}

impl Replica {
    pub(crate) async fn dial(&self) -> anyhow::Result<FederationClient<Channel>> {
        connected(endpoint(&self.address)?, self.clone()).await
    }

    /// Opens a separate connection, whose flow control blocks nothing else.
    pub(crate) async fn dial_bulk(&self) -> anyhow::Result<FederationClient<Channel>> {
        let endpoint = endpoint(&self.address)?.initial_stream_window_size(BULK_WINDOW_BYTES);
        connected(endpoint, self.clone()).await
    }

    /// Opens a separate connection to the file store.
    pub(crate) async fn dial_files(&self) -> anyhow::Result<FilesClient<Channel>> {
        let endpoint = endpoint(&self.address)?
            .keep_alive_timeout(FILES_PING_TIMEOUT)
            .max_frame_size(HTTP2_FRAME_BYTES)
            .initial_stream_window_size(FILES_WINDOW_BYTES)
            .initial_connection_window_size(2 * FILES_WINDOW_BYTES);
        let mut tls = ClientConfig::clone(&self.tls);
        tls.alpn_protocols.insert(0, FILES_PROTOCOL.to_vec());
        Ok(FilesClient::new(channel(endpoint, Replica { tls: Arc::new(tls), ..self.clone() }).await?)
            .max_decoding_message_size(MAX_FILES_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_FILES_MESSAGE_BYTES))
    }
}

/// Connects to `HOST:PORT`, past any injected fault.
pub(crate) async fn dial(address: &str, tls: Arc<ClientConfig>) -> anyhow::Result<FederationClient<Channel>> {
    Replica { address: address.to_owned(), tls, effects: Effects::default() }.dial().await
}

fn endpoint(address: &str) -> anyhow::Result<Endpoint> {
    // The scheme says only that tonic shall not do TLS by itself.
    Ok(Endpoint::from_shared(format!("http://{address}"))?
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .keep_alive_while_idle(true))
}

async fn connected(endpoint: Endpoint, replica: Replica) -> anyhow::Result<FederationClient<Channel>> {
    Ok(FederationClient::new(channel(endpoint, replica).await?)
        .max_decoding_message_size(MAX_FRAME_BYTES)
        .max_encoding_message_size(MAX_FRAME_BYTES))
}

async fn channel(endpoint: Endpoint, replica: Replica) -> anyhow::Result<Channel> {
    let connector = tower::service_fn(move |uri: Uri| connect(uri, replica.clone()));
    Ok(tokio::time::timeout(CONNECT_TIMEOUT, endpoint.connect_with_connector(connector)).await??)
}

type Stream = TokioIo<tokio_rustls::client::TlsStream<FaultyStream<TcpStream>>>;

async fn connect(uri: Uri, replica: Replica) -> io::Result<Stream> {
    let name = ServerName::try_from(host(&uri).to_owned()).map_err(io::Error::other)?;
    let connector = TlsConnector::from(replica.tls);
    let handshake = |tcp| connector.connect(name.clone(), FaultyStream::new(tcp, replica.effects.clone()));
    replica.effects.wait_for_round_trip().await;
    open_tls(&uri, handshake).await.map(TokioIo::new)
}

/// Opens a TLS connection, through `HTTPS_PROXY` or directly. Errors keep their TLS cause, for [`crate::clock_off`].
///
/// The handshake is a part of each try, because a proxy that inspects TLS accepts the tunnel and then spoils it.
pub(crate) async fn open_tls<T, F>(uri: &Uri, handshake: impl Fn(TcpStream) -> F) -> io::Result<T>
where
    F: Future<Output = io::Result<T>>,
{
    let direct = Box::pin(async { handshake(open_tcp(uri, 443).await?).await });
    let Some(proxy) = uri.host().and_then(muster_proxy::of) else { return direct.await };
    let proxied = Box::pin(async {
        let proxy = proxy.map_err(io::Error::other)?;
        handshake(open_tunnel(&proxy, uri).await?).await
    });
    let direct = async { tokio::time::timeout(DIRECT_TIMEOUT, direct).await? };
    let reached = muster_proxy::race(proxied, direct).await;
    reached.map_err(|errors| if tls_error(&errors.direct).is_some() { errors.direct } else { errors.proxied })
}

async fn open_tunnel(proxy: &Proxy, target: &Uri) -> io::Result<TcpStream> {
    let connector = tower::service_fn(|uri: Uri| async move { open_tcp(&uri, 80).await.map(TokioIo::new) });
    let mut tunnel = Tunnel::new(proxy.uri().clone(), connector);
    if let Some(login) = proxy.basic_auth() {
        tunnel = tunnel.with_auth(login.clone());
    }
    let opened = tunnel.call(target.clone()).await.map_err(anyhow::Error::new);
    opened.map(TokioIo::into_inner).map_err(|error| {
        let advice = "check its address and login, and that it allows CONNECT to this port";
        io::Error::other(format!("HTTPS_PROXY {}: {error:#}; {advice}", proxy.uri()))
    })
}

async fn open_tcp(uri: &Uri, default_port: u16) -> io::Result<TcpStream> {
    let tcp = TcpStream::connect((host(uri), uri.port_u16().unwrap_or(default_port))).await?;
    tcp.set_nodelay(true)?;
    Ok(tcp)
}

fn host(uri: &Uri) -> &str {
    uri.host().unwrap_or_default().trim_matches(['[', ']'])
}
