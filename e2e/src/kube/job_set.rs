//! The upstream JobSet controller and its webhook on one cluster: the reference for Muster's handling of JobSets.

use std::path::Path;
use std::time::Duration;

use serde_json::json;

use super::controller::{Asked, Webhooks, define_all, ensure};
use super::{Handle, controller};
use crate::bench::process::Server;
use crate::local::until_within;
use crate::tools::{self, Tool};

/// Returns the API path of a namespace's JobSets.
pub fn path(namespace: &str) -> String {
    format!("/apis/jobset.x-k8s.io/v1alpha2/namespaces/{namespace}/jobsets")
}

/// Startup timeout of the controller.
const PATIENCE: Duration = Duration::from_secs(120);

/// Starts the controller with its files in `folder` and waits until its webhook answers. It stops on drop.
pub async fn start(cluster: &Handle, namespace: &str, folder: &Path) -> anyhow::Result<Server> {
    let program = tools::find(Tool::JobSet)?;
    let api = cluster.api();
    ensure(&api, "/api/v1/namespaces", &json!({"metadata": {"name": namespace}})).await?;
    define_all(&api, &program.with_file_name("jobset-crds")).await?;

    let webhooks = Webhooks::new(cluster, folder)?;
    let settings = json!({
        "apiVersion": "config.jobset.x-k8s.io/v1alpha1",
        "internalCertManagement": {"enable": false}, "webhook": webhooks.options(),
    });
    let server = controller::start(&program, cluster, folder, settings)?;

    let asked = Asked { api: "jobset.x-k8s.io/v1alpha2", kind: "JobSet", plural: "jobsets", label: None };
    webhooks.ask(&api, &asked).await?;
    let empty = json!({
        "apiVersion": "jobset.x-k8s.io/v1alpha2", "kind": "JobSet", "metadata": {"name": "any"}, "spec": {},
    });
    let tried = format!("{}?dryRun=All", path(namespace));
    until_within(PATIENCE, "JobSet's controller to complete JobSets", || async {
        let set = api.post(&tried, &empty).await.ok()?;
        set["spec"]["network"].is_object().then_some(())
    })
    .await;
    Ok(server)
}
