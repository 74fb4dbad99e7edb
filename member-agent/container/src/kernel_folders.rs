//! A container's `/dev`, `/proc` and `/sys`.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use muster_mutant::mutant;
use nix::fcntl::OFlag;
use nix::mount::{MsFlags, mount};

use crate::mount::{NO_DEVICES, READ_ONLY, Tree};
use crate::{Cgroup, Jail, LastLink, Parents};

pub(crate) const DEVICES: [&str; 6] =
    ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty"];
const LINKS: [(&str, &str); 5] = [
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
    ("ptmx", "pts/ptmx"),
];
/// The root of a container could change the machine through these.
const PROTECTED: [&str; 6] =
    ["proc/bus", "proc/driver", "proc/fs", "proc/irq", "proc/sys", "proc/sysrq-trigger"];
/// These reveal the kernel's memory or the activity of other users.
const HIDDEN: [&str; 18] = [
    "proc/acpi",
    "proc/asound",
    "proc/interrupts",
    "proc/kcore",
    "proc/keys",
    "proc/latency_stats",
    "proc/sched_debug",
    "proc/scsi",
    "proc/timer_list",
    "proc/timer_stats",
    "sys/devices/virtual/powercap",
    "sys/firmware",
    "sys/fs/bpf",
    "sys/fs/pstore",
    "sys/kernel/config",
    "sys/kernel/debug",
    "sys/kernel/security",
    "sys/kernel/tracing",
];
/// A volume may replace these files, which only inform programs about the machine.
const REPLACEABLE: [&str; 8] = [
    "proc/cpuinfo",
    "proc/diskstats",
    "proc/loadavg",
    "proc/meminfo",
    "proc/stat",
    "proc/swaps",
    "proc/sys/crypto/fips_enabled",
    "proc/uptime",
];
const CPUS: &str = "sys/devices/system/cpu";
const INERT: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV).union(MsFlags::MS_NOEXEC);

/// Mounts the three folders in the tree at `path`. Afterwards nothing of the image is left below them.
pub(crate) fn mount_all(root: &Jail, path: &Path, cgroup: Option<&Cgroup>) -> Result<()> {
    for name in ["dev", "proc", "sys"] {
        // A link here would move the mount away from its protections.
        let last_link = if mutant!(kernel_folders_may_be_links) { LastLink::Follow } else { LastLink::Keep };
        let place = root.resolve(Path::new(name), last_link, Parents::MustExist)?;
        place.folder(0o755).with_context(|| format!("/{name} of the image must be a folder"))?;
    }
    mount_dev(root, &path.join("dev")).context("mount /dev")?;

    let has_own_proc = fs::read_link("/proc/self")? == Path::new(&std::process::id().to_string());
    ensure!(
        has_own_proc,
        "the kernel gives it no /proc; the agent runs in a container that hides part of its own"
    );
    cover(root, Path::new("proc"), &Tree::at(Path::new("/proc"))?).context("mount /proc")?;
    protect(root, Path::new("/sys"), Path::new("sys")).context("mount /sys")?;
    if let Some(cgroup) = cgroup {
        show_cgroup(root, path, cgroup).context("mount its cgroup")?;
    }
    for name in PROTECTED.into_iter().filter(|name| path.join(name).exists()) {
        protect(root, &path.join(name), Path::new(name)).with_context(|| format!("protect /{name}"))?;
    }
    for name in hidden_paths(path) {
        hide(root, path, &name).with_context(|| format!("hide /{}", name.display()))?;
    }
    Ok(())
}

/// Refuses a mount point in `/proc`, where the starter still reads and writes with its privileges.
///
/// The path is relative to the container's root, and its links are resolved.
pub(crate) fn check_mount_point(path: &Path) -> io::Result<()> {
    if mutant!(volumes_cover_proc) {
        return Ok(());
    }
    if path.starts_with("proc") && !REPLACEABLE.map(Path::new).contains(&path) {
        return Err(io::Error::other("nothing may be mounted in /proc; choose another mountPath"));
    }
    Ok(())
}

