//! The limits on processes and devices, with and without a cgroup.

use std::fs;
use std::path::Path;

use muster_container::cdi::DeviceNode;
use muster_container::{Cgroup, Limits, UserIds};
use nix::sys::stat::{Mode, SFlag, makedev, mknod};

use super::{DRIVERLESS_MAJOR, assert_has, make_device};
use crate::pod::{Pod, is_available};

/// Starts at most 400 processes, which end at once but keep their ids. Prints how many it got.
const COUNT_FORKS: &str = "while ($count < 400) { (fork // last) or exit; $count++ } print $count";

fn pod_below(parent: &Cgroup) -> (Pod, Cgroup) {
    let mut pod = Pod::new(UserIds::All);
    let cgroup = parent.child(&format!("muster-test{}", pod.path("").file_name().unwrap().display()));
    cgroup.create(Limits::default()).unwrap();
    pod.cgroup = Some(cgroup.clone());
    (pod, cgroup)
}

#[test]
pub fn a_cgroup_limits_processes() {
    if !is_available() {
        return;
    }
    let (pod, cgroup) = pod_below(&Cgroup::delegated().unwrap());
    cgroup.limit_processes(10).unwrap();
    assert_eq!(pod.perl(COUNT_FORKS), "9");
    assert_has(&pod.sh("echo 11 >$(find /sys/fs/cgroup -name pids.max)"), "Read-only file system");
}

#[test]
fn a_removed_cgroup_comes_back_with_its_limits() {
    if !is_available() {
        return;
    }
    let (mut pod, cgroup) = pod_below(&Cgroup::delegated().unwrap());
    pod.container.processes_max = Some(10);
    cgroup.remove().unwrap();
    cgroup.restore(Limits { memory_bytes: Some(1 << 30), cpu_milli: None }, Some(&pod.container)).unwrap();
    assert_eq!(pod.perl(COUNT_FORKS), "9");
    assert_has(&pod.sh("cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes"), "1073741824");
    make_device(&pod.path("other"), 0);
    pod.container
        .devices
        .device_nodes
        .push(DeviceNode { path: "/dev/other".into(), host_path: Some(pod.path("other")) });
    assert_has(&pod.sh("cat /dev/other"), "Operation not permitted");
}

#[test]
pub fn processes_are_limited_without_a_cgroup() {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
    let has_own_pid_max = release.split('.').map_while(|part| part.parse::<u32>().ok()).ge([6, 14]);
    for mut pod in Pod::of_each_kind() {
        pod.container.processes_max = Some(10);
        if pod.container.user_ids == UserIds::One {
            assert_eq!(pod.perl(COUNT_FORKS), "9");
            assert_has(&pod.run(&["bash", "-c", "ulimit -u 11"]), "not permitted");
        } else if has_own_pid_max {
            // The ids go up to 309, and the shim and Perl have two of them.
            assert_eq!(pod.perl(COUNT_FORKS), "307");
        }
    }
}

#[test]
pub fn a_cgroup_refuses_other_devices() {
    if !is_available() {
        return;
    }
    check_devices(&Cgroup::own_writable().unwrap());
    // A machine with version 1 usually has version 2 here. Its filter of devices needs no controller.
    let unified = Path::new("/sys/fs/cgroup/unified");
    if unified.exists() {
        check_devices(&Cgroup::V2(unified.into()));
    }
}

/// The pod has four device files, but its cgroup lists only the first. Each other one differs in one field.
fn check_devices(parent: &Cgroup) {
    let (mut pod, cgroup) = pod_below(parent);
    make_device(&pod.path("own"), 0);
    make_device(&pod.path("minor"), 1);
    mknod(&pod.path("major"), SFlag::S_IFCHR, Mode::S_IRUSR, makedev(DRIVERLESS_MAJOR + 1, 0)).unwrap();
    mknod(&pod.path("kind"), SFlag::S_IFBLK, Mode::S_IRUSR, makedev(DRIVERLESS_MAJOR, 0)).unwrap();
    let nodes = ["own", "minor", "major", "kind"]
        .map(|name| DeviceNode { path: Path::new("/dev").join(name), host_path: Some(pod.path(name)) });
    cgroup.limit_devices(&nodes[..1]).unwrap();
    pod.container.devices.device_nodes = nodes.into();
    let errors = pod
        .perl("open(F, '<', qq(/dev/$_)) or print qq($_: $!) for qw(null urandom ptmx own minor major kind)");
    let refused = ["minor", "major", "kind"].map(|name| format!("\n{name}: Operation not permitted"));
    assert_eq!(errors, format!("own: No such device or address{}", refused.concat()));
}
