//! Polling for a condition with a deadline, so that tests need no fixed sleeps.

use std::future::Future;
use std::time::{Duration, Instant};

const SHORTEST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);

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
        let looked = Instant::now();
        if let Some(found) = look().await {
            return found;
        }
        assert!(start.elapsed() < limit, "waited {limit:?} for {what}");
        // A look that starts kubectl would otherwise keep a core busy, at the cost of the tests beside this one.
        let pause = looked.elapsed() * 4;
        tokio::time::sleep(pause.clamp(SHORTEST_PAUSE, LONGEST_PAUSE)).await;
    }
}
