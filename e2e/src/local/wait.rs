//! Polling for a condition with a deadline, so that tests need no fixed sleeps.

use std::future::Future;
use std::time::{Duration, Instant};

/// Interval between polls.
const LOOK: Duration = Duration::from_millis(20);

/// Polls `look` until it returns `Some`. Panics after 30 s with `what` in the message.
pub async fn until<T, F: Future<Output = Option<T>>>(what: &str, look: impl FnMut() -> F) -> T {
    until_within(Duration::from_secs(30), what, look).await
}

/// Like `until`, with a custom timeout.
pub async fn until_within<T, F: Future<Output = Option<T>>>(
    limit: Duration,
    what: &str,
    mut look: impl FnMut() -> F,
) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(start.elapsed() < limit, "waited {limit:?} for {what}");
        tokio::time::sleep(LOOK).await;
    }
}
