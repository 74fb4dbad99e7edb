//! The parameters of a test cluster.

use std::path::PathBuf;

/// The settings of a cluster.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Name of the cluster and of its kubeconfig context.
    pub name: String,
    /// Starts at 1; the API server is at 10.77.NUMBER.2.
    pub number: u8,
    /// Folder for the cluster's files.
    pub folder: PathBuf,
    /// The prefix of its cgroup.
    pub cgroup: String,
}

/// Returns the name of a cluster's second Node.
pub fn spare_name(cluster: &str) -> String {
    format!("{cluster}-spare")
}
