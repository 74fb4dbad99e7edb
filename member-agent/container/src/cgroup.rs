//! Limits on memory, CPU, processes and devices, through a cgroup that the machine has delegated to the agent.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use muster_mutant::mutant;
use nix::unistd::{AccessFlags, access};
use serde::{Deserialize, Serialize};

use crate::Container;
use crate::cdi::DeviceNode;
use crate::device_filter::DeviceFilter;

const MOUNT: &str = "/sys/fs/cgroup";
const PERIOD_MICROS: u64 = 100_000;
/// The kernel's smallest quota.
const QUOTA_MICROS_MIN: u64 = 1_000;
const ADVICE: &str = "run the agent as root, or in a systemd unit with Delegate=yes; for a user's units, also set \
                      Delegate=cpu memory pids for user@.service";

/// The folders of one cgroup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cgroup {
    V2(PathBuf),
    /// A machine may delegate the first two controllers without the others.
    V1 {
        memory: PathBuf,
        cpu: PathBuf,
        pids: Option<PathBuf>,
        devices: Option<PathBuf>,
    },
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    pub memory_bytes: Option<u64>,
    pub cpu_milli: Option<u64>,
}

/// The open files through which a process enters a cgroup.
pub struct CgroupDoor(Vec<File>);

impl Cgroup {
    /// Finds a cgroup below which this process may create others with limits.
    pub fn delegated() -> Result<Cgroup> {
        let own = fs::read_to_string("/proc/self/cgroup").context("/proc/self/cgroup")?;
        let is_unified = Path::new(MOUNT).join("cgroup.controllers").exists();
        let found = if is_unified { delegated_v2(&own) } else { delegated_v1(&own) };
        found.map_err(|error| anyhow::anyhow!("no cgroup is delegated ({error:#}); {ADVICE}"))
    }

    /// Returns the cgroup of this process, if it may create others below it. Its own restrictions apply to those too.
    ///
    /// In version 2 they get no controllers, because systemd could then not start the unit again while pods run.
    pub fn own_writable() -> Result<Cgroup> {
        if let Some(Cgroup::V2(folder)) = Cgroup::own() {
            access(&folder, AccessFlags::W_OK).with_context(|| folder.display().to_string())?;
            return Ok(Cgroup::V2(folder));
        }
        delegated_v1(&fs::read_to_string("/proc/self/cgroup").context("/proc/self/cgroup")?)
    }

    /// Returns the cgroup of this process, for reading.
    pub fn own() -> Option<Cgroup> {
        let own = fs::read_to_string("/proc/self/cgroup").ok()?;
        let folder =
            |controller: &str| Some(Path::new(MOUNT).join(controller).join(own_path(&own, controller)?));
        if Path::new(MOUNT).join("cgroup.controllers").exists() {
            return folder("").map(Cgroup::V2);
        }
        Some(Cgroup::V1 {
            memory: folder("memory")?,
            cpu: folder("cpu")?,
            pids: folder("pids"),
            devices: folder("devices"),
        })
    }

    #[must_use]
    pub fn child(&self, name: &str) -> Cgroup {
        match self {
            Cgroup::V2(folder) => Cgroup::V2(folder.join(name)),
            Cgroup::V1 { memory, cpu, pids, devices } => Cgroup::V1 {
                memory: memory.join(name),
                cpu: cpu.join(name),
                pids: pids.as_ref().map(|folder| folder.join(name)),
                devices: devices.as_ref().map(|folder| folder.join(name)),
            },
        }
    }

    /// Creates the cgroup. As on Kubernetes, swap does not extend a limit on memory.
    pub fn create(&self, limits: Limits) -> io::Result<()> {
        for folder in self.folders() {
            fs::create_dir_all(folder)?;
            // The agent's umask must not keep a container's user from reading its limits.
            fs::set_permissions(folder, Permissions::from_mode(0o755))?;
        }
        if let Some(bytes) = limits.memory_bytes {
            self.limit_memory(&bytes.to_string())?;
        }
        let Some(milli) = limits.cpu_milli else { return Ok(()) };
        let quota = milli.saturating_mul(PERIOD_MICROS / 1_000).max(QUOTA_MICROS_MIN);
        match self {
            Cgroup::V2(folder) => fs::write(folder.join("cpu.max"), format!("{quota} {PERIOD_MICROS}")),
            Cgroup::V1 { cpu, .. } => fs::write(cpu.join("cpu.cfs_quota_us"), quota.to_string()),
        }
    }

    /// Creates the cgroup again if it is gone.
    ///
    /// systemd removes a unit's empty cgroups when the agent restarts. A container's cgroup is empty while the
    /// init containers run, and between two of its own runs.
    pub fn restore(&self, limits: Limits, image: Option<&Container>) -> io::Result<()> {
        if self.folders().into_iter().all(Path::exists) {
            return Ok(());
        }
        self.create(limits)?;
        if let Some(container) = image {
            // The agent has already warned if this machine refuses one of these.
            let _refused = container.processes_max.map(|count| self.limit_processes(count));
            let _refused = self.limit_devices(&container.devices.device_nodes);
        }
        Ok(())
    }

