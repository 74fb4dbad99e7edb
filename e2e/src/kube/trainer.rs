//! Kubeflow Trainer on a cluster that also runs the JobSet controller: the reference for Muster's handling of
//! TrainJobs.

use std::path::Path;

use serde_json::{Value, json};

use super::certificates::Certificates;
use super::controller::{WebhookFiles, define, ensure};
use super::{Handle, controller};
use crate::bench::process::{Server, free_port};
use crate::tools::{self, Tool};

/// A running Trainer. Dropping it stops the process and deletes its certificate files.
pub struct Trainer {
    _server: Server,
    _certificate: WebhookFiles,
}

impl Trainer {
    /// Starts Trainer with the runtime `torch-distributed` and without its webhook, which only validates.
    pub async fn start(cluster: &Handle, folder: &Path) -> anyhow::Result<Trainer> {
        let program = tools::find(Tool::Trainer)?;
        let api = cluster.api();
        let read = |file: &str| -> anyhow::Result<Value> {
            let text = std::fs::read_to_string(program.with_file_name("trainer-crds").join(file))?;
            Ok(serde_saphyr::from_str(&text)?)
        };
        for kind in ["clustertrainingruntimes", "trainingruntimes", "trainjobs"] {
            let definition = read(&format!("trainer.kubeflow.org_{kind}.yaml"))?;
            define(&api, &definition).await?;
        }
        let certificate = WebhookFiles::new()?;
        let made = Certificates::make(folder, "127.0.0.1")?;
        for kind in ["crt", "key"] {
            let file = certificate.path().join(format!("tls.{kind}"));
            std::fs::copy(made.file(&format!("server.{kind}")), file)?;
        }
        let settings = json!({
            "apiVersion": "config.trainer.kubeflow.org/v1alpha1",
            "certManagement": {"enable": false}, "webhook": {"host": "127.0.0.1", "port": free_port()?},
        });
        let server = controller::start(&program, cluster, folder, settings)?;
        let runtimes = "/apis/trainer.kubeflow.org/v1alpha1/clustertrainingruntimes";
        ensure(&api, runtimes, &read("torch_distributed.yaml")?).await?;
        Ok(Trainer { _server: server, _certificate: certificate })
    }
}
