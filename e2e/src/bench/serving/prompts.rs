//! The time that routing by the model adds to a body of 100 kB. The limit is the same body at the Service's own path,
//! where the gateway passes it unread.

use std::time::Instant;

use anyhow::ensure;
use bytes::Bytes;
use serde_json::json;

use crate::bench::context::Context;
use crate::bench::figures::median;
use crate::bench::report::{Bound, Role, Sample, Summary, Target};
use crate::local::web::{self, Caller};
use crate::local::{Federation, Options};

const CASE: &str = "a body of 100 kB";
const ADDED: &str = "added by routing at p50";
const MESSAGES: usize = 50;

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let federation = Federation::start(&Options::steady());
    let pod = web::pod(&std::env::current_exe()?, "web");
    context.wait(federation.create("/api/v1/namespaces/default/pods", &pod));
    context.wait(federation.create("/api/v1/namespaces/default/services", &web::service()));
    let direct = Caller::admin(&federation, "default/web");
    let routed = Caller::admin(&federation, "v1");
    context.wait(direct.wait_for("200"));
    // The name of the model and the stream's options both make the gateway write the body again.
    let message =
        json!({"role": "user", "content": "A line with \"quotes\" and an umlaut: \u{e4}.\n".repeat(46)});
    let body = Bytes::from(
        json!({"model": "default/web", "stream": true, "messages": vec![message; MESSAGES]}).to_string(),
    );
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        let mut unread_ms = Vec::new();
        let mut routed_ms = Vec::new();
        for _ in 0..context.amount(2_000, 10) {
            unread_ms.push(context.wait(time_ms(&direct, "/read", &body))?);
            routed_ms.push(context.wait(time_ms(&routed, "/chat/completions", &body))?);
        }
        samples.extend([
            Sample::new(Role::Limit, CASE, "p50", "ms", median(&unread_ms)),
            Sample::new(Role::Muster, CASE, "p50", "ms", median(&routed_ms)),
            Sample::new(Role::Muster, CASE, ADDED, "ms", median(&routed_ms) - median(&unread_ms)),
        ]);
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    Vec::from_iter(summary.median_target(CASE, ADDED, Bound::AtMost(1.0)))
}

async fn time_ms(caller: &Caller, path: &str, body: &Bytes) -> anyhow::Result<f64> {
    let sent = Instant::now();
    let answer = caller.ask(path, Some(body.clone().into())).await;
    ensure!(answer == "200 web", "a request failed: {answer}");
    Ok(sent.elapsed().as_secs_f64() * 1000.0)
}
