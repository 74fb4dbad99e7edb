//! Kubeflow's training operator on one cluster: the reference for Muster's handling of PyTorchJobs.

use std::path::Path;

use serde_json::{Value, json};

use super::Handle;
use super::controller::{WebhookFiles, define, ensure, mount};
use crate::bench::process::{Server, free_port};
use crate::tools::{self, Tool};

const NAMESPACE: &str = "kubeflow";
/// Secret with the operator's certificate. In a Pod the kubelet would mount it as files.
const SECRET: &str = "training-operator-webhook-cert";

/// A running operator. Dropping it stops the process and deletes its certificate files.
pub struct TrainingOperator {
    _server: Server,
    _certificate: WebhookFiles,
}

impl TrainingOperator {
    /// Starts the operator. Workers get an init container of `image` that, unlike the default, does not wait for the
    /// master: the address lookup here fails if any of the names it tries is unknown.
    pub async fn start(cluster: &Handle, image: &str, folder: &Path) -> anyhow::Result<TrainingOperator> {
        let program = tools::find(Tool::TrainingOperator)?;
        let api = cluster.api();
        let definition =
            program.with_file_name("training-operator-crds").join("kubeflow.org_pytorchjobs.yaml");
        let definition: Value = serde_saphyr::from_str(&std::fs::read_to_string(definition)?)?;
        define(&api, &definition).await?;
        ensure(&api, "/api/v1/namespaces", &json!({"metadata": {"name": NAMESPACE}})).await?;
        let secrets = format!("/api/v1/namespaces/{NAMESPACE}/secrets");
        ensure(&api, &secrets, &json!({"metadata": {"name": SECRET}})).await?;
        let waits = folder.join("init-container.yaml");
        std::fs::write(
            &waits,
            json!([{"name": "init-pytorch", "image": image, "command": ["sh", "-c", ":"]}]).to_string(),
        )?;
        let arguments = [
            format!("--kubeconfig={}", cluster.file("kubeconfig").display()),
            "--enable-scheme=pytorchjob".to_owned(),
            format!("--pytorch-init-container-template-file={}", waits.display()),
            format!("--metrics-bind-address=127.0.0.1:{}", free_port()?),
            format!("--health-probe-bind-address=127.0.0.1:{}", free_port()?),
            format!("--webhook-server-port={}", free_port()?),
        ];
        let certificate = WebhookFiles::new()?;
        let server = Server::start(&program, &arguments, &folder.join("training-operator.log"))?;
        mount(&api, &format!("{secrets}/{SECRET}"), certificate.path()).await?;
        Ok(TrainingOperator { _server: server, _certificate: certificate })
    }
}
