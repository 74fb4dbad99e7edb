//! Limits a container's processes and threads without a cgroup.
//!
//! The kernel counts `RLIMIT_NPROC` for each user namespace, so it serves a container that has its own. The
//! machine's root is exempt from it. A pod with real user ids gets a small range of process ids instead.

use std::fs;

use muster_mutant::mutant;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::unistd::{AccessFlags, access};

use crate::{Cgroup, Container, UserIds};

const PID_MAX_FILE: &str = "/proc/sys/kernel/pid_max";
/// The kernel's default for that file.
const USUAL_PID_MAX: u64 = 32_768;
/// The kernel uses the ids below this one only once.
const RESERVED_PIDS: u64 = 300;
/// In older kernels, that file sets the limit of the whole machine.
const OWN_PID_MAX_SINCE: [u32; 2] = [6, 14];

impl Container {
    /// Whether only a cgroup can limit its processes on this machine.
    pub fn needs_pids_controller(&self) -> bool {
        let can_limit_pod =
            has_own_pid_max(&kernel_release()) && access(PID_MAX_FILE, AccessFlags::W_OK).is_ok();
        self.user_ids == UserIds::All && !can_limit_pod
    }
}

/// Returns the default limit: a quarter of the processes and threads that this machine can have.
pub fn usual_processes_max() -> u64 {
    let ids = number_in(PID_MAX_FILE).unwrap_or(USUAL_PID_MAX);
    let threads = number_in("/proc/sys/kernel/threads-max").unwrap_or(u64::MAX);
    ids.min(threads) / 4
}

/// Limits a container with a user namespace. This process must already be in it.
pub(crate) fn limit_user(container: &Container) -> nix::Result<()> {
    let (Some(count), UserIds::One) = (container.processes_max, container.user_ids) else { return Ok(()) };
    if mutant!(users_have_no_process_limit) {
        return Ok(());
    }
    let (soft, hard) = getrlimit(Resource::RLIMIT_NPROC)?;
    setrlimit(Resource::RLIMIT_NPROC, soft.min(count), hard.min(count))
}

/// Limits the pod's PID namespace, if neither a cgroup nor a user namespace limits the container.
pub(crate) fn limit_pod(container: &Container, cgroup: Option<&Cgroup>) {
    let (Some(count), UserIds::All) = (container.processes_max, container.user_ids) else { return };
    if cgroup.and_then(Cgroup::process_limit_file).is_some() {
        return;
    }
    if has_own_pid_max(&kernel_release()) {
        // The agent has already warned if the file is read-only.
        let _read_only = fs::write(PID_MAX_FILE, count.saturating_add(RESERVED_PIDS).to_string());
    }
}

fn has_own_pid_max(release: &str) -> bool {
    if mutant!(pods_have_all_process_ids) {
        return false;
    }
    let version = release.split(['.', '-']).map_while(|part| part.parse::<u32>().ok());
    version.ge(OWN_PID_MAX_SINCE)
}

fn kernel_release() -> String {
    fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default()
}

fn number_in(file: &str) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_newer_kernels_limit_one_namespace() {
        for release in ["6.14.0-15-generic", "6.14-rc1", "7.0.1"] {
            assert!(has_own_pid_max(release), "{release}");
        }
        for release in ["5.15.0-91-generic", "6.8.0", "6.13.12", ""] {
            assert!(!has_own_pid_max(release), "{release}");
        }
    }

    /// A pod cannot show this bug on an older kernel.
    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_is_caught() {
        muster_mutant::mutants::assert_each_is_caught(&[(
            "pods_have_all_process_ids",
            only_newer_kernels_limit_one_namespace,
        )]);
    }
}
