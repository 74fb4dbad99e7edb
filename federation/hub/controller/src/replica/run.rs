//! Starts, runs and shuts down one replica.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::routing::{MethodRouter, any_service};
use futures::future::LocalBoxFuture;
use muster_chaos_inject::{Effects, GuardCommand};
use muster_consensus::log_store::{self, SegmentLogStore, SegmentOptions};
use muster_consensus::{ClusterId, Driver, DriverConfig, Identity, ReplicaId, Runtime, RuntimeConfig};
use muster_leader::Config;
use muster_model::DurationMs;
use muster_proto::federation::MAX_FILES_MESSAGE_BYTES;
use muster_proto::federation::pb::federation_server::FederationServer;
use muster_proto::federation::pb::files_server::FilesServer;
use muster_proto::hub::pb::replica_server::ReplicaServer;
use muster_proto::raft::pb::peer_transport_server::PeerTransportServer;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::faulty_disk::FaultyDisk;
use super::membership::{find_place, follow_set, founders, keep_founders};
use super::metrics::Metrics;
use super::ops;
use super::proxy::Proxy;
use super::raft_service::RaftService;
use crate::agents::{
    AgentService, MESSAGE_MAX as AGENT_MESSAGE_MAX, PodRequests, boot_routes, files_service,
};
use crate::api::{self, ApiState, Denials};
use crate::chaos;
use crate::config::{Allowed, ControllerConfig, KnownReplicas, ReplicaConfig, StartError};
use crate::history::History;
use crate::hub::{Archive, Hub, HubMachine, HubParts, MESSAGE_MAX, Peers};
use crate::identity::certificates::Certificates;
use crate::identity::listen;
use crate::identity::tls::ClientAuth;
use crate::leading::{self, LeaderParts};
use crate::members::{Arrivals, Execs, Mirrors, Sessions, Streams};
use crate::secrets::Vault;
use crate::store::{self, Uploads};
use crate::supplies::measure_store;
use crate::terraform::{Runner, RunnerParts, StateStore};
use crate::upkeep::access::maintain_access;
use crate::upkeep::backups::back_up;
use crate::upkeep::claims::resolve_claims;
use crate::upkeep::clocks::compare_clocks;
use crate::upkeep::credential_refresh::CredentialRefresh;
use crate::upkeep::dispatch::dispatch;
use crate::upkeep::fetches::fetch_models;
use crate::upkeep::gatherings::gather_outputs;
use crate::upkeep::history_fetch::keep_whole;
use crate::upkeep::idle::reclaim_idle;
use crate::upkeep::notifiers::notify;
use crate::upkeep::reconcilers::reconcile;
use crate::upkeep::replica_changes::change_replicas;
use crate::upkeep::rotation::{Rotation, RotationParts};
use crate::upkeep::upgrade::{level_since, upgrade};

/// Time allowed for graceful shutdown before the process exits anyway.
const GOODBYE: Duration = Duration::from_secs(3);

/// Runs a replica until `cancel` fires or consensus fails. `guard` starts the process that pauses this replica for a
/// fault.
///
/// # Errors
/// If the configuration, a certificate, a port or the data folder is unusable. The error names the failed operation.
pub fn run(
    config: ControllerConfig,
    guard: GuardCommand,
    cancel: CancellationToken,
) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    // The caller's package would compile an unboxed future, and the executable's package is optimised less.
    Box::pin(run_unboxed(config, guard, cancel))
}

