//! `storm`: 10,000 members connect to a hub at once over mutual TLS, and then send heartbeats.
//!
//! Each retry opens a new connection. Two thirds of the members need one, because they first dial a follower.

mod member;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use futures::{StreamExt, TryStreamExt};
use http::Method;
use muster::client::Kubeconfig;
use muster_api::members::JoinToken;
use muster_api::routes;
use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde_json::json;
use tokio::task::JoinSet;

use self::member::{Member, Sessions};
use super::context::Context;
use super::endpoint::{Connection, JSON};
use super::process::{cpu_ms, rss_bytes};
use super::progress;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::{front_of, replicas_of};
use crate::local::{Federation, Options, until_within};

const JOINS_AT_ONCE: usize = 64;
const PATIENCE: Duration = Duration::from_secs(180);

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        let federation = Federation::start(&context.amount(Options::default(), Options::steady()));
        let members = context.wait(join_all(&federation, context.amount(10_000, 5)))?;
        let rest = context.amount(Duration::from_secs(10), Duration::from_millis(100));
        samples.extend(context.wait(connect_all(&federation, members, rest)));
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let targets = [
        summary.median_target("connecting", "time", Bound::AtMost(30.0)),
        summary.median_target("connected", "hub CPU", Bound::AtMost(0.7)),
        summary.worst_target("connected", "lost", Bound::AtMost(0.0)),
    ];
    targets.into_iter().flatten().collect()
}

async fn join_all(federation: &Federation, count: u64) -> anyhow::Result<Vec<Member>> {
    let text = std::fs::read_to_string(federation.dir.join("kubeconfig"))?;
    let target = Kubeconfig::parse(&text).map_err(anyhow::Error::msg)?.target(None)?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&target.ca).flatten());
    let roots = Arc::new(roots);
    let api = front_of(federation)?.connect().await?;
    let numbers = progress::bar("joins", count).wrap_iter(1..=count);
    let joins = numbers.map(|number| join(api.clone(), number, Arc::clone(&roots)));
    futures::stream::iter(joins).buffer_unordered(JOINS_AT_ONCE).try_collect().await
}

async fn join(mut api: Connection, number: u64, roots: Arc<RootCertStore>) -> anyhow::Result<Member> {
    let request = json!({"name": member::name(number).as_str()}).to_string();
    let answer = api.ask(Method::POST, routes::CREATE_JOIN_TOKEN.path, JSON, request.into()).await?;
    ensure!(answer.status.is_success(), "no join token: {answer:?}");
    let token: JoinToken = serde_json::from_slice(&answer.body)?;
    Member::join(number, token, roots).await.context("a member cannot join")
}

async fn connect_all(federation: &Federation, members: Vec<Member>, rest: Duration) -> [Sample; 5] {
    let count = members.len();
    let sessions = Arc::<Sessions>::default();
    let start = Instant::now();
    let mut running: JoinSet<()> =
        members.into_iter().map(|member| member.run(Arc::clone(&sessions))).collect();
    let all_greeted = || async { (sessions.greeted.load(Relaxed) == count).then_some(()) };
    until_within(PATIENCE, "a session for each member", all_greeted).await;
    let seconds = start.elapsed().as_secs_f64();
    let retries = sessions.ended.swap(0, Relaxed);

    let replicas = replicas_of(federation);
    let cpu_before = cpu_ms(&replicas);
    tokio::time::sleep(rest).await;
    let cores = (cpu_ms(&replicas) - cpu_before) / 1000.0 / rest.as_secs_f64();
    let lost = sessions.ended.load(Relaxed);
    let memory = replicas.into_iter().map(rss_bytes).max().unwrap_or_default();
    running.shutdown().await;
    [
        Sample::new(Role::Muster, "connecting", "time", "s", seconds),
        Sample::new(Role::Muster, "connecting", "retries", "sessions", retries as f64),
        Sample::new(Role::Muster, "connected", "hub CPU", "cores", cores),
        Sample::new(Role::Muster, "connected", "lost", "sessions", lost as f64),
        Sample::new(Role::Muster, "connected", "leader's memory", "MB", memory as f64 / 1e6),
    ]
}
