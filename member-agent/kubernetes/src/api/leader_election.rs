//! Leader election among the agents of one member, which share a state folder. A Kubernetes `Lease` in their namespace
//! names the active agent.
//!
//! ```text
//!  wait   the Lease is free, or has not changed for 15 s ------> taken
//!  hold   renewed every 2 s; not renewed for 10 s, or taken ---> over, and whoever held it waits again
//! ```
//!
//! Each side counts by its own clock, as client-go's leader election does it: no clock is compared with another.

use std::time::Duration;

use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{Api, ListParams, ObjectMeta, Patch, PatchParams, PostParams};
use muster_model::label::AGENT;
use muster_model::mutant;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::calls::{CallError, MANAGER, within};
use super::connect::{Access, ConnectError};
use super::renewal;

/// The name of the Lease.
const LEASE: &str = "muster-agent";
/// Interval between renewals, and between polls by standby agents.
const EVERY: Duration = Duration::from_secs(2);
/// How long one try may take.
const PATIENCE: Duration = Duration::from_secs(3);
/// A Lease expires after this time without a change.
const FREE_AFTER: Duration = Duration::from_secs(15);
/// The holder gives up after this time without a renewal. The time left until expiry lets its threads end.
const OVER_AFTER: Duration = Duration::from_secs(10);
const WORKS: &str = "active";

/// One of several agents of a member, each in a Pod of its own.
pub struct LeaderElection {
    leases: Api<Lease>,
    pods: Api<Pod>,
    /// The name of this agent's Pod.
    pod: String,
}

/// The Lease as last observed by a standby agent.
struct Seen {
    version: Option<String>,
    since: Instant,
}

impl LeaderElection {
    /// Creates a candidate in the client's default namespace.
    pub async fn open(access: &Access, pod: &str) -> Result<LeaderElection, ConnectError> {
        Ok(LeaderElection::of(renewal::client(access, watch::channel(false).1).await?, pod))
    }

    fn of(client: kube::Client, pod: &str) -> LeaderElection {
        LeaderElection {
            leases: Api::default_namespaced(client.clone()),
            pods: Api::default_namespaced(client),
            pod: pod.to_owned(),
        }
    }

    /// Waits until this agent holds the Lease, and returns the time from which the Lease counts.
    pub async fn wait(&self) -> Instant {
        let mut seen = Seen { version: None, since: Instant::now() };
        tracing::info!(pod = self.pod, "waiting to become the active agent");
        loop {
            let began = Instant::now();
            match timeout(PATIENCE, self.try_to_take(&mut seen)).await {
                Ok(Ok(true)) => {
                    tracing::info!(pod = self.pod, "this agent is now active");
                    return began;
                }
                Ok(Err(error)) => tracing::warn!(%error, "cannot read the agents' Lease"),
                Ok(Ok(false)) | Err(_) => {}
            }
            sleep(EVERY).await;
        }
    }

    /// Renews the Lease acquired at `taken`, and returns when it is lost.
    pub async fn hold(&self, taken: Instant) {
        let (mut renewed, mut is_shown) = (taken, false);
        loop {
            let over = renewed + if mutant!(turns_overlap) { 2 * FREE_AFTER } else { OVER_AFTER };
            let sent = Instant::now();
            match timeout_at(over, self.renew()).await {
                Ok(Ok(true)) => renewed = sent,
                Ok(Err(error)) if sent < over => tracing::warn!(%error, "cannot renew the agents' Lease"),
                _ => break,
            }
            if !is_shown {
                is_shown = matches!(timeout_at(over, self.show()).await, Ok(Ok(())));
            }
            sleep(EVERY).await;
        }
        tracing::warn!(pod = self.pod, "this agent is no longer active");
    }

    /// Releases the Lease, so that the next agent can start at once. Gives up quickly, because the Lease expires
    /// anyway.
    pub async fn release(&self) {
        let free = async {
            let lease = within(self.leases.get(LEASE)).await?;
            match self.holds(&lease) {
                true => self.replace(lease, String::new()).await,
                false => Ok(false),
            }
        };
        if let Ok(Err(error)) = timeout(PATIENCE, free).await {
            tracing::warn!(%error, "cannot release the Lease; the next agent waits until it expires");
        }
    }

