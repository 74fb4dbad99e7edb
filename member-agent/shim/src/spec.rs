//! The spec that the agent writes before it starts a shim, and the file names in a pod's folder.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use muster_container::{Cgroup, Container, Limits};
use serde::{Deserialize, Serialize};

use crate::deadline::FenceGrant;
use crate::durable;
use crate::error::ShimError;
use crate::identity::ProcessIdentity;
use crate::isolation::IsolationRequest;

/// The spec, written durably by the agent.
pub const SPEC_FILE: &str = "spec.json";
/// The lock that a shim holds as long as it lives.
pub const LOCK_FILE: &str = "lock";
/// The shim's process identity.
pub const SHIM_FILE: &str = "shim.json";
/// How the pod ended, written durably by the shim.
pub const EXIT_FILE: &str = "exit.json";
/// The container statuses of a running pod. Invalid after a reboot.
pub const CONTAINERS_FILE: &str = "containers.json";
/// The initial working directory of a pod's processes.
pub const WORK_FOLDER: &str = "work";
/// The folder for the pod's outputs.
pub const OUTPUTS_FOLDER: &str = "outputs";
/// The folder that takes the place of the two above in a pod that Muster has written, or a link to it.
pub const SURROUNDINGS_FOLDER: &str = "muster";
/// The folder of the pod's volumes.
pub const VOLUMES_FOLDER: &str = "volumes";
/// The folder for files that Muster redirects, and deletes at the pod's end.
pub const SCRATCH_FOLDER: &str = "scratch";
/// The folder that containers with mounts have as their root.
pub const ROOT_FOLDER: &str = "root";
/// The folder with the changes that each container has made to its image.
pub const CONTAINERS_FOLDER: &str = "containers";
/// The control socket.
pub const SOCKET_FILE: &str = "shim.sock";
/// The log of a pod with one container; the older half is beside it with [`OLD_LOG_SUFFIX`]. With several containers
/// each has its own, with its name behind a dash.
pub const LOG_FILE: &str = "log";
/// The file name suffix of a log's older half.
pub const OLD_LOG_SUFFIX: &str = ".1";
/// The smallest allowed log cap: several batches of the log writer.
pub const MIN_LOG_CAP_BYTES: u64 = 128 * 1024;

/// Identifies a pod and its attempt in every record about the pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodIdentity {
    /// Name of the Pod as users see it.
    pub name: String,
    /// Namespace of the job.
    pub namespace: String,
    /// Name of the job.
    pub job: String,
    /// Uid of the job.
    pub job_uid: String,
    /// Epoch of the attempt, in decimal.
    pub epoch: String,
    /// Completion index, for Indexed jobs.
    pub index: Option<u32>,
    /// GPUs the pod was assigned, as the inventory names them.
    pub gpus: Vec<String>,
}

/// A fully resolved pod, ready to run. The spec is stored on disk, so values from Secrets are kept in
/// [`super::confidential::Confidential`] instead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShimSpec {
    /// Version of this record.
    pub version: u32,
    pub pod: PodIdentity,
    /// The boot that the fence's clock readings belong to. Empty while the spec waits for another machine.
    pub boot_id: String,
    /// At least one main container. Init containers and sidecars first, in their order.
    pub containers: Vec<ContainerSpec>,
    /// Milliseconds between SIGTERM and SIGKILL.
    pub grace_ms: u64,
    /// The fence deadline; none when the attempt is not fenced.
    pub fence: Option<FenceGrant>,
    pub isolation: IsolationRequest,
    #[serde(default)]
    pub restart: RestartPolicy,
    /// Volumes that containers mount.
    #[serde(default)]
    pub volumes: Vec<VolumeSpec>,
    /// Whether confidential data follows on the launcher's standard input.
    #[serde(default)]
    pub is_confidential: bool,
    /// The pod's disk limits, which the agent enforces.
    #[serde(default)]
    pub disk: DiskLimits,
    /// How long the pod may be active, init containers and restarts included (Kubernetes API,
    /// `PodSpec.activeDeadlineSeconds`).
    #[serde(default)]
    pub active_deadline_ms: Option<u64>,
    /// The folders of its datasets and its cache, which stay visible to a pod with its own user.
    #[serde(default)]
    pub datasets: Vec<PathBuf>,
    /// The folders that its commands may not change, if they run without images.
    #[serde(default)]
    pub read_only: Vec<PathBuf>,
    /// Whether such commands get a `/dev/shm` of their own.
    #[serde(default)]
    pub has_own_shared_memory: bool,
    /// The host name of such commands, if they need their own. They then share no System V objects either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_hostname: Option<String>,
    /// Whether the processes that its command leaves in the background get a moment to finish.
    #[serde(default)]
    pub awaits_background: bool,
    /// A folder for temporary files, which the shim creates and removes.
    #[serde(default)]
    pub temporary: Option<PathBuf>,
    /// The containers of a Deployment's replica. Other pods have none.
    #[serde(default)]
    pub servers: Vec<super::server::Server>,
    /// Set if its containers run in their images.
    #[serde(default)]
    pub sandbox: Option<Sandbox>,
    /// The process with which the pod must end. Slurm frees an allocation once that process is gone.
    #[serde(default)]
    pub keeper: Option<ProcessIdentity>,
}

