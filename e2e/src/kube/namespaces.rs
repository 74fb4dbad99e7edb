//! Network, mount and PID namespaces of one cluster. When the first process exits, the kernel kills all others.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, bail};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};

use super::certificates::SERVICE;
use crate::local::Namespace;

/// Host folders that a cluster writes to. Each cluster mounts its own tmpfs over them.
const OWN_FOLDERS: [&str; 4] = ["/run", "/var/log", "/var/lib/cni", KUBELET];
/// Every kubelet keeps its device plugin socket under this folder, regardless of its flags.
const KUBELET: &str = "/var/lib/kubelet";

/// The network, mount and PID namespaces of a cluster.
pub struct Namespaces {
    network: Namespace,
    mounts: File,
    pids: File,
    /// PID 1 of the namespace. Exits when its stdin closes, which happens when this process exits.
    first: Child,
}

impl Namespaces {
    /// Adds mount and PID namespaces to a network namespace.
    pub fn new(network: Namespace) -> anyhow::Result<Namespaces> {
        // The mount point must exist; the kubelet would create it anyway.
        std::fs::create_dir_all(KUBELET).context(KUBELET)?;
        let (mounts, pids, first) = network.inside(apart).context("namespaces of a cluster")?;
        let namespaces = Namespaces { network, mounts, pids, first };
        namespaces.run("mount", &["-t", "proc", "proc", "/proc"])?;
        for folder in OWN_FOLDERS.iter().filter(|folder| std::path::Path::new(folder).is_dir()) {
            namespaces.run("mount", &["-t", "tmpfs", "tmpfs", folder])?;
        }
        Ok(namespaces)
    }

    /// Starts a process inside.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        self.network.inside(|| {
            // Affects only this short-lived thread.
            unshare(CloneFlags::CLONE_FS)?;
            setns(self.mounts.as_fd(), CloneFlags::CLONE_NEWNS)?;
            setns(self.pids.as_fd(), CloneFlags::CLONE_NEWPID)?;
            command.spawn()
        })
    }

    /// Runs a program inside to its end.
    pub fn run(&self, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let output =
            self.spawn(&mut command).and_then(Child::wait_with_output).context(program.to_owned())?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            bail!("{program} {}: {}", arguments.join(" "), said.trim());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        let _gone = self.first.kill();
        let _reaped = self.first.wait();
    }
}

/// Creates the mount and PID namespaces and starts their first process. Must run on its own thread.
fn apart() -> anyhow::Result<(File, File, Child)> {
    const NONE: Option<&str> = None;
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID)?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
    let mounts = File::open("/proc/thread-self/ns/mnt")?;
    let first = Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::null()).spawn().context("cat")?;
    let pids = File::open(format!("/proc/{}/ns/pid", first.id()))?;
    Ok((mounts, pids, first))
}

/// Routes the Service address to the API server for Pods, the only function of kube-proxy that tests need.
pub(super) fn lead_to_api(namespaces: &Namespaces, address: &str) -> anyhow::Result<()> {
    let rule = ["-t", "nat", "-A", "PREROUTING", "-d", SERVICE, "-p", "tcp", "--dport", "443"];
    let to = ["-j", "DNAT", "--to-destination", &format!("{address}:6443")];
    namespaces.run("iptables", &[&rule[..], &to].concat()).map(drop)
}
