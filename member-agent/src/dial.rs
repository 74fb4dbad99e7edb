//! One connection to a replica's agent port: TCP, TLS, HTTP/2 with keepalive.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use muster_chaos_inject::{Effects, FaultyStream};
use muster_proto::federation::pb::federation_client::FederationClient;
use muster_proto::federation::pb::files_client::FilesClient;
use muster_proto::federation::{MAX_FILES_MESSAGE_BYTES, MAX_FRAME_BYTES};
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint, Uri};

#[cfg(not(test))]
use tokio::net::TcpStream;
// This package's tests connect only over turmoil's simulated network.
#[cfg(test)]
use turmoil::net::TcpStream;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
const KEEPALIVE: Duration = Duration::from_secs(5);

/// A ping may wait behind packs on a slow link.
const FILES_PING_TIMEOUT: Duration = Duration::from_secs(60);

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
        let endpoint =
            endpoint(&self.address)?.keep_alive_timeout(FILES_PING_TIMEOUT).http2_adaptive_window(true);
        Ok(FilesClient::new(channel(endpoint, self.clone()).await?)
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

/// Opens a TLS connection. Errors keep their TLS cause, for [`crate::clock_off`].
async fn connect(uri: Uri, replica: Replica) -> io::Result<Stream> {
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    let port = uri.port_u16().unwrap_or(443);
    replica.effects.wait_for_round_trip().await;
    let tcp = TcpStream::connect((host.as_str(), port)).await?;
    tcp.set_nodelay(true)?;
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    let stream =
        TlsConnector::from(replica.tls).connect(name, FaultyStream::new(tcp, replica.effects)).await?;
    Ok(TokioIo::new(stream))
}