/// The settings that the containers of a pod with images share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sandbox {
    pub hostname: String,
    /// The group that owns its volumes (Kubernetes API, `fsGroup`).
    pub volume_group: Option<u32>,
}

/// The most disk that a pod may use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskLimits {
    /// Bytes of volumes by name.
    pub volumes: BTreeMap<String, u64>,
    /// Bytes of everything in its folder.
    pub pod_bytes: Option<u64>,
}

/// The reaction to a failed init or main container (Kubernetes API, `PodSpec.restartPolicy`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestartPolicy {
    /// The pod fails.
    #[default]
    Never,
    /// The container is restarted in place, with a backoff.
    OnFailure,
    /// Like `OnFailure`, and a main container is also restarted after it has completed.
    Always,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContainerRole {
    /// Has to complete before the next container is started.
    Init,
    /// Started in the order of the init containers, and runs until all main containers have ended.
    Sidecar,
    /// The pod is over when all of these have ended.
    #[default]
    Main,
}

/// A volume of the pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSpec {
    /// The volume's name in the template, a DNS label.
    pub name: String,
    pub kind: VolumeKind,
}

/// The storage behind a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeKind {
    /// In a folder of the pod's folder.
    Folder,
    /// In a tmpfs.
    Memory {
        /// The size limit. With `None`, only the pod's memory limits it.
        limit_bytes: Option<u64>,
    },
    /// Files of ConfigMaps, Secrets and the downward API, in memory that only the pod sees.
    Files,
}

/// A container's volume mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MountSpec {
    /// The volume's name. Empty for a model, whose `sub_path` is its absolute path on this machine.
    pub volume: String,
    /// The path to mount within the volume, relative and without `..`. Empty for the whole volume.
    pub sub_path: PathBuf,
    /// Absolute path in the container.
    pub target: PathBuf,
    pub read_only: bool,
}

/// One command of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerSpec {
    /// The container's name in the template.
    pub name: String,
    /// Program and arguments, expanded.
    pub argv: Vec<String>,
    /// The environment without values from Secrets. Nothing is inherited from the agent.
    pub env: BTreeMap<String, String>,
    /// Absolute path of the working folder.
    pub working_dir: PathBuf,
    /// Limits of the processes.
    pub limits: ResourceLimits,
    /// The log's file name inside the pod's folder.
    pub log: PathBuf,
    /// Bytes of log that are kept, at least [`MIN_LOG_CAP_BYTES`].
    pub log_cap_bytes: u64,
    #[serde(default)]
    pub role: ContainerRole,
    #[serde(default)]
    pub mounts: Vec<MountSpec>,
    #[serde(default)]
    pub input: InputSpec,
    /// Whether its standard streams are a terminal.
    #[serde(default)]
    pub tty: bool,
    /// The uid and gid of its processes, equal in all containers of a pod. `None` is the agent's user.
    #[serde(default)]
    pub user: Option<u32>,
    /// Its image, with its mounts and its user. `None` runs the command on the machine.
    #[serde(default)]
    pub image: Option<Container>,
    /// The digest by which its image can be pulled again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_digest: Option<String>,
    /// The cgroup that holds its limits. The agent creates and removes it.
    #[serde(default)]
    pub cgroup: Option<Cgroup>,
    /// The limits with which the shim restores a removed cgroup. Older agents do not state them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cgroup_limits: Option<Limits>,
}

/// A container's stdin mode (Kubernetes API, `Container.stdin` and `stdinOnce`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum InputSpec {
    /// Reads return EOF immediately.
    #[default]
    Nothing,
    /// Stdin stays open for all clients that attach.
    Open,
    /// Stdin closes when the first attached client leaves.
    Once,
}

/// Limits set between fork and exec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceLimits {
    /// RLIMIT_CORE in bytes.
    pub core_bytes: u64,
    /// RLIMIT_NOFILE, cut to the hard limit in force.
    pub open_files: u64,
}

impl ShimSpec {
    /// The version this build reads and writes.
    pub const VERSION: u32 = 1;

    /// Reads and validates the spec in `dir`.
    pub fn read(dir: &Path) -> Result<ShimSpec, ShimError> {
        let spec: ShimSpec = durable::read_json(dir, SPEC_FILE)?.ok_or_else(|| ShimError::Malformed {
            path: dir.join(SPEC_FILE),
            reason: "it does not exist; the agent writes it before it starts the shim".to_owned(),
        })?;
        spec.check()?;
        Ok(spec)
    }

    fn check(&self) -> Result<(), ShimError> {
        let refuse = |field, reason: String| Err(ShimError::Spec { field, reason });
        if self.version != Self::VERSION {
            return refuse("version", format!("{} is not {}", self.version, Self::VERSION));
        }
        if !self.containers.iter().any(|container| container.role == ContainerRole::Main) {
            return refuse("containers", "at least one main container is needed".to_owned());
        }
        for container in &self.containers {
            if container.argv.is_empty() {
                return refuse("containers.argv", format!("{}: it is empty, give a command", container.name));
            }
            if container.log_cap_bytes < MIN_LOG_CAP_BYTES {
                return refuse("containers.log_cap_bytes", format!("at least {MIN_LOG_CAP_BYTES}"));
            }
        }
        Ok(())
    }
}
