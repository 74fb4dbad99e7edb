//! Runs a pod as its namespace's user. The shim stays root, so that the pod cannot stop it or change its records.
//!
//! The pod's folder lies in the agent's state, which that user cannot enter. In the pod's mount namespace, an empty folder
//! therefore covers the closed one, and only the pod's own folder and its datasets appear in it, at their usual paths.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{PermissionsExt, lchown};
use std::path::{Path, PathBuf};

use muster_model::Surroundings;
use nix::mount::{MsFlags, mount};
use nix::sys::prctl;
use nix::sys::stat::{Mode, umask};
use nix::unistd::{Gid, Uid, setfsgid, setfsuid, setgid, setgroups, setuid};

use crate::spec::{OUTPUTS_FOLDER, SCRATCH_FOLDER, SURROUNDINGS_FOLDER, VOLUMES_FOLDER, WORK_FOLDER};

const NONE: Option<&str> = None;

/// While this lives, the shim has only a user's rights on files, so that it cannot be misled by that user's links.
pub struct FileAccess {
    before: (Uid, Gid),
}

impl FileAccess {
    pub fn of(uid: u32) -> FileAccess {
        let group = setfsgid(Gid::from_raw(uid));
        FileAccess { before: (setfsuid(Uid::from_raw(uid)), group) }
    }
}

impl Drop for FileAccess {
    fn drop(&mut self) {
        setfsuid(self.before.0);
        setfsgid(self.before.1);
    }
}

/// Prepares the pod in the current folder for its user. Must run in the pod's mount namespace, before any container.
pub fn prepare(uid: u32, datasets: &[PathBuf]) -> io::Result<()> {
    setgroups(&[])?;
    umask(Mode::from_bits_truncate(0o022));
    give_folders(uid)?;
    let pod = std::env::current_dir()?;
    fs::set_permissions(&pod, Permissions::from_mode(0o711))?;
    // Open the folders while they can still be reached.
    let mut shown = vec![(&pod, File::open(&pod)?)];
    for dataset in datasets {
        shown.push((dataset, File::open(dataset)?));
    }
    // Without this, the cover could spread to the machine's own mounts.
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("tmpfs"), outermost_closed(&pod)?, Some("tmpfs"), flags, Some("mode=0755,size=1m"))?;
    for (path, folder) in shown {
        fs::create_dir_all(path)?;
        let source = format!("/proc/self/fd/{}", folder.as_raw_fd());
        mount(Some(source.as_str()), path.as_path(), NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
    }
    Ok(())
}

/// Gives a user the folders and volumes of the pod in the current folder. No container may run yet.
pub(crate) fn give_folders(uid: u32) -> io::Result<()> {
    let plain = [WORK_FOLDER, OUTPUTS_FOLDER, SCRATCH_FOLDER, VOLUMES_FOLDER].map(PathBuf::from);
    let surroundings =
        [Surroundings::WORKDIR, Surroundings::OUTPUT, Surroundings::HOME, Surroundings::TEMPORARY];
    for folder in plain.into_iter().chain(surroundings.map(|name| Path::new(SURROUNDINGS_FOLDER).join(name)))
    {
        if folder.exists() {
            give(&folder, uid)?;
        }
    }
    // This folder stays root's, and the agent's umask may have closed it.
    if Path::new(SURROUNDINGS_FOLDER).exists() {
        fs::set_permissions(SURROUNDINGS_FOLDER, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Makes the calling process this user for good. Makes system calls only, for use between fork and exec.
pub fn switch_to(uid: u32) -> io::Result<()> {
    setgroups(&[])?;
    setgid(Gid::from_raw(uid))?;
    setuid(Uid::from_raw(uid))?;
    // Files in shared folders such as /tmp are then private too.
    umask(Mode::from_bits_truncate(0o077));
    Ok(prctl::set_no_new_privs()?)
}

fn give(path: &Path, uid: u32) -> io::Result<()> {
    if fs::symlink_metadata(path)?.is_dir() {
        for entry in fs::read_dir(path)? {
            give(&entry?.path(), uid)?;
        }
    }
    lchown(path, Some(uid), Some(uid))
}

/// Returns the outermost folder above the pod's that other users cannot enter.
fn outermost_closed(pod: &Path) -> io::Result<&Path> {
    let mut closed = None;
    for folder in pod.ancestors().skip(1) {
        if fs::metadata(folder)?.permissions().mode() & 0o001 == 0 {
            closed = Some(folder);
        }
    }
    closed.ok_or_else(|| io::Error::other("every user can enter the state folder"))
}
