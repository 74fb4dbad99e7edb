//! The upstream LeaderWorkerSet controller on one cluster, with its webhooks for sets and pods: the reference for
//! Muster's handling of LeaderWorkerSets.

use std::path::Path;
use std::time::Duration;

use serde_json::json;

use super::controller::{Asked, Webhooks, define_all, ensure};
use super::{Handle, controller};
use crate::bench::process::Server;
use crate::local::until_within;
use crate::tools::{self, Tool};

/// Returns the API path of a namespace's LeaderWorkerSets.
pub fn path(namespace: &str) -> String {
    format!("/apis/leaderworkerset.x-k8s.io/v1/namespaces/{namespace}/leaderworkersets")
}

/// The Pod webhook applies to the Pods of any LeaderWorkerSet.
const PODS: Asked<'_> =
    Asked { api: "v1", kind: "Pod", plural: "pods", label: Some("leaderworkerset.sigs.k8s.io/name") };
/// Startup timeout of the controller.
const PATIENCE: Duration = Duration::from_secs(120);

/// Stops the controller and unregisters its Pod webhooks, so that matching Pods can still be created.
pub async fn stop(running: Server, cluster: &Handle) -> anyhow::Result<()> {
    drop(running);
    Webhooks::forget(&cluster.api(), &PODS).await
}

/// Starts the controller with its files in `folder` and waits until its webhook answers.
pub async fn start(cluster: &Handle, namespace: &str, folder: &Path) -> anyhow::Result<Server> {
    let program = tools::find(Tool::LeaderWorkerSet)?;
    let api = cluster.api();
    ensure(&api, "/api/v1/namespaces", &json!({"metadata": {"name": namespace}})).await?;
    define_all(&api, &program.with_file_name("lws-crds")).await?;
    let webhooks = Webhooks::new(cluster, folder)?;
    let settings = json!({
        "apiVersion": "config.lws.x-k8s.io/v1alpha1",
        "internalCertManagement": {"enable": false}, "webhook": webhooks.options(),
    });
    let server = controller::start(&program, cluster, folder, settings)?;

    let (group, plural) = ("leaderworkerset.x-k8s.io/v1", "leaderworkersets");
    webhooks.ask(&api, &Asked { api: group, kind: "LeaderWorkerSet", plural, label: None }).await?;
    webhooks.ask(&api, &PODS).await?;
    let pod = json!({"spec": {"containers": [{"name": "any", "image": "any"}]}});
    let any = json!({
        "apiVersion": group, "kind": "LeaderWorkerSet", "metadata": {"name": "any"},
        "spec": {"leaderWorkerTemplate": {"workerTemplate": pod}},
    });
    let tried = format!("{}?dryRun=All", path(namespace));
    until_within(PATIENCE, "LeaderWorkerSet's controller to complete one", || async {
        let set = api.post(&tried, &any).await.ok()?;
        set["spec"]["networkConfig"].is_object().then_some(())
    })
    .await;
    Ok(server)
}
