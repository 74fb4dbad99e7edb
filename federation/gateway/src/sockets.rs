//! Accepts connections up to a limit. Silent ones are closed before they can lock others out.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use muster_strangers::{Strangers, Visitor};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

/// The time for a TLS handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Twice as many as the strangers can hold.
const CONNECTIONS_MAX: u32 = 8192;
/// The pause after a failed accept, such as for a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(10);

/// A listener and its open connections.
pub struct Port {
    listener: TcpListener,
    slots: Arc<Semaphore>,
    strangers: Strangers,
}

/// A new connection.
pub struct Arrival {
    pub stream: TcpStream,
    pub peer: IpAddr,
    pub visitor: Arc<Visitor>,
}

impl Port {
    pub fn new(listener: TcpListener) -> Port {
        let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX as usize));
        Port { listener, slots, strangers: Strangers::default() }
    }

    /// Runs a task for each connection, until dropped. Connections beyond the limit wait in the kernel.
    pub async fn serve(&self, converse: impl Fn(Arrival) -> BoxFuture<'static, anyhow::Result<()>>) {
        loop {
            let slot = Arc::clone(&self.slots).acquire_owned().await.expect("the semaphore is never closed");
            let arrival = self.accept().await;
            let visitor = Arc::clone(&arrival.visitor);
            let conversation = converse(arrival);
            tokio::spawn(async move {
                let ended = tokio::select! {
                    ended = conversation => ended,
                    () = visitor.evicted() => Err(anyhow::anyhow!("too many connections are not admitted")),
                };
                if let Err(error) = ended {
                    tracing::debug!(%error, "connection ended");
                }
                drop(slot);
            });
        }
    }

    /// Stops listening, and waits until all connections have ended.
    pub async fn close(self) {
        drop(self.listener);
        let _all_slots = self.slots.acquire_many(CONNECTIONS_MAX).await;
    }

    async fn accept(&self) -> Arrival {
        loop {
            if let Ok((stream, address)) = self.listener.accept().await {
                let _already_closed = stream.set_nodelay(true);
                let peer = address.ip();
                return Arrival { stream, peer, visitor: self.strangers.arrive(peer) };
            }
            self.strangers.make_room();
            tokio::time::sleep(PAUSE).await;
        }
    }
}
