//! Where pods run: one trait, several backends, one conformance suite that all of them pass.
//!
//! ```text
//!  machine --PodSpec--> Backend --> process     one shim per pod, real processes
//!     ^                    |        kubernetes  one Pod per pod on a cluster
//!     |                    |        slurm       one allocation per attempt, with shims inside
//!     |                    |        simulated   plays pods by a script on a clock
//!     +----ObservedPod-----+
//! ```
//!
//! A backend executes and observes; it makes no decisions about jobs. Its state is on disk, so that a new agent adopts
//! the pods of an earlier one. Under `restartPolicy: OnFailure` it restarts containers in place and counts the
//! restarts; the machine enforces the limit.

mod documents;
mod error;
mod exec;
mod files;
mod folder;
pub(crate) mod gang;
pub mod kubernetes;
mod log_filter;
mod log_reader;
mod log_stream;
mod logs;
mod nodes;
mod open;
mod open_pods;
mod pod;
pub(crate) mod port_variable;
pub mod process;
pub mod simulated;
pub mod slurm;
mod team_cache;
mod variables;

pub use documents::{DocumentKind, Documents, PodDocument};
pub use error::{BackendError, RefusalReason};
pub use exec::{Exec, ExecInput, ExecOptions, ExecOutput};
pub use files::{COLLECTED_BYTES_MAX, FileAgent, PodCheckpoint, PodFolder, Restore, TreeName};
use futures::future::BoxFuture;
pub use logs::{LogOptions, LogOutput, LogStream};
use muster_files::live::Folder;
pub use muster_model::{Capabilities, Capability};
use muster_proto::federation::pb::{TaskResult, member_task::Task};
pub use nodes::{NodeList, NodeQuery};
pub use open::huge_pages;
pub(crate) use open::{Opened, Opening, open_backend};
pub(crate) use pod::is_ready;
pub use pod::{
    Gang, GpuAccess, HeadlessService, ObservedPod, PodData, PodFiles, PodId, PodSpec, PodState, Started,
    Stop, WholeAttempt,
};
pub use team_cache::TeamCache;
use tokio::sync::watch;
pub(crate) use variables::Variables;

pub use crate::shim::deadline::FenceGrant;
pub use crate::shim::protocol::StopReason;
pub use crate::shim::record::{ContainerEnd, ContainerState, ContainerStatus, ExitReason, ExitRecord};
pub use crate::shim::spec::PodIdentity;

/// A place that runs pods.
///
/// Calls are idempotent: starting a started pod, stopping an ended pod and removing a removed pod all succeed.
pub trait Backend: Send + Sync {
    /// Returns the capabilities that the member reports to the hub. The conformance suite checks each claim.
    fn capabilities(&self) -> Capabilities;

    /// Returns the images that pods can start from without a pull, in order.
    fn cached_images(&self) -> Vec<muster_model::ImageKey> {
        Vec::new()
    }

    /// Whether a fence deadline is kept even when agent and shim are killed. This can change while the agent runs.
    fn can_fence(&self) -> bool;

    /// Announces pods whose starts follow, and which get one allocation. A pod that was not announced gets its own.
    fn announce(&self, _attempt: WholeAttempt) {}

    /// Starts a pod and returns once its command was executed or found impossible to execute, or, where a scheduler comes
    /// first, once the pod was handed to it. The id names it: a second start of one id starts nothing. [`BackendError::TooLate`] when its fence deadline came first,
    /// [`BackendError::Missing`] while something that its template names is not there, [`BackendError::Unavailable`] while the
    /// pod is not taken for another reason.
    fn start(&self, pod: PodSpec) -> BoxFuture<'_, Result<Started, BackendError>>;

    /// Sends SIGTERM to a pod's programs, and SIGKILL after the grace period. Returns when the request is
    /// accepted, not when the pod has ended. Also resolves an unknown pod state.
    fn stop(&self, pod: PodId, stop: Stop) -> BoxFuture<'_, Result<(), BackendError>>;

