//! Test fixture: a single-replica hub behind the router, with request helpers.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::routing::MethodRouter;
use futures::{Stream, StreamExt};
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderMap, Request, StatusCode};
use muster_consensus::log_store::{SegmentLogStore, SegmentOptions};
use muster_consensus::{
    ClusterId, Driver, DriverConfig, Identity, Membership, ReplicaId, Runtime, RuntimeConfig,
};
use serde_json::Value;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use crate::api::http::denials::Denials;
use crate::api::http::state::ApiState;
use crate::api::http::user::User;
use crate::api::router_within;
use crate::clock::now;
use crate::config::{ControllerConfig, Limits, ReplicaConfig, StoreConfig};
use crate::history::History;
use crate::hub::{Archive, Hub, HubMachine, HubParts, Peers};
use crate::identity::authorities::AuthoritySet;
use crate::identity::certificates::{Certificates, names};
use crate::leading::{self, LeaderParts};
use crate::members::{Execs, Mirrors, Sessions, Streams};
use crate::secrets::{Vault, add_key};
use crate::store::Uploads;
use crate::upkeep::credential_refresh::CredentialRefresh;
use crate::upkeep::rotation::{Rotation, RotationParts};

/// Timeout for all waits.
pub(super) const PATIENCE: Duration = Duration::from_secs(20);

/// A single-replica test hub.
pub(super) struct World {
    pub(super) router: MethodRouter,
    pub(super) hub: Hub,
    pub(super) mirrors: Arc<Mirrors>,
    pub(super) sessions: Sessions,
    pub(super) streams: Streams,
    pub(super) vault: Vault,
    pub(super) certificates: Certificates,
    pub(super) leader: leading::LeaderInbox,
    pub(super) uploads: Arc<Uploads>,
    pub(super) supplies: crate::supplies::Supplies,
    cancel: CancellationToken,
    pub(super) folder: TempDir,
}

/// An answer, read to its end.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) code: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) bytes: Bytes,
}

impl Answer {
    /// The body as JSON.
    pub(super) fn json(&self) -> Value {
        serde_json::from_slice(&self.bytes).unwrap_or_else(|_| panic!("not JSON: {:?}", self.bytes))
    }

    /// A text of the body by its pointer; empty if it is not there.
    pub(super) fn text(&self, pointer: &str) -> String {
        self.json().pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned()
    }
}

/// The settings of a replica that is the only voter.
fn alone(id: ReplicaId) -> DriverConfig {
    DriverConfig { bootstrap: Some(Membership::of_voters([id])), ..DriverConfig::default() }
}

impl World {
    /// A replica that leads and has the namespace `default`.
    pub(super) async fn new() -> World {
        World::within(Limits::default()).await
    }

    /// Creates a test hub with custom limits.
    pub(super) async fn within(limits: Limits) -> World {
        Box::pin(World::start(limits, StoreConfig::default())).await
    }

    /// Creates a test hub with custom limits and settings of the store.
    pub(super) async fn start(limits: Limits, store: StoreConfig) -> World {
        let folder = TempDir::new().unwrap();
        let config = ControllerConfig { store, ..config(&folder) };
        let id = ReplicaId::new(1).unwrap();
        let history = History::start(&folder.path().join("history"), Default::default()).unwrap();
        let (machine, published) = HubMachine::new(history.clone(), Archive::new(folder.path(), 0));
        let runtime = RuntimeConfig { tick: Duration::from_millis(2), ..RuntimeConfig::default() };
        let (handle, _stopped) = Runtime::start(driver(&folder, id, machine), runtime, Vec::new());
        let certificates = certificates(&config);
        let vault = new_vault(&config);
        let parts = HubParts {
            id,
            handle,
            view: published.view,
            watch_cache: published.watch_cache,
            answers: published.answers,
            joins: published.joins,
            history,
            peers: Peers::new(&config, &certificates).unwrap(),
            level_since: muster_model::TimeMs(now().0 - 60_000),
        };
        let hub = Hub::new(parts);
        let cancel = CancellationToken::new();
        let (mirrors, sessions, streams) =
            (Arc::<Mirrors>::default(), Sessions::default(), Streams::default());
        let leader = LeaderParts {
            certificates: certificates.clone(),
            hub: hub.clone(),
            batches: published.batches,
            sessions: sessions.clone(),
            mirrors: Arc::clone(&mirrors),
            config: muster_leader::Config::default(),
            prober: crate::chaos::Prober::new(hub.clone(), crate::config::Allowed::new(&[])),
            vault: vault.clone(),
        };
        let leader = leading::start(leader, cancel.clone());
        let uploads = crate::store::start(&config, &hub, &vault, &cancel).unwrap();
        let state = ApiState {
            states: crate::terraform::StateStore::new(hub.clone(), vault.clone()),
            hub: hub.clone(),
            mirrors: Arc::clone(&mirrors),
            sessions: sessions.clone(),
            streams: streams.clone(),
            execs: Execs::default(),
            leader: leader.clone(),
            vault: vault.clone(),
            certificates: certificates.clone(),
            rotation: rotation(&hub, &vault, certificates.clone()),
            config: Arc::new(config),
            uploads: Arc::clone(&uploads),
            denials: denials(&hub, &cancel),
        };
        let supplies = state.supplies();
        let world = World {
            router: router_within(state, limits),
            hub,
            mirrors,
            sessions,
            streams,
            vault,
            certificates,
            leader,
            uploads,
            supplies,
            cancel,
            folder,
        };
        world.ready().await;
        world
    }

