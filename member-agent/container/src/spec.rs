//! The description of a container. It is stored in its pod's folder, and has no secrets.

use std::ffi::OsString;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::cdi::{DeviceMount, Edits};
use crate::{Capabilities, UserIds};

/// Everything about a container but its program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Container {
    pub root: Root,
    pub mounts: Vec<Mount>,
    /// Its GPUs and other devices.
    pub devices: Edits,
    pub user_ids: UserIds,
    /// The uid and gid that a root agent gives it on the machine. `user_ids` is then `One`.
    #[serde(default)]
    pub team: Option<u32>,
    pub user: User,
    pub privileges: Privileges,
    /// The limit on its processes and threads.
    #[serde(default)]
    pub processes_max: Option<u64>,
    /// Mounted folders whose content is given to its user.
    pub owned: Vec<PathBuf>,
    /// The home for a user who has no writable one. With it, a user whom the image does not list also gets a name.
    #[serde(default)]
    pub spare_home: Option<PathBuf>,
}

/// The unpacked image below a container's own changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Root {
    /// The folder that holds the layers.
    pub folder: PathBuf,
    /// The names of the layers, the topmost first.
    pub layers: Vec<String>,
    /// Folders that an upper layer has without naming them, with the settings that a lower layer gave them.
    pub modes: Vec<FolderMode>,
    pub is_read_only: bool,
}

/// The owner and mode of a folder in an image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderMode {
    pub path: PathBuf,
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    pub source: Source,
    /// An absolute path in the container.
    pub target: PathBuf,
    pub is_read_only: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// A path that the agent has chosen.
    Machine(PathBuf),
    /// A path within a volume, in which other containers may have left links.
    Volume { folder: PathBuf, sub_path: PathBuf },
}

/// The user of a container's processes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// A name in the image's `/etc/passwd` or a number. Empty means root.
    pub user: String,
    /// A name in the image's `/etc/group` or a number. Empty means the user's own group.
    pub group: String,
    pub more_groups: Vec<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Privileges {
    pub capabilities: Capabilities,
    /// Whether setuid programs gain their owner's rights.
    pub may_escalate: bool,
    pub has_seccomp: bool,
}

/// The program to execute in a container. It may hold secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    pub argv: Vec<String>,
    /// Later entries win.
    pub env: Vec<(OsString, OsString)>,
    pub working_dir: PathBuf,
}

impl From<&DeviceMount> for Mount {
    fn from(mount: &DeviceMount) -> Mount {
        Mount {
            source: Source::Machine(mount.host_path.clone()),
            target: mount.container_path.clone(),
            is_read_only: mount.options.iter().any(|option| option == "ro"),
        }
    }
}
