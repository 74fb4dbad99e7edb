//! The front port: a TCP proxy to a ready replica, preferring the leader. TLS is end to end.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::ports::ReplicaPorts;

/// Poll interval for finding the leader.
const LOOK: Duration = Duration::from_millis(100);
/// Timeout for a local health check or connection attempt.
const PATIENCE: Duration = Duration::from_millis(500);
/// Time to wait for a reply to the TLS ClientHello before trying another replica.
const ANSWER: Duration = Duration::from_secs(1);
/// Upper bound on the size of a TLS ClientHello.
const GREETING_MAX: usize = 16 << 10;
/// The buffer of each direction holds a whole TLS record, whose parts would wake the receiver in vain.
const BUFFER_BYTES: usize = 32 << 10;
/// How long a connection waits for any replica to take it.
const NO_REPLICA: Duration = Duration::from_secs(5);

/// The front port.
pub struct Front(TcpListener);

impl Front {
    /// Takes over a port that is bound.
    pub fn new(bound: std::net::TcpListener) -> io::Result<Front> {
        bound.set_nonblocking(true)?;
        TcpListener::from_std(bound).map(Front)
    }

    /// Forwards connections until cancelled.
    pub async fn serve(self, replicas: Vec<ReplicaPorts>, cancel: CancellationToken) {
        let order = Arc::new(Mutex::new(replicas.iter().map(|ports| ports.api).collect::<Vec<_>>()));
        tokio::spawn(keep_order(replicas, Arc::clone(&order), cancel.clone()));
        loop {
            let accepted = tokio::select! {
                accepted = self.0.accept() => accepted,
                () = cancel.cancelled() => return,
            };
            match accepted {
                Ok((client, _)) => drop(tokio::spawn(pass(client, Arc::clone(&order), cancel.clone()))),
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    }
}

async fn pass(mut client: TcpStream, order: Arc<Mutex<Vec<SocketAddr>>>, cancel: CancellationToken) {
    let deadline = Instant::now() + NO_REPLICA;
    let mut greeting = Vec::new();
    while Instant::now() < deadline {
        let targets = order.lock().clone();
        for target in targets {
            let mut replica = match answers(target, &mut client, &mut greeting).await {
                Ok(Some(replica)) => replica,
                Ok(None) => continue,
                Err(_gone) => return,
            };
            if client.set_nodelay(true).is_err() || replica.set_nodelay(true).is_err() {
                return;
            }
            tokio::select! {
                _ = tokio::io::copy_bidirectional_with_sizes(&mut client, &mut replica, BUFFER_BYTES, BUFFER_BYTES) => {}
                () = cancel.cancelled() => {}
            }
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Connects to a replica; returns `None` unless it answers the client's TLS ClientHello. Connecting proves nothing,
/// because the kernel accepts for a paused process. A ClientHello carries no request, so it can be replayed to the next
/// replica.
async fn answers(
    target: SocketAddr,
    client: &mut TcpStream,
    greeting: &mut Vec<u8>,
) -> std::io::Result<Option<TcpStream>> {
    let Ok(Ok(mut replica)) = timeout(PATIENCE, TcpStream::connect(target)).await else { return Ok(None) };
    if replica.write_all(greeting).await.is_err() {
        return Ok(None);
    }
    let (mut first, mut part) = ([0], [0; 4096]);
    loop {
        let silence = tokio::time::sleep(ANSWER);
        tokio::select! {
            answer = replica.peek(&mut first) => return Ok(answer.is_ok_and(|bytes| bytes > 0).then_some(replica)),
            said = client.read(&mut part), if greeting.len() < GREETING_MAX => {
                let said = &part[..said?];
                if said.is_empty() {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                greeting.extend_from_slice(said);
                if replica.write_all(said).await.is_err() {
                    return Ok(None);
                }
            }
            () = silence, if !greeting.is_empty() => return Ok(None),
        }
    }
}

/// Keeps the replicas in the order in which they should be tried: the leader, those that are ready, the others.
async fn keep_order(
    replicas: Vec<ReplicaPorts>,
    order: Arc<Mutex<Vec<SocketAddr>>>,
    cancel: CancellationToken,
) {
    while !cancel.is_cancelled() {
        let looks = replicas.iter().map(|ports| async { (rank(ports.ops).await, ports.api) });
        let mut ranked = futures::future::join_all(looks).await;
        ranked.sort_by_key(|(rank, _)| *rank);
        *order.lock() = ranked.into_iter().map(|(_, api)| api).collect();
        tokio::time::sleep(LOOK).await;
    }
}

/// 0: leads and is ready; 1: ready; 2: neither.
async fn rank(ops: SocketAddr) -> u8 {
    match get(ops, "/readyz").await {
        Some((true, text)) if text.contains("leader") => 0,
        Some((true, _)) => 1,
        _ => 2,
    }
}

/// Sends a GET to an ops port. Returns whether the status was a success, and the body.
pub async fn get(ops: SocketAddr, path: &str) -> Option<(bool, String)> {
    // The replicas are asked ten times a second, so the connections are kept.
    static CLIENT: LazyLock<Client<HttpConnector, Empty<Bytes>>> =
        LazyLock::new(|| Client::builder(TokioExecutor::new()).build_http());
    let look = async {
        let uri = format!("http://{ops}{path}").parse().ok()?;
        let response = CLIENT.get(uri).await.ok()?;
        let success = response.status().is_success();
        let body = response.into_body().collect().await.ok()?.to_bytes();
        Some((success, String::from_utf8_lossy(&body).into_owned()))
    };
    timeout(PATIENCE, look).await.ok()?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn who_connects_is_passed_by_a_replica_that_stands_still() {
        let (still, awake) = (listener().await, listener().await);
        let order = [&still, &awake].map(|replica| replica.local_addr().expect("it is bound")).to_vec();
        let front = listener().await;
        let address = front.local_addr().expect("it is bound");
        let passing = async {
            let (client, _) = front.accept().await.expect("somebody connects");
            pass(client, Arc::new(Mutex::new(order)), CancellationToken::new()).await;
        };
        let answering = async {
            let (mut passed, _) = awake.accept().await.expect("it is passed on");
            let mut said = [0; 8];
            passed.read_exact(&mut said).await.expect("all of it");
            passed.write_all(&said).await.expect("it is heard");
        };
        let asking = async {
            let mut client = TcpStream::connect(address).await.expect("it listens");
            client.write_all(b"two ").await.expect("it is heard");
            client.write_all(b"bits").await.expect("it is heard");
            let mut answer = String::new();
            client.read_to_string(&mut answer).await.expect("an answer");
            assert_eq!(answer, "two bits");
        };
        let all = async { tokio::join!(passing, answering, asking) };
        timeout(10 * ANSWER, all).await.expect("it is passed on in time");
    }

    async fn listener() -> TcpListener {
        TcpListener::bind("127.0.0.1:0").await.expect("a free port")
    }
}
