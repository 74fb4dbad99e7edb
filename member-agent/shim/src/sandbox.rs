//! Prepares what the containers of a pod with images share: namespaces, volumes, and the executable that starts them.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown};
use std::path::Path;

use nix::sched::{CloneFlags, unshare};
use nix::unistd::sethostname;

use crate::contain::STARTER_FILE;
use crate::error::ShimError;
use crate::isolation::Isolation;
use crate::spec::{ShimSpec, VolumeKind};
use crate::volumes::folder_of;
use crate::{file_tree, user};

/// Must run in the pod's folder and mount namespace, after its volumes exist. A pod without images gets at most a host name.
pub(crate) fn prepare(spec: &ShimSpec, isolation: Isolation) -> Result<(), ShimError> {
    let Some(sandbox) = &spec.sandbox else {
        return match &spec.own_hostname {
            Some(name) if isolation == Isolation::PidNamespace => become_host(name),
            _ => Ok(()),
        };
    };
    if isolation != Isolation::PidNamespace {
        let reason =
            "this machine no longer permits namespaces; `muster doctor` names the setting".to_owned();
        return Err(ShimError::Spec { field: "sandbox", reason });
    }
    become_host(&sandbox.hostname)?;
    for volume in &spec.volumes {
        let folder = folder_of(&volume.name);
        open_volume(&folder, volume.kind, sandbox.volume_group)
            .map_err(ShimError::file("prepare", folder))?;
    }
    if let Some(team) = spec.containers.iter().find_map(|container| container.image.as_ref()?.team) {
        user::give_folders(team).map_err(ShimError::system("give the pod's folders to its team"))?;
    }
    // A container can execute /proc/self/exe, and so reach the file. Its mount keeps it from being overwritten, and
    // restarts get this version even after an upgrade.
    let bind = || muster_container::bind_file_read_only(&std::env::current_exe()?, Path::new(STARTER_FILE));
    bind().map_err(ShimError::system("mount the shim's executable"))
}

fn become_host(name: &str) -> Result<(), ShimError> {
    unshare(CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWUTS).map_err(ShimError::system("unshare"))?;
    sethostname(name).map_err(ShimError::system("sethostname"))
}

/// Gives a volume the modes and the group that a kubelet would. The pod's folder keeps other users out.
fn open_volume(folder: &Path, kind: VolumeKind, group: Option<u32>) -> io::Result<()> {
    file_tree::walk(folder, |path, seen| {
        let mut mode = match kind {
            _ if !seen.is_dir() => seen.mode(),
            VolumeKind::Files => 0o755,
            VolumeKind::Folder => 0o777,
            VolumeKind::Memory { .. } => 0o1777,
        };
        if group.is_some() {
            lchown(path, None, group)?;
            mode |= if seen.is_dir() { 0o2050 } else { 0o040 };
        }
        fs::set_permissions(path, Permissions::from_mode(mode))
    })
}