/// Shows one of the machine's devices. It works on a read-only mount, but its owner and mode cannot be changed.
pub(crate) fn add_device(root: &Jail, source: &Path, target: &Path) -> Result<()> {
    bind_read_only(root, source, target).with_context(|| format!("add the device {}", source.display()))
}

fn mount_dev(root: &Jail, dev: &Path) -> Result<()> {
    mount_new("tmpfs", dev, MsFlags::MS_NOSUID | MsFlags::MS_NODEV, "mode=0755,size=64m")?;
    for device in DEVICES.map(Path::new) {
        add_device(root, device, device)?;
    }
    for (name, target) in LINKS {
        symlink(target, dev.join(name))?;
    }
    for name in ["pts", "mqueue"] {
        fs::create_dir(dev.join(name))?;
    }
    mount_new(
        "devpts",
        &dev.join("pts"),
        MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC,
        "newinstance,ptmxmode=0666,mode=0620",
    )?;
    match mount_new("mqueue", &dev.join("mqueue"), INERT, "") {
        // Some kernels are built without message queues.
        Ok(()) | Err(nix::Error::ENODEV) => {}
        Err(error) => return Err(error.into()),
    }
    // Programs that were written for Kubernetes fail if they cannot write here.
    let log = dev.join("termination-log");
    fs::write(&log, "")?;
    Ok(fs::set_permissions(log, Permissions::from_mode(0o666))?)
}

/// Programs such as Ray and the JVM read their limits here.
fn show_cgroup(root: &Jail, path: &Path, cgroup: &Cgroup) -> Result<()> {
    let target = Path::new("sys/fs/cgroup");
    match cgroup {
        Cgroup::V2(own) => bind_read_only(root, own, target),
        Cgroup::V1 { memory, cpu, pids, .. } => {
            mount_new("tmpfs", &path.join(target), INERT, "mode=0755,size=4k")?;
            bind_read_only(root, memory, &target.join("memory"))?;
            bind_read_only(root, cpu, &target.join("cpu"))?;
            pids.iter().try_for_each(|pids| bind_read_only(root, pids, &target.join("pids")))
        }
    }
}

fn hidden_paths(path: &Path) -> Vec<PathBuf> {
    let mut names = Vec::from(HIDDEN.map(PathBuf::from));
    // The counters of a processor's heat show how hard other users work.
    let cpus = fs::read_dir(path.join(CPUS)).into_iter().flatten().flatten();
    names.extend(cpus.map(|cpu| Path::new(CPUS).join(cpu.file_name()).join("thermal_throttle")));
    names.retain(|name| path.join(name).exists());
    names
}

fn hide(root: &Jail, path: &Path, name: &Path) -> Result<()> {
    if mutant!(kernel_files_are_shown) {
        return Ok(());
    }
    if path.join(name).is_dir() {
        return Ok(mount_new("tmpfs", &path.join(name), INERT | MsFlags::MS_RDONLY, "size=4k")?);
    }
    // No volume is mounted yet, so no other container can have replaced this device.
    cover(root, name, &Tree::at(&path.join("dev/null"))?)
}

fn protect(root: &Jail, source: &Path, name: &Path) -> Result<()> {
    let tree = Tree::at(source)?;
    if !mutant!(kernel_settings_are_writable) {
        tree.restrict(READ_ONLY | NO_DEVICES | nix::libc::MOUNT_ATTR_NOEXEC)?;
    }
    cover(root, name, &tree)
}

/// Mounts a tree on an existing path, which may lie in `/proc`.
fn cover(root: &Jail, name: &Path, tree: &Tree) -> Result<()> {
    let place = root.resolve(name, LastLink::Follow, Parents::MustExist)?;
    Ok(tree.attach_to(&place.open(OFlag::O_PATH)?)?)
}

fn bind_read_only(root: &Jail, source: &Path, target: &Path) -> Result<()> {
    let tree = Tree::at(source)?;
    if !mutant!(cgroups_and_device_files_are_writable) {
        tree.restrict(READ_ONLY)?;
    }
    Ok(tree.attach(root, target)?)
}

fn mount_new(kind: &str, at: &Path, flags: MsFlags, options: &str) -> nix::Result<()> {
    mount(Some(kind), at, Some(kind), flags, Some(options))
}
