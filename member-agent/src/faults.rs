//! Fault injection into this agent: the control link to the hub, separate from the session, and the guard.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context;
use futures::future::select_ok;
use muster_chaos_inject::{
    Effects, FaultFolder, FaultLink, Gate, GuardArgs, GuardCommand, Host, LinkError, ReportReply, Wires,
    guard, hold,
};
use muster_model::{FaultNews, FaultOrder, Uid};
use muster_proto::federation::pb;
use muster_proto::federation::{FaultReport, FaultsRequest, FaultsResponse, Identity};
use rustls::ClientConfig;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::dial::dial;
use crate::hub_addresses::HubAddresses;
use crate::state_folder::StateFolder;
use crate::tls::Credentials;

/// Timeout for one request to the hub.
const PATIENCE: Duration = Duration::from_secs(4);
/// The time after which a report also goes to the next replica.
const HEAD_START: Duration = Duration::from_millis(300);

/// Sends fault requests to any replica, each on its own connection, independently of sessions and their gate.
pub(crate) struct ControlLink {
    addresses: HubAddresses,
    tls: Arc<ClientConfig>,
    next_polled: AtomicUsize,
    last_answered: AtomicUsize,
}

impl ControlLink {
    pub(crate) fn new(addresses: HubAddresses, tls: Arc<ClientConfig>) -> ControlLink {
        ControlLink { addresses, tls, next_polled: AtomicUsize::new(0), last_answered: AtomicUsize::new(0) }
    }

    /// Reports to one replica after another without waiting for failures, because one under a fault may never answer.
    async fn report_to_any(&self, report: &FaultReport) -> Result<FaultsResponse, LinkError> {
        let first = self.last_answered.load(Ordering::Relaxed);
        let ask_in_turn = |turn: usize| async move {
            tokio::time::sleep(HEAD_START * turn as u32).await;
            let response = self.ask(first + turn, Some(report.clone())).await?;
            self.last_answered.store(first + turn, Ordering::Relaxed);
            Ok::<_, LinkError>(response)
        };
        let calls: Vec<_> = (0..self.addresses.all().len().max(1)).map(ask_in_turn).map(Box::pin).collect();
        let (response, _) = select_ok(calls).await?;
        Ok(response)
    }

    async fn ask(&self, at: usize, report: Option<FaultReport>) -> Result<FaultsResponse, LinkError> {
        let addresses = self.addresses.all();
        let address = addresses.get(at % addresses.len().max(1)).map(String::as_str);
        let request = pb::FaultsRequest::from(FaultsRequest { report });
        let asked = async {
            let mut client = dial(address.unwrap_or_default(), self.tls.clone()).await?;
            let response = client.faults(request).await?.into_inner();
            anyhow::Ok(FaultsResponse::try_from(response)?)
        };
        let answer = tokio::time::timeout(PATIENCE, asked).await;
        let answer = answer.map_err(|_| LinkError("no answer in time".to_owned()))?;
        answer.map_err(|error| LinkError(format!("{error:#}")))
    }
}

impl FaultLink for ControlLink {
    async fn report(&self, id: &str, uid: Uid, news: FaultNews) -> Result<ReportReply, LinkError> {
        let report = FaultReport { id: id.to_owned(), uid, news };
        let response = self.report_to_any(&report).await?;
        let taken = || ReportReply::taken(id, &response.orders);
        Ok(response.refused.map_or_else(taken, ReportReply::Refused))
    }

    async fn orders(&self) -> Result<Vec<FaultOrder>, LinkError> {
        // Replicas take turns, because one that is cut off answers with old orders.
        let at = self.next_polled.fetch_add(1, Ordering::Relaxed);
        Ok(self.ask(at, None).await?.orders)
    }
}

/// The fault handles that sessions use.
#[derive(Clone, Debug)]
pub(crate) struct Faults {
    /// Closed while a partition is in effect.
    pub(crate) gate: Gate,
    pub(crate) effects: Effects,
    /// The sender for the hub's fault orders.
    pub(crate) orders: Arc<watch::Sender<Vec<FaultOrder>>>,
}

/// Starts the agent's fault host and returns its tasks and handles, after waiting for any active kill fault to end.
/// `outage` cuts off the Kubernetes cluster, if there is one.
pub(crate) async fn host(
    state: &Path,
    link: ControlLink,
    guard: &GuardCommand,
    outage: Option<watch::Sender<bool>>,
    shutdown: &CancellationToken,
) -> anyhow::Result<(JoinSet<()>, Faults)> {
    let folder = FaultFolder::open(state)?;
    hold(&folder, &link, shutdown).await?;
    let (closed, gate) = Gate::new();
    let (orders, wanted) = watch::channel(Vec::new());
    let effects = Effects::default();
    let wires = Wires { closed, outage, effects: effects.clone(), orders: wanted };
    let host = Host::recover(folder, link, guard.clone(), wires)?;
    let mut tasks = JoinSet::new();
    tasks.spawn(host.run());
    tasks.spawn(effects.clone().release_disk_at(shutdown.clone().cancelled_owned()));
    Ok((tasks, Faults { gate, effects, orders: Arc::new(orders) }))
}

/// The configuration of an agent's fault guard.
pub struct AgentGuard {
    /// The agent's state folder.
    pub state: PathBuf,
    /// Agent ports of the hub; empty: those that the hub named when the member joined.
    pub hub_addresses: Vec<String>,
    pub args: GuardArgs,
}

/// Freezes an agent until the fault is over.
///
/// # Errors
/// The agent's identity or the fault's record cannot be read; then nothing was done.
pub async fn guard_agent(config: AgentGuard) -> anyhow::Result<()> {
    let folder = StateFolder::read_only(&config.state)?;
    let identity = folder.identity()?.context("the agent has no identity")?;
    let tls = Credentials::new(&folder.key_pem()?, &identity)?.config()?;
    let link = ControlLink::new(addresses(&config.hub_addresses, &identity, &folder), tls);
    Ok(guard(config.args, link).await?)
}

/// The hub's agent ports: those given, or those that the hub named.
pub(crate) fn addresses(given: &[String], identity: &Identity, folder: &StateFolder) -> HubAddresses {
    let initial = if given.is_empty() { identity.hub_addresses.clone() } else { given.to_vec() };
    HubAddresses::open(initial, folder.path())
}