    async fn try_to_take(&self, seen: &mut Seen) -> Result<bool, CallError> {
        let Some(lease) = within(self.leases.get_opt(LEASE)).await? else {
            let metadata = ObjectMeta { name: Some(LEASE.to_owned()), ..ObjectMeta::default() };
            let lease = Lease { metadata, spec: Some(self.spec(self.pod.clone())) };
            return is_ours(within(self.leases.create(&by_us(), &lease)).await.map(drop));
        };
        if lease.metadata.resource_version != seen.version {
            *seen = Seen { version: lease.metadata.resource_version.clone(), since: Instant::now() };
        }
        let holder = lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()).unwrap_or_default();
        if !holder.is_empty() && seen.since.elapsed() < FREE_AFTER {
            return Ok(false);
        }
        self.replace(lease, self.pod.clone()).await
    }

    async fn renew(&self) -> Result<bool, CallError> {
        let lease = within(self.leases.get(LEASE)).await?;
        if self.holds(&lease) { self.replace(lease, self.pod.clone()).await } else { Ok(false) }
    }

    fn holds(&self, lease: &Lease) -> bool {
        lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_ref()) == Some(&self.pod)
    }

    /// Writes the Lease as it was read, with this holder; false if somebody else was faster.
    async fn replace(&self, lease: Lease, holder: String) -> Result<bool, CallError> {
        let lease = Lease { spec: Some(self.spec(holder)), ..lease };
        is_ours(within(self.leases.replace(LEASE, &by_us(), &lease)).await.map(drop))
    }

    fn spec(&self, holder: String) -> LeaseSpec {
        LeaseSpec {
            holder_identity: Some(holder),
            lease_duration_seconds: i32::try_from(FREE_AFTER.as_secs()).ok(),
            renew_time: Some(MicroTime(k8s_openapi::jiff::Timestamp::now())),
            ..LeaseSpec::default()
        }
    }

    /// Labels this agent's Pod as active, and removes stale labels from other Pods.
    async fn show(&self) -> Result<(), CallError> {
        let marked = ListParams::default().labels(&format!("{AGENT}={WORKS}"));
        let marked = within(self.pods.list(&marked)).await?;
        let names = marked.items.into_iter().filter_map(|pod| pod.metadata.name);
        for other in names.filter(|name| *name != self.pod) {
            self.mark(&other, None).await?;
        }
        self.mark(&self.pod, Some(WORKS)).await
    }

    async fn mark(&self, pod: &str, value: Option<&str>) -> Result<(), CallError> {
        let patch = Patch::Merge(json!({"metadata": {"labels": {AGENT: value}}}));
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        match within(self.pods.patch(pod, &params, &patch)).await {
            Err(error) if error.is_gone() => Ok(()),
            done => done.map(drop),
        }
    }
}

fn by_us() -> PostParams {
    PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() }
}

/// Returns whether a Lease write succeeded. A conflict means that another agent wrote first.
fn is_ours(written: Result<(), CallError>) -> Result<bool, CallError> {
    match written {
        Err(CallError::Said(status)) if status.code == 409 => Ok(false),
        written => written.map(|()| true),
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::{Arc, Mutex};

    use http::{Method, Request, Response};
    use http_body_util::BodyExt;
    use kube::client::Body;
    use serde_json::Value;

    use super::*;

    /// An API server that has this Lease, and no Pods.
    type Server = Arc<Mutex<Option<Value>>>;

    /// Returns an agent and a flag that disconnects it from the server.
    fn agent(server: &Server, pod: &str) -> (Arc<LeaderElection>, Arc<AtomicBool>) {
        let is_cut = Arc::<AtomicBool>::default();
        let (server, cut) = (server.clone(), is_cut.clone());
        let serve = move |request: Request<Body>| {
            let (server, cut) = (server.clone(), cut.clone());
            async move {
                if cut.load(Ordering::Relaxed) {
                    std::future::pending::<()>().await;
                }
                let (head, body) = request.into_parts();
                let body = body.collect().await.expect("a body").to_bytes();
                let (code, answer) = match head.uri.path().ends_with("/pods") {
                    true => (200, json!({"metadata": {}, "items": []})),
                    false => answer(&server, &head.method, serde_json::from_slice(&body).unwrap_or_default()),
                };
                let answer =
                    Response::builder().status(code).body(Body::from(answer.to_string().into_bytes()));
                Ok::<_, Infallible>(answer.expect("a response"))
            }
        };
        let client = kube::Client::new(tower::service_fn(serve), "default");
        (Arc::new(LeaderElection::of(client, pod)), is_cut)
    }

    fn answer(server: &Server, method: &Method, mut sent: Value) -> (u16, Value) {
        let refused = |code: u16| {
            let reason = if code == 404 { "NotFound" } else { "Conflict" };
            (
                code,
                json!({"kind": "Status", "status": "Failure", "message": "", "reason": reason, "code": code}),
            )
        };
        let mut lease = server.lock().unwrap();
        let version = |lease: &Value| lease["metadata"]["resourceVersion"].as_str().map(str::to_owned);
        match (method, &*lease) {
            (&Method::GET, Some(lease)) => (200, lease.clone()),
            (&Method::GET, None) => refused(404),
            (&Method::POST, Some(_)) => refused(409),
            (&Method::PUT, Some(known)) if version(known) != version(&sent) => refused(409),
            (&Method::POST | &Method::PUT, known) => {
                let next =
                    known.as_ref().and_then(version).map_or(1, |version| version.parse::<u64>().unwrap() + 1);
                sent["metadata"]["resourceVersion"] = json!(next.to_string());
                *lease = Some(sent.clone());
                (200, sent)
            }
            _ => (200, sent),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_agent_works_at_a_time() {
        let server = Server::default();
        let ((first, cut), (second, _)) = (agent(&server, "agent-0"), agent(&server, "agent-1"));
        let taken = first.wait().await;
        let mut held = tokio::spawn(async move {
            first.hold(taken).await;
            Instant::now()
        });
        let waits = tokio::spawn(async move {
            let taken = second.wait().await;
            (second, taken)
        });
        let ended = timeout(Duration::from_secs(120), &mut held).await;
        assert!(ended.is_err() && !waits.is_finished(), "it is renewed");
        cut.store(true, Ordering::Relaxed);
        let since = Instant::now();
        let over = held.await.unwrap();
        let (second, taken) = waits.await.unwrap();
        assert!(over < taken, "{:?} later", over - taken);
        assert!(taken - since <= FREE_AFTER + 2 * (EVERY + PATIENCE), "{:?}", taken - since);

        let (third, _) = agent(&server, "agent-0");
        let since = Instant::now();
        second.release().await;
        assert!(third.wait().await - since < EVERY, "in good order the next one begins at once");
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_of_turns_is_caught() {
        muster_model::mutants::assert_each_is_caught(&[("turns_overlap", one_agent_works_at_a_time as fn())]);
    }
}
