//! Waiting until deleted objects are gone.

use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::client::Api;
use crate::exit::Failure;

/// Poll interval while waiting for a deletion.
const LOOK: Duration = Duration::from_millis(100);

/// An object whose deletion was requested.
pub struct Leaving {
    /// API path of the object.
    pub path: String,
    /// Distinguishes the object from a later one of the same name.
    pub uid: String,
    /// Name shown to the user.
    pub name: String,
}

/// Waits until all objects are gone. On a terminal, shows the pending object.
pub async fn wait(api: &Api, leaving: &[Leaving], timeout: Option<Duration>) -> Result<(), Failure> {
    let begun = Instant::now();
    let bar = ProgressBar::with_draw_target(Some(leaving.len() as u64), ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template("{spinner} {pos}/{len} gone, {elapsed}: {msg}") {
        bar.set_style(style);
    }
    for object in leaving {
        bar.set_message(format!("waiting for {}", object.name));
        while !is_gone(api, object).await? {
            if timeout.is_some_and(|timeout| begun.elapsed() >= timeout) {
                bar.finish_and_clear();
                let (name, seconds) = (&object.name, begun.elapsed().as_secs());
                let hint = "the deletion continues; `muster describe` shows the cause of the delay";
                return Err(Failure::negative(format!("{name} is still there after {seconds} s; {hint}")));
            }
            bar.tick();
            tokio::time::sleep(LOOK).await;
        }
        bar.inc(1);
    }
    bar.finish_and_clear();
    Ok(())
}

async fn is_gone(api: &Api, object: &Leaving) -> Result<bool, Failure> {
    let reply = api.request(Method::GET, &object.path, None).await?;
    if reply.status == StatusCode::NOT_FOUND {
        return Ok(true);
    }
    Ok(reply.json()?["metadata"]["uid"] != object.uid.as_str())
}
