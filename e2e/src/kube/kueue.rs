//! A Kueue on one cluster, as its own process: its kinds, its certificate, and queues.
//!
//! This is simpler than a real installation: objects have one version, so none is converted, and workloads are
//! submitted as its webhooks would have mutated them.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use serde_json::{Value, json};

use super::Handle;
use super::controller::{ensure, mount};
use crate::bench::Endpoint;
use crate::bench::process::{Server, free_port};
use crate::local::until_within;
use crate::tools::{self, Tool};

const NAMESPACE: &str = "kueue-system";
/// Secret with Kueue's certificate. In a Pod the kubelet would mount it as files.
const SECRET: &str = "kueue-webhook-server-cert";
const VERSION: &str = "v1beta2";
/// API path prefix of Kueue's objects.
pub const OBJECTS: &str = "/apis/kueue.x-k8s.io/v1beta2";
/// Time without contact after which a MultiKueue worker's Jobs move to another worker.
const WORKER_LOST_AFTER: &str = "30s";
/// The request rate in Kueue's manifests.
pub const DEFAULT_QPS: u32 = 50;
/// Startup timeout of Kueue.
const PATIENCE: Duration = Duration::from_secs(120);

/// Returns Kueue's CRDs, reduced to one version. Kueue requires a conversion webhook in them, which is never called.
fn definitions(folder: &Path) -> anyhow::Result<Vec<Value>> {
    let files = std::fs::read_dir(folder).with_context(|| folder.display().to_string())?;
    let read = |file: std::io::Result<std::fs::DirEntry>| {
        let mut definition: Value = serde_saphyr::from_str(&std::fs::read_to_string(file?.path())?)?;
        let versions = definition["spec"]["versions"].as_array_mut().context("it has versions")?;
        versions.retain(|version| version["name"] == VERSION);
        versions.iter_mut().for_each(|version| version["storage"] = json!(true));
        let nobody =
            json!({"clientConfig": {"url": "https://127.0.0.1:9/"}, "conversionReviewVersions": ["v1"]});
        definition["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": nobody});
        Ok(definition)
    };
    files.map(read).collect()
}

/// Starts Kueue for `frameworks`, with its files in `folder`. It stops on drop.
pub async fn start(cluster: &Handle, frameworks: &[&str], folder: &Path) -> anyhow::Result<Server> {
    start_at(cluster.api(), &cluster.file("kubeconfig"), frameworks, DEFAULT_QPS, &folder.join(&cluster.name))
        .await
}

/// Starts Kueue for any API server, to which it sends at most `qps` requests per second.
pub async fn start_at(
    api: Endpoint,
    kubeconfig: &Path,
    frameworks: &[&str],
    qps: u32,
    folder: &Path,
) -> anyhow::Result<Server> {
    let program = tools::find(Tool::Kueue)?;
    let definitions = definitions(&program.with_file_name("kueue-crds"))?;
    for definition in &definitions {
        ensure(&api, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition).await?;
    }
    ensure(&api, "/api/v1/namespaces", &json!({"metadata": {"name": NAMESPACE}})).await?;
    let secrets = format!("/api/v1/namespaces/{NAMESPACE}/secrets");
    ensure(&api, &secrets, &json!({"metadata": {"name": SECRET}})).await?;
    until_within(PATIENCE, "Kueue's kinds to be served", || async {
        api.get(&format!("{OBJECTS}/clusterqueues")).await.ok()
    })
    .await;
    std::fs::create_dir_all(folder)?;
    let config = folder.join("config.json");
    std::fs::write(&config, configuration(folder, frameworks, qps)?.to_string())?;
    let arguments =
        [format!("--config={}", config.display()), format!("--kubeconfig={}", kubeconfig.display())];
    let server = Server::start(&program, &arguments, &folder.join("log"))?;
    mount(&api, &format!("{secrets}/{SECRET}"), folder).await?;
    Ok(server)
}

/// Returns the configuration from Kueue's manifests, with free ports.
fn configuration(certificates: &Path, frameworks: &[&str], qps: u32) -> anyhow::Result<Value> {
    let port = || anyhow::Ok(format!("127.0.0.1:{}", free_port()?));
    Ok(json!({
        "apiVersion": "config.kueue.x-k8s.io/v1beta2", "kind": "Configuration",
        "namespace": NAMESPACE,
        "health": {"healthProbeBindAddress": port()?},
        "metrics": {"bindAddress": port()?},
        "webhook": {"host": "127.0.0.1", "port": free_port()?, "certDir": certificates},
        "leaderElection": {"leaderElect": false},
        "clientConnection": {"qps": qps, "burst": 2 * qps},
        "controller": {"groupKindConcurrency": {
            "Job.batch": 5, "Workload.kueue.x-k8s.io": 5, "LocalQueue.kueue.x-k8s.io": 1,
            "ClusterQueue.kueue.x-k8s.io": 1, "ResourceFlavor.kueue.x-k8s.io": 1,
        }},
        "integrations": {"frameworks": frameworks},
        "multiKueue": {"workerLostTimeout": WORKER_LOST_AFTER},
        "featureGates": {"VisibilityOnDemand": false},
    }))
}

/// Creates a Kueue object, in `namespace` if its kind has one.
pub async fn make(
    api: &Endpoint,
    kind: &str,
    namespace: Option<&str>,
    name: &str,
    spec: Value,
) -> anyhow::Result<()> {
    let object = json!({
        "apiVersion": format!("kueue.x-k8s.io/{VERSION}"), "kind": kind,
        "metadata": {"name": name}, "spec": spec,
    });
    let scope = namespace.map(|name| format!("/namespaces/{name}")).unwrap_or_default();
    ensure(api, &format!("{OBJECTS}{scope}/{}s", kind.to_lowercase()), &object).await
}

/// Creates a ResourceFlavor, ClusterQueue and LocalQueue, all called `name`, and waits until the queue is active.
pub async fn queue(api: &Endpoint, name: &str, namespace: &str, spec: Value) -> anyhow::Result<()> {
    make(api, "ResourceFlavor", None, name, json!({})).await?;
    make(api, "ClusterQueue", None, name, spec).await?;
    ensure(api, "/api/v1/namespaces", &json!({"metadata": {"name": namespace}})).await?;
    make(api, "LocalQueue", Some(namespace), name, json!({"clusterQueue": name})).await?;
    until_within(PATIENCE, "Kueue's queue to be active", || async {
        let queue = api.get(&format!("{OBJECTS}/clusterqueues/{name}")).await.ok()?;
        let conditions = queue["status"]["conditions"].as_array()?;
        let is_active = |condition: &Value| condition["type"] == "Active" && condition["status"] == "True";
        conditions.iter().any(is_active).then_some(())
    })
    .await;
    Ok(())
}