async fn run_unboxed(
    config: ControllerConfig,
    guard: GuardCommand,
    cancel: CancellationToken,
) -> anyhow::Result<()> {
    config.check().map_err(anyhow::Error::msg).context("the configuration is not usable")?;
    let own = config.own().context("name is not among replicas")?.clone();
    let Some(placed) = cancel.run_until_cancelled(Box::pin(find_place(&config))).await else { return Ok(()) };
    placed?;
    let identity = folder_identity(&config)?;
    let Identity { cluster: ClusterId(group), replica: id } = identity;
    let (vault, certificates) = Certificates::open(&config)?;
    chaos::hold_replica(&config, &certificates, &cancel).await?;
    let ports = Ports::bind(&config, &own).await?;

    let folder = config.data_dir.join("history");
    let history = History::start(&folder, config.history)
        .with_context(|| StartError::Folder(config.data_dir.clone()))?;
    let archive = Archive::new(&config.data_dir, config.finished_jobs_bytes());
    let (machine, published) = HubMachine::new(history.clone(), archive);
    let peers = Peers::new(&config, &certificates)?;
    let driver = open_driver(&config, identity, machine, &peers)?;
    let outbox = peers.start_outbox(id, group);
    let (handle, stopped) = Runtime::start(driver, RuntimeConfig::default(), outbox);
    let parts = HubParts {
        id,
        handle: handle.clone(),
        view: published.view,
        watch_cache: published.watch_cache,
        answers: published.answers,
        joins: published.joins,
        history: history.clone(),
        peers,
        level_since: level_since(&config.data_dir)
            .with_context(|| StartError::Folder(config.data_dir.clone()))?,
    };
    let hub = Hub::new(parts);
    start_upkeep(&config, &hub, &vault, &cancel);
    chaos::start_host(&hub, &config, &guard, &cancel)?;
    let sealing = Sealing::start(&config, &hub, vault, certificates.clone(), &cancel);
    let edges = Edges::start(&config, &own, &hub, published.batches, sealing, &cancel)?;
    if let Some(backups) = config.backups.clone() {
        let store = Arc::clone(&edges.uploads.store);
        let cluster_id = config.cluster();
        hub.spawn_duty(&cancel, move |_| back_up(Arc::clone(&store), backups.clone(), cluster_id));
    }
    let uploads = Arc::clone(&edges.uploads);
    hub.spawn_duty(&cancel, move |_| measure_store(Arc::clone(&uploads)));
    edges.serve(ports, &config, group, &certificates, &cancel);

    let result = tokio::select! {
        result = stopped.wait() => result.context("the hub replica cannot go on"),
        error = history.failed() => Err(error).context("the hub replica cannot go on"),
        () = Box::pin(follow_set(&hub, &config.data_dir)) => Err(StartError::Removed(config.data_dir.clone()).into()),
        () = cancel.cancelled() => {
            handle.shutdown();
            // Leadership is handed over if another replica can take it.
            let mut status = hub.status();
            let _ = tokio::time::timeout(GOODBYE, status.wait_for(|status| !status.running)).await;
            Ok(())
        }
    };
    cancel.cancel();
    result
}

/// Checks that the folder is this replica's. It comes first, so that another's is never opened or reported as a key error.
fn folder_identity(config: &ControllerConfig) -> anyhow::Result<Identity> {
    let unusable = || StartError::Folder(config.data_dir.clone());
    let known = KnownReplicas::of(config).with_context(unusable)?;
    anyhow::ensure!(!known.is_removed(), StartError::Removed(config.data_dir.clone()));
    let own = known.set.named(&config.name).and_then(|own| ReplicaId::new(own.id));
    let replica = own.context("it belongs to a hub replica of another name").with_context(unusable)?;
    let identity = Identity { cluster: ClusterId(config.group().with_context(unusable)?), replica };
    log_store::check_owner(&config.data_dir.join("raft"), identity).with_context(unusable)?;
    Ok(identity)
}

/// Starts the background tasks.
fn start_upkeep(config: &ControllerConfig, hub: &Hub, vault: &Vault, cancel: &CancellationToken) {
    tokio::spawn(compare_clocks(hub.clone(), cancel.clone()));
    hub.spawn_duty(cancel, upgrade);
    hub.spawn_duty(cancel, maintain_access);
    hub.spawn_duty(cancel, resolve_claims);
    hub.spawn_duty(cancel, reclaim_idle);
    let vault = vault.clone();
    let webhooks = Allowed::new(&config.notifier_urls);
    hub.spawn_duty(cancel, move |hub| notify(hub, vault.clone(), webhooks.clone()));
    crate::pricing::start(hub, config, cancel);
    tokio::spawn(keep_whole(hub.history().clone(), hub.clone(), cancel.clone()));
}