    /// Starts the task that puts the authorities into the log.
    pub(super) fn store_authorities(&self) {
        let certificates = certificates(&config(&self.folder));
        let refresh = CredentialRefresh {
            hub: self.hub.clone(),
            vault: self.vault.clone(),
            states: crate::terraform::StateStore::new(self.hub.clone(), self.vault.clone()),
            certificates: certificates.clone(),
            rotation: rotation(&self.hub, &self.vault, certificates),
            copy: self.folder.path().join("authorities"),
            cluster_id: 7,
        };
        let refresh = Arc::new(refresh);
        tokio::spawn(Arc::clone(&refresh).run(self.cancel.clone()));
        self.hub.spawn_duty(&self.cancel, move |_| Arc::clone(&refresh).lead());
    }

    /// Returns the path of the sealing key file.
    pub(super) fn key_file(&self) -> std::path::PathBuf {
        config(&self.folder).key_file()
    }

    async fn ready(&self) {
        let default = muster_model::Key::namespace("default");
        let mut view = self.hub.view();
        let there = view.wait_for(|view| view.state.get(&default).is_some());
        tokio::time::timeout(PATIENCE, there).await.expect("a leader and its first namespace").unwrap();
    }

    /// A request of an administrator.
    pub(super) async fn ask(&self, method: &str, uri: &str, body: impl Into<Body>) -> Answer {
        self.send(admin(method, uri).body(body.into()).unwrap()).await
    }

    pub(super) async fn get(&self, uri: &str) -> Answer {
        self.ask("GET", uri, "").await
    }

    /// GET in this format.
    pub(super) async fn get_as(&self, uri: &str, accept: &str) -> Answer {
        self.send(admin("GET", uri).header(ACCEPT, accept).body(Body::empty()).unwrap()).await
    }

    /// PATCH of this type.
    pub(super) async fn patch(&self, uri: &str, kind: &str, body: &str) -> Answer {
        self.send(admin("PATCH", uri).header(CONTENT_TYPE, kind).body(body.to_owned().into()).unwrap()).await
    }

    /// Sends a request and reads the whole response.
    pub(super) async fn send(&self, request: Request<Body>) -> Answer {
        let answered = tokio::time::timeout(PATIENCE, self.router.clone().oneshot(request));
        let (head, body) = answered.await.expect("an answer in time").unwrap().into_parts();
        let bytes = tokio::time::timeout(PATIENCE, axum::body::to_bytes(body, usize::MAX)).await;
        Answer { code: head.status, headers: head.headers, bytes: bytes.expect("a body in time").unwrap() }
    }

    /// The events of a watch, as they come.
    pub(super) async fn watch(&self, uri: &str) -> Events {
        let request = admin("GET", uri).body(Body::empty()).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        assert_eq!(response.status(), StatusCode::OK, "{uri}");
        let chunks = response.into_body().into_data_stream().map(|chunk| chunk.unwrap());
        Events { chunks: Box::pin(chunks), lines: Vec::new() }
    }

    /// Makes a job of this name; it is suspended, so that nothing moves it.
    pub(super) async fn make_job(&self, name: &str) -> Answer {
        self.ask("POST", "/apis/batch/v1/namespaces/default/jobs", job(name)).await
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.cancel.cancel();
        self.hub.consensus().shutdown();
    }
}

