//! The calls that bring files into pods, and out of them.

use futures::future::BoxFuture;
use muster_files::live::Folder;

use crate::{BackendError, Documents, FileAgent, PodFolder, PodId};

/// The files of a backend's pods. The defaults suit pods without any.
pub trait FileAccess {
    /// Connects the backend to the store. The agent calls it once, before it starts a pod.
    fn connect_files(&self, _agent: std::sync::Arc<dyn FileAgent>) {}

    /// Delivers new or changed documents to a started pod.
    fn documents(&self, _pod: PodId, _documents: Documents) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Ok(()) })
    }

    /// Opens a folder of a started pod. It can be read until `Backend::recorded`, or, if the backend calls
    /// [`FileAgent::program_exited`], until that call returns.
    fn open_folder(
        &self,
        _pod: PodId,
        _folder: PodFolder,
    ) -> BoxFuture<'_, Result<Box<dyn Folder>, BackendError>> {
        Box::pin(async { Err(BackendError::NoExec("the pods of this member have no files".to_owned())) })
    }

    /// Puts an ended pod's output files into an empty folder of the agent, on the file system of its state. It follows
    /// no link. Until `Backend::recorded` it may be called again, with the same folder as it was left.
    fn collect_outputs(
        &self,
        _pod: PodId,
        _into: std::path::PathBuf,
    ) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Ok(()) })
    }

    /// Moves an ended pod's checkpoint folder to a new path of the agent, on the file system of its state.
    fn collect_checkpoint(
        &self,
        _pod: PodId,
        _into: std::path::PathBuf,
    ) -> BoxFuture<'_, Result<(), BackendError>> {
        Box::pin(async { Err(BackendError::NoExec("the pod has taken its folders with it".to_owned())) })
    }
}