fn open_driver(
    config: &ControllerConfig,
    identity: Identity,
    machine: HubMachine,
    peers: &Peers,
) -> anyhow::Result<Driver<SegmentLogStore, HubMachine>> {
    let folder = config.data_dir.join("raft");
    let unusable = || StartError::Folder(config.data_dir.clone());
    let disk = Box::new(FaultyDisk(peers.effects().clone()));
    let store =
        SegmentLogStore::open_with(&SegmentOptions::new(&folder, identity), disk).with_context(unusable)?;
    let mut settings = DriverConfig { bootstrap: founders(config, &peers.set()), ..DriverConfig::default() };
    // Replicas that draw from different seeds seldom campaign at the same time; the clock makes restarts differ too.
    settings.replica.seed = identity.replica.get() ^ crate::clock::now().0.rotate_left(17);
    if let Some(ms) = config.election_timeout_ms {
        let tick_ms = RuntimeConfig::default().tick.as_millis();
        settings.replica.timing.election_ticks = u128::from(ms).div_ceil(tick_ms).try_into()?;
    }
    let driver = Driver::open(&settings, store, machine).with_context(unusable)?;
    keep_founders(peers, &driver.status().membership);
    Ok(driver)
}

/// The ports of a replica, all bound before anything else starts.
struct Ports {
    api: Vec<TcpListener>,
    agents: TcpListener,
    raft: TcpListener,
    ops: TcpListener,
}

impl Ports {
    async fn bind(config: &ControllerConfig, own: &ReplicaConfig) -> anyhow::Result<Ports> {
        let bind = async |what: &'static str, address: Option<SocketAddr>| {
            let address = address.context("listen: no local address is given")?;
            TcpListener::bind(address).await.context(StartError::Port { what, address })
        };
        let mut api = vec![bind("API", config.listens_at(&own.api)).await?];
        if config.loopback_api {
            api.push(bind("API", Some((Ipv4Addr::LOCALHOST, own.api.port).into())).await?);
        }
        Ok(Ports {
            api,
            agents: bind("agents", config.listens_at(&own.agents)).await?,
            raft: bind("raft", config.listens_at(&own.raft)).await?,
            ops: bind("ops", Some(config.ops)).await?,
        })
    }
}

/// Keys and certificates, for the edges.
struct Sealing {
    vault: Vault,
    certificates: Certificates,
    sessions: Sessions,
    states: StateStore,
    rotation: Rotation,
}

impl Sealing {
    /// Starts the task that refreshes keys and certificates.
    fn start(
        config: &ControllerConfig,
        hub: &Hub,
        vault: Vault,
        certificates: Certificates,
        cancel: &CancellationToken,
    ) -> Sealing {
        let (sessions, cluster_id) = (Sessions::default(), config.cluster());
        let states = StateStore::new(hub.clone(), vault.clone());
        let rotation = Rotation::new(RotationParts {
            hub: hub.clone(),
            vault: vault.clone(),
            certificates: certificates.clone(),
            sessions: sessions.clone(),
            cluster_id,
        });
        let refresh = CredentialRefresh {
            hub: hub.clone(),
            vault: vault.clone(),
            states: states.clone(),
            certificates: certificates.clone(),
            rotation: rotation.clone(),
            copy: config.authority_file(),
            cluster_id,
        };
        let refresh = Arc::new(refresh);
        tokio::spawn(Arc::clone(&refresh).run(cancel.clone()));
        hub.spawn_duty(cancel, move |_| Arc::clone(&refresh).lead());
        Sealing { vault, certificates, sessions, states, rotation }
    }
}

/// The services behind the ports.
struct Edges {
    vault: Vault,
    api: MethodRouter,
    agents: AgentService,
    proxy: Proxy,
    metrics: Metrics,
    uploads: Arc<Uploads>,
}