    fn limit_memory(&self, bytes: &str) -> io::Result<()> {
        let (swap_file, swap) = match self {
            Cgroup::V2(folder) => {
                fs::write(folder.join("memory.max"), bytes)?;
                fs::write(folder.join("memory.oom.group"), "1")?;
                (folder.join("memory.swap.max"), "0")
            }
            Cgroup::V1 { memory, .. } => {
                fs::write(memory.join("memory.limit_in_bytes"), bytes)?;
                (memory.join("memory.memsw.limit_in_bytes"), bytes)
            }
        };
        // A kernel that does not count swap lacks the file.
        if swap_file.exists() { fs::write(swap_file, swap) } else { Ok(()) }
    }

    /// Limits the number of its processes and threads. Fails if it lacks the controller `pids`.
    pub fn limit_processes(&self, count: u64) -> io::Result<()> {
        let file = self.process_limit_file().ok_or_else(|| io::Error::other("it has no pids controller"))?;
        if mutant!(cgroups_do_not_limit_processes) {
            return Ok(());
        }
        fs::write(file, count.to_string())
    }

    pub(crate) fn process_limit_file(&self) -> Option<PathBuf> {
        let folder = match self {
            Cgroup::V2(folder) => folder,
            Cgroup::V1 { pids, .. } => pids.as_ref()?,
        };
        let file = folder.join("pids.max");
        file.exists().then_some(file)
    }

    /// Refuses all devices but the standard ones and these. Only the machine's root may do so.
    pub fn limit_devices(&self, added: &[DeviceNode]) -> io::Result<()> {
        let filter = DeviceFilter::allowing(added)?;
        if mutant!(cgroups_allow_all_devices) {
            return Ok(());
        }
        match self {
            Cgroup::V2(folder) => filter.attach_program(folder),
            Cgroup::V1 { devices: Some(folder), .. } => filter.write_rules(folder),
            Cgroup::V1 { devices: None, .. } => Err(io::Error::other("it has no devices controller")),
        }
    }

    /// Removes a cgroup without processes. A missing one is no error.
    pub fn remove(&self) -> io::Result<()> {
        self.folders().into_iter().filter(|folder| folder.exists()).try_for_each(fs::remove_dir)
    }

    pub fn door(&self) -> io::Result<CgroupDoor> {
        let open = |folder: &Path| File::options().write(true).open(folder.join("cgroup.procs"));
        self.folders().into_iter().map(open).collect::<Result<_, _>>().map(CgroupDoor)
    }

    /// Counts the processes that the kernel has killed here for lack of memory.
    pub fn oom_kills(&self) -> u64 {
        let file = match self {
            Cgroup::V2(folder) => folder.join("memory.events"),
            Cgroup::V1 { memory, .. } => memory.join("memory.oom_control"),
        };
        let text = fs::read_to_string(file).unwrap_or_default();
        text.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok()).unwrap_or(0)
    }

    /// Returns its folders.
    pub fn folders(&self) -> Vec<&Path> {
        match self {
            Cgroup::V2(folder) => vec![folder],
            Cgroup::V1 { memory, cpu, pids, devices } => {
                [memory, cpu].into_iter().chain(pids).chain(devices).map(PathBuf::as_path).collect()
            }
        }
    }
}

impl CgroupDoor {
    /// Moves the calling process into the cgroup. Allocates nothing, for use between fork and exec.
    pub fn enter(&self) -> io::Result<()> {
        self.0.iter().try_for_each(|mut file| file.write_all(b"0"))
    }
}

fn delegated_v1(own: &str) -> Result<Cgroup> {
    let folder = |controller: &str| -> Result<PathBuf> {
        let path = own_path(own, controller)
            .with_context(|| format!("the kernel has no {controller} controller"))?;
        let folder = Path::new(MOUNT).join(controller).join(path);
        access(&folder, AccessFlags::W_OK).with_context(|| folder.display().to_string())?;
        Ok(folder)
    };
    Ok(Cgroup::V1 {
        memory: folder("memory")?,
        cpu: folder("cpu")?,
        pids: folder("pids").ok(),
        devices: folder("devices").ok(),
    })
}

/// In version 2, a cgroup with processes can have no children with limits.
fn delegated_v2(own: &str) -> Result<Cgroup> {
    let path = own_path(own, "").context("this process has no cgroup")?;
    let own = Path::new(MOUNT).join(path);
    // Pods beside the agent let systemd restart its unit while they run.
    let parent = if path.is_empty() { &own } else { own.parent().unwrap_or(&own) };
    if enable_controllers(parent).is_ok() {
        return Ok(Cgroup::V2(parent.to_owned()));
    }
    let leaf = own.join("agent");
    fs::create_dir_all(&leaf).with_context(|| own.display().to_string())?;
    Cgroup::V2(leaf).door()?.enter()?;
    enable_controllers(&own)
        .with_context(|| format!("{} lacks the cpu or memory controller", own.display()))?;
    Ok(Cgroup::V2(own))
}

fn enable_controllers(folder: &Path) -> io::Result<()> {
    let file = folder.join("cgroup.subtree_control");
    fs::write(&file, "+cpu +memory")?;
    // The other limits hold without this controller, and `limit_processes` reports its absence.
    let _not_delegated = fs::write(&file, "+pids");
    Ok(())
}

/// Finds a controller's path in `/proc/self/cgroup`. Version 2 has an empty name there.
fn own_path<'a>(own: &'a str, controller: &str) -> Option<&'a str> {
    own.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then(|| path.trim_start_matches('/'))
    })
}
