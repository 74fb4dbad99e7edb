//! Reads objects of any kind from a cluster, for commands that import its settings.

use std::path::PathBuf;

use serde_json::Value;
use tokio::sync::watch;

use super::calls::within;
use super::connect::Access;

/// A read-only client of a cluster.
pub struct ClusterReader {
    client: kube::Client,
    /// The client's outage switch, which stays off.
    _outage: watch::Sender<bool>,
}

impl std::fmt::Debug for ClusterReader {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("ClusterReader").finish_non_exhaustive()
    }
}

impl ClusterReader {
    /// Prepares a client for `context`. Nothing is sent yet.
    ///
    /// # Errors
    /// The kubeconfig or the context cannot be used.
    pub async fn open(context: &str, kubeconfig: Option<PathBuf>) -> anyhow::Result<ClusterReader> {
        let outage = watch::Sender::new(false);
        let client =
            Access { kubeconfig, context: Some(context.to_owned()) }.connect(outage.subscribe()).await?;
        Ok(ClusterReader { client, _outage: outage })
    }

    /// The object or list at `path`, or null if the cluster has none.
    ///
    /// # Errors
    /// The API server does not answer or refuses the request.
    pub async fn get(&self, path: &str) -> anyhow::Result<Value> {
        let request = http::Request::get(path).body(Vec::new())?;
        let read = async {
            match self.client.request(request).await {
                Err(kube::Error::Api(status)) if status.code == 404 => Ok(Value::Null),
                answer => answer,
            }
        };
        Ok(within(read).await?)
    }
}
