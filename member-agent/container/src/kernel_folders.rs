//! A container's `/dev`, `/proc` and `/sys`.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use nix::fcntl::OFlag;
use nix::mount::{MsFlags, mount};

use crate::mount::{READ_ONLY, Tree};
use crate::{Cgroup, Jail, LastLink, Parents};

const DEVICES: [&str; 6] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty"];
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
const INERT: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV).union(MsFlags::MS_NOEXEC);

/// Mounts the three folders in the tree at `path`. Afterwards nothing of the image is left below them.
pub(crate) fn mount_all(root: &Jail, path: &Path, cgroup: Option<&Cgroup>) -> Result<()> {
    for name in ["dev", "proc", "sys"] {
        // A link here would move the mount away from its protections.
        let place = root.resolve(Path::new(name), LastLink::Keep, Parents::MustExist)?;
        place.folder(0o755).with_context(|| format!("/{name} of the image must be a folder"))?;
    }
    mount_dev(root, &path.join("dev")).context("mount /dev")?;

    let has_own_proc = fs::read_link("/proc/self")? == Path::new(&std::process::id().to_string());
    ensure!(
        has_own_proc,
        "the kernel gives it no /proc; the agent runs in a container that hides part of its own"
    );
    Tree::at(Path::new("/proc"))?.attach(root, Path::new("proc")).context("mount /proc")?;
    bind_read_only(root, Path::new("/sys"), Path::new("sys")).context("mount /sys")?;
    if let Some(cgroup) = cgroup {
        show_cgroup(root, path, cgroup).context("mount its cgroup")?;
    }
    for name in PROTECTED.into_iter().filter(|name| path.join(name).exists()) {
        bind_read_only(root, &path.join(name), Path::new(name))
            .with_context(|| format!("protect /{name}"))?;
    }
    for name in HIDDEN.into_iter().filter(|name| path.join(name).exists()) {
        hide(root, path, name).with_context(|| format!("hide /{name}"))?;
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
    mount_new("devpts", &dev.join("pts"), MsFlags::MS_NOSUID, "newinstance,ptmxmode=0666,mode=0620")?;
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
        Cgroup::V1 { memory, cpu } => {
            mount_new("tmpfs", &path.join(target), INERT, "mode=0755,size=4k")?;
            bind_read_only(root, memory, &target.join("memory"))?;
            bind_read_only(root, cpu, &target.join("cpu"))
        }
    }
}

fn hide(root: &Jail, path: &Path, name: &str) -> Result<()> {
    if path.join(name).is_dir() {
        return Ok(mount_new("tmpfs", &path.join(name), INERT | MsFlags::MS_RDONLY, "size=4k")?);
    }
    let place = root.resolve(Path::new(name), LastLink::Follow, Parents::MustExist)?;
    let null = Tree::at(&path.join("dev/null"))?;
    Ok(null.attach_to(&place.open(OFlag::O_PATH)?)?)
}

fn bind_read_only(root: &Jail, source: &Path, target: &Path) -> Result<()> {
    let tree = Tree::at(source)?;
    tree.restrict(READ_ONLY)?;
    Ok(tree.attach(root, target)?)
}

fn mount_new(kind: &str, at: &Path, flags: MsFlags, options: &str) -> nix::Result<()> {
    mount(Some(kind), at, Some(kind), flags, Some(options))
}
