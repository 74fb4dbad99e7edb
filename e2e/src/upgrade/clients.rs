//! Clients that write and read during an upgrade, retrying only the errors that Kubernetes clients retry.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use muster::client::Api;
use serde_json::json;
use tokio::task::JoinSet;

use crate::local::Federation;

const CLIENTS: usize = 3;
/// Pause between a client's requests.
const PACE: Duration = Duration::from_millis(50);
/// Maximum time to retry one request.
const PATIENCE: Duration = Duration::from_secs(20);
const PATH: &str = "/api/v1/namespaces/default/configmaps";

pub struct Clients {
    stop: Arc<AtomicBool>,
    running: JoinSet<(u64, u64)>,
}

impl Clients {
    pub fn start(federation: &Federation) -> Clients {
        let stop = Arc::new(AtomicBool::new(false));
        let mut running = JoinSet::new();
        for number in 0..CLIENTS {
            running.spawn(write_and_read(federation.api(), number, Arc::clone(&stop)));
        }
        Clients { stop, running }
    }

    /// Stops the clients. Returns the numbers of acknowledged writes and of retries.
    ///
    /// # Panics
    /// Panics if a request failed with a non-retryable error.
    pub async fn stop(self) -> (u64, u64) {
        self.stop.store(true, Ordering::Relaxed);
        let sums = self.running.join_all().await;
        sums.into_iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
    }
}

async fn write_and_read(api: Api, client: usize, stop: Arc<AtomicBool>) -> (u64, u64) {
    let (mut written, mut repeated) = (0, 0);
    while !stop.load(Ordering::Relaxed) {
        let name = format!("note-{client}-{written}");
        let note = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        // The idempotency key makes the hub apply a write once, even if it is retried after a lost response.
        let writer = api.with_idempotency_key(&name);
        repeated += answered(&writer, Method::POST, PATH, Some(&note), StatusCode::CREATED).await;
        written += 1;
        let path = format!("{PATH}/{name}");
        repeated += answered(&api, Method::GET, &path, None, StatusCode::OK).await;
        tokio::time::sleep(PACE).await;
    }
    (written, repeated)
}

/// Retries a request until it gets the status `wanted`. Returns the number of retries.
async fn answered(
    api: &Api,
    method: Method,
    path: &str,
    body: Option<&serde_json::Value>,
    wanted: StatusCode,
) -> u64 {
    let begun = Instant::now();
    for tries in 0.. {
        let answer = api.request(method.clone(), path, body).await;
        let why = match &answer {
            Ok(reply) if reply.status == wanted => return tries,
            Ok(reply) => format!("{}: {}", reply.status, String::from_utf8_lossy(&reply.body)),
            Err(error) => format!("{error:?}"),
        };
        // Retry what client-go retries: connection errors, 429 and server errors (here also without Retry-After).
        let is_repeated = answer.is_err()
            || answer.is_ok_and(|reply| {
                reply.status == StatusCode::TOO_MANY_REQUESTS || reply.status.is_server_error()
            });
        assert!(is_repeated, "{method} {path} was refused for good: {why}");
        assert!(begun.elapsed() < PATIENCE, "{method} {path} was not answered within {PATIENCE:?}: {why}");
        tokio::time::sleep(PACE).await;
    }
    unreachable!("the loop ends by its answer")
}
