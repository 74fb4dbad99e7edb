//! `serving --kube`: the gateway's rate to a Pod, with the same server on a process member as the peer. And the time from
//! the last ordered Node to the Pods of its gang, on Nodes that kwok simulates.

use std::time::{Duration, Instant};

use anyhow::Context as _;

use super::gateway::{CALLERS, latencies_ms};
use crate::bench::context::Context;
use crate::bench::report::{Bound, Role, Sample, Summary, Target};
use crate::kube::{clusters, session};
use crate::local::web::Caller;
use crate::local::{Federation, Options};

const POD: &str = "32 callers, a Pod";
const RATE: &str = "requests";
const GANG: &str = "gang of four new Nodes";
const START: &str = "last Node until Pods";

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let clusters =
        clusters().context("there is no cluster here: `cargo xtask bench serving --kube` starts one")?;
    let args = vec![format!("--listen={}", clusters[0].our_address())];
    let federation = Federation::start(&Options { args, ..Options::steady() });
    session::run("bench", &clusters, &federation.dir)?;
    let mut samples = Vec::new();
    for seconds in std::fs::read_to_string(federation.dir.join("starts"))?.lines() {
        samples.push(Sample::new(Role::Muster, GANG, START, "s", seconds.parse()?));
    }
    for _ in 0..context.runs {
        for (role, service) in [(Role::Muster, "default/pod"), (Role::Peer, "default/process")] {
            let rate = context.wait(rate(&Caller::admin(&federation, service)))?;
            samples.push(Sample::new(role, POD, RATE, "1/s", rate));
        }
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> impl Iterator<Item = Target> {
    summary.ratio_target(POD, RATE, Bound::AtLeast(0.5)).into_iter().chain(summary.median_target(
        GANG,
        START,
        Bound::AtMost(2.0),
    ))
}

async fn rate(caller: &Caller) -> anyhow::Result<f64> {
    caller.wait_for("200").await;
    let began = Instant::now();
    let callers = (0..CALLERS).map(|_| latencies_ms(caller, Duration::from_secs(4)));
    let requests = futures::future::try_join_all(callers).await?.concat().len();
    Ok(requests as f64 / began.elapsed().as_secs_f64())
}
