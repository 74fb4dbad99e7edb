//! The settings of a member on Kubernetes.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::Value;

use crate::fencing::FenceConfig;
use crate::objects::gang_network::GangNetwork;

#[derive(Clone, Debug, Default)]
pub struct KubernetesSettings {
    /// How sidecars of fenced Pods reach the agent, and the image of all helpers. Without it, the cluster keeps no
    /// fence deadlines, and no files are copied into or out of Pods.
    pub fence: Option<FenceConfig>,
    /// The Pod volume through which Nodes access the agent's dataset folder. Without it, each Pod gets a copy.
    pub dataset_volume: Option<Value>,
    /// The namespaces that the agent may use; empty: all.
    pub namespaces: Vec<String>,
    /// The contents of the files that the site's variables name, by variable.
    pub site_files: BTreeMap<String, bytes::Bytes>,
    /// The fast network that the pods of gangs get.
    pub gang_network: Option<GangNetwork>,
    /// The Docker configuration that pulls the helpers' image.
    pub pull_secret: Option<PathBuf>,
}
