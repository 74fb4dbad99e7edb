//! The peer: a Kueue on each cluster, and one on a cluster in front of them that hands Jobs on.

use serde_json::json;

use super::super::endpoint::Endpoint;
use super::super::process::{Folder, Server};
use super::super::report::Role;
use super::Dispatcher;
use crate::kube::{Handle, kueue};

/// Name of the Kueue objects, including the queue that Jobs refer to.
const NAME: &str = "all";

/// Kueue on all clusters, until it is dropped.
pub struct MultiKueue {
    servers: Vec<Server>,
    api: Endpoint,
    _folder: Folder,
}

impl MultiKueue {
    /// Starts Kueue on all clusters and waits until the queues accept Jobs.
    pub async fn start(front: &Handle, workers: &[Handle]) -> anyhow::Result<MultiKueue> {
        let folder = Folder::new("multikueue")?;
        let mut servers = Vec::new();
        for cluster in workers.iter().chain([front]) {
            servers.push(kueue::start(cluster, &["batch/job"], folder.path()).await?);
        }
        for worker in workers {
            queue(&worker.api(), None).await?;
        }
        queue(&front.api(), Some(workers)).await?;
        Ok(MultiKueue { servers, api: front.api(), _folder: folder })
    }

    /// Returns MultiKueue as a Job dispatcher.
    pub fn dispatcher(&self) -> Dispatcher {
        Dispatcher {
            role: Role::Peer,
            api: self.api.clone(),
            processes: self.servers.iter().map(Server::pid).collect(),
            prepare: |job| {
                job["metadata"]["labels"] = json!({"kueue.x-k8s.io/queue-name": NAME});
                job["spec"]["suspend"] = json!(true);
                job["spec"]["managedBy"] = json!("kueue.x-k8s.io/multikueue");
            },
        }
    }
}

/// Creates a queue that admits all Jobs and dispatches them to `workers`, if given.
async fn queue(api: &Endpoint, workers: Option<&[Handle]>) -> anyhow::Result<()> {
    let mut spec = json!({"namespaceSelector": {}, "resourceGroups": [{
        "coveredResources": ["cpu", "memory", "nvidia.com/gpu"],
        "flavors": [{"name": NAME, "resources": [
            {"name": "cpu", "nominalQuota": "100000"},
            {"name": "memory", "nominalQuota": "1000Ti"},
            {"name": "nvidia.com/gpu", "nominalQuota": "100000"},
        ]}],
    }]});
    if let Some(workers) = workers {
        for worker in workers {
            let kubeconfig = json!({"locationType": "Path", "location": worker.file("kubeconfig")});
            let source = json!({"clusterSource": {"kubeConfig": kubeconfig}});
            kueue::make(api, "MultiKueueCluster", None, &worker.name, source).await?;
        }
        let names: Vec<&str> = workers.iter().map(|worker| &*worker.name).collect();
        let clusters = json!({"clusters": names});
        kueue::make(api, "MultiKueueConfig", None, NAME, clusters).await?;
        let parameters = json!({"apiGroup": "kueue.x-k8s.io", "kind": "MultiKueueConfig", "name": NAME});
        let check = json!({"controllerName": "kueue.x-k8s.io/multikueue", "parameters": parameters});
        kueue::make(api, "AdmissionCheck", None, NAME, check).await?;
        spec["admissionChecksStrategy"] = json!({"admissionChecks": [{"name": NAME}]});
    }
    kueue::queue(api, NAME, "default", spec).await
}