/// A watch that is being read.
pub(super) struct Events {
    chunks: std::pin::Pin<Box<dyn Stream<Item = Bytes> + Send>>,
    lines: Vec<Value>,
}

impl Events {
    /// The next event; `None` at the end of the watch.
    pub(super) async fn next(&mut self) -> Option<Value> {
        while self.lines.is_empty() {
            let chunk =
                tokio::time::timeout(PATIENCE, self.chunks.next()).await.expect("an event in time")?;
            let lines = chunk.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
            self.lines = lines.map(|line| serde_json::from_slice(line).unwrap()).collect();
        }
        Some(self.lines.remove(0))
    }

    /// The next event as `TYPE name`.
    pub(super) async fn next_short(&mut self) -> String {
        let event = self.next().await.expect("another event");
        let name = event.pointer("/object/metadata/name").and_then(Value::as_str).unwrap_or_default();
        format!("{} {name}", event["type"].as_str().unwrap_or_default()).trim_end().to_owned()
    }
}

/// The head of an administrator's request.
pub(super) fn admin(method: &str, uri: &str) -> http::request::Builder {
    let identity = muster_kubeapi::access::Identity {
        name: "admin".to_owned(),
        groups: vec!["system:masters".to_owned()],
    };
    let user = User { identity, impersonator: None, passed_on: true };
    Request::builder().method(method).uri(uri).extension(user)
}

/// A small suspended job.
pub(super) fn job(name: &str) -> String {
    serde_json::json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name, "labels": {"app": name}},
        "spec": {"suspend": true, "template": {"spec": {"restartPolicy": "Never",
            "containers": [{"name": "main", "image": "busybox", "command": ["true"]}]}}},
    })
    .to_string()
}

/// A ConfigMap with one entry.
pub(super) fn config_map(name: &str, value: &str) -> String {
    serde_json::json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"key": value}}).to_string()
}

fn driver(folder: &TempDir, id: ReplicaId, machine: HubMachine) -> Driver<SegmentLogStore, HubMachine> {
    let identity = Identity { cluster: ClusterId(7), replica: id };
    let store = SegmentLogStore::open(&SegmentOptions::new(folder.path(), identity)).unwrap();
    Driver::open(&alone(id), store, machine).unwrap()
}

fn new_vault(config: &ControllerConfig) -> Vault {
    add_key(&config.key_file()).unwrap();
    Vault::open(&config.key_file()).unwrap()
}

fn denials(hub: &Hub, cancel: &CancellationToken) -> Arc<Denials> {
    let denials = Arc::<Denials>::default();
    tokio::spawn(Arc::clone(&denials).commit(hub.clone(), cancel.clone()));
    denials
}

fn certificates(config: &ControllerConfig) -> Certificates {
    let authorities = AuthoritySet::generate(now()).unwrap();
    Certificates::new("controller-1", names(config), authorities, now()).unwrap()
}

fn rotation(hub: &Hub, vault: &Vault, certificates: Certificates) -> Rotation {
    Rotation::new(RotationParts {
        hub: hub.clone(),
        vault: vault.clone(),
        certificates,
        sessions: Sessions::default(),
        cluster_id: 7,
    })
}

fn config(folder: &TempDir) -> ControllerConfig {
    let nowhere: std::net::SocketAddr = "127.0.0.1:1".parse().unwrap();
    ControllerConfig {
        name: "controller-1".to_owned(),
        cluster_id: format!("{:032x}", 7),
        data_dir: folder.path().to_owned(),
        replicas: vec![ReplicaConfig {
            id: 1,
            name: "controller-1".to_owned(),
            api: nowhere.into(),
            agents: nowhere.into(),
            raft: nowhere.into(),
        }],
        ops: nowhere,
        ops_token_file: None,
        join: false,
        listen: None,
        loopback_api: false,
        names: Vec::new(),
        history: Default::default(),
        terraform: crate::config::TerraformConfig::default(),
        secrets_key: None,
        authority: None,
        price_feeds: Vec::new(),
        notifier_urls: Vec::new(),
        probe_urls: Vec::new(),
        backups: None,
        finished_jobs_memory_mib: None,
        election_timeout_ms: None,
        start_patience_seconds: None,
        store: StoreConfig::default(),
    }
}