impl Edges {
    fn start(
        config: &ControllerConfig,
        own: &ReplicaConfig,
        hub: &Hub,
        batches: crate::hub::BatchReceiver,
        sealing: Sealing,
        cancel: &CancellationToken,
    ) -> anyhow::Result<Edges> {
        let Sealing { vault, certificates, sessions, states, rotation } = sealing;
        let uploads = store::start(config, hub, &vault, cancel)?;
        let store = Arc::clone(&uploads.store);
        hub.spawn_duty(cancel, move |_| change_replicas(Arc::clone(&store)));
        let of_pipelines = Arc::clone(&uploads);
        hub.spawn_duty(cancel, move |hub| reconcile(hub, Arc::clone(&of_pipelines)));
        let of_fetches = Arc::clone(&uploads);
        hub.spawn_duty(cancel, move |hub| fetch_models(hub, Arc::clone(&of_fetches)));
        let of_gathering = Arc::clone(&uploads);
        hub.spawn_duty(cancel, move |hub| gather_outputs(hub, Arc::clone(&of_gathering)));
        let (mirrors, streams, execs) = (Arc::<Mirrors>::default(), Streams::default(), Execs::default());
        let parts = LeaderParts {
            hub: hub.clone(),
            batches,
            sessions: sessions.clone(),
            mirrors: Arc::clone(&mirrors),
            config: leader_config(config),
            prober: crate::chaos::Prober::new(hub.clone(), Allowed::new(&config.probe_urls)),
            vault: vault.clone(),
            certificates: certificates.clone(),
        };
        let leader = leading::start(parts, cancel.clone());
        let planner = leader.clone();
        hub.spawn_duty(cancel, move |hub| dispatch(hub, planner.clone()));
        let denials = Arc::<Denials>::default();
        tokio::spawn(Arc::clone(&denials).commit(hub.clone(), cancel.clone()));
        let state = ApiState {
            states,
            hub: hub.clone(),
            mirrors: Arc::clone(&mirrors),
            sessions,
            streams: streams.clone(),
            execs: execs.clone(),
            leader: leader.clone(),
            vault: vault.clone(),
            certificates: certificates.clone(),
            rotation,
            config: Arc::new(config.clone()),
            uploads: Arc::clone(&uploads),
            denials: Arc::clone(&denials),
        };
        tokio::spawn(runner(own, &state).run(cancel.clone()));
        let metrics = Metrics { store: Arc::clone(&uploads.store), denials, supplies: state.supplies() };
        let api = api::router(state);
        let proxy = Proxy::default();
        proxy.set(api.clone());
        let agents = AgentService {
            hub: hub.clone(),
            certificates,
            leader,
            mirrors,
            streams,
            execs,
            arrivals: Arrivals::default(),
        };
        Ok(Edges { api, agents, proxy, metrics, uploads, vault })
    }

    fn serve(
        self,
        ports: Ports,
        config: &ControllerConfig,
        group: u128,
        certificates: &Certificates,
        cancel: &CancellationToken,
    ) {
        let store = Arc::clone(&self.uploads.store);
        let raft = RaftService::new(Arc::clone(&store), group, self.proxy);
        let raft = tonic::service::Routes::new(
            PeerTransportServer::new(raft.clone()).max_decoding_message_size(MESSAGE_MAX),
        )
        .add_service(FilesServer::new(raft.clone()).max_decoding_message_size(MAX_FILES_MESSAGE_BYTES))
        .add_service(ReplicaServer::new(raft).max_decoding_message_size(MESSAGE_MAX))
        .into_axum_router();
        let agents = FederationServer::new(self.agents).max_decoding_message_size(AGENT_MESSAGE_MAX);
        let agents =
            tonic::service::Routes::new(agents).add_service(files_service(self.uploads)).into_axum_router();
        let agents = agents.merge(boot_routes(store.hub.clone(), certificates.clone()));
        let agents = PodRequests { api: self.api.clone(), vault: self.vault }.before(agents);
        let serve = |port, auth, effects, router| {
            listen::serve(port, certificates.clone(), auth, effects, router, cancel.clone())
        };
        let faults = store.hub.peers().effects().clone();
        tokio::spawn(serve(ports.raft, ClientAuth::Required, faults, any_service(raft)));
        // The other ports carry aborts, so no link fault applies to them.
        tokio::spawn(serve(ports.agents, ClientAuth::Members, Effects::default(), any_service(agents)));
        for port in ports.api {
            tokio::spawn(serve(port, ClientAuth::Optional, Effects::default(), self.api.clone()));
        }
        tokio::spawn(ops::serve(ports.ops, self.metrics, config.ops_token_file.clone(), cancel.clone()));
    }
}

fn runner(own: &ReplicaConfig, shared: &ApiState) -> Runner {
    let config = &shared.config;
    Runner::new(RunnerParts {
        hub: shared.hub.clone(),
        store: shared.states.clone(),
        sessions: shared.sessions.clone(),
        streams: shared.streams.clone(),
        api: format!("https://{}", own.api),
        certificates: shared.certificates.clone(),
        cluster_id: config.cluster(),
        terraform: config.terraform.clone(),
        folders: config.data_dir.join("terraform"),
        root: config.terraform.root.clone().unwrap_or_else(|| config.data_dir.join("burst")),
    })
}

fn leader_config(config: &ControllerConfig) -> Config {
    let mut leader = Config { store_places: config.store.places(), ..Config::default() };
    if let Some(seconds) = config.start_patience_seconds {
        leader.start_patience = DurationMs::from_secs(seconds.into());
    }
    leader
}
