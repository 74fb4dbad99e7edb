//! The types by which backends and the agent share the work on a pod's stored files.

use std::path::{Path, PathBuf};

use futures::future::BoxFuture;
use muster_files::RemoteTree;
use muster_files::live::Pruning;
use muster_pod::Template;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The most of a Pod's outputs that are copied to the agent's disk.
pub const COLLECTED_BYTES_MAX: u64 = 20 << 30;

/// A pod's checkpoint folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodCheckpoint {
    /// An absolute path, or one below the pod's working folder.
    pub path: PathBuf,
    /// `None` until the agent has asked the store. The pod must not start before.
    pub restore: Option<Restore>,
}

/// The content with which a checkpoint folder starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Restore {
    /// The job has no checkpoint.
    Nothing,
    /// A download that the backend moves into place.
    Folder(PathBuf),
    /// A tree that the pod fetches itself.
    Tree(TreeName),
}

/// A tree in the store of the pod's namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeName {
    pub name: String,
    /// The size of its files.
    pub bytes: u64,
    /// The folder of a copy in the member's dataset volume, if the agent has made one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sub_path: Option<String>,
}

/// A folder of a pod that the agent reads in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodFolder {
    Checkpoint,
    Outputs,
    /// The folder in which the program started, without its checkpoint folder and what this leaves out.
    Work(Pruning),
}

/// The agent, as a backend with [`muster_model::Capability::DirectFiles`] needs it.
pub trait FileAgent: Send + Sync {
    /// Looks up a tree that a pod waits for.
    fn tree(&self, namespace: String, name: String)
    -> BoxFuture<'_, Result<RemoteTree, muster_files::Error>>;

    /// Lets the agent read the folders of a pod whose program has exited. Returns whether it has stored the outputs.
    fn program_exited(&self, pod: String, code: Option<i32>) -> BoxFuture<'_, bool>;

    /// Lets the agent read the pod's working folder, once its outputs are safe.
    fn outputs_fetched(&self, pod: String, code: Option<i32>) -> BoxFuture<'_, ()>;

    /// Tells a pod's job that its start differs from the usual one.
    fn warn(&self, pod: String, warning: String);
}

impl PodCheckpoint {
    /// Places the job's folder relative to the `workingDir` of a template's first container.
    pub fn new(template: &Value, path: &str) -> PodCheckpoint {
        let working_dir = Template::new(template).program().working_dir().unwrap_or_default();
        PodCheckpoint { path: Path::new(working_dir).join(path), restore: None }
    }
}
