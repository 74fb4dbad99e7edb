//! Names the file system with a member's datasets. Members with the same name copy from each other's folders.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use muster_files::dataset::hash;
use muster_model::ContentDigest;
use muster_shim::identity::boot_id;

/// The longest name that the hub takes.
pub const DISK_NAME_MAX_BYTES: usize = 256;
/// File systems whose source is the same on every machine that mounts them.
const NETWORK_TYPES: [&str; 8] = ["nfs", "nfs4", "cifs", "smb3", "lustre", "ceph", "gpfs", "fuse.glusterfs"];

/// Returns the name of a folder's file system.
pub(crate) fn disk_name(folder: &Path) -> io::Result<String> {
    let folder = folder.canonicalize()?;
    let mounts = fs::read("/proc/self/mountinfo")?;
    if let Some(source) = network_source(&String::from_utf8_lossy(&mounts), &folder) {
        let is_short = source.len() <= DISK_NAME_MAX_BYTES;
        return Ok(if is_short { source } else { ContentDigest(hash(source.as_bytes())).to_string() });
    }
    let namespace = fs::metadata("/proc/self/ns/mnt")?.ino();
    Ok(format!("{}/{namespace}/{}", boot_id()?, fs::metadata(&folder)?.dev()))
}

/// Returns the source of the folder's mount, if that is a network file system. `proc_pid_mountinfo(5)` has the format.
fn network_source(mounts: &str, folder: &Path) -> Option<String> {
    let above = mounts.lines().filter_map(|line| {
        let (own, of_type) = line.split_once(" - ")?;
        let point = own.split(' ').nth(4)?.replace("\\040", " ");
        folder.starts_with(&point).then_some((point.len(), of_type))
    });
    // Of several mounts at one point, the last one is visible.
    let (_, of_type) = above.max_by_key(|(length, _)| *length)?;
    let mut fields = of_type.split(' ');
    if !NETWORK_TYPES.contains(&fields.next()?) {
        return None;
    }
    fields.next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_mount_decides() {
        let mounts = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n\
                      2 1 0:40 / /srv/team\\040a rw shared:1 - nfs4 filer:/teams rw\n\
                      3 2 0:41 / /srv/team\\040a/tmp rw - tmpfs tmpfs rw\n";
        for (folder, want) in [
            ("/srv/team a/datasets", Some("filer:/teams")),
            ("/srv/team a/tmp/datasets", None),
            ("/srv/team ab", None),
        ] {
            assert_eq!(network_source(mounts, Path::new(folder)).as_deref(), want, "{folder}");
        }
    }

    #[test]
    fn only_folders_of_one_file_system_have_the_same_name() {
        let [one, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let name = disk_name(one.path()).unwrap();
        assert_eq!(disk_name(other.path()).unwrap(), name);
        assert_ne!(disk_name(Path::new("/proc")).unwrap(), name);
    }
}
