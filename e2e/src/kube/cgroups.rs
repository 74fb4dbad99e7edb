//! The root cgroups for a kubelet's pods. Two kubelets must not share one.

use std::fs;
use std::path::{Path, PathBuf};

const ROOT: &str = "/sys/fs/cgroup";
/// Controllers that a kubelet needs when they are mounted separately (cgroup v1).
const CONTROLLERS: [&str; 12] = [
    "memory",
    "cpu",
    "cpuacct",
    "cpuset",
    "pids",
    "hugetlb",
    "systemd",
    "blkio",
    "devices",
    "freezer",
    "perf_event",
    "net_cls",
];

/// A cgroup in all hierarchies, removed with its descendants on drop.
pub struct Cgroups {
    name: String,
}

impl Cgroups {
    /// Creates the cgroup in every hierarchy.
    pub fn make(name: &str) -> std::io::Result<Cgroups> {
        for hierarchy in hierarchies() {
            let folder = hierarchy.join(name);
            fs::create_dir_all(&folder)?;
            // A cpuset accepts no process until these are set.
            for file in ["cpuset.cpus", "cpuset.mems"].iter().filter(|_| hierarchy.ends_with("cpuset")) {
                fs::write(folder.join(file), fs::read(hierarchy.join(file))?)?;
            }
        }
        Ok(Cgroups { name: name.to_owned() })
    }

    /// Returns the cgroup path for the kubelet's configuration.
    pub fn path(&self) -> String {
        format!("/{}", self.name)
    }
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        hierarchies().iter().for_each(|hierarchy| remove(&hierarchy.join(&self.name)));
    }
}

/// Removes what earlier runs left: cgroups named `PREFIX` and the PID of a process that has ended.
pub fn sweep(prefix: &str) {
    for hierarchy in hierarchies() {
        for entry in fs::read_dir(&hierarchy).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some((owner, _)) = name.strip_prefix(prefix).and_then(|rest| rest.split_once('-')) else {
                continue;
            };
            // The cgroups of a fleet that runs beside this one are empty at times.
            if !Path::new("/proc").join(owner).exists() {
                remove(&entry.path());
            }
        }
    }
}

/// Removes a cgroup recursively. Cgroups that still hold a process remain.
fn remove(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove(&entry.path());
        }
    }
    let _held_or_gone = fs::remove_dir(folder);
}

fn hierarchies() -> Vec<PathBuf> {
    let root = Path::new(ROOT);
    if root.join("cgroup.controllers").exists() {
        return vec![root.to_owned()];
    }
    CONTROLLERS.iter().map(|name| root.join(name)).filter(|folder| folder.is_dir()).collect()
}
