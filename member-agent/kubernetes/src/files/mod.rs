//! Working folders, datasets, checkpoints and outputs inside a Pod (decision 0018).
//!
//! ```text
//!  agent --exec: receive--> loader, an init container --emptyDir--> the user's containers
//!  agent <--exec: send----- keeper, a second container <--emptyDir-- the first container
//!  agent <--exec: serve---> either helper <--signed URLs--> bucket        checkpoints, and all large files
//! ```
//!
//! `template` adds the two helpers to a Pod, `helper` is their program, `stream` is the format of a folder on its way,
//! and `state` reads their status. Nothing here calls the cluster; the agent's side is `courier`.

pub(crate) mod cache;
mod helper;
mod inputs;
mod state;
pub(crate) mod stream;
mod template;

use muster_backend::{ContainerState, ContainerStatus};

pub use helper::run_files_helper;
pub(crate) use inputs::{
    FolderCopy, Source, checkpoint_folder, copies, outputs_folder, staging, work_folder,
};
pub(crate) use state::{GIVEN_UP_SECONDS, Helpers, Stage};
pub(crate) use template::{KeeperUser, add_files, has_loader, keepers, loads, request_storage};

/// The init container that waits until all folders have arrived.
pub(crate) const LOADER: &str = "muster-files";
/// The container that keeps the Pod, and so its outputs, until the agent has them.
pub(crate) const KEEPER: &str = "muster-outputs";
/// The first words of every command of a helper.
pub(crate) const COMMAND: [&str; 2] = ["muster", "pod-files"];

/// Where helpers mount the volume with the files.
const FILES_PATH: &str = "/muster-files";
/// Where helpers mount the volume with their marker files.
const MARKERS_PATH: &str = "/muster-markers";
/// The folder for outputs within the volume.
const OUTPUT: &str = "output";
/// The working folder within the volume.
const WORKDIR: &str = "workdir";
/// The checkpoint within the volume. The loader moves it into the working folder if it belongs there.
const CHECKPOINT: &str = "checkpoint";
const WORKDIR_PATH: &str = "/muster/workdir";
const OUTPUT_PATH: &str = "/muster/output";

/// Whether a Pod holds its Node only for its helpers, which move its files before its program starts or after it ends.
pub fn moves_files(containers: &[ContainerStatus]) -> bool {
    let runs = |container: &&ContainerStatus| matches!(container.state, ContainerState::Running { .. });
    let is_running = |name: &str| containers.iter().filter(runs).any(|container| container.name == name);
    let program = containers.iter().find(|container| !container.init);
    let has_exited = program.is_some_and(|program| matches!(program.state, ContainerState::Ended(_)));
    is_running(LOADER) || (has_exited && is_running(KEEPER))
}
