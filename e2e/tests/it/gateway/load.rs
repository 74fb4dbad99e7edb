//! Callers that send one request after another, and expect each to succeed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use muster_e2e::local::until_within;
use muster_e2e::local::web::Caller;
use tokio::task::JoinSet;

const PATIENCE: Duration = Duration::from_secs(300);

pub struct Load {
    /// A caller ends only with a failure.
    callers: JoinSet<String>,
    answered: Arc<AtomicU64>,
}

impl Load {
    /// Starts one caller for each size of body, which `/echo` must return. Size 0 is a GET of `/`.
    pub fn start(caller: &Caller, sizes: &[usize]) -> Load {
        let answered = Arc::<AtomicU64>::default();
        let callers = sizes.iter().map(|size| call(caller.clone(), *size, Arc::clone(&answered))).collect();
        Load { callers, answered }
    }

    /// Waits for this many further answers. Panics if any request has failed so far.
    pub async fn passes(&mut self, step: &str, requests: u64) {
        let count = || self.answered.load(Ordering::Relaxed);
        let goal = count() + requests;
        tokio::select! {
            biased;
            failure = self.callers.join_next() => panic!("a request failed during {step}: {failure:?}"),
            () = until_within(PATIENCE, step, || async { (count() >= goal).then_some(()) }) => {}
        }
        eprintln!("{} requests have succeeded after {step}", count());
    }
}

async fn call(caller: Caller, size: usize, answered: Arc<AtomicU64>) -> String {
    let body: String = ('a'..='w').cycle().take(size).collect();
    let expected = format!("200 {body}");
    loop {
        let answer = match size {
            0 => caller.ask("/", None).await,
            _ => caller.ask("/echo", Some(body.clone().into())).await,
        };
        if !answer.starts_with(&expected) {
            return format!("{size} bytes: {answer:.300}");
        }
        answered.fetch_add(1, Ordering::Relaxed);
    }
}
