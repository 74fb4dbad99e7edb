//! Turns the calling process into a container, without a daemon and without root (decision 0136).
//!
//! ```text
//!  Container --> root: overlay of the layers, /dev, /proc, /sys, mounts, CDI hooks --> pivot_root
//!            --> user --> seccomp --> capabilities --> exec
//! ```
//!
//! The caller is root of the pod's user namespace, and already in its PID, IPC and UTS namespaces. Containers share the
//! machine's network. Images and volumes are not trusted, so every path in them is resolved by [`Jail`].
//! docs/reference/containers.md lists the protections.

mod allowed_calls;
mod capabilities;
pub mod cdi;
mod cgroup;
mod device_filter;
mod hooks;
mod inherited;
mod jail;
mod kernel_folders;
mod mount;
mod owners;
mod probe;
mod processes;
mod root;
mod seccomp;
mod spec;
mod start;
mod team;
mod terminal;
mod user;
mod user_ids;

pub use capabilities::Capabilities;
pub use cgroup::{Cgroup, CgroupDoor, Limits};
pub use jail::{Jail, LastLink, Parents, Place};
pub use mount::bind_file_read_only;
pub use owners::give_tree;
pub use probe::{probe, probe_team};
pub use processes::usual_processes_max;
pub use root::CHANGES_FOLDER;
pub use spec::{Container, FolderMode, Mount, Privileges, Program, Root, Source, User};
pub use start::{StartError, create, join};
pub use user::user_variables;
pub use user_ids::UserIds;