    /// Returns whether new pods can start now. Checked before an attempt is acknowledged to the hub.
    fn may_accept(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { true })
    }

    /// Checks whether these pods of one attempt may be moved now. [`BackendError::Unavailable`] names the blocker.
    fn may_move(&self, _pods: Vec<PodId>) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Ok(()) })
    }

    /// Moves a pod's fence deadline later. [`BackendError::Fenced`] once the fence began: that is final.
    fn renew(&self, pod: PodId, grant: FenceGrant) -> BoxFuture<'_, Result<(), BackendError>>;

    /// Every pod that was not removed, those of earlier agents included, by id.
    fn observe(&self) -> BoxFuture<'_, Result<Vec<ObservedPod>, BackendError>>;

    /// Returns the pods that may have changed, omitting those whose end an earlier call reported. Supports one caller.
    fn observe_changed(&self) -> BoxFuture<'_, Result<Vec<ObservedPod>, BackendError>> {
        self.observe()
    }

    /// Waits until a pod that the last `observe` called running may have ended. For one waiter.
    fn changed(&self) -> BoxFuture<'_, ()>;

    /// Forgets an ended pod, with its log and folder. Only after its end was reported.
    fn remove(&self, pod: PodId) -> BoxFuture<'_, Result<(), BackendError>>;

    /// Notifies the backend that a pod's end is in the journal.
    fn recorded(&self, _pod: &PodId) {}

    /// Puts an ended pod's output files into an empty folder of the agent, on the file system of its state. It follows
    /// no link. Until [`Backend::recorded`] it may be called again, with the same folder as it was left.
    fn collect_outputs(
        &self,
        _pod: PodId,
        _into: std::path::PathBuf,
    ) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Ok(()) })
    }

    /// Opens a folder of a started pod. It can be read until [`Backend::recorded`], or, if the backend calls
    /// [`FileAgent::program_exited`], until that call returns.
    fn open_folder(
        &self,
        _pod: PodId,
        _folder: PodFolder,
    ) -> BoxFuture<'_, Result<Box<dyn Folder>, BackendError>> {
        Box::pin(async { Err(BackendError::NoExec("the pods of this member have no files".to_owned())) })
    }

    /// Connects the backend to the store. The agent calls it once, before it starts a pod.
    fn connect_files(&self, _agent: std::sync::Arc<dyn FileAgent>) {}

    /// A pod's output, as the kubelet serves it.
    fn logs(&self, pod: PodId, options: LogOptions) -> BoxFuture<'_, Result<LogStream, BackendError>>;

    /// Runs a command with the pod's environment, folder and limits, or attaches to a container. The command is killed
    /// when the pod ends or its output is dropped. Fails with [`BackendError::NoExec`] if there is nothing to run it
    /// in.
    fn exec(&self, pod: PodId, options: ExecOptions) -> BoxFuture<'_, Result<Exec, BackendError>>;

    /// Connects to a TCP port of a pod. The session's standard input and output carry the bytes.
    fn forward(&self, _pod: PodId, _port: u16) -> BoxFuture<'_, Result<Exec, BackendError>> {
        Box::pin(async { Err(BackendError::NoExec("the pods of this member have no ports".to_owned())) })
    }

    /// Like [`Backend::forward`] for a gateway, whose callers have no right to anything but the pod's own server.
    fn forward_to_server(&self, pod: PodId, port: u16) -> BoxFuture<'_, Result<Exec, BackendError>> {
        self.forward(pod, port)
    }

    /// Returns the address of a running pod, if the agent is in the pods' network.
    fn direct_address(&self, _pod: &PodId) -> Option<std::net::IpAddr> {
        None
    }

    /// Does the backend's part of a task of the hub.
    fn task(&self, _task: Task) -> BoxFuture<'_, anyhow::Result<TaskResult>> {
        Box::pin(async { Ok(TaskResult::default()) })
    }

    /// Delivers new or changed documents to a started pod.
    fn documents(&self, _pod: PodId, _documents: Documents) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Ok(()) })
    }

    /// Returns the switch for an injected outage of the Kubernetes cluster, if there is one.
    fn outage(&self) -> Option<watch::Sender<bool>> {
        None
    }

    /// Returns a page of the cluster's Nodes that match the query, or `None` if the member has no cluster.
    fn nodes(&self, _query: NodeQuery) -> BoxFuture<'_, Result<Option<NodeList>, BackendError>> {
        Box::pin(async { Ok(None) })
    }

    /// Cordons or uncordons a Node of the cluster. A missing Node is ignored.
    fn close_node(&self, _name: String, _closed: bool) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Ok(()) })
    }

    /// Marks a Node whose machine the cloud has terminated, so that its attempts end. Does nothing without a cluster.
    fn mark_terminated(&self, _name: String) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Ok(()) })
    }

    /// Evicts a pod, by default with its own grace period. Fails with [`BackendError::Unavailable`] while a disruption
    /// budget blocks it, and with [`BackendError::NoCluster`] if the backend cannot evict single pods.
    fn evict(&self, _pod: PodId, _grace_seconds: Option<u32>) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Err(BackendError::NoCluster) })
    }

    /// Ends a pod that a user deleted, whatever its disruption budgets say. That counts as a failure of its job.
    fn delete(&self, pod: PodId, grace_seconds: u32) -> BoxFuture<'_, Result<(), BackendError>> {
        let grace_ms = u64::from(grace_seconds) * 1_000;
        self.stop(pod, Stop { grace_ms, reason: StopReason::Evicted, is_move: false })
    }

    /// The name of the Node at a position of the member, where the backend has Nodes of its own.
    fn node_name(&self, _position: u32) -> Option<String> {
        None
    }
}
