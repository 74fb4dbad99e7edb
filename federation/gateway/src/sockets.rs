//! Accepts connections up to a limit.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The time for a TLS handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a failed accept, such as for a lack of file descriptors.
const PAUSE: Duration = Duration::from_millis(50);

/// Waits for a free slot and a connection. Further connections wait in the kernel.
pub async fn accept(listener: &TcpListener, slots: &Arc<Semaphore>) -> (TcpStream, OwnedSemaphorePermit) {
    let slot = Arc::clone(slots).acquire_owned().await.expect("the semaphore is never closed");
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                let _already_closed = stream.set_nodelay(true);
                return (stream, slot);
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}
