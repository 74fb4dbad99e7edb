//! A TCP proxy that stops one direction after a number of bytes, so that a fault falls into a transfer at any speed.

use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::test_network::Namespace;

const CHUNK_BYTES: usize = 64 << 10;

/// A direction of all connections through a valve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flow {
    ToServer,
    FromServer,
}

/// A running proxy. Dropping it closes its connections.
pub struct Valve {
    pub address: SocketAddr,
    limit: watch::Sender<Option<Limit>>,
    passed: Arc<AtomicUsize>,
    _task: JoinSet<io::Result<()>>,
}

#[derive(Clone, Copy)]
struct Limit {
    flow: Flow,
    bytes_left: usize,
}

impl Valve {
    /// Listens on another port of a server's address, in the server's network namespace. The valve is open.
    pub fn before(server: SocketAddrV4, network: Namespace) -> io::Result<Valve> {
        let listener = network.inside(|| std::net::TcpListener::bind((*server.ip(), 0)))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let limit = watch::Sender::new(None);
        let mut task = JoinSet::new();
        let passed = Arc::<AtomicUsize>::default();
        task.spawn(serve(TcpListener::from_std(listener)?, server, network, limit.clone(), passed.clone()));
        Ok(Valve { address, limit, passed, _task: task })
    }

    /// Lets this many more bytes pass in one direction, and holds the rest.
    pub fn shut_after(&self, flow: Flow, bytes: usize) {
        self.limit.send_replace(Some(Limit { flow, bytes_left: bytes }));
    }

    /// Whether those bytes have passed.
    pub fn is_shut(&self) -> bool {
        self.limit.borrow().is_some_and(|limit| limit.bytes_left == 0)
    }

    /// Returns the bytes that have passed in both directions.
    pub fn passed_bytes(&self) -> usize {
        self.passed.load(Ordering::Relaxed)
    }

    /// Lets all bytes pass again.
    pub fn open(&self) {
        self.limit.send_replace(None);
    }
}

async fn serve(
    listener: TcpListener,
    server: SocketAddrV4,
    network: Namespace,
    limit: watch::Sender<Option<Limit>>,
    passed: Arc<AtomicUsize>,
) -> io::Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (client, _) = listener.accept().await?;
        // A socket stays in the namespace in which it was created.
        let socket = network.inside(TcpSocket::new_v4)?;
        let limit = limit.clone();
        let passed = passed.clone();
        while connections.try_join_next().is_some() {}
        connections
            .spawn(async move { relay(client, socket.connect(server.into()).await?, &limit, &passed).await });
    }
}

async fn relay(
    mut client: TcpStream,
    mut server: TcpStream,
    limit: &watch::Sender<Option<Limit>>,
    passed: &AtomicUsize,
) -> io::Result<()> {
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let requests = copy(from_client, to_server, Flow::ToServer, limit, passed);
    let answers = copy(from_server, to_client, Flow::FromServer, limit, passed);
    futures::future::try_join(requests, answers).await.map(drop)
}

async fn copy(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    flow: Flow,
    limit: &watch::Sender<Option<Limit>>,
    passed: &AtomicUsize,
) -> io::Result<()> {
    let may_pass =
        |limit: &Option<Limit>| limit.is_none_or(|limit| limit.flow != flow || limit.bytes_left > 0);
    let mut changes = limit.subscribe();
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let length = from.read(&mut chunk).await?;
        if length == 0 {
            return to.shutdown().await;
        }
        changes.wait_for(may_pass).await.map(drop).map_err(io::Error::other)?;
        passed.fetch_add(length, Ordering::Relaxed);
        limit.send_modify(|limit| {
            if let Some(limit) = limit.as_mut().filter(|limit| limit.flow == flow) {
                limit.bytes_left = limit.bytes_left.saturating_sub(length);
            }
        });
        to.write_all(&chunk[..length]).await?;
    }
}
